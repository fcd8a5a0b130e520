/* Drives C-Raft, which does no I/O itself. It takes an *event*, such as a
 * message, a timeout or a completed write, and returns an *update*. For each
 * event, core_step():
 *
 * 1. queues the update's writes, which the store performs in order;
 * 2. sends its messages, except that a message which depends on a write waits
 *    until that write is durable (send.c, flow.c); and
 * 3. applies the entries that are both committed and on the local disk.
 *
 * Incoming messages first pass the checks of repair.c and rules.c, which may
 * drop or split them. If C-Raft fails on any event but a proposal or a transfer
 * of leadership, the shard stops and reports a fatal error. */
#include <stdio.h>

#include "base/clock.h"
#include "base/out_of_memory.h"
#include "consensus/event/server.h"
#include "wire/raft_message.h"

void core_fail(struct core *c, int code)
{
    const struct core_host_options *o = &c->host->options;
    char why[128];

    if (!c->failed) {
        c->failed = true;
        snprintf(why, sizeof why, "shard %u stopped: %s; restart the node",
                 c->options.group, raft_strerror(code));
        o->fatal(o->data, why);
    }
}

/* ---- sending ------------------------------------------------------------- */

static void send_messages(struct core *c, struct raft_update *u)
{
    unsigned n = (u->flags & RAFT_UPDATE_MESSAGES) != 0 ? u->messages.n : 0;

    for (unsigned i = 0; i < n; i++) {
        struct raft_message m = u->messages.batch[i];
        m.server_address = NULL; /* the library may free it */
        if (m.type == RAFT_APPEND_ENTRIES) {
            flow_append(c, &m);
        } else {
            rules_answer(c, &m);
            send_message(c, &m);
        }
    }
    flow_pump(c);
}

/* ---- to the state machine ------------------------------------------------ */

void core_read_members(struct core *c)
{
    raft_index index = c->snapshot.conf_index;
    const struct raft_entry *e =
        entries_conf_before(&c->log, UINT64_MAX, &index);
    const void *bytes = e == NULL ? c->snapshot.conf : e->buf.base;
    size_t len = e == NULL ? c->snapshot.conf_len : e->buf.len;

    raft_configuration_close(&c->members);
    raft_configuration_init(&c->members);
    c->members_index = 0;
    c->members_read_us = clock_us();
    if (len > 0 && raft_conf_decode(bytes, len, &c->members) != 0) {
        core_fail(c, RAFT_MALFORMED); /* It was validated on arrival. */
        return;
    }
    c->members_index = index;
}

/* NOLINTNEXTLINE(misc-no-recursion): once, see `applying` */
void core_tell_members(struct core *c, raft_index index,
                       const struct raft_buffer *conf)
{
    struct raft_event event = {.type = RAFT_CONFIGURATION};

    if (index <= c->members_told) {
        return;
    }
    c->members_told = index;
    event.configuration.index = index;
    if (raft_conf_decode(conf->base, conf->len, &event.configuration.conf) !=
        0) {
        core_fail(c, RAFT_MALFORMED);
        return;
    }
    core_step(c, &event);
}

/* NOLINTNEXTLINE(misc-no-recursion): once, see `applying` */
static void apply_one(struct core *c, raft_index index)
{
    const struct raft_entry *found = entries_at(&c->log, index);
    struct raft_entry e;

    if (found == NULL) {
        core_fail(c, RAFT_CORRUPT);
        return;
    }
    e = *found; /* The log may be reallocated. */
    if (e.type == RAFT_COMMAND) {
        c->options.apply(c->options.data, index,
                         (struct piece){e.batch, e.buf.base, e.buf.len});
        payload_idle(e.batch);
    }
    c->applied = index;
    if (e.type == RAFT_CHANGE) {
        core_tell_members(c, index, &e.buf);
    }
}

/* Returns the last index that is both committed and on the local disk. Raft
 * needs only some majority, but applied entries reach the database files, and
 * after a restart the node must find their position in its own log. */
static raft_index may_apply(const struct core *c)
{
    raft_index committed = raft_commit_index(&c->raft);

    return committed < c->stored ? committed : c->stored;
}

/* NOLINTNEXTLINE(misc-no-recursion): once, see `applying` */
static void apply(struct core *c)
{
    if (c->applying) {
        return; /* This is a nested event. */
    }
    c->applying = true;
    rules_begin_term(c);
    while (!c->installing && !c->failed && c->applied < may_apply(c)) {
        apply_one(c, c->applied + 1);
    }
    c->applying = false;
}

/* ---- a step -------------------------------------------------------------- */

/* NOLINTNEXTLINE(misc-no-recursion): once, see `applying` */
int core_step(struct core *c, struct raft_event *event)
{
    struct raft_update update;
    int rv;

    event->time = clock_now(c);
    rv = raft_step(&c->raft, event, &update);
    if (rv != 0) {
        if (event->type != RAFT_SUBMIT && event->type != RAFT_TRANSFER) {
            core_fail(c, rv);
        }
        return rv;
    }
    core_persist(c, &update);
    send_messages(c, &update);
    apply(c);
    return 0;
}

void core_turn(struct core *c)
{
    if (c->started && !c->closing && !c->failed) {
        repair_check(c);
        c->options.changed(c->options.data);
    }
}

/* ---- events -------------------------------------------------------------- */

static void receive(struct core *c, struct raft_message *m)
{
    struct raft_event event = {.type = RAFT_RECEIVE, .receive = {m}};

    core_step(c, &event);
    c->payload = NULL;
    c->token = NULL;
    c->asked_term = 0;
    c->asked_vote = NULL;
    c->empty_append = false;
}

static struct payload *payload_of_message(const struct raft_append_entries *ae)
{
    size_t len = 0;

    for (unsigned i = 0; i < ae->n_entries; i++) {
        len += ae->entries[i].buf.len;
    }
    return payload_new(ae->entries[0].batch, len);
}

/* Passes the entries to C-Raft in batches that it handles correctly. */
static void receive_entries(struct core *c, struct raft_message *m)
{
    struct raft_append_entries *ae = &m->append_entries, whole = *ae;
    struct raft_entry *entries = whole.entries;
    struct payload *payload =
        whole.n_entries == 0 ? NULL : payload_of_message(&whole);
    bool empty = whole.n_entries == 0;
    unsigned from = 0;

    if (whole.term >= raft_current_term(&c->raft)) {
        clock_heard_leader(c);
        c->commit_heard = whole.leader_commit > c->commit_heard
                              ? whole.leader_commit
                              : c->commit_heard;
    }
    rules_skip_known(c, &whole);
    do {
        unsigned n = rules_piece(c, &whole, from);
        ae->prev_log_index = whole.prev_log_index + from;
        ae->prev_log_term =
            from == 0 ? whole.prev_log_term : whole.entries[from - 1].term;
        ae->entries = whole.entries + from;
        ae->n_entries = n;
        c->payload = payload;
        c->token = n == 0 ? NULL : must_alloc(1);
        for (unsigned i = 0; i < n; i++) {
            ae->entries[i].batch = c->token;
        }
        c->asked_term = whole.term;
        c->empty_append = empty;
        c->commit_before = raft_commit_index(&c->raft);
        receive(c, m);
        from += n;
    } while (from < whole.n_entries && !c->failed);
    if (payload != NULL) {
        payload_unref(payload);
    }
    raft_free(entries);
}

void core_receive(struct core *c, struct raft_message *m)
{
    if (!c->started || c->closing || c->failed || repair_drops(c, m) ||
        rules_drop(c, m)) {
        raft_message_close(m);
        return;
    }
    m->server_address = "peer"; /* the library compares it */
    switch (m->type) {
    case RAFT_APPEND_ENTRIES:
        receive_entries(c, m);
        break;
    case RAFT_INSTALL_SNAPSHOT:
        if (m->install_snapshot.term >= raft_current_term(&c->raft)) {
            clock_heard_leader(c);
        }
        c->asked_term = m->install_snapshot.term;
        receive(c, m);
        break;
    case RAFT_REQUEST_VOTE:
        rules_ask_vote(c, &m->request_vote);
        c->asked_vote = &m->request_vote;
        receive(c, m);
        break;
    case RAFT_APPEND_ENTRIES_RESULT:
        flow_answered(c, m->server_id, &m->append_entries_result);
        receive(c, m);
        break;
    default:
        receive(c, m);
    }
    lead_hand_over(c);
    core_turn(c);
}

void core_tick(struct core *c)
{
    struct raft_event event = {.type = RAFT_TIMEOUT};
    raft_time now;

    if (!c->started || c->closing || c->failed) {
        return;
    }
    clock_tick(c);
    now = clock_now(c);
    if (now >= raft_timeout(&c->raft) && repair_may_stand(c) &&
        rules_may_time_out(c, now)) {
        c->timed_out = now;
        rules_new_term(c);
        flow_beat_all(c);
        core_step(c, &event);
    }
    lead_hand_over(c);
    core_turn(c);
}

/* ---- early commit -------------------------------------------------------- */

/* Returns the index up to which the leader's entries are committed once this
 * follower has stored them. */
static raft_index committed_if_stored(const struct core *c)
{
    bool pairs = c->early.term == core_term(c) &&
                 c->early.leader == core_leader(c) &&
                 core_commits_in_pairs(c, c->early.leader);

    return pairs && c->early.index > c->commit_heard ? c->early.index
                                                     : c->commit_heard;
}

/* Early commit, the follower's side (tests/model/early.pml). It saves the round
 * trip between the follower's sync and the leader's answer in two cases:
 *
 * 1. The leader has named its commit index before the sync ended.
 * 2. Two voters are a majority, and the leader has announced its own sync.
 *
 * The entry must be of the leader's term. An earlier one may not be the
 * leader's entry, and can be overwritten even after a majority has stored it
 * (Raft paper, figure 8).
 *
 * The library learns of the commit from an empty AppendEntries, as if the
 * leader had sent it. persist.c asserts that no applied entry is ever
 * truncated. */
void core_commit_early(struct core *c)
{
    raft_index known = committed_if_stored(c);
    raft_index index = known < c->stored ? known : c->stored;
    raft_term term = core_term(c);
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES,
                             .server_id = core_leader(c)};

    if (index <= core_commit(c) || core_term_of(c, index) != term ||
        !core_follows(c) || m.server_id == 0 || c->installing ||
        c->needs_repair) {
        return;
    }
    m.append_entries = (struct raft_append_entries){.term = term,
                                                    .prev_log_index = index,
                                                    .prev_log_term = term,
                                                    .leader_commit = index};
    core_receive(c, &m);
}

void core_leader_stored(struct core *c, raft_id leader, raft_term term,
                        raft_index index)
{
    if (term == core_term(c) &&
        (term > c->early.term || index > c->early.index)) {
        c->early.leader = leader;
        c->early.term = term;
        c->early.index = index;
        core_commit_early(c);
    }
}
