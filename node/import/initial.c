#include "node/import/initial.h"

#include <stdlib.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/core/job.h"
#include "node/import/pending.h"

struct bring_job {
    struct job job;
    struct order order;
};

static void run_copy(struct job *job)
{
    struct bring_job *b = LIST_ENTRY(job, struct bring_job, job);

    job->rv = order_make_of(job->node->options->raft_path, job->db->name,
                            job->db->apply, &b->order);
}

static void copy_done(struct job *job)
{
    struct bring_job *b = LIST_ENTRY(job, struct bring_job, job);
    struct database *db = job->db;

    if (job->rv != 0) {
        log_warn("not_brought", "db=%s path=%s why=\"%s\": tried again",
                 db->name, db->path, err_str(job->rv));
    } else {
        order_begin(db, &b->order);
    }
    free(b);
}

void bring_file(struct node *n, struct database *db)
{
    struct bring_job *b = must_alloc(sizeof *b);

    job_start(n, db, &b->job, run_copy, copy_done);
}
