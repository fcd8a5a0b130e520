/* The world as the deciding parts see it: they are simulated with another one.
 */
#ifndef REPLICATION_DB_ENV_H
#define REPLICATION_DB_ENV_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/payload.h"
#include "replication/commit/large.h"
#include "wire/epoch.h"
#include "wire/session.h"

struct chain_buffer;
struct database;
struct lease_message;
struct outcome;
struct proposal;
struct session;
struct visible;

/* Times, all in one place. Microseconds. */
struct db_times {
    uint64_t quantum_us;  /* a lease is kept at least so long */
    uint64_t offer_us;    /* an offered turn is reserved so long */
    uint64_t deadline_us; /* a proposal is waited for */
    uint64_t idle_us;     /* a program may be idle in a transaction while other
                             nodes wait; 0: for ever */
    uint64_t propose_again_us;
    uint64_t ask_again_us; /* a lease that was asked for in vain */
    uint64_t lease_us;     /* a lease is valid so long; the same on all nodes */
    uint64_t unused_us;    /* a lease is renewed so long after its last use */
    uint64_t keep_us;      /* an idle session keeps the slot so long */
    uint64_t gather_us;    /* proposals wait for a turn in their chain */
};
extern const struct db_times db_times_default;

/* Unless the stamp is valid, no earlier copy of the write can be accepted. */
enum stamp_result {
    STAMP_VALID,
    STAMP_PENDING, /* The node cannot tell yet, so ask again soon. */
    STAMP_DEPOSED  /* The writer has lost its role. */
};

struct db_env {
    void *data;
    uint64_t node_id, start; /* `start` is random per start: tokens */
    bool replica;
    bool write_through; /* The node accepts writes even as a replica. */
    unsigned voters;    /* that should be */
    const uint64_t *voter_ids;
    /* Lists the voters that a group has now, without witnesses. Returns how
     * many, NODES_MAX at most. NULL stands for all that should be. */
    unsigned (*group_voters)(void *data, unsigned group, uint64_t *ids);
    struct db_times times;
    uint64_t (*now_us)(void *data);
    /* The clock of leases, which counts suspended time. NULL means now_us. */
    uint64_t (*lease_now_us)(void *data);
    /* groups_propose: the entry is taken. */
    int (*propose)(void *data, unsigned group, struct payload *entry);
    /* What may wait for long, and need not do so in memory. NULL: it does. */
    void (*rest)(void *data, struct payload *entry);
    /* A proposal of more than `large_bytes` uses this, unless it is NULL. */
    const struct large_env *large;
    uint64_t large_bytes;
    uint64_t (*leader)(void *data, unsigned group);
    uint64_t (*term)(void *data, unsigned group); /* groups_term */
    uint64_t (*applied)(void *data, unsigned group);
    /* See groups_current_us(). NULL means that the log is never behind. */
    uint64_t (*current_us)(void *data, unsigned group);
    /* See groups_distance_us(). NULL stands for an unknown distance. */
    uint64_t (*distance_us)(void *data, unsigned group);
    /* Returns true if the node always restores a deleted file, so that no
     * program can create the database again. A NULL pointer means false. */
    bool (*restores_deleted)(void *data);
    bool (*quorum_fresh)(void *data, unsigned group);
    void (*why_no_quorum)(void *data, unsigned group, char *out, size_t size);
    /* Is there no room for the log? NULL: there always is. */
    bool (*disk_full)(void *data, char *out, size_t size);
    /* MESSAGE_LEASE_ASK or MESSAGE_LEASE_RELEASE, to the group's leader. */
    void (*lease_send)(void *data, struct database *db, uint8_t kind,
                       const struct lease_message *l);
    /* Queues a record for node `to`, or for VISIBLE_TO_ALL. */
    void (*send_visible)(void *data, uint64_t to, const struct visible *record);
    /* A message to a session's socket; never fails (a broken one closes). */
    void (*session_send)(void *data, struct session *s,
                         const struct session_message *m);
    /* These serve sessions that pass turns (commit/chain_direct.c). A record is
     * handled as the session's PROPOSE. */
    void (*session_propose)(struct session *s, const struct session_propose *m);
    /* Logs why the session has broken the protocol, and closes it at once. */
    void (*session_drop)(struct session *s, const char *why);
    /* A new buffer may be NULL. */
    struct chain_buffer *(*new_chain_buffer)(struct database *db);
    void (*free_chain_buffer)(struct database *db);
    /* Page `number` as the local file has it, for who has the slot. False: it
     * can't be read now. NULL: never. */
    bool (*page_before)(void *data, struct database *db, uint32_t number,
                        uint8_t *image);
    /* Returns true if entries may have patches. NULL means false. */
    bool (*reads_patches)(void *data);
    /* That page is not what was written. True: it is going to be repaired. */
    bool (*page_damaged)(void *data, struct database *db, uint32_t number);
    /* May programs here see transaction `txid`, and the file have it? False:
     * not yet, the database is woken then. NULL: always. */
    bool (*may_show)(void *data, struct database *db, uint64_t txid);
    /* Returns true, with a reason if `why` is set, while an archive may still
     * supply a name that the cluster does not know. It may be NULL. */
    bool (*awaits_archive)(void *data, const struct database *db, char *why,
                           size_t size);
    /* Returns why no program may write now, or NULL. It may itself be NULL. */
    const char *(*write_refusal)(void);
    /* Processor time that the process of a session has used so far; NULL: it
     * uses none. */
    uint64_t (*cpu_us)(void *data, const struct session *s);
    /* Returns true if the program of a session that has a generation has lost
     * its singleton role. */
    bool (*is_deposed)(void *data, const struct session *s);
    /* Decides whether a write of a singleton may be proposed to `shard` now.
     * `stamp` is that of the write's earlier copies, and gets the one to use.
     */
    enum stamp_result (*stamp_write)(void *data,
                                     const struct singleton_instance *writer,
                                     unsigned shard, struct epoch_stamp *stamp);
    /* Decides whether a program's transaction may leave before the mirrored
     * files that precede it. After STAMP_PENDING, `db` is woken when that may
     * have changed, and *until_us has the end of the wait. It may be NULL. */
    enum stamp_result (*await_files)(void *data, struct database *db,
                                     const struct proposal *p,
                                     uint64_t *until_us);
    /* Finds a transaction that the state machine no longer remembers: see
     * outcome_query(). NULL means that there is no other source. */
    bool (*find_outcome)(void *data, struct database *db, uint64_t txid,
                         uint64_t *asked_us, struct outcome *out);
    /* Returns false if no new write transaction may begin in `db`, because the
     * node is stopping. NULL: one always may. */
    bool (*admits_writers)(void *data, const struct database *db);
    /* Implements database_path_is_outdated(). NULL means that it never is. */
    bool (*path_is_outdated)(void *data, const struct database *db);
    /* Look at `db` again, soon and not from inside this call. */
    void (*wake)(void *data, struct database *db);
    /* The same, after so many microseconds at the latest. One time is kept per
     * database, the earliest: whoever still waits asks again at each step. */
    void (*wake_after)(void *data, struct database *db, uint64_t us);
};

static inline bool db_env_may_write(const struct db_env *env)
{
    return !env->replica || env->write_through;
}

/* Ask a group to take the entry that was encoded into *out, and close that.
 * Whoever needs the entry asks again until it is in the log. Returns 0 or < 0:
 * it could not be encoded, or is not taken now. */
int propose_entry(const struct db_env *env, unsigned group, struct buf *out);

#endif
