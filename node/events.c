/* What the groups tell: entries, leaders, peers, packets. Each is noted in the
 * machine, the lease table or the database it concerns. */
#include "node/events.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/err.h"
#include "base/log.h"
#include "node/archive/archiver.h"
#include "node/catalog/binding.h"
#include "node/catalog/db_group.h"
#include "node/catalog/descriptors.h"
#include "node/catalog/dropped.h"
#include "node/changes/changes.h"
#include "node/cluster/admission.h"
#include "node/cluster/in_step.h"
#include "node/cluster/leases.h"
#include "node/cluster/locator.h"
#include "node/cluster/may_leave.h"
#include "node/cluster/membership.h"
#include "node/cluster/move.h"
#include "node/copy/before_forgetting.h"
#include "node/copy/chmod.h"
#include "node/copy/known_positions.h"
#include "node/copy/redundancy.h"
#include "node/copy/truncation.h"
#include "node/core/catalog.h"
#include "node/core/catalog_change.h"
#include "node/core/features.h"
#include "node/directory/aliases.h"
#include "node/directory/folder.h"
#include "node/directory/location.h"
#include "node/files/file_session.h"
#include "node/follow/followers.h"
#include "node/hosting/import_pause.h"
#include "node/hosting/roles.h"
#include "node/hosting/singleton_fence.h"
#include "node/import/pending.h"
#include "node/messages.h"
#include "node/new_groups.h"
#include "node/peers/reports.h"
#include "node/sessions/read_index.h"
#include "node/transfer/images.h"
#include "node/turn.h"
#include "replication/commit/fence.h"
#include "replication/commit/outcomes.h"
#include "replication/commit/proposals.h"
#include "replication/copy/file_position.h"
#include "replication/copy/log_tail.h"
#include "replication/lease/lease.h"

/* Logs that are so many times what they should be. */
#define PRESSING 4u

/* ---- from the machines --------------------------------------------------- */

static void on_cluster(void *data, const struct entry_cluster *e)
{
    struct group_state *g = data;
    struct node *n = g->node;
    struct uuid known = groups_cluster(n->groups);
    char text[UUID_TEXT_BYTES];

    if (!uuid_is_none(&known)) {
        return; /* the first one counts */
    }
    if (groups_set_cluster(n->groups, &e->cluster) == 0) {
        uuid_text(&e->cluster, text);
        log_info("cluster", "id=%s shards=%u", text, e->shards);
        membership_step(n);
    }
}

static void bind_or_host(struct group_state *g, struct machine_db *m)
{
    if (!binding_offer(g, m) && g->caught_up) {
        folder_enrolled(g->node, m->name);
    }
}

static void on_enrolled(void *data, struct machine_db *m)
{
    struct group_state *g = data;

    reports_mark(g->node, g->group, &m->uuid);
    roles_changed(g, m);
    archiver_changed(g, m);
    followers_changed(g->node, m);
    bind_or_host(g, m);
}

static void on_adopted(void *data, struct machine_db *m)
{
    const struct group_state *g = data;

    db_group_note_departure(g->node);
    redundancy_adopted(g->node, g->group, m);
    on_enrolled(data, m);
}

static void on_renamed(void *data, struct machine_db *m)
{
    struct group_state *g = data;

    if (m->local != NULL) {
        roles_changed(g, m);
        archiver_changed(g, m);
        followers_changed(g->node, m);
        node_wake(g->node, m->local);
    } else {
        on_enrolled(data, m); /* a flag may name it so already */
    }
}

static void on_left(void *data, struct machine_db *m, uint32_t to)
{
    struct group_state *g = data;

    reports_mark(g->node, g->group, &m->uuid);
    followers_changed(g->node, m);
    if (to == GROUP_UNKNOWN) {
        archiver_unlocated(g, m);
    }
    if (to == GROUP_UNKNOWN && m->local == NULL) {
        roles_dropped(g, m); /* If it has moved, its new shard has the role. */
    }
    db_group_left(g, m);
}

static void on_shards(void *data, uint32_t shards, bool exact)
{
    struct group_state *g = data;

    new_groups_decided(g->node, shards, exact);
}

static void on_moving(void *data)
{
    move_changed(data);
}

static void on_jumped(void *data, struct machine_db *m)
{
    const struct group_state *g = data;
    struct database *db = m->local;

    archiver_changed(g, m);
    followers_changed(g->node, m);
    if (db != NULL) {
        chmod_apply(g->node, db);
        forgetting_unread(g->node, db);
        file_position_jumped(db);
        proposal_judge(db);
    }
}

/* The file is restricted before it gets the commits that follow the chmod. */
static void on_restricted(void *data, struct machine_db *m)
{
    const struct group_state *g = data;

    followers_changed(g->node, m);
    if (m->local != NULL) {
        chmod_apply(g->node, m->local);
    }
}

static void on_holds(void *data, struct machine_db *m, uint64_t node)
{
    struct group_state *g = data;

    (void)node;
    if (m->local != NULL) {
        node_wake(g->node, m->local);
    }
}

static void on_accepted(void *data, struct machine_db *m,
                        const struct machine_accept *a)
{
    struct group_state *g = data;
    struct database *db = m->local;

    if (a->txn->large.parts != 0) {
        redundancy_large_accepted(m);
    }
    archiver_accepted(g, m, a);
    followers_accepted(g->node, m, a);
    outcomes_accepted(g->node->outcomes, m, &g->node->env);
    if (db == NULL) {
        known_positions_accepted(g, m, &a->txn->token);
        reports_mark(g->node, g->group, &m->uuid);
        return;
    }
    health_accepted(db);
    visibility_accepted(db, a->position.txid, a->txn->token.node);
    truncation_accepted(db, a->position.txid, &a->txn->token);
    import_saw(db, a);
    file_position_accepted(db, a);
    proposal_judge(db);
}

static void on_decided(void *data, struct machine_db *m,
                       const struct token *token, enum machine_verdict verdict)
{
    (void)data;
    if (m->local != NULL) {
        proposal_decided(m->local, token, verdict);
    }
}

static void on_dropped(struct group_state *g, struct machine_db *m,
                       bool is_logged)
{
    reports_mark(g->node, g->group, &m->uuid);
    roles_dropped(g, m);
    archiver_dropped(g, m, is_logged);
    if (m->local != NULL) {
        dropped_now(g->node, m->local, is_logged);
    } else {
        dropped_without_file(g->node, m->name);
    }
}

/* Only a drop in the log tells which commit was the last. */
static void on_drop_entry(void *data, struct machine_db *m)
{
    const struct group_state *g = data;

    changes_dropped(g->node, &m->uuid, m->position.txid);
    followers_changed(g->node, m);
    on_dropped(data, m, true);
}

void events_find_shard(struct node *n, struct database *db)
{
    /* The drop may bind `db` to a successor. */
    struct machine_db *last = db_group_step(n, db);

    if (last != NULL) {
        on_dropped(&n->group[db->group], last, false);
        free(last);
    }
}

static void on_members(void *data)
{
    struct group_state *g = data;

    membership_changed(g->node);
    features_step(g->node);
}

void events_init_group(struct node *n, unsigned group)
{
    struct group_state *g = &n->group[group];

    g->node = n;
    g->group = group;
    g->events = (struct machine_events){.data = g,
                                        .cluster = on_cluster,
                                        .members = on_members,
                                        .enrolled = on_enrolled,
                                        .jumped = on_jumped,
                                        .dropped = on_drop_entry,
                                        .holds = on_holds,
                                        .accepted = on_accepted,
                                        .decided = on_decided,
                                        .renamed = on_renamed,
                                        .adopted = on_adopted,
                                        .left = on_left,
                                        .shards = on_shards,
                                        .singleton_changed = roles_changed,
                                        .restricted = on_restricted,
                                        .epoch_raised = singleton_fence_raised,
                                        .moving = on_moving};
    list_init(&g->known_positions);
    list_init(&g->unread);
    machine_init(&g->machine, &g->events);
    g->machine.group = group;
    g->read = read_index_new();
    g->reports = reports_new();
    leases_init(g);
}

/* Groups never move, and most never come to be: their room is addresses alone,
 * whatever an allocator would do to so many megabytes. */
int events_init(struct node *n)
{
    void *room =
        mmap(NULL, SHARDS_MAX * sizeof *n->group, PROT_READ | PROT_WRITE,
             MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    n->file_call = file_session_begin;
    n->pause_singletons = import_pause;
    descriptors_read_limits(&n->limits);
    n->group = room == MAP_FAILED ? NULL : room;
    if (n->group == NULL || db_env_fill(n) != 0) {
        return -ENOMEM;
    }
    for (unsigned i = 0; i < n->options->shards; i++) {
        events_init_group(n, i);
    }
    return 0;
}

void events_close(struct node *n)
{
    catalog_requests_close(n);
    roles_close(n);
    aliases_close(n);
    if (n->group == NULL) {
        return;
    }
    for (unsigned i = 0; i < n->options->shards; i++) {
        machine_close(&n->group[i].machine);
        lease_table_clear(&n->group[i].leases);
        free(n->group[i].read);
        reports_free(n->group[i].reports);
        known_positions_forget(&n->group[i]);
        log_tail_forget(&n->group[i].unread);
    }
    munmap(n->group, SHARDS_MAX * sizeof *n->group);
    n->group = NULL;
}

/* ---- from consensus/ ----------------------------------------------------- */

/* These files have waited for the logs to give their database, their position
 * or their path. */
static void for_waiting(struct node *n)
{
    for_each_database (db, n) {
        if (db->m == NULL || !db->copy.located || location_is_outdated(n, db)) {
            node_wake(n, db);
        }
    }
}

static void on_apply(struct node *n, unsigned group, uint64_t index,
                     struct piece entry)
{
    bool had_base = features_have_base(n);

    (void)index;
    if (machine_apply(&n->group[group].machine, entry) == ERR_VERSION) {
        node_fatal(n,
                   "the log holds an entry of a newer version of marmot: "
                   "upgrade this node");
    }
    if (!had_base && features_have_base(n)) {
        for_waiting(n);
    }
    catalog_requests_check(n);
}

static void on_found(struct node *n, unsigned group, struct piece snapshot,
                     const struct piece *entries, size_t count)
{
    known_positions_load(&n->group[group], snapshot, entries, count);
}

static int on_snapshot(struct node *n, unsigned group, struct buf *out)
{
    int rv;

    /* A node that its cluster is too old for must be able to go back, so it
     * writes no snapshot in a format that the former release lacks. */
    if ((!features_have_base(n) && !groups_quorum_fresh(n->groups, group)) ||
        !forgetting_may_take(n, group)) {
        return ERR_BUSY;
    }
    rv = machine_snapshot(&n->group[group].machine, out);
    if (rv == ERR_BUSY) {
        fence_abandoned(&n->env, group, &n->group[group].machine,
                        groups_log_bytes(n->groups) >=
                            PRESSING * n->options->max_log_bytes);
    }
    return rv;
}

static void on_unread(struct node *n, unsigned group, struct piece entry)
{
    log_tail_add(&n->group[group].unread, entry);
}

static int on_restore(struct node *n, unsigned group, const void *bytes,
                      size_t len)
{
    int rv;

    for_each_in_shard (db, n, group) {
        health_mark(db);
    }
    binding_skip_entries(&n->group[group]);
    rv = machine_restore(&n->group[group].machine, bytes, len);
    db_group_note_departure(n);
    followers_changed(n, NULL);
    log_tail_forget(&n->group[group].unread);
    reports_mark_all(n, group);
    roles_scan(&n->group[group]);
    catalog_requests_check(n);
    return rv;
}

static void for_group(struct node *n, unsigned group,
                      void (*f)(struct database *db))
{
    for_each_in_shard (db, n, group) {
        f(db);
    }
}

static void leader_changed(struct database *db)
{
    lease_leader_changed(db);
    proposal_leader_changed(db);
}

/* The first leader of group 0 names the cluster. */
static void name_cluster(struct node *n)
{
    struct entry_cluster e = {.shards = n->options->shards};
    struct uuid known = groups_cluster(n->groups);
    struct buf out;

    if (!uuid_is_none(&known) ||
        groups_leader(n->groups, 0) != n->env.node_id ||
        uuid_random(&e.cluster) != 0) {
        return;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    (void)entry_encode_cluster(&e, &out);
    (void)propose_entry(&n->env, 0, &out);
}

static void on_leader(struct node *n, unsigned group, uint64_t leader,
                      uint64_t term)
{
    /* A follower that votes in a new term still names the last leader. */
    if (leader != n->group[group].last_leader || leader == n->env.node_id) {
        log_info("leader", "shard=%u node=%" PRIu64 " term=%" PRIu64, group,
                 leader, term);
        n->group[group].leader_changes += leader != 0;
    }
    n->group[group].last_leader = leader;
    n->group[group].leader_changed_us = n->env.now_us(n);
    archiver_leader_changed(&n->group[group], leader);
    read_index_leader_changed(&n->group[group]);
    leases_leader_changed(&n->group[group], leader, term);
    for_group(n, group, leader_changed);
    if (group == 0 && n->group[0].caught_up) {
        name_cluster(n);
        membership_step(n);
    }
}

/* Until then a file may have to be looked for in what the own log named. */
static bool all_scanned(const struct node *n)
{
    for_each_database (db, n) {
        if (!db->copy.scanned) {
            return false;
        }
    }
    return true;
}

/* In which group a database goes on, and with it from where its file is placed,
 * is known when all logs have been read. */
static void place_files(struct node *n)
{
    if (!db_group_all_read(n) || !all_scanned(n)) {
        return;
    }
    for_each_database (db, n) {
        db_group_place(n, db);
    }
    for (unsigned i = 0; i < n->options->shards; i++) {
        known_positions_forget_attached(&n->group[i]);
    }
}

static void on_caught_up(struct node *n, unsigned group)
{
    const struct list *all = &n->group[group].machine.dbs;

    log_debug("caught_up", "shard=%u", group);
    n->group[group].caught_up = true;
    for (struct list *l = all->next; l != all; l = l->next) {
        bind_or_host(&n->group[group], LIST_ENTRY(l, struct machine_db, link));
    }
    reports_mark_all(n, group);
    place_files(n);
    for_group(n, group, db_group_caught_up);
    if (db_group_all_read(n)) {
        folder_logs_read(n);
        for_waiting(n);
    }
    move_wake(n);
    if (group == 0) {
        name_cluster(n);
        membership_changed(n);
        membership_step(n);
        features_step(n);
    }
}

static void on_peer(struct node *n, uint64_t peer, bool up)
{
    in_step_link(n, peer, up);
    for (unsigned i = 0; !up && i < n->options->shards; i++) {
        leases_peer_down(&n->group[i], peer);
    }
    for_each_active (db, n) {
        if (!up) {
            image_send_drop(n, db, peer);
            image_fetch_lost(db, peer);
        } else {
            proposal_send_again(db);
        }
        node_wake(n, db);
    }
    n->peer_epoch++;
    archiver_peer(n, peer, up);
    if (up) {
        features_announce(n, peer);
        followers_greet(n, peer);
        roles_greet(n);
        membership_meet(n, peer);
        features_step(n);
    }
}

static void on_identified(struct node *n, const char *address,
                          const struct meet *who, const struct uuid *wanted)
{
    if (uuid_is_none(wanted)) {
        locator_identified(n, address, who);
    } else if (uuid_equal(&who->store, wanted)) {
        admission_reached(n, who);
    }
}

static void on_again(struct node *n)
{
    node_note_ending(n, ENDING_AGAIN);
    stop_begin(n);
}

/* Who it is, and who the others are. */
static void fill_flags(const struct node *n, struct groups_options *g)
{
    const struct options *o = n->options;

    *g = (struct groups_options){.loop = n->loop,
                                 .path = o->raft_path,
                                 .node_id = o->node_id,
                                 .bind = o->bind,
                                 .advertise = o->advertise,
                                 .secrets = options_secrets(o),
                                 .shards = o->shards,
                                 .witness = o->witness,
                                 .never_leads = o->never_leads,
                                 .write_through = o->write_through,
                                 .members = n->members,
                                 .n_members = n->n_members,
                                 .registered = n->roster->n > 0,
                                 .joined = n->roster->joining,
                                 .cluster = n->roster->cluster,
                                 .log_bytes_max = LOG_BYTES_MAX,
                                 .log_bytes_keep = o->max_log_bytes,
                                 .log_entries_keep = o->max_log_entries};
    if (n->roster->joining || n->founds) {
        g->new_store = n->roster->store;
    }
}

void events_fill(struct node *n, struct groups_options *o)
{
    fill_flags(n, o);
    o->node = n;
    o->apply = on_apply;
    o->found = on_found;
    o->unread = on_unread;
    o->snapshot = on_snapshot;
    o->restore = on_restore;
    o->settle = forgetting_begin;
    o->may_restore = forgetting_may_restore;
    o->leader = on_leader;
    o->caught_up = on_caught_up;
    o->packet = messages_receive;
    o->peer = on_peer;
    o->left = membership_left;
    o->may_go = member_may_leave;
    o->may_vote = member_may_vote;
    o->stream_of = proposal_stream;
    o->join = membership_join;
    o->meet = admission_answer;
    o->identified = on_identified;
    o->turn = node_turn;
    o->fatal = node_fatal;
    o->again = on_again;
}
