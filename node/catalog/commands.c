#include "node/catalog/commands.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "node/catalog/attach.h"
#include "node/catalog/attached_list.h"
#include "node/catalog/descriptors.h"
#include "node/catalog/detach.h"
#include "node/core/catalog.h"

int commands_attach(struct node *n, const char *name, const char *path,
                    char *why, size_t size)
{
    struct database *db = catalog_find(n, name), *at_path = NULL;
    char real[PATH_MAX];
    int rv;

    if (!db_name_valid(name)) {
        snprintf(why, size,
                 "a name has 1 to %d of the characters A-Z a-z 0-9 . _ -",
                 DB_NAME_MAX);
        return -EINVAL;
    }
    if (path[0] != '/' || strchr(path, '\n') != NULL) {
        snprintf(why, size, "%s: the path must be absolute", path);
        return -EINVAL;
    }
    if (attach_path(path, real) == 0) {
        at_path = catalog_find_path(n, real);
    }
    /* A detach is answered before it has ended. */
    if ((db != NULL && copy_is_leaving(db)) ||
        (at_path != NULL && copy_is_leaving(at_path))) {
        snprintf(why, size,
                 "cannot attach %s yet: the previous database of this name or "
                 "path is still being detached. Try again",
                 name);
        return ERR_BUSY;
    }
    if (db != NULL && db == at_path) {
        return 0; /* It is already attached, for example by a flag. */
    }
    if (db != NULL) {
        snprintf(why, size, "database %s is already attached at %s", name,
                 db->path);
        return ERR_MISMATCH;
    }
    if (descriptors_refuse(n, name, catalog_group(n, name) != NULL, why,
                           size)) {
        return ERR_FULL;
    }
    rv = attach_file(n, name, path, &db, why, size);
    if (rv != 0) {
        return rv;
    }
    db->origin = ORIGIN_COMMAND;
    rv = attached_list_write(n);
    if (rv != 0) { /* A restart would forget the database. */
        snprintf(why, size,
                 "cannot record the database in %s/databases: %s. Nothing was "
                 "attached. Check that directory's disk space and permissions, "
                 "then try again",
                 n->options->raft_path, err_str(rv));
        detach_begin(db, REMOVAL_DETACH, NULL);
        return rv;
    }
    log_info("attached", "db=%s path=%s", name, db->path);
    return 0;
}

int commands_detach(struct node *n, const char *name, char *why, size_t size)
{
    struct database *db = catalog_find(n, name);

    if (db == NULL && attached_list_give_up(n, name, "")) {
        return 0;
    }
    if (db == NULL) {
        snprintf(why, size, "this node has no database %s", name);
        return ERR_NOT_FOUND;
    }
    /* The cluster could accept the import later, and never get its content. */
    if (db->m == NULL && !uuid_is_none(&db->proposed) &&
        !database_awaits_successor(db) && db->copy.blocked == BLOCKED_NONE &&
        !copy_is_leaving(db)) {
        snprintf(why, size,
                 "cannot detach %s yet: shard %u has not decided its import. "
                 "Try again; if this persists, check with marmot status that "
                 "the shard has a leader",
                 name, db->group);
        return ERR_BUSY;
    }
    /* Another name that waits for the path would import the detached file. */
    (void)attached_list_give_up(n, name, db->path);
    if (!copy_is_leaving(db)) {
        log_info("detaching", "db=%s path=%s", name, db->path);
        detach_begin(db, REMOVAL_DETACH, NULL);
    }
    return 0;
}

/* A node that is behind may resolve a name to the wrong database. */
static int check_names(const struct node *n, unsigned group, char *why,
                       size_t size)
{
    int rv = groups_check_quorum(n->groups, group, why, size);

    if (rv == 0 && !groups_is_level(n->groups, group)) {
        snprintf(
            why, size,
            "this node is behind in shard %u; try again, or ask another one",
            group);
        return ERR_BUSY;
    }
    return rv;
}

int commands_drop(struct node *n, const char *name,
                  struct catalog_request **out, char *why, size_t size)
{
    struct group_state *g = catalog_group(n, name);
    const struct machine_db *m;
    struct entry_change e;
    int rv;

    if (g == NULL) {
        return catalog_report_unknown(n, "the cluster", name, why, size);
    }
    rv = check_names(n, g->group, why, size);
    if (rv != 0) {
        return rv;
    }
    m = machine_find(&g->machine, name);
    if (m->frozen) {
        snprintf(why, size, "%s is moving to another shard; try again", name);
        return ERR_BUSY;
    }
    e = catalog_change_of(CHANGE_DROP, m);
    catalog_request_begin(n, g->group, &e, out);
    return 0;
}
