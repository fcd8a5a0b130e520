#include "cli/database_label.h"

#include <string.h>

#include "base/json_fields.h"
#include "pane/labels.h"
#include "vfs/file/folder_names.h"

static json_t *known; /* It maps escaped names to their labels. */

static void remember(const char *name, const char *label)
{
    known = known != NULL ? known : json_object();
    if (strcmp(name, label) != 0 && json_object_get(known, name) == NULL) {
        json_object_set_new(known, name, json_string(label));
    }
}

void database_labels_learn(const json_t *status)
{
    const json_t *database;
    size_t i;

    json_array_foreach(json_object_get(status, "databases"), i, database)
    {
        if (field_string(database, "label") != NULL) {
            remember(field_text(database, "name"),
                     field_text(database, "label"));
        }
    }
}

const char *database_label(const char *name)
{
    char file[FOLDER_FILE_BYTES];

    if (folder_names_decode(name, file)) {
        remember(name, file);
    }
    return field_string(known, name) != NULL ? field_string(known, name) : name;
}

static const char *find(void *, const char *name, char[PATH_MAX])
{
    return database_label(name);
}

void database_labels_apply(json_t *json)
{
    labels_apply(json, "", find, NULL);
}
