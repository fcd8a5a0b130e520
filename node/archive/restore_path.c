#include "node/archive/restore_path.h"

#include <string.h>

#include "node/core/catalog.h"
#include "node/directory/location.h"
#include "vfs/file/folder_names.h"

void restore_path_name(const struct history *h, char name[DB_NAME_MAX + 1])
{
    name[0] = '\0';
    if (folder_names_classify(h->file) == FOLDER_FILE_DATABASE) {
        folder_names_encode(h->file, name);
    }
}

static bool is_at(const struct node *n, const struct database *db,
                  const char *file)
{
    const char *relative = location_relative(n, db->path);

    return relative != NULL && strcmp(relative, file) == 0;
}

bool restore_path_is_wrong(const struct node *n, const struct history *h,
                           const struct database *db)
{
    const struct database *holder;
    char name[DB_NAME_MAX + 1];

    restore_path_name(h, name);
    if (name[0] == '\0' || !database_is_of_directory(db) ||
        is_at(n, db, h->file)) {
        return false;
    }
    holder = catalog_find(n, name);
    return holder == NULL || holder->m == NULL || !is_at(n, holder, h->file);
}
