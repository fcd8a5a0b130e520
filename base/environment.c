#include "base/environment.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void environment_name(const char *flag, char out[ENVIRONMENT_NAME_BYTES])
{
    snprintf(out, ENVIRONMENT_NAME_BYTES, "MARMOT_%s", flag);
    for (char *at = out; *at != '\0'; at++) {
        *at = (char)(*at == '-' ? '_' : toupper((unsigned char)*at));
    }
}

const char *environment_flag(const char *flag)
{
    char name[ENVIRONMENT_NAME_BYTES];
    const char *value;

    environment_name(flag, name);
    value = getenv(name);
    return value != NULL && value[0] != '\0' ? value : NULL;
}

/* `text` follows a "${". Returns what follows the "}", or NULL. */
static const char *put_variable(const char *text, FILE *out, char *why,
                                size_t size)
{
    char name[ENVIRONMENT_NAME_BYTES];
    const char *value;
    size_t len = 0;

    while (isalnum((unsigned char)text[len]) || text[len] == '_') {
        len++;
    }
    if (len == 0 || len >= sizeof name || text[len] != '}') {
        snprintf(why, size,
                 "write ${NAME} for a variable, or $${ for the text ${");
        return NULL;
    }
    snprintf(name, sizeof name, "%.*s", (int)len, text);
    value = getenv(name);
    if (value == NULL) {
        snprintf(
            why, size,
            "the variable %s is not set. Set it, or write $${ for the text ${",
            name);
        return NULL;
    }
    fputs(value, out);
    return text + len + 1;
}

char *environment_expand(const char *text, char *why, size_t size)
{
    char *result = NULL;
    size_t len;
    FILE *out = open_memstream(&result, &len);
    bool complete;

    snprintf(why, size, "out of memory");
    if (out == NULL) {
        return NULL;
    }
    while (text != NULL && *text != '\0') {
        if (strncmp(text, "${", 2) == 0) {
            text = put_variable(text + 2, out, why, size);
        } else {
            text += strncmp(text, "$${", 3) == 0;
            fputc(*text++, out);
        }
    }
    complete = text != NULL && ferror(out) == 0;
    if (fclose(out) != 0 || !complete) {
        free(result);
        return NULL;
    }
    return result;
}
