#include "hosting/systemd/properties.h"

#include <stddef.h>
#include <string.h>

#define KEY(field, property) {property, &out->field},

bool properties_parse(char **text, struct unit *out)
{
    const struct {
        const char *name, **value;
    } keys[] = {UNIT_PROPERTIES(KEY)};
    const size_t count = sizeof keys / sizeof *keys;
    const char *previous = NULL;
    char *value = NULL;

    for (size_t i = 0; i < count; i++) {
        *keys[i].value = "";
    }
    for (char *line; (line = strsep(text, "\n")) != NULL && line[0] != '\0';) {
        const char *name = strsep(&line, "=");

        if (line == NULL) {
            continue;
        }
        if (previous != NULL && strcmp(name, previous) == 0) {
            line[-1] = '\n';
            memmove(value + strlen(value), line - 1, strlen(line) + 2);
            continue;
        }
        previous = name;
        value = line;
        for (size_t i = 0; i < count; i++) {
            if (strcmp(name, keys[i].name) == 0) {
                *keys[i].value = value;
            }
        }
    }
    out->name = out->id;
    return out->active[0] != '\0';
}
