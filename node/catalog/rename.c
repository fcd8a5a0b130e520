#include "node/catalog/rename.h"

#include <string.h>

#include "base/log.h"
#include "node/catalog/attached_list.h"
#include "node/catalog/binding.h"
#include "node/catalog/dropped.h"
#include "node/catalog/name_target.h"
#include "node/copy/member_file.h"
#include "node/core/catalog.h"
#include "node/directory/folder.h"

#define AGAIN_US 1000000u

/* A pending import is stored under the old name, so the rename waits for it. */
static bool name_differs(const struct database *db)
{
    return db->m != NULL && !copy_is_leaving(db) && !copy_is_busy(db) &&
           db->limbo == NULL && db->import == NULL &&
           strcmp(db->name, db->m->name) != 0;
}

/* A log that is still being replayed may give outdated names. */
static bool is_due(const struct database *db)
{
    return name_differs(db) && db->caught_up && dropped_is_its(db);
}

bool rename_copy(struct node *n, struct database *db, const char *name)
{
    if (database_is_of_directory(db) && db->m != NULL &&
        db->m->path[0] != '\0') {
        log_info("renamed", "db=%s to=%s path=%s", db->name, name, db->path);
    } else {
        log_warn(
            "renamed",
            "db=%s to=%s path=%s why=\"the cluster renamed it. The file keeps "
            "its path; update any flag that uses the old name\"",
            db->name, name, db->path);
    }
    if (!member_file_rename(n, db, name)) {
        return false;
    }
    catalog_reindex(n, db);
    folder_path_released(n);
    if (db->origin == ORIGIN_COMMAND) {
        (void)attached_list_write(n);
    }
    return true;
}

/* `other` has the name that `db` needs. The two may have swapped names, so
 * `other` temporarily uses its uuid as its name. */
static bool free_name(struct node *n, struct database *db,
                      struct database *other)
{
    char id[UUID_TEXT_BYTES];

    if (is_due(other)) {
        uuid_text(&other->m->uuid, id);
        return rename_copy(n, other, id);
    }
    if (database_is_of_directory(other)) {
        if (!copy_has_content(&other->copy)) {
            detach_if_unknown(other);
        }
    } else if ((other->m == NULL || strcmp(other->name, other->m->name) == 0) &&
               log_once(&db->catalog.name_clash_log)) {
        log_warn("name_taken",
                 "db=%s path=%s why=\"the cluster renamed it to %s, but a flag "
                 "of this node gives that name to %s. Detach that database\"",
                 db->name, db->path, db->m->name, other->path);
    }
    return false;
}

void rename_step(struct node *n, struct database *db)
{
    const char *missed = copy_is_busy(db) ? NULL : dropped_missed_name(n, db);

    if (missed != NULL && missed[0] != '\0') {
        (void)rename_copy(n, db, missed);
    } else if (missed != NULL) {
        detach_begin(db, REMOVAL_DROP_FOREIGN, db->flag);
    }
    if (name_differs(db) && !dropped_is_its(db) &&
        !name_target_has_bound(n, db)) {
        const struct machine_db *m = db->m;

        member_file_disregard(n, db);
        binding_release(n, db); /* The old name is now free for the file. */
        if (database_is_of_directory(db)) {
            detach_if_unknown(db); /* The scan names any file after its path. */
            folder_file_appeared(n, db->path);
        }
        folder_enrolled(n, m->name);
        return;
    }
    while (db != NULL && is_due(db)) {
        struct database *other = catalog_find(n, db->m->name);
        if ((other != NULL && !free_name(n, db, other)) ||
            !rename_copy(n, db, db->m->name)) {
            db->env->wake_after(db->env->data, db, AGAIN_US);
            return;
        }
        db = other;
    }
}
