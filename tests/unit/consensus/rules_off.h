/* consensus/event/rules.c with switches: each rule can be taken out. This takes
 * the place of the product's own object at the link, and is the same text.
 *
 * Whoever includes this says which are off: unsigned rules_off(void), a mask of
 * OFF_R1 and so on. */
#ifndef TESTS_CONSENSUS_RULES_OFF_H
#define TESTS_CONSENSUS_RULES_OFF_H

#include "consensus/event/server.h"

enum {
    OFF_R1 = 1 << 1,   /* an old leader's message is answered with a number */
    OFF_R2 = 1 << 2,   /* no own entry first */
    OFF_R3 = 1 << 3,   /* configurations anywhere in a message */
    OFF_R4 = 1 << 4,   /* and nothing said of the one before */
    OFF_R5 = 1 << 5,   /* entries are taken whatever is committed */
    OFF_R6 = 1 << 6,   /* an only voter leads in its old term */
    OFF_R8 = 1 << 8,   /* refusals count however old */
    OFF_R9 = 1 << 9,   /* votes as the library gives them */
    OFF_R10 = 1 << 10, /* leadership is handed over at once, and taken so */
    OFF_R11 = 1 << 11, /* as many timeouts as there are ticks */
    OFF_R12 = 1 << 12, /* snapshots whenever they come */
    OFF_R13 = 1 << 13, /* configurations leave before they are stored */
    OFF_R14 = 1 << 14  /* the results of votes are received in any state */
};

static unsigned rules_off(void);

static void barrier(struct core *c)
{
    if ((rules_off() & OFF_R2) == 0) {
        lead_barrier(c);
    }
}

static void tell_members(struct core *c, raft_index index,
                         const struct raft_buffer *conf)
{
    if ((rules_off() & OFF_R4) == 0) {
        core_tell_members(c, index, conf);
    }
}

/* The rules themselves. */
bool lead_alone(const struct core *c);
bool drop_message(struct core *c, struct raft_message *m);
void ask_vote(struct core *c, struct raft_request_vote *v);
void skip_known(const struct core *c, struct raft_append_entries *ae);
unsigned piece(struct core *c, const struct raft_append_entries *ae,
               unsigned from);
void answer(struct core *c, struct raft_message *m);
void begin_term(struct core *c);
bool may_leave(const struct core *c, raft_index index,
               const struct raft_entry *e);
bool may_hand_over(const struct core *c, raft_id id);
bool may_time_out(const struct core *c, raft_time now);

#define lead_barrier(c) barrier(c)
#define core_tell_members(c, index, conf) tell_members(c, index, conf)
#define rules_lead_alone lead_alone
#define rules_drop drop_message
#define rules_ask_vote ask_vote
#define rules_skip_known skip_known
#define rules_piece piece
#define rules_answer answer
#define rules_begin_term begin_term
#define rules_may_leave may_leave
#define rules_may_hand_over may_hand_over
#define rules_may_time_out may_time_out
/* NOLINTBEGIN(bugprone-suspicious-include) */
#include "consensus/event/rules.c"
#include "consensus/event/rules_when.c"
/* NOLINTEND(bugprone-suspicious-include) */
#undef lead_barrier
#undef core_tell_members
#undef rules_lead_alone
#undef rules_drop
#undef rules_ask_vote
#undef rules_skip_known
#undef rules_piece
#undef rules_answer
#undef rules_begin_term
#undef rules_may_leave
#undef rules_may_hand_over
#undef rules_may_time_out

static bool off(unsigned rule)
{
    return (rules_off() & rule) != 0;
}

bool rules_lead_alone(const struct core *c)
{
    return !off(OFF_R6) && lead_alone(c);
}

bool rules_drop(struct core *c, struct raft_message *m)
{
    return !(off(OFF_R8) && m->type == RAFT_APPEND_ENTRIES_RESULT) &&
           !(off(OFF_R10) && m->type == RAFT_TIMEOUT_NOW) &&
           !(off(OFF_R12) && m->type == RAFT_INSTALL_SNAPSHOT) &&
           !(off(OFF_R14) && m->type == RAFT_REQUEST_VOTE_RESULT) &&
           drop_message(c, m);
}

void rules_ask_vote(struct core *c, struct raft_request_vote *v)
{
    if (!off(OFF_R9)) {
        ask_vote(c, v);
    }
}

void rules_skip_known(const struct core *c, struct raft_append_entries *ae)
{
    if (!off(OFF_R5)) {
        skip_known(c, ae);
    }
}

unsigned rules_piece(struct core *c, const struct raft_append_entries *ae,
                     unsigned from)
{
    unsigned n = piece(c, ae, from);

    return off(OFF_R3) ? ae->n_entries - from : n;
}

void rules_answer(struct core *c, struct raft_message *m)
{
    if (!off(m->type == RAFT_REQUEST_VOTE_RESULT ? OFF_R9 : OFF_R1)) {
        answer(c, m);
    }
}

void rules_begin_term(struct core *c)
{
    begin_term(c);
    if (off(OFF_R2) && core_leads(c)) {
        c->own_first = 0;
    }
}

bool rules_may_leave(const struct core *c, raft_index index,
                     const struct raft_entry *e)
{
    return off(OFF_R13) || may_leave(c, index, e);
}

bool rules_may_hand_over(const struct core *c, raft_id id)
{
    return off(OFF_R10) || may_hand_over(c, id);
}

bool rules_may_time_out(const struct core *c, raft_time now)
{
    return off(OFF_R11) || may_time_out(c, now);
}

#endif
