/* Output functions that all commands share. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/json_fields.h"
#include "cli/internal.h"

uint64_t show_number(const json_t *object, const char *key)
{
    const json_t *v = json_object_get(object, key);

    /* A double cannot hold every node id. */
    return json_is_integer(v) ? (uint64_t)json_integer_value(v)
                              : (uint64_t)json_real_value(v);
}

const char *show_text(const json_t *object, const char *key, char room[32])
{
    const json_t *v = json_object_get(object, key);

    if (json_is_integer(v)) {
        snprintf(room, 32, "%" JSON_INTEGER_FORMAT, json_integer_value(v));
    } else if (json_is_real(v)) {
        snprintf(room, 32, "%.1f", json_real_value(v));
    } else if (json_is_boolean(v)) {
        snprintf(room, 32, "%s", json_is_true(v) ? "yes" : "no");
    } else {
        const char *text = json_string_value(v);
        return text == NULL ? "-" : text;
    }
    return room;
}

int show_json(const json_t *document)
{
    json_dumpf(document, stdout, JSON_INDENT(2) | JSON_REAL_PRECISION(12));
    putchar('\n');
    return 0;
}

const json_t *status_database(const json_t *document, const char *name)
{
    json_t *d;
    size_t i;

    json_array_foreach(json_object_get(document, "databases"), i, d)
    {
        const char *is = field_string(d, "name");
        if (is != NULL && strcmp(is, name) == 0) {
            return d;
        }
    }
    return NULL;
}
