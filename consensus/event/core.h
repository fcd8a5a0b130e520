/* One server of one Raft group: the log, elections, members and snapshots, as
 * groups.h needs them, on C-Raft's event core (consensus/event/).
 *
 * No function blocks. Callbacks run inside these functions and when writes
 * complete. They may query the state but must not change it, so proposals wait
 * for the end of the loop iteration. */
#ifndef CONSENSUS_EVENT_CORE_H
#define CONSENSUS_EVENT_CORE_H

#include <raft.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "base/buf.h"
#include "base/payload.h"
#include "consensus/store/store.h"

struct core;
struct core_host;

/* Shared by the groups of a node. */
struct core_host_options {
    uv_loop_t *loop;
    struct store *store;
    uint64_t node_id;
    unsigned heartbeat_ms, election_ms;
    void *data;
    /* Queue a message for a peer; it is encoded during the call. It may be
     * lost. */
    void (*send)(void *data, uint64_t peer, unsigned group,
                 const struct raft_message *message);
    /* Reports that a shard has failed and cannot continue. */
    void (*fatal)(void *data, const char *why);
};

struct core_options {
    unsigned group;
    uint64_t repair_term; /* See struct store_identity. */
    void *data;
    /* See groups_options. */
    void (*apply)(void *data, uint64_t index, struct piece entry);
    /* Encodes the applied state, and sets *trailing to the number of earlier
     * entries to retain. Returns ERR_BUSY to postpone the snapshot. */
    int (*snapshot)(void *data, struct buf *out, unsigned *trailing);
    /* Returns < 0 when the node must stop. */
    int (*restore)(void *data, const void *bytes, size_t len);
    /* Receives each unapplied command, in order, before a peer's snapshot is
     * restored. */
    void (*unread)(void *data, struct piece entry);
    /* Announces that a snapshot will replace the entries before it. Call
     * core_settled() once those entries are no longer needed. */
    void (*settle)(void *data, bool received);
    /* New entries are ready for a follower. If this returns false, they wait
     * for core_send_waiting(). It may be NULL. */
    bool (*may_send)(void *data, raft_id id);
    /* Returns true while earlier entries wait for the link to a follower, so
     * that a message without entries would overtake them. New entries then wait
     * for core_send_waiting(). It may be NULL. */
    bool (*is_backlogged)(void *data, raft_id id);
    /* Term, leader, log or members may have changed. */
    void (*changed)(void *data);
    /* Runs after core_close(), when no write is in flight any more. */
    void (*closed)(void *data);
};

/* ---- lifecycle ----------------------------------------------------------- */

struct core_host *core_host_new(const struct core_host_options *options);
void core_host_free(struct core_host *host);

struct core *core_new(struct core_host *host,
                      const struct core_options *options);
/* Read the log from the store. See store_load. */
int core_load(struct core *c, char *why, size_t why_size);
/* Replaces core_load() for a new shard, which starts with `conf` or empty. */
void core_begin(struct core *c, const struct raft_buffer *conf);
/* Returns 0 or < 0. */
int core_start(struct core *c);
void core_close(struct core *c);
void core_free(struct core *c);

/* ---- events -------------------------------------------------------------- */

void core_tick(struct core *c);
/* Takes what the message owns. */
void core_receive(struct core *c, struct raft_message *m);
/* The leader of `term` has its log on its disk up to `index`. */
void core_leader_stored(struct core *c, raft_id leader, raft_term term,
                        raft_index index);
/* See core_options.settle. */
void core_settled(struct core *c);
/* Abandons the locally taken snapshot that awaits core_settled(), if any. */
void core_give_up_snapshot(struct core *c);

/* ---- elections ----------------------------------------------------------- */

/* Pauses the election timer of a follower or candidate. Repeat the call at each
 * tick to keep the timer paused. */
void core_hold_back(struct core *c);
/* Makes a follower or candidate start an election in `min` to `max`
 * milliseconds, unless an election is already due by then. */
void core_hasten(struct core *c, unsigned min, unsigned max);
/* Lets a follower vote at once, until it receives a message from a leader.
 * core_leader_is_gone() is true meanwhile. */
void core_lose_leader(struct core *c);
bool core_leader_is_gone(const struct core *c);

/* ---- as leader ----------------------------------------------------------- */

/* Appends commands, which are taken on success. Can return ERR_NOT_LEADER. */
[[nodiscard]] int core_propose(struct core *c, struct payload *const *commands,
                               unsigned n);
/* Assigns a role to a server. A new server becomes RAFT_SPARE, and role -1
 * removes the server. Only one change runs at a time; see core_is_changing().
 * Returns 0 or < 0. */
int core_change(struct core *c, raft_id id, int role);
/* Transfers leadership, and gives up after an election timeout.
 * core_is_transferring() is true meanwhile. Returns 0, ERR_BUSY, ERR_NOT_FOUND
 * or ERR_NOT_LEADER. */
int core_transfer(struct core *c, raft_id id);
/* Sends the commit index to a server whose log matches up to `match`. Does
 * nothing if the server or the term at `match` is unknown. */
void core_tell_commit(struct core *c, raft_id id, raft_index match);
/* Returns the last entry that reaches a server before the next message, or 0 if
 * that is unknown. */
raft_index core_last_sent(struct core *c, raft_id id);
/* Returns true unless the entries that the leader has yet to send to a server
 * are known to have at most `bytes`. */
bool core_lacks_more(struct core *c, raft_id id, uint64_t bytes);
/* Offers the entries that have been held back again. */
void core_send_waiting(struct core *c);
/* Takes a snapshot of the applied state, if that has advanced and
 * core_options.snapshot succeeds. */
void core_take_snapshot(struct core *c);

/* ---- queries ------------------------------------------------------------- */

struct core_progress {
    raft_index match;
    bool probing;  /* The end of the server's log is not known yet. */
    bool snapshot; /* The server is being sent a snapshot. */
};

bool core_leads(const struct core *c);
bool core_follows(const struct core *c);
/* Returns true while the log is corrupt: the server neither votes nor leads. */
bool core_needs_repair(const struct core *c);
/* Returns 0 if no leader is known. */
raft_id core_leader(const struct core *c);
/* Returns true if, as of the last event or tick, no leader has sent anything
 * for an election timeout. */
bool core_leader_is_overdue(const struct core *c);
raft_term core_term(const struct core *c);
raft_index core_commit(const struct core *c);
raft_index core_applied(const struct core *c);
raft_index core_first(const struct core *c); /* may be core_last + 1 */
raft_index core_last(const struct core *c);
/* Returns the last index that is on the local disk. */
raft_index core_stored(const struct core *c);
/* Returns the borrowed command at `index`, or an empty piece if none exists. */
struct piece core_command(const struct core *c, raft_index index);
/* Returns 0 if there is no entry at `index`. */
raft_term core_term_of(const struct core *c, raft_index index);
/* Returns the index of this leader's first entry. Once that entry is applied,
 * so is every entry that was ever acknowledged. Returns UINT64_MAX if this
 * server does not lead or has no such entry yet. */
raft_index core_own_first(const struct core *c);
/* Returns the highest commit index received from a leader, or 0. It may be
 * beyond the end of the local log. */
raft_index core_commit_heard(const struct core *c);
/* Returns true if the log has a command. A log that is long or was compacted is
 * assumed to have had one. */
bool core_has_command(const struct core *c);

/* The first two return the payload bytes of the whole log, and of the entries
 * from `index` on. The third returns how many entries, counting back from
 * `last`, fit in `bytes`. */
uint64_t core_bytes(const struct core *c);
uint64_t core_bytes_from(const struct core *c, raft_index index);
unsigned core_entries_within(const struct core *c, raft_index last,
                             uint64_t bytes);

/* Only a leader may call this. Returns false if `id` is not in the shard. */
bool core_progress(const struct core *c, raft_id id, struct core_progress *p);
bool core_is_transferring(const struct core *c);
bool core_is_changing(const struct core *c);
/* Returns the index of the entry with the current configuration. */
raft_index core_members_index(const struct core *c);
/* Returns the time since the start or the last change of the members. */
uint64_t core_members_age_us(const struct core *c);
bool core_term_is_stored(const struct core *c);
/* Returns true if this server and `peer` are a majority of a configuration that
 * is committed. */
bool core_commits_in_pairs(const struct core *c, raft_id peer);
/* Both list ids from the newest configuration in the log, and return the
 * count. */
unsigned core_servers(const struct core *c, uint64_t *ids, unsigned max);
unsigned core_voters(const struct core *c, uint64_t *ids, unsigned max);
/* Returns a role such as RAFT_VOTER, or -1 if `id` is not in the
 * configuration. */
int core_role(const struct core *c, raft_id id);

/* Returns the last stored snapshot. Its index is 0 if there is none. */
const struct store_snapshot *core_snapshot(const struct core *c);
/* The first returns true while any snapshot is being taken or stored, and the
 * second while a peer's snapshot is replacing the log. */
bool core_is_snapshotting(const struct core *c);
bool core_is_installing(const struct core *c);

/* Returns the last encoded configuration before `below` and sets *index, or
 * returns NULL if the log in memory has none. */
const struct raft_buffer *core_conf_before(const struct core *c,
                                           raft_index below, raft_index *index);

#endif
