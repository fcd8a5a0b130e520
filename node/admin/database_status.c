#include "node/admin/database_status.h"

#include "base/application_files.h"
#include "base/match.h"
#include "base/sidecar.h"
#include "node/admin/db_state.h"
#include "node/admin/verify.h"
#include "node/archive/archiver.h"
#include "node/changes/changes.h"
#include "node/core/catalog.h"
#include "node/core/group_state.h"
#include "node/directory/location.h"
#include "node/hosting/singleton_status.h"
#include "node/transfer/copies.h"
#include "node/transfer/images.h"
#include "replication/commit/proposals.h"
#include "replication/commit/slot_kept.h"
#include "replication/commit/staged_restore.h"
#include "replication/lease/lease.h"
#include "vfs/file/folder_names.h"

static const char *slot_of(const struct database *db)
{
    if (db->orphan != 0) {
        return "orphaned";
    }
    if (!chain_is_idle(db)) {
        return db->chain.writer != NULL ? "writing" : "proposing";
    }
    if (db->owner == NULL) {
        return db->keeper != NULL                        ? "kept"
               : slot_is_free(db) || slot_is_offered(db) ? "free"
               : db->proposal != NULL                    ? "in-doubt"
                                                         : "node";
    }
    switch (db->owner->turn) {
    case TURN_PROPOSING:
        return "proposing";
    case TURN_COMMITTING:
        return "committing";
    default:
        return "writing";
    }
}

static uint32_t slot_pid(const struct database *db)
{
    const struct session *writer = session_writing(db);

    return writer != NULL       ? writer->pid
           : db->keeper != NULL ? db->keeper->pid
                                : 0;
}

/* Keeps the previous counts while a job on the pool is using the file. */
static void look_at_wal(struct database *db)
{
    if (!copy_is_busy(db) && db->apply != NULL) {
        apply_frames(db->apply, &db->stats.wal_frames,
                     &db->stats.wal_written_back);
    }
}

static uint32_t page_size_of(const struct database *db)
{
    return db->m != NULL && db->m->page_size != 0 ? db->m->page_size
                                                  : db->copy.page_size;
}

/* A file has a size before it has a place in the log. */
static uint32_t pages_of(const struct database *db)
{
    return copy_awaits_log(db) ? db->checksum.pages : db->copy.at.pages;
}

/* After a start without a majority, the node may not have applied the entry
 * that created the database, and then knows of no other copy. */
static unsigned list_copies(struct node *n, struct database *db,
                            struct pane_copy out[NODES_MAX])
{
    unsigned count = copies_list(n, db, out), self = 0;

    while (self < count && out[self].node != n->env.node_id) {
        self++;
    }
    if (self == NODES_MAX || !copy_awaits_log(db) || pages_of(db) == 0) {
        return count;
    }
    out[self] = (struct pane_copy){.node = n->env.node_id,
                                   .state = PANE_COPY_UNCONFIRMED,
                                   .connected = true};
    return count + (self == count);
}

static void fill_known(const struct node *n, const struct database *db,
                       struct pane_database *out)
{
    const struct machine_db *m = db->m;

    if (m == NULL) {
        return;
    }
    out->known = true;
    out->single_copy = m->filed.single_copy;
    out->has_one_voter = n->env.voters < 2;
    uuid_text(&m->uuid, out->uuid);
    out->txid = m->position.txid;
    out->lag = out->txid > db->copy.at.position.txid
                   ? out->txid - db->copy.at.position.txid
                   : 0;
    out->hash = m->position.hash;
    if (n->groups != NULL &&
        groups_leader(n->groups, db->group) == n->env.node_id) {
        out->lease_holder = lease_table_holder(
            &n->group[db->group].leases, &m->uuid, n->env.now_us(n->env.data));
    }
}

static void fill_restore(const struct staged_restore *r,
                         struct pane_database *out)
{
    static const char *const states[] = {[RESTORE_RUNNING] = "running",
                                         [RESTORE_DONE] = "done",
                                         [RESTORE_FAILED] = "failed",
                                         [RESTORE_UNKNOWN] = "unknown"};

    if (r != NULL) {
        out->restore.id = r->id;
        out->restore.state = states[r->state];
        out->restore.why = r->why;
        out->restore.pages = r->pages;
        out->restore.done = r->accepted.read;
    }
}

bool status_is_internal(const struct node *n, const struct database *db)
{
    const char *suffix = strrchr(db->name, '.');

    return !list_empty(&n->roles) && suffix != NULL &&
           (strcmp(suffix, MIRROR_DB_SUFFIX) == 0 ||
            strcmp(suffix, ".role") == 0);
}

const char *status_label(const struct node *n, const struct database *db)
{
    const char *file = ends_with(db->name, SIDECAR_SOCKET)
                           ? location_relative(n, db->path)
                           : NULL;

    return file != NULL ? file : db->name;
}

const char *status_find_label(void *node, const char *name, char room[PATH_MAX])
{
    const struct database *db = catalog_find(node, name);

    return db != NULL                        ? status_label(node, db)
           : folder_names_decode(name, room) ? room
                                             : name;
}

bool status_is_blocked(const struct database *db)
{
    return !list_empty(&db->entry->active) && db->admin->writers_blocked;
}

static void see_database(struct node *n, struct database *db,
                         struct pane_database *out)
{
    slot_look(db);
    look_at_wal(db);
    *out = (struct pane_database){
        .name = db->name,
        .path = db->path,
        .label = status_label(n, db),
        .writers_blocked = status_is_blocked(db),
        .internal = status_is_internal(n, db),
        .state = db->m != NULL && db->m->frozen ? "moving" : database_state(db),
        .group = db->group,
        .applied_txid = db->copy.at.position.txid,
        .applied_hash = db->copy.at.position.hash,
        .checksum = db->copy.at.checksum,
        .page_size = page_size_of(db),
        .pages = pages_of(db),
        .waiting_txns = list_length(&db->copy.pending),
        .freshness_unknown = !copies_know_lag(n, db->group),
        .lease_here = lease_is_good(db),
        .slot = slot_of(db),
        .slot_pid = slot_pid(db),
        .sessions = list_length(&db->sessions),
        .waiters = list_length(&db->waiters),
        .wal_frames = db->stats.wal_frames,
        .wal_written_back = db->stats.wal_written_back,
        .commits = db->stats.commits,
        .conflicts = db->stats.conflicts,
        .visibility_timeouts = db->reads.visibility.timeouts,
        .images_sent = db->stats.images_sent,
        .images_received = db->stats.images_received,
        .checkpoints = db->stats.checkpoints,
        .image_percent = image_fetch_percent(db)};
    fill_known(n, db, out);
    fill_restore(db->restore, out);
    changes_see(db, out);
    singleton_describe(db, &out->singleton);
    archiver_see_database(n, db, &out->archived);
    verify_progress(n, db, &out->verify_read, &out->verify_pages);
}

void status_describe(struct node *n, struct database *db,
                     void (*each)(void *arg, const struct pane_database *db),
                     void *arg)
{
    struct pane_database out;
    struct pane_copy copies[NODES_MAX];
    struct diagnosis health;
    char why[TEXT_MAX], progress[128];

    see_database(n, db, &out);
    health_look(db, &health);
    out.health = !health.ill                        ? PANE_OK
                 : health.trouble == TROUBLE_LOCKED ? PANE_LOCKED
                                                    : PANE_LAGGING;
    out.health_why = health.ill ? health.why : "";
    out.lag_ms = copies_lag_ms(health.lag_us);
    out.copies = copies;
    out.n_copies = list_copies(n, db, copies);
    out.whole = copies_whole(copies, out.n_copies, true);
    out.may_lose = copies_may_lose(n, db, out.whole);
    database_why_locked(db, why, sizeof why);
    out.why = why;
    large_progress(db, progress, sizeof progress);
    out.progress = progress;
    each(arg, &out);
}
