/* The gate to a database's file. Everything in the node that reads or writes
 * the file outside a session passes through it.
 *
 * At any time the file has at most one job, which owns db->apply and
 * db->checksum, and any number of readers, each on a snapshot of its own.
 *
 * Code that decides again in every step calls copy_claim() and, if that
 * succeeds, copy_hold(). Neither allocates. Code that serves an outside request
 * calls copy_acquire() and is called back. */
#ifndef REPLICATION_COPY_GATE_H
#define REPLICATION_COPY_GATE_H

#include <stddef.h>
#include <stdint.h>

#include "base/list.h"

/* A queued request fails after this time. */
#define GATE_PATIENCE_US 5000000u
/* A job that runs for longer than this is probably stuck on the disk. */
#define GATE_JOB_PATIENCE_US 300000000u

struct database;

enum copy_access {
    ACCESS_NONE,
    /* A job during which sessions may write. */
    ACCESS_BACKGROUND,
    /* A job during which no session is granted the write lock. */
    ACCESS_EXCLUSIVE,
    /* An exclusive job that closes or replaces the file, without readers. */
    ACCESS_REPLACE,
    /* A reader. At the moment of the grant the file is open, nothing writes to
     * it, and it has the version copy.at with the hashes of db->checksum. */
    ACCESS_SNAPSHOT,
    /* The same, but it is also granted if copy_awaits_log(). The file then has
     * the hashes of db->checksum, and copy.at may be unknown. */
    ACCESS_SCANNED
};

/* The caller embeds and zeroes it, and keeps it until copy_release(). */
struct copy_request {
    /* Called from the database's step when a queued request can be granted. If
     * it returns false, the request stays queued. It must not release it. */
    bool (*granted)(struct copy_request *r);
    /* Asks the owner to release the request soon, and may be called again until
     * then. `rv` is ERR_FULL if the request has waited too long, and otherwise
     * ERR_CLOSED. If this is NULL, the gate waits for the release. */
    void (*revoked)(struct copy_request *r, int rv);
    /* The reader ends by itself, so only copy_revoke() interrupts it. */
    bool finite;
    /* The reader is also granted while a session has the write lock. `granted`
     * must then check that its snapshot does not have the session's commit. */
    bool beside_writer;
    /* The request waits for a long job, such as a large checkpoint. Meanwhile
     * `delayed`, which may be NULL, is called once per GATE_PATIENCE_US. */
    bool awaits_job;
    void (*delayed)(struct copy_request *r);

    /* The remaining fields belong to the gate. `db` is NULL when released. */
    struct database *db;
    struct list link;
    enum copy_access access;
    uint64_t since_us;   /* It was queued or granted at this time. */
    uint64_t until_us;   /* A queued request expires after this time. */
    bool admits_appends; /* See copy_admit_appends(). */
};

struct gate {
    struct copy_request *job; /* It is NULL if no job has the file. */
    struct list readers, queue;
    bool wants_lock; /* In this step a claim has failed for the write lock. */
};

/* Returns true if that access can begin now. The function takes the write lock
 * back from an idle session. If a session is writing, no other session is
 * granted the lock before the next step. ACCESS_REPLACE revokes the readers. */
bool copy_claim(struct database *db, enum copy_access access);
/* Returns true if the file is open and scanned, and the node has not read the
 * log since its start. Without a majority, that state lasts. */
bool copy_awaits_log(const struct database *db);
/* Begins an access at once. A job needs a file that has none. */
void copy_hold(struct database *db, enum copy_access access,
               struct copy_request *r);
/* Sets whether the loop may append small transactions to the WAL beside the
 * running background job. The job must be one that apply_can_append_beside()
 * names. */
void copy_admit_appends(struct database *db, bool admit);
/* As copy_claim(), for such an append. */
bool copy_claim_append(struct database *db);
/* Queues the request. It is granted in one of the database's next steps. */
void copy_acquire(struct database *db, enum copy_access access,
                  struct copy_request *r);
/* Ends or cancels the request, if there is one, and wakes the database. */
void copy_release(struct copy_request *r);
/* Revokes all readers and queued requests, because the database is closing. */
void copy_revoke(struct database *db);

/* Each step of a database begins with this call. */
void gate_begin_step(struct database *db);
/* Grants and expires the queued requests. */
void gate_step(struct database *db);

/* Returns true if a job has the file, and sessions must wait for it. */
static inline bool gate_is_exclusive(const struct gate *g)
{
    return g->job != NULL && g->job->access != ACCESS_BACKGROUND;
}

/* Returns true if no job keeps the loop from appending. */
static inline bool gate_admits_appends(const struct gate *g)
{
    return g->job == NULL || g->job->admits_appends;
}

/* Returns true if a session may be granted the write lock. */
static inline bool gate_admits_writers(const struct gate *g)
{
    return !gate_is_exclusive(g) && !g->wants_lock;
}

/* Returns true if nothing uses the file or waits for it. */
static inline bool gate_is_idle(const struct gate *g)
{
    return g->job == NULL && list_empty(&g->readers) && list_empty(&g->queue);
}

#endif
