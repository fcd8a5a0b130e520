/* All Raft groups of a node: the log as node/ sees it.
 *
 * node/ fills a struct of function pointers; entries are opaque bytes here. All
 * calls and callbacks are on the loop's thread. */
#ifndef CONSENSUS_GROUPS_H
#define CONSENSUS_GROUPS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "base/buf.h"
#include "base/limits.h"
#include "base/payload.h"
#include "consensus/transport/secrets.h"
#include "wire/ids.h"
#include "wire/meet.h"
#include "wire/member.h"
#include "wire/placement.h"

struct groups;
struct node; /* who has the groups; never looked into here */

struct groups_member {
    uint64_t id;
    char address[ADDRESS_MAX];
    char other[ADDRESS_MAX]; /* at the start: see struct transport_peer */
    struct uuid store;       /* none: whichever it comes with first */
    bool withheld;           /* `address` must not be dialled. */
    bool replica;
    bool leaving; /* to be taken out of all groups */
    bool last;    /* all but group 0 have done so, which is to be the last: in
                     it the node learns that it leaves, and hands over what it
                     leads */
    bool told;    /* a peer says that it is one, with this store; not known here
                     otherwise: connect to it, and no more */
};

struct groups_options {
    uv_loop_t *loop;
    const char *path; /* folder of store.db; created when missing; kept */
    uint64_t node_id;
    const char *bind, *advertise;
    /* What peers prove themselves with; neither file nor folder: nothing. */
    struct secrets_options secrets;
    unsigned shards;
    bool witness;       /* This node hosts no database, and never leads. */
    bool never_leads;   /* It leads only while no other voter can. */
    bool write_through; /* It may hold leases as a replica. */
    /* All members, this node among them: the initial ones, or, `registered`,
     * as a registry had them when this node last ran. */
    const struct groups_member *members;
    unsigned n_members;
    bool registered;
    /* This node came later: its groups begin empty, with what the others send.
     * A new store gets this id and cluster (none: its own, not yet). */
    bool joined;
    struct uuid new_store, cluster;
    /* Of the logs of all groups together, in memory: above, proposals are
     * refused; and what a log is shortened to, with its entries per group. */
    uint64_t log_bytes_max, log_bytes_keep;
    unsigned log_entries_keep;
    unsigned heartbeat_ms, election_ms; /* 0: 100 and 1000 */

    struct node *node;
    /* At the start, before anything else of the group: its stored snapshot,
     * which may be empty, and the entries after it, committed or not. All are
     * borrowed. May be NULL. */
    void (*found)(struct node *n, unsigned group, struct piece snapshot,
                  const struct piece *entries, size_t count);
    /* A committed entry, in log order. After every start from index 1, or from
     * behind what `restore` brought. Borrowed for the call; see piece_keep. */
    void (*apply)(struct node *n, unsigned group, uint64_t index,
                  struct piece entry);
    /* The state after what was applied, appended to `out`. ERR_BUSY: not now.
     * NULL: logs are never shortened, and the next three are not called. */
    int (*snapshot)(struct node *n, unsigned group, struct buf *out);
    /* Take this state, which replaces the log up to it: at the start, or when a
     * peer has no longer what is missing here. Returns < 0: the node must stop.
     */
    int (*restore)(struct node *n, unsigned group, const void *bytes,
                   size_t len);
    /* An entry that was not applied, since nobody has said yet that it is
     * committed: a snapshot of a peer takes its place. In order, before
     * `settle` and `restore`. Borrowed for the call. May be NULL. */
    void (*unread)(struct node *n, unsigned group, struct piece entry);
    /* A snapshot (`received` from a peer, or the last that was asked for) is
     * about to take the place of the entries before it. Call groups_settled
     * once they are not needed any more. */
    void (*settle)(struct node *n, unsigned group, bool received);
    /* All stores are old copies, and the cluster goes on with the best of them,
     * under a new id: this node has to start again. NULL: it never does so. */
    void (*again)(struct node *n);
    /* Can a snapshot be received now? */
    bool (*may_restore)(struct node *n, unsigned group);
    /* `leader` is 0 when there is none. Called on every change. */
    void (*leader)(struct node *n, unsigned group, uint64_t leader,
                   uint64_t term);
    /* Once after start, when everything that was committed before has been
     * applied (an entry of the current leader's own term is). */
    void (*caught_up)(struct node *n, unsigned group);
    /* A packet of a kind >= PACKET_NODE. Borrowed. */
    void (*packet)(struct node *n, uint64_t peer, uint8_t kind, unsigned group,
                   const void *payload, size_t len);
    void (*peer)(struct node *n, uint64_t peer, bool up);
    /* This node leads `group`, which no longer has the leaving member. Said
     * again until the member is gone. May be NULL. */
    void (*left)(struct node *n, unsigned group, uint64_t id);
    /* This node leads `group`, which is to let a member go: may it, as far as
     * what the log has forgotten is concerned? Asked again until it may. May be
     * NULL: always. */
    bool (*may_go)(struct node *n, unsigned group, uint64_t id);
    /* This node leads `group`, and a member has its log and is to vote: may it,
     * as far as its files are concerned? Asked again until it may. May be NULL:
     * always. */
    bool (*may_vote)(struct node *n, unsigned group, uint64_t id);
    /* Proposals with the same result reach the log in order. Otherwise a small
     * one may overtake large ones. If it is NULL, all stay in order. */
    uint64_t (*stream_of)(struct piece entry);
    /* Somebody asks to join: see transport_options.join. May be NULL. */
    bool (*join)(struct node *n, const struct member_info *who, struct buf *out,
                 char *why, size_t size);
    /* The same without a number: see transport_options.meet. May be NULL. */
    uint8_t (*meet)(struct node *n, const struct meet *who, struct buf *out,
                    char *why, size_t size);
    /* Takes an answer to groups_identify(). */
    void (*identified)(struct node *n, const char *address,
                       const struct meet *who, const struct uuid *wanted);
    /* At the end of each turn of the loop, before what was proposed and sent in
     * it leaves; again after writes were completed. May be NULL. */
    void (*turn)(struct node *n);
    /* The store or a group failed: the node must stop. `why` is one line that
     * says what to do. Once; not for a peer that refuses us: such a node can
     * neither vote nor commit, and groups_why_no_quorum has the peer's text. */
    void (*fatal)(struct node *n, const char *why);
};

/* Opens the store, starts the transport and all groups. The options are
 * copied. On failure returns < 0, writes one line that says what is wrong and
 * what to do to `why`, and leaves nothing behind. */
int groups_start(const struct groups_options *options, struct groups **out,
                 char *why, size_t why_size);

/* Append an entry: here when this node leads the group, else at the leader.
 * Fire and forget: it may be lost or be appended late, so the caller proposes
 * again on a change of leader; the state machine makes that harmless.
 * `entry` is taken in any case.
 * Returns 0 when it left this node's hands; ERR_NO_LEADER, ERR_FULL (log bound
 * reached) or ERR_TOO_BIG (above what a packet holds) when surely not. */
int groups_propose(struct groups *g, unsigned group, struct payload *entry);

/* See groups_options.settle. */
void groups_settled(struct groups *g, unsigned group);

/* 0 = none known. */
uint64_t groups_leader(const struct groups *g, unsigned group);
/* Last index applied here; last index in the leader's own log. */
uint64_t groups_applied(const struct groups *g, unsigned group);
/* Returns the state in the last snapshot, which is empty if there is none. */
struct piece groups_last_snapshot(const struct groups *g, unsigned group);
/* Once more, in order: what was applied behind the last snapshot. Nothing
 * while the next one is on its way. */
void groups_reread(const struct groups *g, unsigned group,
                   void (*take)(void *data, struct piece entry), void *data);
uint64_t groups_last_index(const struct groups *g, unsigned group);
/* Borrows a proposed entry from the log. It is empty if the log has none at
 * `index`. */
struct piece groups_command(const struct groups *g, unsigned group,
                            uint64_t index);
/* Has nobody ever proposed anything, as far as this node's log tells? Of a node
 * that was elected that is the truth, whatever has been committed: it has all
 * of that. False when it cannot be told at once. */
bool groups_is_new(const struct groups *g, unsigned group);
/* The newest term this node has heard of; it votes in no older one. */
uint64_t groups_term(const struct groups *g, unsigned group);
/* The voters by the newest configuration in this node's log, NODES_MAX at most:
 * who leads needs a majority of these. Returns how many. */
unsigned groups_voters(const struct groups *g, unsigned group, uint64_t *ids);
/* Returns true if that configuration has `id` in any role. */
bool groups_has_server(const struct groups *g, unsigned group, uint64_t id);
/* Returns true if this node and voter `peer` are a majority of the group, and
 * its members are not changing. */
bool groups_is_majority_with(const struct groups *g, unsigned group,
                             uint64_t peer);
/* Returns the time since this node started the group, or saw its members
 * change. */
uint64_t groups_members_age_us(const struct groups *g, unsigned group);
/* Returns true if no restart can take this node back to an earlier term. */
bool groups_term_is_stored(const struct groups *g, unsigned group);
/* Is there a connection to this member, or is it this node? */
bool groups_is_connected(const struct groups *g, uint64_t id);
/* Returns true if a peer is connected, and has advertised `address`. */
bool groups_is_connected_at(const struct groups *g, uint64_t id,
                            const char *address);
/* Writes the IP address of a connected peer, or "". If the peer advertises a
 * name, this is the address of its connection. */
void groups_peer_ip(const struct groups *g, uint64_t id, char out[ADDRESS_MAX]);
/* Returns how long a connected peer has been silent, and 0 for any other. */
uint64_t groups_silent_ms(const struct groups *g, uint64_t id);
/* The FEATURE_* bits that a member has announced; 0 if it is not connected. */
uint64_t groups_features(const struct groups *g, uint64_t id);
/* Adds bits that a member has announced after its hello. They count until the
 * connection closes. */
void groups_add_features(struct groups *g, uint64_t id, uint64_t features);
/* Returns true if member `id` has said that it is a witness. */
bool groups_is_witness(const struct groups *g, uint64_t id);
/* Returns true if member `id` has said that it does not want to lead. */
bool groups_never_leads(const struct groups *g, uint64_t id);
/* Returns true if member `id` has said that it writes even as a replica. */
bool groups_writes_through(const struct groups *g, uint64_t id);
/* Returns the shortest round trip to member `id` in the last seconds, or 0 if
 * none is known. */
uint64_t groups_round_trip_us(const struct groups *g, uint64_t id);
/* Returns true if this node refuses member `id` for its version. */
bool groups_is_too_old(const struct groups *g, uint64_t id);
/* Returns for how long the present connection to peer `id` has worked, or 0. */
uint64_t groups_link_age_ms(const struct groups *g, uint64_t id);
/* Returns the factor by which the link to member `id` is stretched (links.h).
 * It is 1 unless both nodes are replicas. */
unsigned groups_stretch(const struct groups *g, uint64_t id);
/* Returns true if a message that is only repeated, once in `period_us`, goes to
 * member `id` this time. `round` counts the repetitions. */
bool groups_is_due(const struct groups *g, uint64_t id, unsigned round,
                   uint64_t period_us);
/* Returns a time of clock_us() before which all of the group's commits have
 * been applied here, or 0 if no such time is known yet. It follows the leader's
 * heartbeats, and is no proof: a strict read needs node/sessions/read_index.h.
 */
uint64_t groups_current_us(const struct groups *g, unsigned group);
/* Returns the round trip to the group's leader or, on the leader, to a majority
 * of its voters. Returns 0 if it is not known. */
uint64_t groups_distance_us(const struct groups *g, unsigned group);
/* Returns true if bytes arrive from member `id`, but what it sends now waits in
 * a long queue. Without a recent report, this is assumed. */
bool groups_is_congested(const struct groups *g, uint64_t id);
/* Returns the voter that leads the group if all is well, or 0. */
uint64_t groups_usual_leader(const struct groups *g, unsigned group);
/* May this node believe that the group can commit now? As leader: a majority
 * of voters was heard within two heartbeats (and a grace for a busy machine);
 * as follower: the link to the leader is up and it was heard lately. */
bool groups_quorum_fresh(const struct groups *g, unsigned group);
/* Has this node applied all that the leader last said to be committed? */
bool groups_is_level(const struct groups *g, unsigned group);
/* "no quorum: 1 of 3 reachable, node 2 silent for 41 s" */
void groups_why_no_quorum(const struct groups *g, unsigned group, char *out,
                          size_t size);
/* Returns 0 if the group can commit. Otherwise fills `why` and returns ERR_BUSY
 * if a majority is connected, as in an election or a short stall, or
 * ERR_NO_LEADER if not. */
int groups_check_quorum(const struct groups *g, unsigned group, char *why,
                        size_t size);
/* Returns 0 if every group has a majority of its voters in reach, both with and
 * without `id`, which need not be one of them. Otherwise `why` says who is
 * missing, and the result is as for groups_check_quorum. */
int groups_check_loss(const struct groups *g, uint64_t id, char *why,
                      size_t size);
/* Must new transactions be refused because the disk of the log is full? Then
 * `why` says what to do. */
bool groups_disk_full(const struct groups *g, char *why, size_t size);
/* Does the disk of the log not answer? This node leads nothing until it does,
 * and what is committed does not arrive here. */
bool groups_disk_hangs(const struct groups *g, char *why, size_t size);
/* Returns true while the Raft log is corrupt and the peers have not repaired
 * it. Then `why` says what was found and what to do. */
bool groups_log_corrupt(const struct groups *g, char *why, size_t size);
/* Is something in the log that this turn of the loop is going to sync? What
 * nobody waits for comes after it. */
bool groups_will_sync(const struct groups *g);
uint64_t groups_log_bytes(const struct groups *g);

int groups_send(struct groups *g, uint64_t peer, uint8_t kind, unsigned group,
                const void *payload, size_t len);
/* Like groups_send(), but smaller messages may overtake this one. Messages with
 * the same kind, group and `key` stay in order. Takes `payload`. */
int groups_send_bulk(struct groups *g, uint64_t peer, uint8_t kind,
                     unsigned group, uint64_t key, struct payload *payload);

/* If `eager`, writers wait for that member's files, so a new commit index is
 * sent to it at once instead of with the next entries. */
void groups_set_eager(struct groups *g, uint64_t peer, bool eager);

/* The cluster's id was decided (ENTRY_CLUSTER): persist it, use it in hellos.
 * ERR_MISMATCH when the store already has another. */
int groups_set_cluster(struct groups *g, const struct uuid *cluster);
struct uuid groups_cluster(const struct groups *g);
struct uuid groups_store(const struct groups *g);
/* Was that this cluster's id before it went on with old copies? */
bool groups_was_cluster(const struct groups *g, const struct uuid *cluster);

/* While `await` is set, this node helps to create a cluster only together with
 * all initial members. It still follows a cluster that others have created. */
void groups_await_founders(struct groups *g, bool await);
/* Returns a member for which this node therefore waits, or 0. */
uint64_t groups_awaited_founder(const struct groups *g);

/* What the last refused hello of a member has shown, until it connects. */
enum groups_conflict {
    CONFLICT_NONE,
    /* It has another Raft directory, and is not part of this cluster. */
    CONFLICT_LOST_STORE,
    /* It has another cluster, and this cluster has never met it. */
    CONFLICT_EARLIER_CLUSTER
};
enum groups_conflict groups_conflict(const struct groups *g, uint64_t id);

/* The members as the registry has them now, and those that it has no longer:
 * connections, and the members of the groups that this node leads, follow. */
void groups_set_members(struct groups *g, const struct groups_member *members,
                        unsigned n, const struct departed *departed,
                        unsigned n_departed);

/* One more, which is only connected to: see groups_member.told. */
void groups_add_member(struct groups *g, const struct groups_member *member);

/* Disconnects and forgets a peer, until one of the two calls above lists it. */
void groups_forget_member(struct groups *g, uint64_t id);

/* Dials `member` at an address that a peer reported. The report may be out of
 * date, so the member's own address is still tried in turn. */
void groups_try_address(struct groups *g, const struct groups_member *member,
                        const char *address);

/* See transport_found(). */
void groups_found(struct groups *g, uint64_t id, const char *address);

/* See transport_identify(). */
void groups_identify(struct groups *g, const char *address,
                     const struct uuid *wanted);

/* Ask that leadership moves to `peer`; best effort. It stays there until the
 * preferred leader of the group has gone and come back.
 * Returns 0, ERR_NOT_LEADER, ERR_NOT_FOUND (no such group or voter) or ERR_BUSY
 * (a transfer is under way). */
int groups_transfer(struct groups *g, unsigned group, uint64_t peer);

/* Let `peer` be the preferred leader of the group, here and until it dies, or,
 * as a stand-in, until the usual one (placement_leader) is back; 0: the usual
 * one. Every member is to be told, since each may come to lead. As leader, hand
 * over at once.
 * Returns 0, ERR_NOT_FOUND (no such group or member) or ERR_READONLY (it is a
 * replica, or never leads); then nothing has changed. */
int groups_prefer(struct groups *g, unsigned group, uint64_t peer,
                  bool stand_in);

/* Hand leadership over where this node leads, for at most drain_ms, then close
 * everything and call back; frees g. */
void groups_stop(struct groups *g, unsigned drain_ms,
                 void (*stopped)(void *data), void *data);

/* From now on there are so many groups. Their first members are these, of whom
 * all nodes have the same list; none (n is 0): they begin empty, with what the
 * others send. Once that is durable a start has them as well. Not from inside a
 * callback but `turn`. */
void groups_grow(struct groups *g, unsigned shards,
                 const struct groups_member *members, unsigned n);

/* How many groups the store in this folder has; 0: there is none. And how many
 * it began with. */
unsigned groups_stored(const char *folder, unsigned *first);

#endif
