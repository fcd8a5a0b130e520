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
#include "node/admin/database_status.h"
#include "node/admin/node_conditions.h"
#include "node/admin/node_health.h"
#include "node/admin/overview.h"
#include "node/admin/recent.h"
#include "node/admin/recent_events.h"
#include "node/admin/verify.h"
#include "node/archive/archiver.h"
#include "node/catalog/name_target.h"
#include "node/changes/changes.h"
#include "node/cluster/role.h"
#include "node/cluster/shards.h"
#include "node/cluster/waiting.h"
#include "node/copy/redundancy.h"
#include "node/core/catalog.h"
#include "node/core/disks.h"
#include "node/follow/followers.h"
#include "node/hosting/application_status.h"
#include "node/hosting/applications.h"
#include "node/hosting/role_history.h"
#include "node/hosting/singleton_commands.h"
#include "node/hosting/singleton_status.h"
#include "node/import/staging.h"
#include "node/node.h"
#include "node/sessions/freshness.h"
#include "node/sessions/program_list.h"
#include "node/transfer/backup.h"
#include "replication/commit/staged_restore.h"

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
    out->starting = watch_is_loading(n);
    out->uptime_us = clock_us() - n->started_us;
    out->longest_turn_us = n->watch->loop_meter.longest_us;
    out->bind = o->bind;
    out->advertise = o->advertise;
    if (o->db_dir[0] != '\0' && realpath(o->db_dir, out->db_dir) == NULL) {
        out->db_dir[0] = '\0';
    }
    out->shards = o->shards;
    for (unsigned i = 0; i < o->shards; i++) {
        out->cluster_databases += n->group[i].machine.n_dbs;
    }
    out->features = n->group[0].machine.features;
    out->growing = shards_active(n);
    out->to_move = shards_to_move(n);
    out->sessions = n->n_sessions;
    out->followers = followers_count(n);
    out->cluster_followers = followers_in_cluster(n);
    out->single_copies = redundancy_single_copies(n, NULL, 0);
    out->log_bytes_max = o->max_log_bytes;
    out->pane_expires = n->watch->pane_files.expires;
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
    histogram_merge(&out->commits, &n->watch->recent.commit_times);
    write_waits_merge(&out->waits, &n->watch->recent.waits);
    for_each_active (db, n) {
        histogram_merge(&out->commits, &db->stats.commit_times);
        write_waits_merge(&out->waits, &db->stats.waits);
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
        p.version = p.too_old[0] != '\0' ? p.too_old : recent_version(n, m->id);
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

static void see_databases(struct node *n, const char *name,
                          void (*each)(void *arg,
                                       const struct pane_database *db),
                          void *arg)
{
    if (name[0] == '\0') {
        for_each_database (db, n) {
            status_describe(n, db, each, arg);
        }
    } else if (catalog_find(n, name) != NULL) {
        status_describe(n, catalog_find(n, name), each, arg);
    }
}

static const struct pane_recent *see_recent(struct node *n)
{
    struct pane_recent *shown = &n->watch->recent.shown;

    shown->disks = disks_found(n, &shown->n_disks);
    lock_trace_see(n, shown);
    return shown;
}

static void see_events(struct node *n,
                       void (*each)(void *arg, const struct pane_event *event),
                       void *arg)
{
    (void)n;
    recent_events_list(each, arg);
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

static int cancel_restore(struct node *n, const char *name, uint64_t id,
                          char *why, size_t size)
{
    struct database *db = catalog_find(n, name);

    if (db == NULL || !staging_cancel(db, id)) {
        snprintf(
            why, size,
            "this restore of %s is unknown, or it is too late to cancel it",
            name);
        return ERR_MISMATCH;
    }
    return 0;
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
    n->watch->pane_source = (struct pane_source){
        .of = n,
        .node = see_node,
        .reads_work = watch_reads_work,
        .counters = see_counters,
        .peers = see_peers,
        .groups = see_groups,
        .databases = see_databases,
        .programs = program_list_see,
        .label = status_find_label,
        .overview = overview_see,
        .archive = archiver_see,
        .archive_now = archiver_now,
        .fresh = freshness_of_node,
        .database_fresh = freshness_of_database,
        .token_step = followers_token_step,
        .tokens = followers_tokens_see,
        .conditions = node_conditions,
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
        .cancel_restore = cancel_restore,
        .restored = log_restored,
        .singleton = singleton_find,
        .former_names = name_target_list,
        .singletons = singleton_list,
        .role_moves = role_history_list,
        .applications = application_list,
        .known_applications = applications_each_known,
        .change_singleton = singleton_command,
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
        .backup_close = backup_close};
    changes_serve(&n->watch->pane_source);
}

static int start_pane(struct node *n, char *why, size_t size)
{
    const struct options *o = n->options;
    const char *variable = getenv("AUTH_KEY");
    const char *key = variable != NULL && variable[0] != '\0' ? variable : NULL;
    struct pane_options p = {.loop = n->loop,
                             .bind = o->pane,
                             .auth_key = key,
                             .key_directory = o->raft_path,
                             .compat = o->pane_compat,
                             .database_metrics = o->database_metrics,
                             .source = &n->watch->pane_source};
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
                 n->watch->pane_files.used ? "s" : "", o->pane,
                 key != NULL ? "who-has-the-key" : "this-host-only");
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
                             .source = &n->watch->pane_source};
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
