/* Workarounds for bugs in C-Raft 0.22.1. Without them the library loses
 * committed entries (S), stalls (A) or crashes (C). Each rule has a test that
 * fails without it (test_rules.c).
 *
 *   R1  S   the answer to an old leader's late message acknowledges nothing
 *   R2  S   a leader begins with an entry of its own
 *   R3  S   a configuration is always the first entry of its batch
 *   R4  S   the previous configuration is first reported as committed
 *   R5  SC  locally committed entries in a message are skipped
 *   R6  S   a sole voter leads in a new term
 *   R7  S   membership changes are submitted alone (lead.c)
 *   R8  A   a stale rejection is dropped
 *   R9  A   a refused pre-vote carries the term; a server votes even if it does
 *           not know that it is a voter; a silent leader prevents no vote
 *   R10 A   leadership is transferred once the target has the whole log, and
 *           accepted once that log is on its disk
 *   R11 A   a leader's timeouts are at least a heartbeat apart
 *   R12 C   one snapshot is received at a time, and none while one is taken
 *   R13 A   a configuration is sent only once it is on the leader's disk
 *   R14 A   only a candidate receives the results of votes
 *
 * The rules that only make a leader wait are in rules_when.c. */
#include <assert.h>
#include <string.h>

#include "consensus/event/server.h"
#include "wire/raft_message.h"

/* ---- R6 ------------------------------------------------------------------ */

bool rules_lead_alone(const struct core *c)
{
    uint64_t ids[NODES_MAX];

    return core_voters(c, ids, NODES_MAX) == 1 &&
           ids[0] == c->host->options.node_id;
}

/* convert.c:129: C-Raft makes a sole voter the leader of its current term. An
 * entry that was sent in that term but never stored could then share its index
 * and term with a new entry. So the server first votes for itself in the next
 * term, through a simulated RequestVote. */
void rules_new_term(struct core *c)
{
    raft_id self = c->host->options.node_id;
    struct raft_message m = {
        .type = RAFT_REQUEST_VOTE, .server_id = self, .server_address = "self"};
    struct raft_event event = {.type = RAFT_RECEIVE, .receive = {&m}};

    if (!core_follows(c) || c->installing ||
        c->stored != entries_last(&c->log) || !rules_lead_alone(c)) {
        return;
    }
    m.request_vote = (struct raft_request_vote){
        .version = 2,
        .term = raft_current_term(&c->raft) + 1,
        .candidate_id = self,
        .last_log_index = core_last(c),
        .last_log_term = core_term_of(c, core_last(c)),
        .disrupt_leader = true};
    core_step(c, &event);
    clock_forward(c, 0);
}

/* ---- messages that are not for the library ------------------------------- */

/* R8, progress.c:373: after a stale rejection, C-Raft sends no more entries to
 * that server. */
static bool is_stale_refusal(const struct core *c, const struct raft_message *m)
{
    const struct raft_append_entries_result *r = &m->append_entries_result;
    raft_index match;

    return r->rejected != 0 && r->term == raft_current_term(&c->raft) &&
           raft_match_index(&c->raft, m->server_id, &match) == 0 &&
           (r->rejected <= match || r->last_log_index < match);
}

/* A vote that R9 has cast on behalf of C-Raft is binding. */
static bool has_voted(const struct core *c, const struct raft_request_vote *v)
{
    return !v->pre_vote && v->term == c->term && c->vote != 0 &&
           c->vote != v->candidate_id && raft_voted_for(&c->raft) != c->vote;
}

/* R10: C-Raft ignores TimeoutNow until its log is stored, and the leader does
 * not resend it. */
static bool must_wait(struct core *c, const struct raft_message *m)
{
    if (c->stored >= core_last(c) || c->installing) {
        return false;
    }
    c->invitation = *m;
    return true;
}

void rules_accept(struct core *c)
{
    struct raft_message m = c->invitation;
    struct raft_event event = {.type = RAFT_RECEIVE, .receive = {&m}};

    if (m.type == RAFT_TIMEOUT_NOW && c->stored == core_last(c)) {
        memset(&c->invitation, 0, sizeof c->invitation);
        m.server_address = "peer";
        core_step(c, &event);
    }
}

/* R14, recv_request_vote_result.c: the library reads whether it is in a
 * pre-vote before it checks that it is a candidate. In a follower, that field
 * of the union holds a byte of a pointer. If the byte is zero, the follower
 * adopts the term of a late pre-vote, and its next answer deposes a healthy
 * leader. */
static bool is_candidate(struct core *c)
{
    return raft_state(&c->raft) == RAFT_CANDIDATE;
}

bool rules_drop(struct core *c, struct raft_message *m)
{
    switch (m->type) {
    case RAFT_APPEND_ENTRIES_RESULT:
        return is_stale_refusal(c, m);
    case RAFT_REQUEST_VOTE:
        return has_voted(c, &m->request_vote);
    case RAFT_REQUEST_VOTE_RESULT:
        return !is_candidate(c);
    case RAFT_INSTALL_SNAPSHOT:
        /* R12, replication.c:946. The leader sends the snapshot again. */
        return c->putting != NULL;
    case RAFT_TIMEOUT_NOW:
        return must_wait(c, m);
    default:
        return false;
    }
}

/* ---- votes --------------------------------------------------------------- */

/* R9: C-Raft considers its leader alive until it starts an election itself,
 * which a standby never does. */
void rules_ask_vote(struct core *c, struct raft_request_vote *v)
{
    if (core_follows(c) && clock_leader_is_silent(c)) {
        v->disrupt_leader = true;
    }
}

/* R9, election.c:208: C-Raft votes only if its own configuration lists it as a
 * voter. A promoted standby counts as soon as the change is in a leader's log,
 * and that leader may fail before the standby receives the change. So a node
 * votes regardless of its configuration (Raft dissertation, section 4.1). A
 * candidate counts the vote only if it lists the node as a voter. */
static bool may_vote(const struct core *c, const struct raft_request_vote *v)
{
    int role = core_role(c, c->host->options.node_id);
    raft_index last = core_last(c);
    raft_term term = core_term_of(c, last);

    if ((role != RAFT_STANDBY && role != RAFT_SPARE) || c->installing ||
        v->term < raft_current_term(&c->raft) ||
        (core_leader(c) != 0 && !v->disrupt_leader)) {
        return false;
    }
    if (!v->pre_vote &&
        (v->term != c->term || (c->vote != 0 && c->vote != v->candidate_id))) {
        return false;
    }
    return v->last_log_term > term ||
           (v->last_log_term == term && v->last_log_index >= last);
}

static void answer_vote(struct core *c, struct raft_request_vote_result *r)
{
    const struct raft_request_vote *v = c->asked_vote;

    if (v != NULL && !r->vote_granted && may_vote(c, v)) {
        if (!v->pre_vote) {
            core_keep_vote(c, v->term, v->candidate_id);
        }
        r->vote_granted = true;
    }
    /* recv_request_vote.c:116: a refusal would name the candidate's own term. A
     * candidate whose log is the only one that can win, but whose term is low,
     * would never learn which term it needs. */
    if (r->pre_vote && !r->vote_granted &&
        r->term < raft_current_term(&c->raft)) {
        r->term = raft_current_term(&c->raft);
    }
}

void rules_answer(struct core *c, struct raft_message *m)
{
    if (m->type == RAFT_REQUEST_VOTE_RESULT) {
        answer_vote(c, &m->request_vote_result);
    } else if (m->type == RAFT_APPEND_ENTRIES_RESULT && c->asked_term != 0 &&
               c->asked_term < raft_current_term(&c->raft)) {
        /* R1, recv_append_entries.c:47, recv_install_snapshot.c:34: the field
         * is uninitialized, and would count as an acknowledgement if that
         * leader were elected again. */
        m->append_entries_result.last_log_index = 0;
    }
}

/* ---- entries of a message ------------------------------------------------ */

/* R5, replication.c:662: C-Raft appends compacted entries again, at the end of
 * the log. Locally committed entries are identical on the leader, so they can
 * be skipped. */
void rules_skip_known(const struct core *c, struct raft_append_entries *ae)
{
    raft_index commit = raft_commit_index(&c->raft), known;

    if (c->installing || ae->term < raft_current_term(&c->raft) ||
        ae->prev_log_index >= commit) {
        return;
    }
    known = commit - ae->prev_log_index;
    if (known > ae->n_entries) {
        known = ae->n_entries;
    }
    ae->entries += known;
    ae->n_entries -= (unsigned)known;
    ae->prev_log_index = commit;
    ae->prev_log_term = core_term_of(c, commit);
}

/* R4, replication.c:1001: when a configuration is truncated, C-Raft reverts to
 * the last one that was reported to it as committed. At most one configuration
 * is uncommitted, so the one after `prev` proves that all earlier ones are
 * committed. */
static void commit_members(struct core *c, raft_index prev)
{
    raft_index index;
    const struct raft_entry *e = entries_conf_before(&c->log, prev + 1, &index);

    if (e != NULL) {
        core_tell_members(c, index, &e->buf);
    }
}

/* R3, replication.c:851: C-Raft gives a configuration the index of the first
 * new entry in its batch. Returns how many entries, starting at `from`, can be
 * passed as one batch. */
unsigned rules_piece(struct core *c, const struct raft_append_entries *ae,
                     unsigned from)
{
    raft_index prev = ae->prev_log_index + from;
    raft_term term = from == 0 ? ae->prev_log_term : ae->entries[from - 1].term;
    unsigned n = 1;

    if (from == ae->n_entries || ae->term < raft_current_term(&c->raft) ||
        c->installing || core_term_of(c, prev) != term) {
        return ae->n_entries - from; /* C-Raft accepts none of them. */
    }
    if (ae->entries[from].type == RAFT_CHANGE) {
        commit_members(c, prev);
    }
    while (from + n < ae->n_entries &&
           ae->entries[from + n].type != RAFT_CHANGE) {
        n++;
    }
    return n;
}

/* ---- as leader ----------------------------------------------------------- */

/* R2, membership.c:16: the library lets the members change before an entry of
 * the leader's own term is committed (Ongaro, 2015), and makes such an entry
 * only when the log has uncommitted entries. */
void rules_begin_term(struct core *c)
{
    if (core_leads(c) == (c->own_first != UINT64_MAX)) {
        return;
    }
    if (!core_leads(c)) {
        c->own_first = UINT64_MAX;
        c->heir = 0;
        flow_reset(c);
        return;
    }
    c->own_first = core_last(c);
    if (core_term_of(c, c->own_first) != raft_current_term(&c->raft)) {
        c->own_first++;
        lead_barrier(c);
    }
}
