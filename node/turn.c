/* The turn of the databases that were woken (core/wake.h): what each room has
 * to do for them, in one order. */
#include "node/turn.h"

#include <inttypes.h>

#include "base/clock.h"
#include "base/log.h"
#include "node/admin/lock_trace.h"
#include "node/archive/archiver.h"
#include "node/catalog/attached_list.h"
#include "node/catalog/descriptors.h"
#include "node/catalog/detach.h"
#include "node/catalog/former_name.h"
#include "node/catalog/rename.h"
#include "node/changes/changes.h"
#include "node/cluster/founders.h"
#include "node/cluster/in_step.h"
#include "node/cluster/leases.h"
#include "node/cluster/locator.h"
#include "node/cluster/lock_delay.h"
#include "node/cluster/membership.h"
#include "node/copy/applier.h"
#include "node/copy/before_forgetting.h"
#include "node/copy/control/step.h"
#include "node/copy/saved_hashes.h"
#include "node/copy/scrub.h"
#include "node/copy/truncation.h"
#include "node/copy/writeback.h"
#include "node/core/activity.h"
#include "node/core/catalog.h"
#include "node/core/catalog_change.h"
#include "node/core/features.h"
#include "node/core/notify.h"
#include "node/core/pace.h"
#include "node/directory/folder.h"
#include "node/directory/relocate.h"
#include "node/directory/unconnected.h"
#include "node/events.h"
#include "node/files/abandoned_import.h"
#include "node/files/expiry.h"
#include "node/files/file_request.h"
#include "node/follow/followers.h"
#include "node/hosting/applications.h"
#include "node/hosting/import_pause.h"
#include "node/hosting/roles.h"
#include "node/hosting/singleton.h"
#include "node/import/staging.h"
#include "node/large/large.h"
#include "node/messages.h"
#include "node/new_groups.h"
#include "node/sessions/freshness.h"
#include "node/sessions/read_index.h"
#include "node/sessions/server.h"
#include "node/stop.h"
#include "node/transfer/copies.h"
#include "node/transfer/images.h"
#include "replication/commit/proposals.h"
#include "replication/commit/resume.h"
#include "replication/commit/slot.h"
#include "replication/commit/slot_kept.h"

/* A round ends after this time, so that packets are read in between. */
#define ROUND_US 5000u
#define ROUNDS_MAX 4u /* of woken databases, before the loop polls again */

/* An event only records a fact and wakes the database. This function decides,
 * and its order matters:
 *
 * - chain_receive() and slot_look() read what sessions have done through shared
 *   memory, so that the rest sees who has the write lock.
 * - The shard and the name are settled before the copy is planned.
 * - copy_step() clears the gate's wish for the write lock, so every other user
 *   of the gate follows it.
 * - Change events are captured before the applier overwrites the old pages.
 * - A file that has become large gets a hash file before its next checkpoint.
 * - Jobs claim the write lock before slot_step() grants it to a session.
 * - Waiting readers are answered after the file has advanced. */
static void database_step(struct node *n, struct database *db)
{
    server_check_slot_file(db);
    chain_receive(db);
    slot_look(db);
    events_find_shard(n, db);
    follower_place(n, db);
    if (copy_is_leaving(db)) {
        return;
    }
    followers_hosted(n, db);
    rename_step(n, db);
    resume_identify_file(db);
    large_step(n, db);
    (void)copy_step(n, db);
    relocate_step(n, db);
    abandoned_import_step(n, db);
    if (copy_is_leaving(db)) {
        return;
    }
    changes_step(n, db);
    if (db->chain.direct.running) {
        chain_step(db); /* Invite first, so that the proposals can gather. */
    }
    proposal_step(db);
    resume_step(db);
    if (db->copy.state == DB_READY) {
        saved_hashes_step(n, db);
        applier_step(n, db);
        scrub_step(n, db);
    }
    staging_step(db);
    archiver_step(n, db);
    truncation_step(db);
    gate_step(db);
    image_send_step(db);
    forgetting_step(n, db);
    slot_step(db);
    server_step(db);
    freshness_step(n, db);
    lock_delay_step(n, db);
    lock_trace_step(n, db);
    database_check(db);
    catalog_note_lease(n, db);
    descriptors_step(n, db);
    pace_step(n, db);
}

/* Such a database is a condition, and does not delay the others' programs. */
static bool has_failed_alone(const struct database *db)
{
    return db->copy.state == DB_REFUSED ||
           db->copy.blocked == BLOCKED_PERMISSION ||
           db->copy.blocked == BLOCKED_SYSTEM;
}

static void say_ready(struct node *n)
{
    if (n->ready_said || n->groups == NULL || node_exit_status(n) != 0) {
        return;
    }
    /* The cursor rests on the database that was not ready the last time. */
    for (unsigned i = 0; i < catalog_count(n); i++) {
        const struct database *db = catalog_peek(n, CURSOR_READY);
        /* An empty path waits for a program. A file must be imported first. */
        bool waits =
            db->copy.state == DB_PLACING && db->caught_up && db->m == NULL &&
            (db->copy.kind == FILE_MISSING || db->copy.kind == FILE_EMPTY);
        if (db->copy.state != DB_READY && !waits && !has_failed_alone(db) &&
            !health_is_dispensable(db, true)) {
            return;
        }
        (void)catalog_next(n, CURSOR_READY);
    }
    n->ready_said = true;
    log_info("ready", "node=%" PRIu64, n->env.node_id);
    notify_ready();
}

/* Moves all links of `from` to the end of `head`. */
static void move_all(struct list *head, struct list *from)
{
    if (!list_empty(from)) {
        from->next->prev = head->prev;
        head->prev->next = from->next;
        from->prev->next = head;
        head->prev = from->prev;
        list_init(from);
    }
}

/* One round. Those that are woken from here on have theirs in the next one.
 * What the round has no time for goes to the backlog. */
static void step_awake(struct node *n, struct list *queue)
{
    uint64_t end_us = clock_us() + ROUND_US;
    struct list now, *l;
    struct former former;

    messages_deliver_own(n);
    list_init(&now);
    move_all(&now, queue);
    while ((l = list_pop(&now)) != NULL) {
        struct database *db = wake_take(l);
        if (!n->groups_stopped && !copy_is_leaving(db)) {
            database_step(n, db);
        }
        if (copy_is_leaving(db)) {
            large_step(n, db);
            archiver_step(n, db);
        }
        in_step_database(n, db);
        if (copy_is_leaving(db) && copy_step(n, db) &&
            !relocate_replace(n, db)) {
            detach_finish(n, db, false, &former);
            file_requests_detached(n, &former);
            attached_list_reattach(n, &former);
        }
        if (!list_empty(&now) && clock_us() >= end_us) {
            move_all(&now, &n->backlog);
            move_all(&n->backlog, &now);
        }
    }
}

static bool is_quiet(const struct node *n)
{
    return list_empty(&n->awake) && list_empty(&n->letters);
}

/* What is left after the last round keeps the loop from sleeping (idle). */
void node_turn(struct node *n)
{
    struct list *l;

    while (!node_will_sync(n) && (l = list_pop(&n->after_sync)) != NULL) {
        list_push(&n->awake, l);
    }
    new_groups_begin(n);
    step_awake(n, &n->awake);
    singleton_step(n);
    for (unsigned i = 0; i < n->options->shards; i++) {
        read_index_step(&n->group[i]);
        leases_step(&n->group[i]);
    }
    for (unsigned round = 1; round < ROUNDS_MAX && !is_quiet(n); round++) {
        step_awake(n, &n->awake);
    }
    if (!list_empty(&n->backlog)) {
        step_awake(n, &n->backlog);
    }
    followers_step(n);
    writeback_wake_next(n);
    in_step_flush(n);
    say_ready(n);
    follower_client_step(n);
    if (n->stopping) {
        stop_step(n);
    }
    if (is_quiet(n) && list_empty(&n->after_sync) && list_empty(&n->backlog)) {
        uv_idle_stop(&n->idle);
    }
}

void node_second(struct node *n)
{
    activity_tick(n);
    descriptors_tick(n);
    pace_tick(n);
    attached_list_retry(n);
    if (node_is_follower(n)) {
        return;
    }
    features_tick(n);
    founders_tick(n);
    locator_tick(n);
    membership_expire_told(n);
    in_step_tick(n);
    roles_tick(n);
    applications_tick(n);
    leases_tick(n);
    import_pause_tick(n);
    catalog_requests_tick(n);
    former_name_tick(n);
    followers_tick(n);
    folder_report_unhosted(n);
    copies_tell(n);
    large_tick(n);
    file_expiry_tick(n);
    unconnected_tick(n, archiver_locate);
}
