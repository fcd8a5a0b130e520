/* The conditions that decide whether programs can use this node. They are also
 * checked once a second, because a wait becomes a fault only by lasting. */
#include <errno.h>
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/version.h"
#include "consensus/refusal.h"
#include "consensus/view.h"
#include "node/admin/blocked_writers.h"
#include "node/admin/db_state.h"
#include "node/admin/member_conditions.h"
#include "node/admin/node_health.h"
#include "node/archive/archiver.h"
#include "node/catalog/attached_list.h"
#include "node/catalog/db_group.h"
#include "node/changes/changes.h"
#include "node/cluster/founders.h"
#include "node/core/activity.h"
#include "node/core/catalog.h"
#include "node/core/disks.h"
#include "node/core/members.h"
#include "node/core/notify.h"
#include "node/directory/folder.h"
#include "node/directory/unconnected.h"
#include "node/node.h"
#include "node/sessions/program_list.h"
#include "node/transfer/copies.h"
#include "pane/conditions.h"
#include "replication/lease/lease.h"

#define LOOK_MS 1000u
#define EXEC_LOG_S 10u

/* ---- groups -------------------------------------------------------------- */

static void look_at_groups(struct node *n, uint64_t now)
{
    for (unsigned i = 0; n->groups != NULL && i < n->options->shards; i++) {
        uint64_t *since = &n->watch->no_quorum_us[i];
        if (groups_quorum_fresh(n->groups, i)) {
            *since = 0;
        } else if (*since == 0) {
            *since = now;
            activity_of_shard(n, i);
        }
    }
}

/* The first that cannot commit for so long; or none, which is options->shards.
 */
static unsigned without_quorum(const struct node *n, uint64_t now, uint64_t us)
{
    unsigned i = 0;

    while (i < n->options->shards && (n->watch->no_quorum_us[i] == 0 ||
                                      now - n->watch->no_quorum_us[i] < us)) {
        i++;
    }
    return i;
}

static bool leads_any(const struct node *n)
{
    for (unsigned i = 0; n->groups != NULL && i < n->options->shards; i++) {
        if (groups_leader(n->groups, i) == n->env.node_id) {
            return true;
        }
    }
    return false;
}

/* ---- databases ----------------------------------------------------------- */

/* What they have in common the node says for all of them. */
static bool is_its_own(const struct node *n, const struct database *db)
{
    char text[TEXT_MAX];

    return n->groups != NULL && db->caught_up &&
           groups_quorum_fresh(n->groups, db->group) &&
           !groups_disk_full(n->groups, text, sizeof text);
}

/* The distance to the voters concerns all databases, so the log names only one.
 * `*far_said` is true once this look has passed that database. */
static void say(const struct node *n, struct database *db,
                const struct diagnosis *d, bool *far_said)
{
    char why[TEXT_MAX];
    bool far = d->ill && lease_is_too_far(db, why, sizeof why);

    if (far && *far_said) {
        return;
    }
    *far_said = *far_said || far;
    if (d->ill && !db->admin->logged_unhealthy && is_its_own(n, db)) {
        db->admin->logged_unhealthy = true;
        log_warn("not_healthy", "db=%s why=\"%s\"", db->name, d->why);
    } else if (d->trouble == TROUBLE_NONE && db->admin->logged_unhealthy) {
        db->admin->logged_unhealthy = false;
        log_info("healthy", "db=%s", db->name);
    }
}

/* A fault of the whole node locks every database, and is reported only once. */
static bool shares_node_fault(const struct node *n, const struct database *db,
                              const struct diagnosis *d,
                              const struct conditions *found)
{
    char why[TEXT_MAX];

    if (conditions_failing(found) > CONDITION_NO_LEADER ||
        health_fault_of(db) != NULL || database_is_refused(db)) {
        return false;
    }
    return !groups_quorum_fresh(n->groups, db->group) ||
           (d->trouble == TROUBLE_LOCKED &&
            groups_disk_full(n->groups, why, sizeof why));
}

static void add_database(struct conditions *found, enum condition c,
                         const struct database *db, const struct diagnosis *d)
{
    conditions_add(found, c, "database %s: %s", db->name, d->why);
}

static void report_trouble(const struct node *n, const struct database *db,
                           const struct diagnosis *d, bool needed,
                           struct conditions *found)
{
    if (shares_node_fault(n, db, d, found)) {
        return;
    }
    if (!d->ill && n->watch->settled) {
        conditions_add(found, CONDITION_DATABASE_WAITING,
                       "database %s has had a problem for less than 5 s: %s",
                       db->name, d->why);
    } else if (d->ill && !needed) {
        conditions_add(found, CONDITION_UNUSED_DATABASE,
                       "database %s, which no program uses here: %s", db->name,
                       d->why);
    } else if (d->ill && n->ready_said) {
        add_database(
            found,
            d->trouble == TROUBLE_LOCKED ? CONDITION_LOCKED : CONDITION_LAGGING,
            db, d);
    } else if (needed && (d->ill || !db->health.settled)) {
        add_database(found, CONDITION_STARTING, db, d);
    }
    /* A quota, or a few free blocks, can hide this from disks_error(). */
    if (d->ill && needed && db->copy.blocked == BLOCKED_DISK_FULL &&
        !conditions_has(found, CONDITION_DISK_FULL)) {
        conditions_add(found, CONDITION_DISK_FULL, "the disk of %s is full. %s",
                       db->path, condition_info(CONDITION_DISK_FULL)->remedy);
    }
}

/* Returns false if the database has a problem that affects no program. */
static bool diagnose(const struct node *n, struct database *db,
                     struct diagnosis *d)
{
    if (!db->health.settled && db->entry->pace.state == PACE_WAITING) {
        /* The time in the queue does not count against a new copy. */
        health_restart_clock(db);
    }
    health_look(db, d);
    return d->trouble == TROUBLE_NONE ||
           !health_is_dispensable(db, !n->watch->settled);
}

/* Returns true if each needed database has been healthy since the start. */
static bool check_databases(struct node *n, struct conditions *found)
{
    bool far_said = false, settled = true;

    for_each_active (db, n) {
        struct diagnosis d;
        bool needed = diagnose(n, db, &d);
        unsigned blocked = found->of[CONDITION_WRITERS_BLOCKED].count;

        say(n, db, &d, &far_said);
        settled = settled && (db->health.settled || !needed);
        if (d.trouble == TROUBLE_NONE) {
            blocked_writers_check(db, found);
        } else {
            report_trouble(n, db, &d, needed, found);
        }
        db->admin->writers_blocked =
            found->of[CONDITION_WRITERS_BLOCKED].count > blocked;
    }
    return settled;
}

/* ---- the node ------------------------------------------------------------ */

/* Until a node has read every log, it does not know which databases it has to
 * host. Until it votes in every shard, no other voter may be taken away. */
static bool is_joining(const struct node *n, char *why, size_t size)
{
    for (unsigned i = 0; i < n->options->shards; i++) {
        if (!n->group[i].caught_up) {
            snprintf(why, size, "the node has not read the log of shard %u yet",
                     i);
            return true;
        }
        if (!n->env.replica && !member_votes_in(n, n->env.node_id, i)) {
            snprintf(why, size, "the node does not vote in shard %u yet", i);
            return true;
        }
    }
    return false;
}

static void check_start(struct node *n, bool databases_settled,
                        struct conditions *found)
{
    unsigned shard = without_quorum(n, n->env.now_us(n), 0);
    char why[TEXT_MAX] = "the node has just been started";

    if (shard < n->options->shards) {
        groups_why_no_quorum(n->groups, shard, why, sizeof why);
    } else if (!is_joining(n, why, sizeof why) && n->ready_said &&
               databases_settled) {
        n->watch->settled = true;
        return;
    }
    conditions_add(found, CONDITION_STARTING, "%s", why);
}

/* The commands that let members come and go need a majority. Who is refused has
 * an old copy of its store, and must not begin anything: the others may be at
 * work without it. */
static void say_way_out(const struct node *n, unsigned shard, char *why,
                        size_t size)
{
    uint64_t ids[NODES_MAX];
    unsigned all = groups_voters(n->groups, shard, ids), here = 0;
    bool refused = false, too_old = false;
    size_t used = strlen(why);

    for (unsigned i = 0; i < all; i++) {
        struct peer_status v;
        groups_view_peer(n->groups, ids[i], &v);
        here += member_reached(n, ids[i]);
        refused = refused || v.refused[0] != '\0';
        too_old = too_old || v.too_old[0] != '\0';
    }
    used += (size_t)snprintf(why + used, size - used,
                             ". The databases here may be out of date");
    if (used >= size) {
        return;
    }
    if (too_old) {
        snprintf(why + used, size - used,
                 ". This node needs version " VERSION_OLDEST_PEER
                 " or later on the others. " VERSION_REMEDY);
    } else if (n->env.replica) {
        snprintf(
            why + used, size - used,
            ". This node is a replica: check its connection to the voters");
    } else if (here <= all / 2) {
        snprintf(
            why + used, size - used, "%s",
            refused
                ? ". If all hosts were restored from backups, start them all, "
                  "and they recover automatically. If one is lost permanently, "
                  "run marmot recover on the node that no other node refuses"
                : ". Check the network first: the other voters may be working "
                  "without this node. If all hosts were restored from backups, "
                  "start them all. If the others are lost permanently, stop "
                  "this node and use marmot recover here (on Kubernetes, only "
                  "run pod-recover)");
    }
}

static bool is_stopping(const struct node *n)
{
    return n->stopping || n->stop_delayed;
}

/* A node that was removed in its absence learns of it only from a refusal. That
 * counts only without a majority, because the other member may be the one that
 * has left, by marmot recover. */
static bool is_removed(const struct node *n)
{
    for (unsigned i = 0; !n->removed && i < n->n_members; i++) {
        if (groups_refused_as_removed(n->groups, n->members[i].id)) {
            return member_spare_votes(n, 0) < 0;
        }
    }
    return n->removed;
}

/* Returns CONDITIONS if the node is a running member. */
static enum condition why_out_of_service(const struct node *n, char *why,
                                         size_t size)
{
    if (is_stopping(n)) {
        snprintf(why, size, "the node is stopping");
        return CONDITION_STOPPING;
    }
    if (n->groups == NULL) {
        snprintf(why, size, "the node is being started");
        return CONDITION_STARTING;
    }
    if (is_removed(n)) {
        snprintf(why, size,
                 "this node was removed from its cluster, so its databases "
                 "receive no more commits. Stop it once marmot remove has "
                 "finished. To join again, start it with %s",
                 options_rejoin_advice(n->options));
        return CONDITION_REMOVED;
    }
    return CONDITIONS;
}

static void check_disks(const struct node *n, struct conditions *found)
{
    char why[TEXT_MAX];
    int error;

    if (groups_disk_full(n->groups, why, sizeof why)) {
        conditions_add(found, CONDITION_DISK_FULL, "%s", why);
    }
    if (groups_disk_hangs(n->groups, why, sizeof why)) {
        conditions_add(found, CONDITION_DISK_HANGS, "%s", why);
    }
    if (groups_log_corrupt(n->groups, why, sizeof why)) {
        conditions_add(found, CONDITION_LOG_CORRUPT, "%s", why);
    }
    error = disks_error(n, why, sizeof why);
    if (error != 0) {
        conditions_add(
            found,
            error == -ENOSPC ? CONDITION_DISK_FULL : CONDITION_DISK_FAILING,
            "%s", why);
    }
}

static void check_quorum(struct node *n, struct conditions *found)
{
    uint64_t now = n->env.now_us(n);
    char why[TEXT_MAX];
    unsigned shard;

    look_at_groups(n, now);
    shard = without_quorum(n, now, HEALTH_PATIENCE_US);
    if (shard == n->options->shards) {
        if (founders_are_split(n, why, sizeof why)) {
            conditions_add(found, CONDITION_SPLIT, "%s", why);
        }
    } else if (founders_explain(n, why, sizeof why)) {
        conditions_add(found, CONDITION_NO_QUORUM, "%s", why);
    } else {
        groups_why_no_quorum(n->groups, shard, why, sizeof why);
        say_way_out(n, shard, why, sizeof why);
        conditions_add(found,
                       member_spare_votes(n, shard) < 0 ? CONDITION_NO_QUORUM
                                                        : CONDITION_NO_LEADER,
                       "%s", why);
    }
}

enum pane_health watch_conditions(struct node *n, struct conditions *found)
{
    char why[TEXT_MAX];
    enum condition c = why_out_of_service(n, why, sizeof why);
    bool databases_settled;

    if (c != CONDITIONS) {
        conditions_add(found, c, "%s", why);
        return condition_info(c)->status;
    }
    check_disks(n, found);
    check_quorum(n, found);
    attached_list_conditions(n, found);
    if (folder_waits(n, why, sizeof why)) {
        conditions_add(found, CONDITION_LOCKED, "%s", why);
    }
    if (archiver_write_refusal() != NULL) {
        conditions_add(found, CONDITION_LOCKED,
                       "writes are refused, because the lease in the archive "
                       "is not renewed. Check the archive");
    }
    databases_settled = check_databases(n, found);
    if (!n->watch->settled && conditions_failing(found) == CONDITIONS) {
        check_start(n, databases_settled, found);
    }
    if (conditions_failing(found) == CONDITIONS &&
        archiver_delays_service(n, why, sizeof why)) {
        conditions_add(found, CONDITION_STARTING, "%s", why);
    }
    c = conditions_failing(found);
    if (c != CONDITIONS) {
        return condition_info(c)->status;
    }
    return n->env.replica ? PANE_REPLICA : leads_any(n) ? PANE_LEADER : PANE_OK;
}

bool watch_is_loading(const struct node *n)
{
    bool cut_off = without_quorum(n, n->env.now_us(n->env.data),
                                  HEALTH_PATIENCE_US) < n->options->shards;

    if (n->watch->settled || is_stopping(n)) {
        return false;
    }
    for_each_active (db, n) {
        enum db_state state = db->copy.state;

        if (!db->health.settled && db->copy.blocked == BLOCKED_NONE &&
            !database_is_refused(db) &&
            (state == DB_OPENING ||
             (!cut_off && state != DB_READY &&
              (db->m != NULL || copy_has_content(&db->copy))))) {
            return true;
        }
    }
    return n->groups == NULL || (!cut_off && !db_group_all_read(n));
}

bool watch_reads_work(struct node *n, char *why, size_t size)
{
    const struct former *missing = unattached_after(n, &n->unattached);

    if (why_out_of_service(n, why, size) != CONDITIONS ||
        unconnected_has_file(n, why, size) ||
        (n->db_dir_closed && folder_waits(n, why, size))) {
        return false;
    }
    if (missing != NULL) {
        snprintf(why, size, "database %s: %.1000s", missing->name,
                 missing->why);
        return false;
    }
    for_each_active (db, n) {
        struct diagnosis d;

        if (diagnose(n, db, &d) && d.reads_fail) {
            snprintf(why, size, "database %s: %s", db->name, d.why);
            return false;
        }
    }
    /* Until a new node has read the log, it does not know its databases. */
    return n->watch->settled || !list_empty(&n->databases) ||
           !is_joining(n, why, size);
}

/* `why` is set if the status fails /health. */
static enum pane_health watch_health(struct node *n, char *why, size_t size)
{
    struct conditions found = {0};
    enum pane_health status = watch_conditions(n, &found);

    if (status >= PANE_STARTING) {
        conditions_reason(&found, conditions_failing(&found), why, size);
    }
    conditions_close(&found);
    return status;
}

/* Health tolerates a database that has only just begun to arrive. */
static bool awaits_database(const struct node *n, char *why, size_t size)
{
    if (archiver_is_restoring(n, why, size)) {
        return true;
    }
    for_each_active (db, n) {
        if (db->copy.state != DB_READY && !database_is_empty(db) &&
            !database_is_refused(db)) {
            snprintf(why, size, "database %s is %s", db->name,
                     database_state(db));
            return true;
        }
    }
    return false;
}

static void release_application(struct node *n)
{
    char why[TEXT_MAX];

    if (n->options->exec[0] == '\0' || n->exec_released) {
        return;
    }
    if (watch_health(n, why, sizeof why) < PANE_STARTING &&
        !awaits_database(n, why, sizeof why)) {
        n->exec_released = true;
        archiver_note_restored(n);
        notify_init();
    } else if (n->watch->exec_waited_s++ % EXEC_LOG_S == 0) {
        log_info("exec_waiting", "why=\"%s\"", why);
    }
}

/* A node without a majority serves reads, so the service counts as started. */
static void report_to_manager(struct node *n)
{
    char why[TEXT_MAX];
    enum pane_health health = watch_health(n, why, sizeof why);

    notify_status(health < PANE_STARTING ? "ready" : why);
    if (without_quorum(n, n->env.now_us(n), HEALTH_PATIENCE_US) <
            n->options->shards ||
        health == PANE_REMOVED) {
        notify_ready();
    }
}

static void on_time(uv_timer_t *timer)
{
    struct node *n = timer->data;

    n->watch->second(n);
    if (!node_is_follower(n)) {
        report_to_manager(n);
        release_application(n);
        lock_trace_tick(n);
        recent_look(n);
        program_list_tick(n);
        pane_files_look(n);
        changes_tick(n);
    }
    malloc_trim(0);
}

void watch_start(struct node *n, void (*second)(struct node *n))
{
    uv_timer_init(n->loop, &n->watch->timer);
    n->watch->second = second;
    n->watch->timer.data = n;
    uv_timer_start(&n->watch->timer, on_time, LOOK_MS, LOOK_MS);
}

void watch_close(struct node *n)
{
    uv_close((uv_handle_t *)&n->watch->timer, NULL);
    stop_delay_close(n);
    attached_list_forget(n);
}
