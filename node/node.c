#include "node/node.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/log.h"
#include "node/admin/node_conditions.h"
#include "node/admin/node_health.h"
#include "node/admin/recent_events.h"
#include "node/admin/status.h"
#include "node/archive/archiver.h"
#include "node/catalog/attached_list.h"
#include "node/changes/changes.h"
#include "node/cluster/address_cache.h"
#include "node/cluster/founders.h"
#include "node/cluster/locator.h"
#include "node/cluster/membership.h"
#include "node/cluster/move.h"
#include "node/cluster/waiting.h"
#include "node/copy/control/file_watch.h"
#include "node/copy/known_positions.h"
#include "node/copy/readers.h"
#include "node/core/catalog.h"
#include "node/core/notify.h"
#include "node/core/owner.h"
#include "node/directory/folder.h"
#include "node/events.h"
#include "node/follow/followers.h"
#include "node/hosting/stored_files.h"
#include "node/import/staging.h"
#include "node/large/large.h"
#include "node/parts.h"
#include "node/process.h"
#include "node/sessions/server.h"
#include "node/transfer/images.h"
#include "node/transfer/transfers.h"
#include "node/turn.h"
#include "replication/copy/log_tail.h"

#define START_AGAIN_US 500000u

/* ---- start --------------------------------------------------------------- */

static void on_told_to_stop(void *arg)
{
    struct node *n = arg;

    notify_stopping();
    archiver_expect_stop(n);
    node_note_ending(n, ENDING_REQUESTED);
    stop_delay_begin(n);
}

static int start_groups(struct node *n, char *why, size_t size)
{
    struct groups_options g;

    events_fill(n, &g);
    return groups_start(&g, &n->groups, why, size);
}

/* The disk of the log is so full that not even the start can be noted, though
 * the reserve was given up. A signal ends the process meanwhile, as nothing is
 * running yet. */
static void wait_for_room(void)
{
    process_pause_signals();
    usleep(START_AGAIN_US);
    process_resume_signals();
}

static int start_groups_with_room(struct node *n, char *why, size_t size)
{
    int rv = start_groups(n, why, size);

    if (rv == ERR_FULL) {
        log_error("disk_full", "path=%s why=\"%s\"", n->options->raft_path,
                  why);
        notify_status(why);
    }
    while (rv == ERR_FULL) {
        wait_for_room();
        rv = start_groups(n, why, size);
    }
    return rv;
}

/* A source must see each database from its first event on. */
static int start_databases(struct node *n, char *why, size_t size)
{
    int rv = followers_start(n, why, size);

    rv = rv == 0 ? attached_list_load(n, why, size) : rv;
    if (rv == 0) {
        file_watch_init(n);
        rv = folder_watch(n, why, size);
    }
    return rv;
}

static int start_member(struct node *n, char *why, size_t size)
{
    const struct options *o = n->options;
    int rv = 0;

    if (o->role_twice && n->roster->n == 0) {
        snprintf(why, size, "-role is given twice: remove one");
        return -EINVAL;
    }
    node_conditions_log_flags(n);
    large_start(n);
    rv = changes_start(n, why, size);
    rv = rv == 0 ? archiver_start(n, why, size) : rv;
    rv = rv == 0 ? start_databases(n, why, size) : rv;
    if (rv == 0 &&
        n->watch->pane_source.of == NULL) { /* find_members may have */
        rv = status_start(n, why, size);
    }
    if (rv == 0) {
        rv = start_groups_with_room(n, why, size);
    }
    if (rv == 0) {
        founders_open(n);
        locator_tick(n);
        (void)attached_list_write(
            n); /* also an empty one: it can be looked at */
    }
    return rv;
}

static int start_all(struct node *n, char *why, size_t size)
{
    int rv;

    if (events_init(n) != 0) {
        snprintf(why, size, "out of memory or random numbers");
        return -ENOMEM;
    }
    if (n->options->follower == NULL) {
        return start_member(n, why, size);
    }
    rv = follower_client_start(n, why, size);
    return rv != 0 ? rv : start_databases(n, why, size);
}

static void stop_panes(struct node *n)
{
    if (n->pane != NULL) {
        pane_stop(n->pane);
    }
    if (n->monitor != NULL) {
        pane_stop(n->monitor);
    }
}

/* A node that has to wait for other hosts starts its pane first. */
static int find_members(struct node *n, char *why, size_t size)
{
    int rv = process_check_rights(n->options->raft_path, why, size);

    if (rv == 0 && waiting_is_needed(n->options)) {
        rv = status_start(n, why, size);
        rv = rv != 0 ? rv : waiting_run(n, membership_find, why, size);
    } else if (rv == 0) {
        rv = membership_find(n, why, size);
    }
    if (rv == 0) {
        address_cache_open(n);
        locator_open(n);
    } else {
        stop_panes(n);
        uv_run(n->loop, UV_RUN_DEFAULT);
    }
    return rv;
}

static void init_handles(struct node *n)
{
    wake_init(n, node_turn);
    loop_meter_start(&n->watch->loop_meter, n->loop);
    move_init(n);
    readers_start(n);
    watch_start(n, node_second);
    process_on_signals(n->loop, on_told_to_stop, n);
}

static void close_handles(struct node *n)
{
    archiver_close(n);
    followers_stop(n);
    follower_client_stop(n);
    changes_stop(n);
    locator_close(n);
    wake_close(n);
    loop_meter_close(&n->watch->loop_meter);
    folder_close(n);
    file_watch_close(n);
    readers_stop(n);
    uv_close((uv_handle_t *)&n->move_timer, NULL);
    watch_close(n);
    process_close_signals();
    uv_run(n->loop, UV_RUN_DEFAULT);
}

static void free_all(struct node *n)
{
    struct list *l;

    n->groups_stopped = true;
    while ((l = list_first(&n->databases)) != NULL) {
        struct database *db = LIST_ENTRY(l, struct database, link);
        catalog_remove(n, db);
        image_fetch_cancel(db);
        changes_close(db);
        staging_close(db);
        n->free_database(db);
    }
    while ((l = list_pop(&n->letters)) != NULL) {
        free(l); /* the link is its first member */
    }
    while ((l = list_pop(&n->growths)) != NULL) {
        free(l); /* the link is its first member */
    }
    changes_shutdown(n);
    events_close(n);
}

static void start_notes(const struct node *n)
{
    const struct options *o = n->options;

    if (node_is_follower(n)) {
        return;
    }
    if (o->replicate_given) {
        log_warn("replicate",
                 "-replicate is accepted and ignored: all tables "
                 "are replicated");
    }
    if (n->env.voters == 2) {
        log_warn("two_voters",
                 "two voters: losing either one stops writes; "
                 "three survive the loss of one");
    }
    log_info("started", "node=%" PRIu64 " bind=%s shards=%u databases=%u",
             o->node_id, o->bind, o->shards, o->n_dbs);
}

int node_run(const struct options *options)
{
    static struct node n;
    static uv_loop_t loop;
    char why[TEXT_MAX + 512];

    recent_events_start();
    node_parts_init(&n);
    n.own_options = *options;
    n.options = &n.own_options;
    n.transfers->pace.bytes_per_s = options->image_rate;
    uv_loop_init(&loop);
    n.loop = &loop;
    stored_files_init(&n);
    if (options->follower == NULL && find_members(&n, why, sizeof why) != 0) {
        log_error("fatal", "%s", why);
        uv_loop_close(&loop);
        node_parts_close(&n);
        return 1;
    }
    n.started_us = clock_us();
    init_handles(&n);
    if (start_all(&n, why, sizeof why) != 0) {
        log_error("fatal", "%s", why);
        node_note_ending(&n, ENDING_FAILURE);
        for_each_database (db, &n) {
            server_stop(db);
        }
    } else {
        owner_give_files(options->raft_path);
        start_notes(&n);
        for_each_database (db, &n) {
            node_wake(&n, db);
        }
        node_wake(&n, NULL);
        uv_run(&loop, UV_RUN_DEFAULT);
        log_info("stopped", "node=%" PRIu64 " status=%d", n.options->node_id,
                 node_exit_status(&n));
    }
    n.groups_stopped = true;
    stop_panes(&n);
    close_handles(&n);
    archiver_free(&n);
    followers_free(&n);
    free_all(&n);
    uv_loop_close(&loop);
    node_parts_close(&n);
    return node_exit_status(&n);
}
