#include "node/core/job.h"

#include <sys/stat.h>

#include "base/err.h"
#include "base/invariant.h"
#include "base/log.h"
#include "base/probe.h"
#include "node/core/catalog.h"
#include "node/core/work.h"

bool job_file_changed(struct database *db)
{
    struct stat st = {.st_size = -1};
    int64_t changed;
    bool other;
    int rv = probe_stat(db->path, &st);

    if (rv != 0 && rv != ERR_NOT_FOUND) {
        return false; /* The next call compares with the same values. */
    }
    changed = (int64_t)st.st_mtim.tv_sec * 1000000000 + st.st_mtim.tv_nsec;
    other = db->seen.size != st.st_size || db->seen.changed_ns != changed;
    if (st.st_nlink > 1 && db->seen.names <= 1) {
        log_warn("hard_link",
                 "db=%s path=%s why=\"the file has a hard link, and writes "
                 "through that link do not reach the database\"",
                 db->name, db->path);
    }
    if (db->entry->listed) {
        catalog_set_inode(db->env->data, db, st.st_ino);
        if (st.st_nlink > 1) {
            catalog_activate(db->env->data, db); /* for the warning */
        }
    }
    db->seen.names = st.st_nlink;
    db->seen.size = st.st_size;
    db->seen.changed_ns = changed;
    return other;
}

static void on_work(uv_work_t *w)
{
    struct job *job = w->data;

    job->run(job);
}

static void on_done(uv_work_t *w, int status)
{
    struct job *job = w->data;
    struct database *db = job->db;

    (void)status;
    if (job->repeats != NULL) {
        job->repeats(job);
        job->repeats = NULL;
        work_queue(job->node->loop, w, on_work, on_done);
        return;
    }
    copy_release(&job->request);
    (void)job_file_changed(db); /* what it wrote is ours */
    job->done(job);
}

static void queue(struct node *n, struct database *db, enum copy_access access,
                  struct job *job)
{
    job->node = n;
    job->db = db;
    job->work.data = job;
    job->repeats = NULL;
    copy_hold(db, access, &job->request);
    work_queue(n->loop, &job->work, on_work, on_done);
}

void job_start(struct node *n, struct database *db, struct job *job,
               void (*run)(struct job *), void (*done)(struct job *))
{
    job->run = run;
    job->done = done;
    queue(n, db, ACCESS_EXCLUSIVE, job);
}

void job_start_background(struct node *n, struct database *db, struct job *job,
                          void (*run)(struct job *), void (*done)(struct job *))
{
    job->run = run;
    job->done = done;
    queue(n, db, ACCESS_BACKGROUND, job);
}

void job_start_concurrent(struct node *n, struct database *db, struct job *job,
                          void (*run)(struct job *), void (*done)(struct job *))
{
    job_start_background(n, db, job, run, done);
    copy_admit_appends(db, apply_reads_beside_checkpoint(db->apply));
}

void job_run_here(struct node *n, struct database *db, struct job *job,
                  void (*run)(struct job *), void (*done)(struct job *))
{
    ASSERT(gate_admits_appends(&db->copy.gate));
    job->node = n;
    job->db = db;
    run(job);
    done(job);
    node_wake(n, db);
}
