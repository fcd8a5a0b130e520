#include "base/text.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/utf8.h"

#define FILE_BYTES_MAX (1u << 20)
#define BLANKS " \t\v\f"

int text_open(struct text *t, char *bytes, size_t len)
{
    size_t text = strlen(bytes);

    /* UTF-16 has a 0 in each letter that a flag is made of. */
    if (text < len) {
        t->number = 1;
        for (size_t i = 0; i < text; i++) {
            t->number += bytes[i] == '\n';
        }
        return ERR_MISMATCH;
    }
    t->at = bytes + (strncmp(bytes, "\xef\xbb\xbf", 3) == 0 ? 3 : 0);
    t->number = 0;
    return 0;
}

int text_read(struct text *t, const char *path, char **bytes)
{
    FILE *file;
    size_t len;
    int rv;

    *bytes = malloc(FILE_BYTES_MAX + 1);
    file = *bytes == NULL ? NULL : fopen(path, "re");
    if (file == NULL) {
        return -errno;
    }
    errno = EIO;
    len = fread(*bytes, 1, FILE_BYTES_MAX, file);
    rv = ferror(file) != 0 ? -errno : len == FILE_BYTES_MAX ? -EFBIG : 0;
    fclose(file);
    (*bytes)[len] = '\0';
    return rv != 0 ? rv : text_open(t, *bytes, len);
}

char *text_setting(char *line, char **value)
{
    char *name = line + strspn(line, "-");
    char *end = name + strcspn(name, BLANKS "=");

    *value = end + strspn(end, BLANKS);
    *value += **value == '=' ? 1 + strspn(*value + 1, BLANKS) : 0;
    *end = '\0';
    return name;
}

/* Without its comment, and without the blanks around. */
static char *bare(char *line)
{
    size_t len;

    line += strspn(line, BLANKS);
    for (char *at = line; (at = strchr(at, '#')) != NULL; at++) {
        if (at == line || strchr(BLANKS, at[-1]) != NULL) {
            *at = '\0';
            break;
        }
    }
    len = strlen(line);
    while (len > 0 && strchr(BLANKS, line[len - 1]) != NULL) {
        len--;
    }
    line[len] = '\0';
    return line;
}

char *text_next(struct text *t)
{
    while (*t->at != '\0') {
        char *line = t->at, *end = line + strcspn(line, "\r\n");
        t->at = end + (strncmp(end, "\r\n", 2) == 0 ? 2 : *end != '\0');
        t->number++;
        *end = '\0';
        line = bare(line);
        if (*line != '\0') {
            return line;
        }
    }
    return NULL;
}

const char *text_fault(const char *line)
{
    static const struct {
        const char *bytes, *name;
    } signs[] = {{"\xc2\xa0", "a no-break space"},
                 {"\xe2\x80\xaf", "a no-break space"},
                 {"\xe2\x80\x8b", "a zero-width space"},
                 {"\xef\xbb\xbf", "a byte-order mark"}};
    size_t len;
    uint32_t c;

    for (const char *at = line; *at != '\0'; at += len) {
        len = utf8_decode(at, strnlen(at, UTF8_BYTES_MAX), &c);
        if (len == 0) {
            return "a byte that is not UTF-8";
        }
        if (((unsigned char)*at < ' ' && *at != '\t') || *at == 0x7f) {
            return "a control character";
        }
    }
    for (size_t i = 0; i < sizeof signs / sizeof signs[0]; i++) {
        if (strstr(line, signs[i].bytes) != NULL) {
            return signs[i].name;
        }
    }
    return NULL;
}
