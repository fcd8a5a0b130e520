/* The parts of groups.h, for its own files. Each calls those below it.
 *
 *   start.c          the way up; grow.c: more groups later
 *   turn.c           the turn of the loop, and the ticks
 *   stop.c           the way down
 *   packets.c        what goes to the peers and comes from them
 *   membership.c     the members of the groups follow the registry
 *   members.c        who may connect, and from which store
 *   founders.c       initial members that belong to an earlier cluster
 *   duplicates.c     clones of a running member
 *   intake.c         large proposals wait until the links can carry them
 *   group.c          one group: proposals, what it tells node/
 *   early_commit.c   the leader announces what is on its disk
 *   leadership.c     where leaders should be, transfers, handing over at stop
 *   succession.c     the election after a leader's connection has closed
 *   follow_writer.c  leadership goes where a group is written
 *   compaction.c     snapshots: when, and how much of the log stays
 *   unanimous.c      going on when all stores are old copies; standings.c
 *   repair.c         reporting a corrupt log, and the end of its repair
 *   quorum.c         may a group commit now, and if not, why
 *   bulk.c           large packets leave in fragments; window.c
 *   links.c          round trips, who hears whom, and who fails repeatedly
 *   member_list.c    who the members are
 *   groups.c         what can be asked */
#ifndef CONSENSUS_GROUPS_INTERNAL_H
#define CONSENSUS_GROUPS_INTERNAL_H

#include "base/age_marks.h"
#include "base/backoff.h"
#include "base/list.h"
#include "base/log_once.h"
#include "consensus/bulk.h"
#include "consensus/duplicates.h"
#include "consensus/event/core.h"
#include "consensus/groups.h"
#include "consensus/links.h"
#include "consensus/refusal.h"
#include "consensus/store/store.h"
#include "consensus/transport/transport.h"

#define TICK_MS 22u
#define HEARTBEAT_MS 100u
#define ELECTION_MS 1000u
/* An idle shard sends only one of this many heartbeats. */
#define IDLE_HEARTBEATS 3u
/* A peer to which nothing was sent for so long gets a ping, so that silence
 * means something. */
#define PING_MS 100u

/* While entries follow one another within this time, each brings the commit
 * index of those before it, and nothing is pushed. */
#define PUSH_MS 2u
#define PUSH_US (PUSH_MS * (uint64_t)1000)

/* A member of the cluster, this node included. */
struct member {
    struct groups *all;
    uint64_t id;
    bool self, replica, leaving, last, told; /* id 0: the slot is free */
    uint64_t changed_ms; /* `replica` or `leaving` last changed then. */
    /* its store as we accept it from now on, and as it is recorded durably */
    struct store_peer store, recorded;
    bool known;
    /* the connection */
    bool up;               /* as the transport says */
    uint64_t outcome_ms;   /* The commit of its last proposal was sent then. */
    bool ready;            /* up, and its store is recorded: it counts */
    struct store_peer now; /* who is at the other end of it */
    char advertised[ADDRESS_MAX]; /* Its last hello had this address. */
    uint64_t sent_ms;
    char refused[256]; /* why it refuses us, or empty */
    uint64_t old_ms;   /* when one of us refused an old copy; 0: never */
    bool compares;     /* it knows PACKET_STANDING */
    uint64_t features; /* The FEATURE_* bits of its current connection. */
    bool eager;        /* See groups_set_eager(), and turn.c for `self`. */
    uint64_t refused_ms;
    enum refusal refusal;   /* The reason in `refused`. */
    bool knows_other_store; /* It has met another store under our node id. */
    enum groups_conflict conflict;
    bool in_cluster; /* Its last accepted hello had a cluster id. */
    bool never_leads, write_through; /* Its last hello said so. */
    bool too_old; /* Its last hello was refused for its release. */
    struct link link;
    struct bulk bulk;
    struct duplicate_peer duplicate;
    /* These belong to pacing.c. */
    uint64_t needed_us;          /* A commit last waited for its answer. */
    uint64_t proposed_us;        /* It last sent a proposal. */
    uint64_t sent_us, sent_turn; /* It was last sent entries. */
};

struct group {
    struct groups *all;
    unsigned number;
    uint64_t preferred; /* leader */
    bool by_hand;       /* and not by its number: groups_prefer */
    bool stand_in;      /* until the usual one is back */
    struct core *core;
    bool closed;

    /* proposals of this turn */
    struct payload **pending;
    unsigned n_pending, pending_cap;
    uint64_t pending_bytes;

    /* as last told to node/ */
    uint64_t leader;
    raft_term term;
    bool had_leader, caught_up;
    raft_index last_at_start;
    unsigned servers;     /* at the last tick */
    uint64_t no_votes_ms; /* nobody is made a voter before */

    struct age_marks age; /* The positions are the leaders' commit indexes. */

    /* commit index that each member has been sent, by slot */
    raft_index commit_sent[NODES_MAX];
    raft_index commit_pushed; /* all have it */
    raft_index announced;     /* early_commit.c sent this index last. */
    /* Each member can commit up to here without being told. */
    raft_index announced_to[NODES_MAX];
    /* last entry that each member proposed: its session waits for the commit */
    raft_index proposed[NODES_MAX];
    uint64_t proposers; /* of the pending proposals, a bit a slot */
    uint64_t appended_us;
    bool steady;    /* Its last append came soon after one of any shard. */
    bool held_back; /* pacing.c has kept entries from a follower. */

    /* intake.c */
    uint64_t proposer_until_ms[NODES_MAX]; /* by slot */
    uint64_t refused_step;  /* A proposal had to wait in this step. */
    raft_index timed_index; /* A recent large entry, */
    uint64_t timed_us;      /* and when it was taken. */

    /* membership.c */
    uint64_t change_ms; /* the last one that failed */
    uint64_t left_said_ms;
    uint64_t kept, kept_ms; /* a member that was not let go, and since when */

    /* follow_writer.c: proposals since `window_ms`, by slot */
    uint32_t written_by[NODES_MAX];
    uint64_t window_ms, followed_ms;
    unsigned writer, windows; /* it wrote nearly all for so many windows */

    /* leadership.c */
    bool transferring;
    uint64_t transfer_to;
    uint64_t near_ms;  /* since when the preferred one is near; 0: not */
    uint64_t retry_ms; /* no transfer before */
    struct backoff backoff_ms;
    bool had_to;         /* the last one was not for balance */
    uint64_t invited_ms; /* when somebody handed leadership to us */
    bool drained;        /* handed over once in this node's stop */
    bool stay;           /* it was handed over on purpose: keep it */

    /* succession.c: which leader's connection closed last, and when. */
    uint64_t lost_leader, lost_ms;
    raft_term lost_term;
};

enum groups_state {
    GROUPS_RUNNING,
    GROUPS_DRAINING,          /* handing leadership over */
    GROUPS_CLOSING_CORES,     /* until all writes are done */
    GROUPS_CLOSING_TRANSPORT, /* until what is queued has left */
    GROUPS_CLOSING_STORE,
    GROUPS_CLOSING_HANDLES
};

/* The proposals that wait outside the logs. Only intake.c changes it. */
struct intake {
    struct list waiting; /* In order of arrival. */
    uint64_t bytes;
    uint64_t advanced_ms; /* The first has been waiting since then. */
    uint64_t steps;
};

struct groups {
    struct groups_options options;
    enum groups_state state;
    bool booted, fatal;
    uint64_t boot_ms; /* This is when the groups were started. */
    struct member members[NODES_MAX]; /* at first sorted by id */
    unsigned n_members, self;
    bool registered;      /* the members were the registry's at the start */
    bool registry_read;   /* and are as it is now */
    bool awaits_founders; /* See groups_await_founders(). */
    struct departed departed[NODES_MAX];
    unsigned n_departed;
    uint64_t voters[NODES_MAX]; /* sorted; that should be */
    unsigned n_voters;
    char members_text[STORE_MEMBERS_MAX];
    struct store_identity identity;
    struct store *store;
    struct transport *transport; /* NULL from GROUPS_CLOSING_TRANSPORT on */
    struct unanimous *unanimous;
    struct duplicate_self duplicate;
    struct secrets *secrets; /* NULL: peers prove nothing */
    uint64_t secrets_ms;     /* when its files were looked at */
    struct core_host *host;
    struct group **groups; /* options.shards of them */
    unsigned open_groups;
    struct intake intake;
    uint64_t appended_us;  /* The last append of any shard that it leads. */
    uint64_t idle_tick_ms; /* The idle shards last ticked then. */
    uint64_t turns;        /* The number of turns of the loop so far. */
    uv_timer_t timer, push;
    uv_prepare_t prepare;
    uv_check_t check;
    unsigned open_handles;
    bool hangs; /* the disk of the store, as far as it was said */
    struct log_once full_log;
    uint64_t drain_until_ms;
    void (*stopped)(void *data);
    void *stopped_data;
};

/* ---- groups.c ---- */

uint64_t groups_now(const struct groups *g);
/* Tell node/ that it must stop, once. */
void groups_fatal(struct groups *g, const char *why);

/* ---- turn.c ---- */

/* The first turn starts the groups. stop.c closes the handles. */
void groups_start_turns(struct groups *g);

/* ---- stop.c ---- */

/* At the end of every turn of the loop. */
void groups_step_closing(struct groups *g);
/* The groups, closed or never started, and the secrets; not `g` itself. */
void groups_free_all(struct groups *g);

/* ---- group.c ---- */

struct group *group_new(struct groups *all, unsigned number);
void group_free(struct group *g);
void group_start(struct group *g);
void group_close(struct group *g);
void group_tick(struct group *g, bool includes_idle);
/* Append this turn's proposals, tell followers of a new commit index. */
void group_flush(struct group *g);
void group_recv(struct group *g, struct raft_message *m);
/* Takes `bytes`. `slot`: the member that proposes it. */
void group_propose(struct group *g, unsigned slot, struct payload *entry);
/* The peer in `slot` may have lost messages. */
void group_peer_is_new(struct group *g, unsigned slot);
void group_note_sent(struct group *g, unsigned slot,
                     const struct raft_message *m);

/* Makes sure that the loop has a turn within PUSH_MS. */
void groups_push_soon(struct groups *g);

/* ---- intake.c ---- */

/* Takes a proposal that member `slot` has made to this leader. */
void intake_add(struct group *g, unsigned slot, struct payload *entry);
/* Call this in every turn, before group_flush(). */
void intake_step(struct groups *all);
void intake_close(struct groups *all);

/* ---- pacing.c ---- */

/* Returns true if the leader may batch what it sends to this follower. */
bool pacing_is_spare(const struct group *g, const struct member *m);
/* This is core_options.may_send; `data` is a struct group. */
bool pacing_may_send(void *data, raft_id id);
/* This is core_options.is_backlogged. */
bool pacing_is_backlogged(void *data, raft_id id);
/* Call it before the core gets a message. */
void pacing_note_answer(struct group *g, const struct raft_message *m);
/* Sends what was held back, if it is time. */
void pacing_step(struct group *g);

/* ---- early_commit.c ---- */

/* Tells the other voters if more of the leader's log is on its disk. */
void early_commit_announce(struct group *g);
/* Call this after a sync. Reads what has arrived meanwhile from the leaders
 * whose announcement is missing. */
void early_commit_poll(struct groups *all);
/* Takes a PACKET_STORED. */
void early_commit_receive(struct group *g, uint64_t peer, const void *bytes,
                          size_t len);

/* ---- member_list.c ---- */

/* NULL: no such member. */
struct member *groups_member(struct groups *g, uint64_t id);
const struct member *groups_peek_member(const struct groups *g, uint64_t id);
unsigned members_ready_voters(const struct groups *g);
int members_init(struct groups *g, char *why, size_t why_size);
/* The configuration that every group begins with. */
int members_conf(const struct groups *g, struct raft_buffer *conf);
int members_conf_of(const struct groups_member *list, unsigned n,
                    struct raft_buffer *conf);

/* ---- members.c ---- */

/* After the store was opened. */
void members_load(struct groups *g);
void members_ping(struct groups *g);
/* Returns true while a new store must stay out of Raft, because it may replace
 * a lost one that only some founders have met. It waits until all other voters
 * have accepted it, for at most two election timeouts unless one has refused
 * it. */
bool members_doubt_store(const struct groups *g);
/* For the transport; data is a struct groups. */
void members_hello(void *data, uint64_t peer, struct hello *out);
bool members_accept(void *data, const struct hello *peer, char *why,
                    size_t size);
void members_stranger(void *data, const struct hello *peer, char *why,
                      size_t size);
void members_refused(void *data, uint64_t peer, const char *why);
void members_up(void *data, uint64_t peer, const struct hello *hello);
void members_down(void *data, uint64_t peer);

/* ---- founders.c ---- */

/* Records the conflict that a hello of `m` shows, if any. */
void founders_note_hello(struct member *m, const struct hello *peer);
/* Returns false for a request to vote while this node awaits a founder. */
bool founders_let_in(const struct groups *g, const struct raft_message *m);

/* ---- packets.c ---- */

/* For the transport and the core; data is a struct groups. */
void packets_send_raft(void *data, uint64_t peer, unsigned group,
                       const struct raft_message *message);
void packets_take(void *data, uint64_t peer, const struct packet *p);

/* ---- repair.c ---- */

/* Log that the store is corrupt, if it is. */
void repair_report(const struct groups *g);
void repair_tick(struct groups *g);
/* Queue the write after which the store no longer counts as corrupt. */
void repair_record_end(struct groups *g);

/* ---- quorum.c ---- */

/* Is a majority of the group's voters connected? */
bool quorum_is_connected(const struct group *g);
/* Returns true if `id` has no vote, or if a majority of the other voters is
 * reachable and has been heard since that member was removed or demoted. */
bool quorum_can_spare(const struct group *g, uint64_t id);

/* ---- membership.c ---- */

void membership_tick(struct groups *g);

/* ---- compaction.c ---- */

/* For the core; data is a struct group. */
int compaction_snapshot(void *data, struct buf *out, unsigned *trailing);
int compaction_restore(void *data, const void *bytes, size_t len);
void compaction_unread(void *data, struct piece entry);
void compaction_settle(void *data, bool received);
void compaction_tick(struct groups *g);

/* ---- follow_writer.c ---- */

/* The member to whom the group should go, since it writes steadily; NULL:
 * nobody does, or it leads already. */
const struct member *follow_writer_next(struct group *g);

/* ---- leadership.c ---- */

void leadership_tick(struct groups *g);
/* Returns true if this node can write its log and the log is not full, so that
 * it is able to lead. */
bool leadership_wanted(const struct groups *g);
/* Returns true when there is nothing more to hand over, or nobody to take it.
 */
bool leadership_drain(struct groups *g);
void leadership_gained(struct group *g);
/* The voters have changed, or which of them want to lead. */
void leadership_prefer_again(struct groups *g);
/* To whoever is fit for it. */
void leadership_hand_over(struct group *g);
/* Is it further behind? */
bool leadership_lags(const struct group *g, uint64_t id, uint64_t entries);
void leadership_peer_down(struct groups *g, uint64_t peer);

/* ---- succession.c ---- */

void succession_peer_down(struct group *g, uint64_t peer);
/* Call this before the core receives the message. */
void succession_note_message(struct group *g, const struct raft_message *m);

#endif
