/* One server of one Raft group: the log, elections, members and snapshots, as
 * groups.h needs them, on C-Raft's event core (consensus/event/).
 *
 * Nothing here blocks. The callbacks come from inside of calls and of completed
 * writes; they may ask, but not call what changes anything: proposals wait for
 * the end of the turn. */
#ifndef CONSENSUS_EVENT_CORE_H
#define CONSENSUS_EVENT_CORE_H

#include <raft.h>
#include <stdbool.h>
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
    /* A group cannot go on. */
    void (*fatal)(void *data, const char *why);
};

struct core_options {
    unsigned group;
    uint64_t repair_term; /* See struct store_identity. */
    void *data;
    /* See groups_options. */
    void (*apply)(void *data, uint64_t index, struct piece entry);
    /* The state after what was applied, and how many of the entries before it
     * shall stay. ERR_BUSY: not now. */
    int (*snapshot)(void *data, struct buf *out, unsigned *trailing);
    /* Returns < 0 when the node must stop. */
    int (*restore)(void *data, const void *bytes, size_t len);
    /* Before that, a command that was not applied, when the snapshot is a
     * peer's; in order. */
    void (*unread)(void *data, struct piece entry);
    /* A snapshot is to take the place of the entries before it: core_settled
     * once nobody needs those any more. */
    void (*settle)(void *data, bool received);
    /* New entries are ready for a follower. If this returns false, they wait
     * for core_send_waiting(). It may be NULL. */
    bool (*may_send)(void *data, raft_id id);
    /* Term, leader, log or members may have changed. */
    void (*changed)(void *data);
    /* After core_close: nothing is on its way any more. */
    void (*closed)(void *data);
};

/* ---- life ---------------------------------------------------------------- */

struct core_host *core_host_new(const struct core_host_options *options);
void core_host_free(struct core_host *host);

struct core *core_new(struct core_host *host,
                      const struct core_options *options);
/* Read the log from the store. See store_load. */
int core_load(struct core *c, char *why, size_t why_size);
/* Instead: a group that begins now, with this configuration or empty. */
void core_begin(struct core *c, const struct raft_buffer *conf);
/* Each command of the log that was read, committed or not; before core_start.
 * `data` is that of the options. */
void core_found(const struct core *c,
                void (*found)(void *data, const void *bytes, size_t len));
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
/* One that was taken here and is not settled yet, if there is one. */
void core_give_up_snapshot(struct core *c);

/* ---- elections ----------------------------------------------------------- */

/* As follower or candidate: the time until an election is not running, since
 * the last call. */
void core_hold_back(struct core *c);
/* As follower or candidate: stand within so many milliseconds, unless that is
 * so already. */
void core_hasten(struct core *c, unsigned min, unsigned max);
/* As follower: there is no leader any more, and this one stands so soon. */
void core_lose_leader(struct core *c, unsigned min, unsigned max);

/* ---- as leader ----------------------------------------------------------- */

/* Append commands, which are taken on success. ERR_NOT_LEADER. */
int core_propose(struct core *c, struct payload *const *commands, unsigned n);
/* Give a server a role; one that is not there becomes RAFT_SPARE, and -1 takes
 * it out. One at a time: core_is_changing. Returns 0 or < 0. */
int core_change(struct core *c, raft_id id, int role);
/* Hand leadership over, or give up after an election timeout: until then
 * core_is_transferring. ERR_BUSY, ERR_NOT_FOUND, ERR_NOT_LEADER. */
int core_transfer(struct core *c, raft_id id);
/* Tell a server what is committed of that which it has; false when its place in
 * the log is not known. */
void core_tell_commit(struct core *c, raft_id id, raft_index match);
/* Offers the entries that options.may_send has held back again. */
void core_send_waiting(struct core *c);
/* Take a snapshot of what was applied, if there is anything new and
 * core_options.snapshot can. */
void core_take_snapshot(struct core *c);

/* ---- what can be asked --------------------------------------------------- */

struct core_progress {
    raft_index match;
    bool probing;  /* where its log ends is not known yet */
    bool snapshot; /* it is being sent one */
};

bool core_leads(const struct core *c);
bool core_follows(const struct core *c);
/* Returns true while the log is corrupt: the server neither votes nor leads. */
bool core_needs_repair(const struct core *c);
/* 0: none. */
raft_id core_leader(const struct core *c);
/* Returns true if, as of the last event or tick, no leader has sent anything
 * for an election timeout. */
bool core_leader_is_overdue(const struct core *c);
raft_term core_term(const struct core *c);
raft_index core_commit(const struct core *c);
raft_index core_applied(const struct core *c);
raft_index core_first(const struct core *c); /* may be core_last + 1 */
raft_index core_last(const struct core *c);
raft_index core_stored(const struct core *c); /* of that, on this disk */
/* The command at `index`, borrowed; no bytes where there is none. */
struct piece core_command(const struct core *c, raft_index index);
/* 0 when there is none at `index`. */
raft_term core_term_of(const struct core *c, raft_index index);
/* As leader: index of the first entry of this leadership. Once it has been
 * applied, so has everything that was ever acknowledged. Otherwise, or when
 * there is none yet, UINT64_MAX. */
raft_index core_own_first(const struct core *c);
/* The highest commit index that a leader of ours has named, which may be
 * beyond what we have; 0 before. */
raft_index core_commit_heard(const struct core *c);
/* Is there a command in the log, or was there, as far as is seen at once? */
bool core_has_command(const struct core *c);

/* Payload bytes of the log; of the entries from `index` on; and how many
 * entries that end with `last` have at most so many bytes together. */
uint64_t core_bytes(const struct core *c);
uint64_t core_bytes_from(const struct core *c, raft_index index);
unsigned core_entries_within(const struct core *c, raft_index last,
                             uint64_t bytes);

/* Only as leader; false when `id` is no server of the group. */
bool core_progress(const struct core *c, raft_id id, struct core_progress *p);
bool core_is_transferring(const struct core *c);
bool core_is_changing(const struct core *c);
/* Returns the time since the start or the last change of the members. */
uint64_t core_members_age_us(const struct core *c);
bool core_term_is_stored(const struct core *c);
/* Returns true if this server and `peer` are a majority of a configuration that
 * is committed. */
bool core_commits_in_pairs(const struct core *c, raft_id peer);
/* By the newest configuration in the log. Returns how many. */
unsigned core_servers(const struct core *c, uint64_t *ids, unsigned max);
unsigned core_voters(const struct core *c, uint64_t *ids, unsigned max);
/* RAFT_VOTER, ...; -1 when it is not in the configuration. */
int core_role(const struct core *c, raft_id id);

/* The last snapshot that is stored; index 0: none. */
const struct store_snapshot *core_snapshot(const struct core *c);
/* One is being made or stored; one of a peer, when nothing else is here. */
bool core_is_snapshotting(const struct core *c);
bool core_is_installing(const struct core *c);

/* The last configuration in the log before `below`, encoded, and its index;
 * NULL: none in memory. */
const struct raft_buffer *core_conf_before(const struct core *c,
                                           raft_index below, raft_index *index);

#endif
