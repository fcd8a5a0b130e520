#include "hosting/systemd/properties.h"

#include <stddef.h>
#include <stdlib.h>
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

/* systemctl quotes a word that has a backslash, and doubles the backslash. */
bool properties_next_word(const char **list, char *word, size_t size)
{
    const char *at = *list + strspn(*list, " \n");
    bool is_quoted = *at == '"';
    size_t len = 0;

    for (at += is_quoted; strchr(is_quoted ? "\"" : " \n", *at) == NULL; at++) {
        at += is_quoted && at[0] == '\\' && at[1] != '\0';
        if (len + 1 < size) {
            word[len++] = *at;
        }
    }
    word[len] = '\0';
    *list = at + (*at != '\0');
    return len > 0 || is_quoted;
}

uint64_t properties_seconds(const char *value)
{
    static const struct {
        const char *name;
        double seconds;
    } units[] = {{"us", 1e-6},  {"ms", 1e-3},       {"s", 1},
                 {"min", 60},   {"h", 3600},        {"d", 86400},
                 {"w", 604800}, {"month", 2629800}, {"y", 31557600}};
    double sum = 0;
    char part[32];

    if (strcmp(value, "infinity") == 0) {
        return UINT32_MAX;
    }
    while (properties_next_word(&value, part, sizeof part)) {
        char *unit;
        double count = strtod(part, &unit);

        for (size_t i = 0; i < sizeof units / sizeof *units; i++) {
            sum +=
                strcmp(unit, units[i].name) == 0 ? count * units[i].seconds : 0;
        }
    }
    return (uint64_t)sum + (sum > (double)(uint64_t)sum);
}
