/* What the control pane shows of this node. Read from the loop, at any time:
 * also before the groups are there and after they are gone. */
#include "node/admin/status.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/log.h"
#include "consensus/view.h"
#include "node/admin/actions.h"
#include "node/admin/news.h"
#include "node/admin/recent.h"
#include "node/admin/verify.h"
#include "node/admin/warnings.h"
#include "node/archive/archiver.h"
#include "node/changes/changes.h"
#include "node/changes/follow.h"
#include "node/changes/publish.h"
#include "node/cluster/role.h"
#include "node/cluster/shards.h"
#include "node/cluster/waiting.h"
#include "node/copy/redundancy.h"
#include "node/copy/staging.h"
#include "node/core/catalog.h"
#include "node/core/features.h"
#include "node/node.h"
#include "node/sessions/freshness.h"
#include "node/sessions/singleton.h"
#include "node/transfer/backup.h"
#include "node/transfer/copies.h"
#include "node/transfer/images.h"
#include "replication/commit/slot_kept.h"
#include "replication/lease/lease.h"
#include "wire/features.h"

/* ---- the node and its peers ---------------------------------------------- */

static void text_of(struct uuid id, char *out)
{
    if (!uuid_is_none(&id)) {
        uuid_text(&id, out);
    }
}

static void see_node(struct node *n, struct pane_node *out)
{
    const struct options *o = n->options;

    out->id = o->node_id;
    out->replica = n->env.replica;
    out->health = watch_health(n, out->why, sizeof out->why);
    out->uptime_us = clock_us() - n->started_us;
    out->bind = o->bind;
    out->advertise = o->advertise;
    if (o->db_dir[0] != '\0' && realpath(o->db_dir, out->db_dir) == NULL) {
        out->db_dir[0] = '\0';
    }
    out->staged_restore = features_enabled(n, FEATURE_PAGE_COPY);
    out->shards = o->shards;
    out->growing = shards_active(n);
    out->to_move = shards_to_move(n);
    out->sessions = n->n_sessions;
    out->single_copies = redundancy_single_copies(n, NULL, 0);
    out->log_bytes_max = o->max_log_bytes;
    out->pane_expires = n->watch.pane_files.expires;
    if (n->groups != NULL) {
        out->peers_expire = groups_view_expires(n->groups);
        out->log_bytes = groups_log_bytes(n->groups);
        text_of(groups_cluster(n->groups), out->cluster);
        text_of(groups_store(n->groups), out->store);
    }
}

static void see_counters(struct node *n, struct pane_counters *out)
{
    if (n->groups != NULL) {
        histogram_merge(&out->store_syncs, groups_view_syncs(n->groups));
    }
    for_each_database (db, n) {
        histogram_merge(&out->commits, &db->stats.commit_times);
    }
}

static void see_peers(struct node *n,
                      void (*each)(void *arg, const struct peer_status *peer),
                      void *arg)
{
    for (unsigned i = 0; i < n->n_members; i++) {
        const struct groups_member *m = &n->members[i];
        struct peer_status p;
        groups_view_peer(n->groups, m->id, &p);
        p.address = m->address;
        p.self = m->id == n->env.node_id;
        p.connected = p.connected || p.self;
        p.replica = m->replica;
        p.leaving = m->leaving;
        p.version = recent_version(n, m->id);
        each(arg, &p);
    }
}

static void see_groups(struct node *n,
                       void (*each)(void *arg,
                                    const struct group_status *group),
                       void *arg)
{
    for (unsigned i = 0; n->groups != NULL && i < n->options->shards; i++) {
        struct group_status g;
        groups_view_group(n->groups, i, &g);
        g.leader_changes = n->group[i].leader_changes;
        g.lease_handovers = n->group[i].leases.handovers;
        each(arg, &g);
    }
}

/* ---- databases ----------------------------------------------------------- */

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

/* A job on the pool has the file for itself. */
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

static void fill_known(const struct node *n, const struct database *db,
                       struct pane_database *out)
{
    const struct machine_db *m = db->m;

    if (m == NULL) {
        return;
    }
    out->known = true;
    out->single_copy = m->filed.single_copy;
    text_of(m->uuid, out->uuid);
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

static void see_database(struct node *n, struct database *db,
                         struct pane_database *out)
{
    slot_look(db);
    look_at_wal(db);
    *out = (struct pane_database){
        .name = db->name,
        .path = db->path,
        .state = db->m != NULL && db->m->frozen ? "moving" : database_state(db),
        .group = db->group,
        .applied_txid = db->copy.at.position.txid,
        .applied_hash = db->copy.at.position.hash,
        .checksum = db->copy.at.checksum,
        .page_size = page_size_of(db),
        .pages = db->copy.at.pages,
        .waiting_txns = list_length(&db->copy.pending),
        .freshness_unknown = !n->env.quorum_fresh(n, db->group),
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

static void report_database(struct node *n, struct database *db,
                            void (*each)(void *arg,
                                         const struct pane_database *db),
                            void *arg)
{
    struct pane_database out;
    struct pane_copy copies[NODES_MAX];
    struct diagnosis health;
    char why[TEXT_MAX];

    see_database(n, db, &out);
    health_look(db, &health);
    out.health = !health.ill                        ? PANE_OK
                 : health.trouble == TROUBLE_LOCKED ? PANE_LOCKED
                                                    : PANE_LAGGING;
    out.health_why = health.ill ? health.why : "";
    out.lag_ms = health.lag_us / 1000;
    out.copies = copies;
    out.n_copies = copies_list(n, db, copies);
    out.whole = copies_whole(copies, out.n_copies, true);
    out.may_lose = copies_may_lose(n, db, out.whole);
    database_why_locked(db, why, sizeof why);
    out.why = why;
    each(arg, &out);
}

static void see_databases(struct node *n, const char *name,
                          void (*each)(void *arg,
                                       const struct pane_database *db),
                          void *arg)
{
    if (name[0] == '\0') {
        for_each_database (db, n) {
            report_database(n, db, each, arg);
        }
    } else if (catalog_find(n, name) != NULL) {
        report_database(n, catalog_find(n, name), each, arg);
    }
}

static const struct pane_recent *see_recent(struct node *n)
{
    return &n->watch.recent.shown;
}

static void see_events(struct node *n,
                       void (*each)(void *arg, const struct pane_event *event),
                       void *arg)
{
    (void)n;
    news_list(each, arg);
}

static int begin_restore(struct node *n, const char *name, const char *path,
                         uint64_t *id, char *why, size_t size)
{
    struct database *db = catalog_find(n, name);
    int rv;

    if (db == NULL) {
        snprintf(why, size, "this node has no database %s", name);
        return ERR_NOT_FOUND;
    }
    rv = staging_begin(n, db, path, why, size);
    *id = rv == 0 ? db->restore->id : 0;
    return rv;
}

static int log_restored(struct node *n, const char *name, const char *saved,
                        char *why, size_t size)
{
    const struct database *db = catalog_find(n, name);

    if (db == NULL) {
        snprintf(why, size, "this node has no database %s", name);
        return ERR_NOT_FOUND;
    }
    log_warn("database_restored",
             "db=%s txid=%" PRIu64
             " saved=%.*s why=\"marmot restore has replaced its content\"",
             db->name, db->m == NULL ? 0 : db->m->position.txid,
             (int)strcspn(saved, "\r\n"), saved);
    return 0;
}

/* ---- start --------------------------------------------------------------- */

static void fill_source(struct node *n)
{
    n->pane_source = (struct pane_source){
        .of = n,
        .node = see_node,
        .reads_work = watch_reads_work,
        .counters = see_counters,
        .peers = see_peers,
        .groups = see_groups,
        .databases = see_databases,
        .sinks = publish_see,
        .archive = archiver_see,
        .archive_now = archiver_now,
        .fresh = freshness_of_node,
        .warnings = warnings_list,
        .recent = see_recent,
        .events = see_events,
        .move = action_move,
        .remove = action_remove,
        .role = role_change,
        .waiting = waiting_see,
        .attach = action_attach,
        .detach = action_detach,
        .drop = action_drop,
        .restore = begin_restore,
        .restored = log_restored,
        .singleton = singleton_find,
        .switchover = singleton_switchover,
        .request_result = catalog_request_result,
        .request_close = catalog_request_close,
        .rename = action_rename,
        .shards = action_shards,
        .shuffle = action_shuffle,
        .verify_open = verify_open,
        .verify_look = verify_look,
        .verify_freshness_unknown = verify_freshness_unknown,
        .verify_close = verify_close,
        .backup_open = backup_open,
        .backup_head = backup_head,
        .backup_read = backup_read,
        .backup_close = backup_close,
        .lines_open = follow_open,
        .lines_read = follow_read,
        .lines_close = follow_close};
}

static int start_pane(struct node *n, char *why, size_t size)
{
    const struct options *o = n->options;
    const char *key = getenv("AUTH_KEY");
    struct pane_options p = {.loop = n->loop,
                             .bind = o->pane,
                             .auth_key = key,
                             .compat = o->pane_compat,
                             .database_metrics = o->database_metrics,
                             .source = &n->pane_source};
    char *certificate, *pane_key;
    int rv;

    rv = pane_files_read(n, &certificate, &pane_key, why, size);
    if (rv != 0) {
        return rv;
    }
    p.certificate = certificate;
    p.key = pane_key;
    rv = pane_start(&p, &n->pane, why, size);
    pane_files_free(certificate, pane_key);
    if (rv == -EADDRINUSE && !o->pane_given) {
        log_warn("no_pane",
                 "%s is in use, perhaps by another node: this one has no "
                 "control pane; give it a -bind-pane of its own",
                 o->pane);
        return 0;
    }
    if (rv == 0) {
        log_info("pane", "http%s://%s/ for=%s",
                 n->watch.pane_files.used ? "s" : "", o->pane,
                 key != NULL && key[0] != '\0' ? "who-has-the-key"
                                               : "this-host-only");
    }
    return rv;
}

static int start_monitor(struct node *n, char *why, size_t size)
{
    const struct options *o = n->options;
    struct pane_options p = {.loop = n->loop,
                             .bind = o->monitor,
                             .monitor = true,
                             .database_metrics = o->database_metrics,
                             .source = &n->pane_source};
    int rv = pane_start(&p, &n->monitor, why, size);

    if (rv == 0) {
        log_info("monitor", "url=http://%s/health", o->monitor);
    }
    return rv;
}

int status_start(struct node *n, char *why, size_t size)
{
    const struct options *o = n->options;
    int rv;

    fill_source(n);
    rv = o->pane[0] != '\0' ? start_pane(n, why, size) : 0;
    return rv == 0 && o->monitor[0] != '\0' ? start_monitor(n, why, size) : rv;
}
