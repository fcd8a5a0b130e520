#include "node/import/local_file.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "import/import_source.h"
#include "node/copy/applier.h"
#include "node/core/job.h"
#include "node/import/pending.h"
#include "replication/database.h"
#include "vfs/file/image/image.h"

struct copy_job {
    struct job job;
    struct pending_import import;
};

static struct pending_import *import_of(struct job *job)
{
    return &LIST_ENTRY(job, struct copy_job, job)->import;
}

static void copy_open_file(struct job *job)
{
    const char *directory = job->node->options->raft_path;
    const struct database *db = job->db;
    char draft[IMPORT_PATH_BYTES];

    *import_of(job) =
        (struct pending_import){.page_size = apply_page_size(db->apply),
                                .pages = apply_pages(db->apply),
                                .first = true};
    unlink(import_path(directory, db->name, IMPORT_DRAFT, draft));
    job->rv = image_copy(db->apply, draft);
    if (job->rv == 0) {
        job->rv = import_record(directory, db->name, import_of(job));
    } else {
        unlink(draft);
    }
}

static void copy_closed_file(struct job *job)
{
    const char *directory = job->node->options->raft_path;
    const struct import_source source = {.file = job->db->path};

    job->rv = import_draft(directory, job->db->name, &source, import_of(job),
                           job->text, sizeof job->text);
    if (job->rv == 0) {
        job->rv = import_record(directory, job->db->name, import_of(job));
        snprintf(job->text, sizeof job->text, "cannot be copied to %.300s: %s",
                 directory, err_str(job->rv));
    }
}

static void refuse(const struct job *job)
{
    char why[TEXT_MAX];

    snprintf(why, sizeof why,
             "%.2000s was changed while no node ran, no other node has a copy, "
             "and it %.500s. %s the node, run marmot recover -from FILE "
             "-raft-path %.200s -node-id %" PRIu64
             " with a good copy, and start the node",
             job->db->path, job->text,
             job->rv == ERR_CORRUPT || job->rv == ERR_MISMATCH
                 ? "Stop"
                 : "Fix the cause and restart the node. Otherwise stop",
             job->node->options->raft_path, job->node->env.node_id);
    log_error("not_taken", "db=%s why=\"%s\"", job->db->name, why);
    (void)copy_blocked(job->db, BLOCKED_CORRUPT, why);
}

static void copy_done(struct job *job)
{
    if (job->rv == 0) {
        import_begin(job->db, import_of(job));
    } else if (import_of(job)->first) {
        log_warn("not_brought", "db=%s path=%s why=\"%s\": tried again",
                 job->db->name, job->db->path, err_str(job->rv));
    } else {
        refuse(job);
    }
    free(LIST_ENTRY(job, struct copy_job, job));
}

void import_initial(struct node *n, struct database *db)
{
    struct copy_job *c = must_alloc(sizeof *c);

    job_start(n, db, &c->job, copy_open_file, copy_done);
}

void import_offline_change(struct node *n, struct database *db)
{
    struct copy_job *c = must_alloc(sizeof *c);

    log_warn("changed_alone",
             "db=%s path=%s why=\"the file was changed while no node ran. No "
             "other node has a copy, so its content is now the database\"",
             db->name, db->path);
    /* Closing the job's descriptor would drop the applier's locks. */
    applier_abandon(db);
    job_start(n, db, &c->job, copy_closed_file, copy_done);
}
