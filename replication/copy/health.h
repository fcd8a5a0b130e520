/* Is a database what its users need it to be: can it be written, and do readers
 * here see what the cluster has committed? Whoever shows or says so asks here.
 *
 * Part of struct database; the contract of all times is HTTP.md. */
#ifndef REPLICATION_HEALTH_H
#define REPLICATION_HEALTH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/age_marks.h"
#include "wire/ids.h"

struct database;
struct session;

/* What lasts less is a wait and no illness: an election, a write-back, a move
 * to another shard. Most programs wait as long for a lock. */
#define HEALTH_PATIENCE_US 5000000u

/* The file lacks commits from before this node started. */
#define HEALTH_LAG_UNKNOWN UINT64_MAX

enum trouble {
    TROUBLE_NONE,
    TROUBLE_LAGGING, /* readers here see an old state, or none */
    TROUBLE_LOCKED   /* it cannot be written */
};

/* What is kept of each database between two looks. */
/* What stat() shows of a database. The times of missing files are 0. */
struct file_activity {
    uint64_t inode, size, modified_ns, wal_modified_ns;
};

struct health {
    char *fault;          /* See health_fault(). It is owned, or NULL. */
    struct uuid db;       /* The next three fields belong to this database. */
    uint64_t heard_txid;  /* See health_heard(). */
    struct age_marks age; /* The positions are txids. */
    uint64_t excused_us;  /* The longest job since the lag was last short. */
    uint64_t accepted_us; /* The last transaction arrived then; or 0. */
    bool lags;            /* The last look has found a lag. */
    uint64_t behind_txid; /* the file does not have this one, */
    uint64_t behind_us;   /* since then; 0: it has all */

    uint64_t since_us; /* of the trouble; 0: there is none */
    uint64_t used_us;  /* A program last connected then; or 0. */
    bool settled;      /* it was well once since the start */

    struct file_activity forbidden; /* See health_forbidden_file(). */
};

struct diagnosis {
    enum trouble trouble;
    bool ill;        /* it is more than a wait */
    bool reads_fail; /* Readers get no data, or older data than elsewhere. */
    /* The file has every commit that is older than this. It is 0 if nothing
     * suggests a lag, and can be HEALTH_LAG_UNKNOWN. */
    uint64_t lag_us;
    char why[1024]; /* one line, without times; "" when there is no trouble */
};

/* Something other than the copy keeps programs from writing. `why` is one line
 * that says what happened and what to do. The database is unhealthy at once,
 * and until the next call with NULL. */
void health_fault(struct database *db, const char *why);

/* Returns the message of a fault that makes the file unusable now, or NULL. */
const char *health_fault_of(const struct database *db);

/* Another node's file has come to this transaction, whether or not the log has
 * brought it here. */
void health_heard(struct database *db, uint64_t txid);

/* These record the times from which a lag counts. Call the first after the
 * state machine has accepted a transaction, and the second before it takes a
 * snapshot's state. */
void health_accepted(struct database *db);
void health_mark(struct database *db);

/* "pid 17 (python3)", or without the name when it cannot be learned. */
void health_program(uint32_t pid, char *out, size_t size);
/* The same for a session, whose own pid may be that of another namespace. */
void health_session_program(const struct session *s, char *out, size_t size);

/* What is the matter with it now? Times are measured from look to look, so
 * somebody has to look once a second. */
void health_look(struct database *db, struct diagnosis *out);

/* A program has connected to the database. */
void health_used(struct database *db);

/* The node may not open the file, so only changes between two calls can show
 * that a program uses it. */
void health_forbidden_file(struct database *db,
                           const struct file_activity *now);

/* Returns true if no program is known to depend on this file in -db-dir, so
 * that its problem is a warning and does not fail the node's health. While the
 * node is `starting`, no traffic can have shown what programs need. */
bool health_is_dispensable(const struct database *db, bool starting);

/* The time until now does not count towards a problem or a lag. */
void health_restart_clock(struct database *db);

#endif
