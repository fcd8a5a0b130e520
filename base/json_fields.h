/* Reads the members of a JSON object. `object` may be NULL or any other value,
 * and a member of the wrong type counts as missing. */
#ifndef BASE_JSON_FIELDS_H
#define BASE_JSON_FIELDS_H

#include <jansson.h>

/* Returns NULL if the member is missing. */
static inline const char *field_string(const json_t *object, const char *key)
{
    return json_string_value(json_object_get(object, key));
}

/* Returns "" if the member is missing. */
static inline const char *field_text(const json_t *object, const char *key)
{
    const char *text = field_string(object, key);

    return text != NULL ? text : "";
}

/* Returns 0 if the member is missing. */
static inline json_int_t field_integer(const json_t *object, const char *key)
{
    return json_integer_value(json_object_get(object, key));
}

static inline bool field_is_true(const json_t *object, const char *key)
{
    return json_is_true(json_object_get(object, key));
}

#endif
