/* consensus/event/core.h on C-Raft's event core, raft_step(): the inside.
 *
 *   core.c      one step: an event in, one update out
 *   persist.c   the log, the term and the vote to the disk
 *   life.c      start and end
 *   rules.c     what keeps the library's bugs away; rules_when.c
 *   repair.c    what a server with a corrupt log may do
 *   flow.c      entries on their way to the other servers
 *   send.c      all other messages, and when they may leave
 *   snapshot.c  snapshots, taken and received
 *   lead.c      what a leader is asked to do
 *   clock.c     when this server stands for election
 *   view.c      what can be asked
 *
 * Nothing reads a field of struct raft: its functions, the log that is kept
 * here and what was written say the same. */
#ifndef CONSENSUS_EVENT_SERVER_H
#define CONSENSUS_EVENT_SERVER_H

#include "base/list.h"
#include "consensus/event/core.h"
#include "consensus/event/entries.h"

struct core_host {
    struct core_host_options options;
    uint64_t random;
};

/* What another server is sent, as long as this one leads. */
struct flow {
    raft_id id;           /* 0: free */
    raft_index next, end; /* entries to be sent; none: next is end + 1 */
    raft_index acked;     /* what of those sent has arrived */
    uint64_t bytes;       /* of those sent that have not */
    raft_index snapshot;  /* sent, and not there yet */
    bool lost;            /* what was sent is not there: send again */
    bool probing;         /* nothing more before an answer */
    bool beat;            /* something has to be sent, if only a heartbeat */
};

/* A snapshot that is being made or received. */
struct putting {
    struct core *core;
    struct store_snapshot snapshot;
    struct store_write write;
    bool received, pushed;
};

struct core {
    struct core_host *host;
    struct core_options options;
    struct raft raft;
    bool started, closing, failed;
    bool needs_repair; /* repair.c owns this. */

    struct entries log;
    struct store_snapshot snapshot; /* the last one stored */
    raft_index stored;              /* of the log, on the disk */
    raft_index applied;
    /* The newest members by the log; 0: none yet. */
    struct raft_configuration members;
    raft_index members_index;
    uint64_t members_read_us; /* The start or the last change was then. */
    raft_index members_told;  /* the last that the library knows as committed */

    /* As written. The library may forget a vote, this one stays (rules.c). */
    raft_term term;
    raft_id vote;
    uint64_t meta_write; /* number of the store's write */
    unsigned writes;     /* on their way to the disk */

    /* What the present event brings, for persist(): entries whose `batch` is a
     * payload each; or those of a message in one payload, for which the library
     * holds `token`. */
    bool submitting;
    struct payload *payload;
    void *token;
    raft_term asked_term; /* of the message; 0: none */
    const struct raft_request_vote *asked_vote;
    bool empty_append; /* and the commit index before it */
    raft_index commit_before;

    /* since when it leads */
    raft_index own_first; /* UINT64_MAX: it does not */
    raft_index commit_heard;
    raft_term acked_term; /* what was acknowledged last */
    raft_index acked;
    bool applying;

    /* clock.c */
    raft_time clock, seen; /* the library's; when that was set */
    unsigned still;        /* ticks for which it stands still */
    raft_time heard;       /* the leader, by that clock */
    bool leader_gone;
    raft_time timed_out;

    struct {
        raft_id leader;
        raft_term term;
        raft_index index;
    } early; /* This is the leader's last announcement; core.c owns it. */

    /* lead.c */
    raft_id heir; /* to whom leadership goes once it has everything; 0: none */
    raft_time heir_until;

    struct putting *putting;
    bool installing;                /* and `putting` was received */
    struct raft_message invitation; /* a TimeoutNow that waits; type 0: none */
    struct list held;               /* messages that wait for the disk */
    struct flow flows[NODES_MAX];
};

/* ---- core.c -------------------------------------------------------------- */

/* Feed the library an event, and do what it says. Returns its code: not 0 only
 * when a request was refused; everything else stops the node. */
int core_step(struct core *c, struct raft_event *event);
/* The end of whatever happened. */
void core_turn(struct core *c);
/* Commits what the leader and this follower have both stored, if that is safe.
 */
void core_commit_early(struct core *c);
void core_fail(struct core *c, int code);
/* The members by the log or the snapshot, after a change of those. */
void core_read_members(struct core *c);
/* Say that the configuration at `index` is committed. */
void core_tell_members(struct core *c, raft_index index,
                       const struct raft_buffer *conf);

/* ---- persist.c ----------------------------------------------------------- */

void core_persist(struct core *c, struct raft_update *update);
/* A write of this group; `write` and what it points to are kept until `done`,
 * which must call core_written. */
uint64_t core_write(struct core *c, struct store_write *write);
void core_written(struct core *c);
/* Write the term and the vote, where they differ. */
void core_keep_vote(struct core *c, raft_term term, raft_id vote);

/* ---- rules.c ------------------------------------------------------------- */

bool rules_lead_alone(const struct core *c);
void rules_new_term(struct core *c);
bool rules_drop(struct core *c, struct raft_message *m);
void rules_ask_vote(struct core *c, struct raft_request_vote *v);
/* A TimeoutNow that had to wait. */
void rules_accept(struct core *c);
void rules_skip_known(const struct core *c, struct raft_append_entries *ae);
unsigned rules_piece(struct core *c, const struct raft_append_entries *ae,
                     unsigned from);
void rules_answer(struct core *c, struct raft_message *m);
void rules_begin_term(struct core *c);

/* ---- rules_when.c -------------------------------------------------------- */

bool rules_may_leave(const struct core *c, raft_index index,
                     const struct raft_entry *e);
bool rules_may_hand_over(const struct core *c, raft_id id);
bool rules_may_time_out(const struct core *c, raft_time now);

/* ---- repair.c ------------------------------------------------------------ */

/* Call this before the library starts. Returns the term to start in. */
raft_term repair_begin(struct core *c);
/* Call this after more of the log was stored. */
void repair_check(struct core *c);
/* Returns true if the message must be ignored until the log is repaired. */
bool repair_drops(const struct core *c, const struct raft_message *m);
bool repair_may_stand(const struct core *c);

/* ---- flow.c -------------------------------------------------------------- */

/* The library wants a server to have these entries, or to hear of us. */
void flow_append(struct core *c, const struct raft_message *m);
void flow_answered(struct core *c, raft_id id,
                   const struct raft_append_entries_result *result);
void flow_snapshot(struct core *c, raft_id id, raft_index index);
/* Send what may leave by now. */
void flow_pump(struct core *c);
/* The next flow_pump sends a message to each server that is in step. */
void flow_beat_all(struct core *c);
void flow_reset(struct core *c);

/* ---- send.c -------------------------------------------------------------- */

void send_message(struct core *c, struct raft_message *m);
void send_held(struct core *c);
void send_cancel(struct core *c);

/* ---- snapshot.c ---------------------------------------------------------- */

void snapshot_received(struct core *c, struct raft_update *u);
void snapshot_cancel(struct core *c);
void snapshot_forget(struct store_snapshot *s);
/* Of the last one stored, for the library; *conf is the caller's. */
void snapshot_metadata(const struct store_snapshot *s,
                       struct raft_snapshot_metadata *out);

/* ---- clock.c ------------------------------------------------------------- */

raft_time clock_now(struct core *c);
void clock_heard_leader(struct core *c);
/* Has the leader been silent for long enough that another one may stand? */
bool clock_leader_is_silent(struct core *c);
void clock_tick(struct core *c);
void clock_forward(struct core *c, raft_time left);
/* From `min` up to, but without, `max`. */
unsigned clock_random(struct core_host *host, unsigned min, unsigned max);

/* ---- lead.c -------------------------------------------------------------- */

/* Append an entry that does nothing. */
void lead_barrier(struct core *c);
/* To the heir, once it may be. */
void lead_hand_over(struct core *c);

#endif
