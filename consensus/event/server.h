/* The internals of consensus/event/core.h, built on C-Raft's raft_step().
 *
 *   core.c      one step: an event in, one update out
 *   persist.c   writes the log, the term and the vote
 *   life.c      startup and shutdown
 *   rules.c     workarounds for C-Raft's bugs, with rules_when.c
 *   repair.c    what a server with a corrupt log may do
 *   flow.c      sends entries to the other servers
 *   send.c      sends all other messages
 *   snapshot.c  takes and receives snapshots
 *   lead.c      a leader's operations
 *   clock.c     the timing of elections
 *   view.c      queries
 *
 * No code reads a field of struct raft. C-Raft's functions, the in-memory log
 * and the stored state give the same information. */
#ifndef CONSENSUS_EVENT_SERVER_H
#define CONSENSUS_EVENT_SERVER_H

#include "base/list.h"
#include "consensus/event/core.h"
#include "consensus/event/entries.h"

struct core_host {
    struct core_host_options options;
    uint64_t random;
};

/* A leader's replication state for one other server. */
struct flow {
    raft_id id; /* 0: free */
    /* The range of entries to send. It is empty if next is end + 1. */
    raft_index next, end;
    raft_index acked;     /* The last acknowledged index. */
    uint64_t bytes;       /* Bytes sent but not acknowledged. */
    raft_index snapshot;  /* The index of the snapshot in flight. */
    bool lost;            /* The entries must be sent again. */
    bool probing;         /* Nothing more is sent before an answer. */
    bool beat;            /* something has to be sent, if only a heartbeat */
    uint64_t overtook_ms; /* A heartbeat last overtook entries then. */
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
    raft_index stored;              /* The last index on disk. */
    raft_index applied;
    /* The newest configuration in the log. Its index is 0 if there is none. */
    struct raft_configuration members;
    raft_index members_index;
    uint64_t members_read_us; /* The time of the start or the last change. */
    /* The last configuration that was reported to C-Raft as committed. */
    raft_index members_told;

    /* The term and vote as written to the store. C-Raft may forget a vote, but
     * these fields keep it (rules.c). */
    raft_term term;
    raft_id vote;
    uint64_t meta_write; /* The number of the write that stores them. */
    unsigned writes;     /* The number of writes in flight. */

    /* These describe the current event for core_persist(). If `submitting`,
     * each entry's `batch` is its own payload. The entries of a message share
     * `payload`, for which C-Raft holds `token`. */
    bool submitting;
    struct payload *payload;
    void *token;
    raft_term asked_term; /* The term of the current message, or 0. */
    const struct raft_request_vote *asked_vote;
    /* The message is an empty AppendEntries, which arrived when the commit
     * index was `commit_before`. */
    bool empty_append;
    raft_index commit_before;

    /* This leader's first index, or UINT64_MAX if the server does not lead. */
    raft_index own_first;
    raft_index commit_heard;
    /* The term and index of the last acknowledgement that was sent. */
    raft_term acked_term;
    raft_index acked;
    bool applying;

    /* clock.c */
    raft_time clock, seen; /* C-Raft's clock, and when it was last updated. */
    unsigned still;        /* The clock is paused for this many ticks. */
    raft_time heard;       /* `clock` at the leader's last message. */
    bool leader_gone;
    raft_time timed_out;

    struct {
        raft_id leader;
        raft_term term;
        raft_index index;
    } early; /* This is the leader's last announcement; core.c owns it. */

    /* lead.c */
    /* The server that becomes leader once it has the whole log, or 0. */
    raft_id heir;
    raft_time heir_until;

    struct putting *putting;
    bool installing; /* `putting` came from a peer. */
    /* A deferred TimeoutNow. Its type is 0 if there is none. */
    struct raft_message invitation;
    struct list held; /* messages that wait for the disk */
    struct flow flows[NODES_MAX];
};

/* ---- core.c -------------------------------------------------------------- */

/* Passes an event to C-Raft and carries out the update. Returns C-Raft's code,
 * which is nonzero if a request was refused. Any other error also stops the
 * node. */
int core_step(struct core *c, struct raft_event *event);
/* Call this after handling any event. It runs core_options.changed. */
void core_turn(struct core *c);
/* Commits what the leader and this follower have both stored, if that is safe.
 */
void core_commit_early(struct core *c);
void core_fail(struct core *c, int code);
/* Reloads `members` after the log or the snapshot has changed. */
void core_read_members(struct core *c);
/* Reports to C-Raft that the configuration at `index` is committed. */
void core_tell_members(struct core *c, raft_index index,
                       const struct raft_buffer *conf);

/* ---- persist.c ----------------------------------------------------------- */

void core_persist(struct core *c, struct raft_update *update);
/* Queues a write for this shard. `write` and what it points to are kept until
 * `done`, which must call core_written. */
uint64_t core_write(struct core *c, struct store_write *write);
void core_written(struct core *c);
/* Writes the term and the vote if they have changed. */
void core_keep_vote(struct core *c, raft_term term, raft_id vote);

/* ---- rules.c ------------------------------------------------------------- */

bool rules_lead_alone(const struct core *c);
void rules_new_term(struct core *c);
bool rules_drop(struct core *c, struct raft_message *m);
void rules_ask_vote(struct core *c, struct raft_request_vote *v);
/* Delivers a deferred TimeoutNow once the log is stored. */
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

/* Handles C-Raft's request to send entries or a heartbeat. */
void flow_append(struct core *c, const struct raft_message *m);
void flow_answered(struct core *c, raft_id id,
                   const struct raft_append_entries_result *result);
void flow_snapshot(struct core *c, raft_id id, raft_index index);
/* Sends the entries and heartbeats that may be sent now. */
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
/* Describes the last stored snapshot for C-Raft. The caller owns the
 * configuration in *out. */
void snapshot_metadata(const struct store_snapshot *s,
                       struct raft_snapshot_metadata *out);

/* ---- clock.c ------------------------------------------------------------- */

raft_time clock_now(struct core *c);
void clock_heard_leader(struct core *c);
/* Returns true if the leader has been silent long enough to allow an
 * election. */
bool clock_leader_is_silent(struct core *c);
void clock_tick(struct core *c);
void clock_forward(struct core *c, raft_time left);
/* Returns a number that is at least `min` and less than `max`. */
unsigned clock_random(struct core_host *host, unsigned min, unsigned max);

/* ---- lead.c -------------------------------------------------------------- */

/* Append an entry that does nothing. */
void lead_barrier(struct core *c);
/* Transfers leadership to `heir` once that is allowed. */
void lead_hand_over(struct core *c);

#endif
