#include "cli/hosting/paths/renamed.h"

#include <string.h>

#include "base/json_fields.h"
#include "cli/hosting/host/node_service.h"
#include "cli/internal.h"

static json_t *status;

void renamed_load(void)
{
    status = status != NULL ? status : node_service_status();
}

static json_t *from_status(const char *key)
{
    renamed_load();
    return json_object_get(status, key);
}

struct strings renamed_names(const char *name)
{
    json_t *formers = from_status("former_names"), *value;
    const char *current = field_string(formers, name);
    struct strings names = {0};
    const char *former;

    current = current != NULL ? current : name;
    strings_add(&names, current);
    json_object_foreach(formers, former, value)
    {
        if (json_is_string(value) &&
            strcmp(json_string_value(value), current) == 0) {
            strings_add(&names, former);
        }
    }
    return names;
}

const char *renamed_path(const char *name)
{
    const json_t *databases = from_status("databases");
    const char *current = renamed_names(name).items[0];
    char room[32];

    for (size_t i = 0; i < json_array_size(databases); i++) {
        const json_t *database = json_array_get(databases, i);

        if (strcmp(show_text(database, "name", room), current) == 0) {
            return field_string(database, "path");
        }
    }
    return NULL;
}
