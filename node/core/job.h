/* One piece of work on the pool for a database: its file, never the loop's
 * state. While a database has a job, only that job touches `apply` and
 * `checksum`, except for appends beside a concurrent job. */
#ifndef NODE_CORE_JOB_H
#define NODE_CORE_JOB_H

#include "node/node.h"
#include "replication/copy/gate.h"

struct job {
    uv_work_t work;
    struct copy_request request;
    struct node *node;
    struct database *db;
    void (*run)(struct job *job);  /* on the pool */
    void (*done)(struct job *job); /* on the loop; frees what embeds it */
    /* If `run` sets this, the loop calls it instead of `done`. The job keeps
     * the file, and runs again behind the others that wait for the pool. */
    void (*repeats)(struct job *job);
    int rv;
    char text[512]; /* what went wrong, in words; may stay empty */
};

/* Starts the job with exclusive access to the file, which must have no other
 * job (copy_claim). The access ends before `done` is called. */
void job_start(struct node *n, struct database *db, struct job *job,
               void (*run)(struct job *), void (*done)(struct job *));
/* The same, but sessions may write meanwhile. */
void job_start_background(struct node *n, struct database *db, struct job *job,
                          void (*run)(struct job *),
                          void (*done)(struct job *));
/* The same, and the loop may also append meanwhile (copy_admit_appends). */
void job_start_concurrent(struct node *n, struct database *db, struct job *job,
                          void (*run)(struct job *),
                          void (*done)(struct job *));

/* The same on the loop, at once: for what is short. */
void job_run_here(struct node *n, struct database *db, struct job *job,
                  void (*run)(struct job *), void (*done)(struct job *));

/* Has the file been written to since a job has ended, or since this was asked
 * last? */
bool job_file_changed(struct database *db);

#endif
