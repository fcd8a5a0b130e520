/* A new name by hand: what speaks against it, and the first step. The rest is
 * done by whoever leads (move.c). */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "node/catalog/former_name.h"
#include "node/cluster/move.h"
#include "node/cluster/shards.h"
#include "node/core/catalog.h"
#include "node/directory/location.h"
#include "node/node.h"
#include "vfs/file/folder_names.h"

/* Is there a leader in reach of what has to agree? */
static int check_new_name(struct node *n, const char *name, char *why,
                          size_t size)
{
    const struct database *here = catalog_find(n, name);

    if (!db_name_valid(name) || strlen(name) > DB_NAME_MAX) {
        snprintf(why, size,
                 "a name has 1 to %d of the characters A-Z a-z 0-9 . _ -",
                 DB_NAME_MAX);
        return -EINVAL;
    }
    if (catalog_group(n, name) != NULL || here != NULL) {
        snprintf(why, size, "there is a database %s already%s%s", name,
                 here != NULL ? ", at " : "", here != NULL ? here->path : "");
        return ERR_MISMATCH;
    }
    return 0;
}

static int check_rename(struct node *n, const char *name, const char *to,
                        unsigned target, char *why, size_t size)
{
    struct group_state *g = catalog_group(n, name);
    int rv;

    if (g == NULL) {
        return catalog_report_unknown(n, "the cluster", name, why, size);
    }
    rv = check_new_name(n, to, why, size);
    if (rv != 0) {
        return rv;
    }
    if (shards_active(n)) {
        snprintf(why, size,
                 "shards are being added: %u databases are still to be moved; "
                 "try again after that",
                 shards_to_move(n));
        return ERR_BUSY;
    }
    if (g->machine.moves.active) {
        snprintf(why, size,
                 "shard %u is still moving another database; try again",
                 g->group);
        return ERR_BUSY;
    }
    rv = groups_check_quorum(n->groups, g->group, why, size);
    rv = rv != 0 ? rv : groups_check_quorum(n->groups, target, why, size);
    return rv != 0 ? rv : former_name_make_room(g, to, why, size);
}

/* The file stays in place, so a later host needs its path from the catalog. */
static void keep_path(const struct node *n, const char *name,
                      struct rename_file *out)
{
    const struct machine_db *m = catalog_lookup(n, name);
    const struct database *db = m->local;
    char decoded[FOLDER_FILE_BYTES];
    const char *file = NULL;

    if (db != NULL) {
        file = location_of(n, db);
    } else if (folder_names_decode(name, decoded)) {
        file = decoded;
    }
    if (file != NULL && m->path[0] == '\0' && strlen(file) < sizeof out->path) {
        memcpy(out->path, file, strlen(file) + 1);
    }
}

int move_rename(struct node *n, const char *name, const char *to,
                struct catalog_request **out, char *why, size_t size)
{
    unsigned target = placement_group(to, n->options->shards);
    int rv = check_rename(n, name, to, target, why, size);
    struct group_state *g = catalog_group(n, name);

    if (rv == 0) {
        struct entry_change e =
            catalog_change_of(CHANGE_RENAME, machine_find(&g->machine, name));
        snprintf(e.new_name, sizeof e.new_name, "%s", to);
        e.to = target;
        e.from = RENAME_STORES_NAME;
        keep_path(n, name, &e.file);
        log_info("rename", "db=%s to=%s shard=%u to_shard=%u", name, to,
                 g->group, target);
        catalog_request_begin(n, g->group, &e, out);
        FAILPOINT("move.begin");
    }
    return rv;
}
