#include "node/files/abandoned_import.h"

#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "base/match.h"
#include "base/path.h"
#include "base/probe.h"
#include "node/catalog/detach.h"
#include "node/core/catalog_change.h"
#include "node/core/members.h"
#include "node/directory/location.h"
#include "node/files/file_request.h"
#include "replication/fsm/state_machine.h"
#include "vfs/file/folder_names.h"

/* A program pauses only for a few system calls between its requests. */
#define ABANDONED_US 5000000u
#define LOOK_US 1000000u

/* `marmot rename` can give such a database a lasting name. */
static bool has_temporary_name(const struct node *n, const struct database *db)
{
    const char *base = path_name(db->path);
    char name[DB_NAME_MAX + 1];

    return starts_with(base, FILE_INCOMING_PREFIX) &&
           strlen(base) == strlen(FILE_INCOMING_PREFIX) + UUID_TEXT_BYTES - 1 &&
           folder_names_encode(location_of(n, db), name) &&
           strcmp(name, db->m != NULL ? db->m->name : db->name) == 0;
}

/* Only the importer's node knows whether the program is still waiting. */
static bool may_be_in_progress(const struct node *n, const struct database *db)
{
    uint64_t importer = db->m != NULL ? db->m->enrolled_by : n->env.node_id;

    return importer == n->env.node_id ? file_request_is_open(n, db->path)
                                      : member_reached(n, importer);
}

static void drop(struct node *n, struct database *db)
{
    struct entry_change e = catalog_change_of(CHANGE_DROP, db->m);

    if (!n->env.replica && db->caught_up && !db->m->frozen &&
        n->env.quorum_fresh(n, db->group) &&
        catalog_propose(n, db->group, &e) == 0) {
        log_warn("import_abandoned",
                 "db=%s path=%s why=\"a program's rename into -db-dir was "
                 "interrupted, and its target is unchanged. The file is saved "
                 "as PATH.dropped-TIME\"",
                 db->name, db->path);
    }
}

void abandoned_import_step(struct node *n, struct database *db)
{
    uint64_t *since_us = &db->abandoned_us;

    if (!has_temporary_name(n, db) || n->groups == NULL) {
        return;
    }
    db_wake_after(db, LOOK_US);
    if (*since_us == 0 || may_be_in_progress(n, db)) {
        *since_us = db_now(db);
    }
    if (db_now(db) - *since_us < ABANDONED_US) {
        return;
    }
    *since_us = db_now(db);
    if (db->m != NULL) {
        drop(n, db);
    } else if (probe_path(db->path) == ERR_NOT_FOUND) {
        detach_if_unknown(db);
    }
}
