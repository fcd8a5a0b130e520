/* With SQLite alone, what somebody wrote to the file is in the database. So it
 * is here when no other node has a copy to compare with or to fetch: the file
 * is made the next change of the log, as by `marmot recover -from`
 * (node/import/pending.h). A damaged one is not: a good copy may be somewhere.
 */
#include "node/import/offline_change.h"

#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "node/copy/applier.h"
#include "node/core/job.h"
#include "node/import/pending.h"

#define BUSY_MS 10000

static void run_take(struct job *job)
{
    const char *folder = job->node->options->raft_path;
    const struct database *db = job->db;
    struct order o = {.number = 0};
    sqlite3 *file = NULL;

    if (sqlite3_open_v2(db->path, &file, SQLITE_OPEN_READONLY, "unix") !=
        SQLITE_OK) {
        job->rv = ERR_IO;
        snprintf(job->text, sizeof job->text, "%s", sqlite3_errmsg(file));
    } else {
        sqlite3_busy_timeout(file, BUSY_MS);
        job->rv = order_look(file, &o, job->text, sizeof job->text);
    }
    if (job->rv == 0) {
        job->rv =
            order_make(folder, db->name, file, &o, job->text, sizeof job->text);
    }
    sqlite3_close(file);
}

static void cannot_take(struct node *n, struct database *db, int rv,
                        const char *text)
{
    char why[TEXT_MAX];

    snprintf(
        why, sizeof why,
        "%.2000s was changed while no node ran, no other node has a copy, and "
        "%.500s. %s the node, run marmot recover -from FILE -raft-path "
        "%.200s -node-id %llu with a good copy, and start the node",
        db->path, text,
        rv == ERR_CORRUPT || rv == ERR_MISMATCH
            ? "Stop"
            : "Fix the cause and restart the node. Otherwise stop",
        n->options->raft_path, (unsigned long long)n->env.node_id);
    log_error("not_taken", "db=%s why=\"%s\"", db->name, why);
    (void)copy_blocked(db, BLOCKED_CORRUPT, why);
}

static void take_done(struct job *job)
{
    struct database *db = job->db;
    struct order o = {0};

    if (job->rv == 0) {
        job->rv =
            order_load(job->node, db->name, &o, job->text, sizeof job->text);
    }
    if (o.pages > 0) {
        order_begin(db, &o);
    } else {
        cannot_take(job->node, db, job->rv, job->text);
    }
    free(job);
}

void lone_file_take(struct node *n, struct database *db)
{
    struct job *job = must_alloc(sizeof *job);

    log_warn("changed_alone",
             "db=%s path=%s why=\"the file was changed while no node ran. No "
             "other node has a copy, so its content is now the database\"",
             db->name, db->path);
    applier_abandon(
        db); /* Closing any other descriptor would drop its locks. */
    job_start(n, db, job, run_take, take_done);
}
