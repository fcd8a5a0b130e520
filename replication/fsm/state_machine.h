/* The state machine of one group: what the log says about its databases.
 *
 * Deterministic: every node that reads the same entries reaches the same state.
 * It accepts in log order and never waits for a file; who keeps local files is
 * told by events. Pure: no clock, no loop, no SQLite.
 *
 * Acceptance is one compare-and-swap: a transaction is accepted iff its base is
 * the database's position. That alone is the safety; leases only make it
 * rarely fail. */
#ifndef REPLICATION_STATE_MACHINE_H
#define REPLICATION_STATE_MACHINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/hash_table.h"
#include "base/limits.h"
#include "base/list.h"
#include "base/payload.h"
#include "wire/entry.h"
#include "wire/ids.h"
#include "wire/moves.h"

/* One part of a large transaction that waits for its ENTRY_TXN. */
struct machine_part {
    struct list link;
    struct token token;
    uint32_t number;
    uint32_t pages, page_size; /* in it */
    uint64_t written;          /* as in struct entry_pages */
    struct piece entry;        /* encoded */
};

struct machine_db {
    struct list link;
    struct hash_link by_name, by_path, by_uuid;
    char name[DB_NAME_MAX + 1];
    /* The file has this path in the -db-dir of every node. It is empty until a
     * rename records it, and a new copy then takes its path from the name. */
    char path[CATALOG_PATH_BYTES];
    struct uuid uuid;
    uint64_t tenure; /* wire/tenure.h */
    struct position position;
    uint32_t page_size; /* 0 until the first transaction of an empty one */
    uint32_t pages;
    uint64_t checksum;
    uint64_t enrolled_by;        /* node id */
    bool born_empty;             /* enrolled without content */
    uint64_t holders[NODES_MAX]; /* node ids that hold the content */
    unsigned n_holders;
    struct {
        uint64_t txid, hash;
        struct token token;
    } ring[TOKEN_RING]; /* at txid % TOKEN_RING */
    struct file_access access;
    uint64_t chmods; /* The number of accepted CHANGE_CHMOD entries. */
    struct singleton singleton;
    struct list parts;
    uint64_t parts_seen; /* here, in all, also those that came again */
    bool restored;       /* while a snapshot is taken over */
    bool frozen;         /* it is on its way to another group */
    bool made_anew;      /* dropped, and another one of that name follows */
    bool deleted;        /* It was dropped by a call of a program. */
    bool import_follows; /* That call renames another file onto its path. */
    bool replaced;       /* It was dropped because its file was swapped. */
    void *local;         /* for the receiver of the events */
    uint64_t absent_us;  /* A follower's token lacked it at this time. */
    struct {
        uint64_t seen, since_us;
    } watch; /* fence.c */
    struct {
        uint64_t txid;   /* The log has nothing up to this transaction. */
        uint64_t wanted; /* The waiting snapshot reaches this transaction. */
        uint64_t large;  /* This is the last large transaction, or 0. */
        uint64_t unconfirmed_us; /* Since then no second copy is known. */
        bool single_copy;        /* The database is shown as on one disk. */
        bool
            overflowed; /* This node compacted its log without a second copy. */
    } filed;            /* node/copy/redundancy.c */
};

/* An accepted transaction. Everything is borrowed for the call. */
struct machine_accept {
    const struct entry_txn *txn;
    struct piece entry;       /* the encoded ENTRY_TXN */
    const struct list *parts; /* struct machine_part of this token, in order */
    struct position position; /* afterwards */
};

enum machine_verdict {
    VERDICT_REPEATED,   /* this token had been accepted before */
    VERDICT_CONFLICT,   /* never happens: another transaction came first, or its
                           size does not follow from its pages */
    VERDICT_INCOMPLETE, /* parts are missing: propose all again */
    VERDICT_FORGOTTEN,  /* older than the ring: may have been accepted */
    VERDICT_STALE,      /* Its stamp is older than the shard's epoch. */
    VERDICT_FROZEN      /* not now: to be proposed again where it goes, or here
                           when it stays */
};

#define GROUP_UNKNOWN UINT32_MAX

struct machine_events {
    void *data;
    void (*cluster)(void *data, const struct entry_cluster *e);
    /* The registry has changed. */
    void (*members)(void *data);
    /* A new one: by an entry, or by a snapshot at any position. */
    void (*enrolled)(void *data, struct machine_db *db);
    /* A snapshot brought it from an older position to this one. */
    void (*jumped)(void *data, struct machine_db *db);
    /* It is no longer part of the cluster; freed afterwards. */
    void (*dropped)(void *data, struct machine_db *db);
    void (*holds)(void *data, struct machine_db *db, uint64_t node);
    void (*accepted)(void *data, struct machine_db *db,
                     const struct machine_accept *accept);
    /* An ENTRY_TXN that was not accepted now. */
    void (*decided)(void *data, struct machine_db *db,
                    const struct token *token, enum machine_verdict verdict);
    /* It has another name. */
    void (*renamed)(void *data, struct machine_db *db);
    /* From another group; otherwise as `enrolled`. */
    void (*adopted)(void *data, struct machine_db *db);
    /* It has moved to group `to`, and is freed afterwards. If a snapshot lacks
     * the database, `to` is GROUP_UNKNOWN: it was moved or dropped, and only
     * the other groups can tell which. */
    void (*left)(void *data, struct machine_db *db, uint32_t to);
    /* There are so many groups now. `exact`: the registry is as it was when
     * that was decided. */
    void (*shards)(void *data, uint32_t shards, bool exact);
    /* `moves` has changed in any way. */
    void (*moving)(void *data);
    /* The singleton role has changed. May be NULL. */
    void (*singleton_changed)(void *data, struct machine_db *db);
    /* An entry has increased `chmods`. May be NULL. */
    void (*restricted)(void *data, struct machine_db *db);
    /* An ENTRY_EPOCH with this id was applied. May be NULL. */
    void (*epoch_raised)(void *data, const struct uuid *id);
};

struct machine {
    struct list dbs;
    unsigned n_dbs;
    struct hash_table by_name, by_path, by_uuid;
    struct uuid cluster; /* none: not named here */
    uint32_t shards;
    struct registry registry; /* group 0 only */
    uint64_t features;        /* Enabled FEATURE_* bits; see wire/features.h. */
    uint32_t group;           /* its own number */
    uint64_t epoch;           /* wire/epoch.h; 0 until the first ENTRY_EPOCH. */
    struct moves moves;
    struct catalog_state catalog;
    /* The oldest is first. No verdict depends on them, so nodes may differ. */
    struct former_name *former_names;
    unsigned n_former_names;
    struct follower_tokens tokens;              /* Group 0 only. */
    struct role_moves role_moves;               /* Group 0 only. */
    struct name_reservations name_reservations; /* Group 0 only. */
    const struct machine_events *events;
    uint64_t ignored; /* entries that were no-ops: unknown, malformed */
};

void machine_init(struct machine *m, const struct machine_events *events);
void machine_close(struct machine *m);

/* The next committed entry. A malformed or unknown entry is a no-op (it is one
 * on every node); a newer version of the format is ERR_VERSION: the node must
 * stop, since it can't know what it would miss. Returns 0 otherwise. */
int machine_apply(struct machine *m, struct piece entry);

/* The state as a snapshot (wire/snapshot.h), appended to `out`. Returns 0,
 * ERR_BUSY while parts of a transaction wait for the rest, or out->err. */
int machine_snapshot(const struct machine *m, struct buf *out);

/* Take the state from a snapshot, which is never older than the own one.
 * Returns 0 or what snapshot_check says; then nothing has changed. */
int machine_restore(struct machine *m, const void *bytes, size_t len);
/* These take only the databases of a snapshot, one at a time. The last removes
 * those that were not restored since the first. */
struct snapshot_db;
void machine_restore_begin(struct machine *m);
void machine_restore_db(struct machine *m, const struct snapshot_db *s);
void machine_restore_end(struct machine *m);
/* Removes a database that a snapshot lacks. */
void machine_gone(struct machine *m, struct machine_db *db);

struct machine_db *machine_find(struct machine *m, const char *name);
/* Finds only a database whose path a rename has recorded. */
struct machine_db *machine_find_path(struct machine *m, const char *path);
struct machine_db *machine_find_uuid(struct machine *m, const struct uuid *u);
/* The ids of all attempts to enroll one file begin with the same stem, as do
 * those of its successors at a path of -db-path or marmot attach. */
#define UUID_STEM_BYTES 10u
struct machine_db *machine_find_stem(struct machine *m, const struct uuid *u);
/* Finds the drop of the last database with the stem of `u`. */
struct catalog_drop *machine_find_drop(struct machine *m, const struct uuid *u);
struct former_name *machine_find_former_name(const struct machine *m,
                                             const char *name);

/* Returns true if this shard's log has enabled FEATURE_TENURES. */
bool machine_has_tenures(const struct machine *m);
/* Returns the tenure that an import of `name` will inherit, or TENURE_NONE. */
uint64_t machine_reserved_tenure(struct machine *m, const char *name);

/* Who took the database to `txid`, and the position's hash there. False when
 * that is too long ago, or not yet. */
bool machine_token(const struct machine_db *db, uint64_t txid,
                   struct token *token, uint64_t *hash);

/* The entry by which another group decides about what is frozen here: takes it,
 * or, not `adopt`, refuses it. Appended to `out`; returns 0 or out->err. */
int machine_encode_adopt(const struct machine *m, bool adopt, struct buf *out);

/* Returns the verdict that the base of the change would get now. */
enum change_verdict machine_check_change(struct machine *m,
                                         const struct entry_change *e);

/* Group 0, while groups are added: has this one nothing more to give away? */
bool machine_is_done(const struct machine *m, uint32_t group);
/* Does this group know that rule, or a later one? */
bool machine_has_rule(const struct machine *m, uint32_t from, uint32_t to);

/* Returns true if the shard rejects an entry with this stamp. */
static inline bool machine_is_stale(const struct machine *m, uint64_t stamp)
{
    return stamp != 0 && stamp < m->epoch;
}

/* Returns the permissions that a new copy of the database gets. */
static inline struct file_access machine_access(const struct machine_db *db)
{
    return file_access_of(&db->access, &db->uuid);
}

bool machine_holds(const struct machine_db *db, uint64_t node);
/* Returns true if the database was enrolled with content, has no transaction,
 * and no other node has announced a copy. */
bool machine_only_importer_holds(const struct machine_db *db);

#endif
