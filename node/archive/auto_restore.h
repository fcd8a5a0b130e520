/* -archive-restore: downloads the archived databases that the cluster lacks. */
#ifndef NODE_ARCHIVE_AUTO_RESTORE_H
#define NODE_ARCHIVE_AUTO_RESTORE_H

#include "base/hash_table.h"
#include "node/archive/download.h"
#include "node/archive/survey.h"
#include "node/archive/task.h"
#include "replication/copy/gate.h"

struct archiver;
struct wanted;

#define AUTO_RESTORES_MAX 4u

/* One of the slots in which downloads run. */
struct auto_restore {
    struct task task;
    struct archiver *archiver;
    struct wanted *wanted;
    struct copy_request request;
    struct download download;
};

struct auto_restores {
    bool is_loaded; /* `wanted` has all that the archive can supply. */
    char read_failure[STORAGE_WHY_BYTES]; /* It counts until `is_loaded`. */
    /* Lists of struct wanted: the rows still to restore, the others, and those
     * that wait for a slot. */
    struct list wanted, retired, queue;
    struct hash_table by_name, by_file; /* Indexes of `wanted`. */
    uint64_t retry_us;
    uint64_t log_us; /* The earliest time to log another failure. */
    bool from_start; /* former_names.c: this node has seen all names. */
    struct index_survey survey; /* Slot 0 reads -archive-restore-from. */
    struct auto_restore slots[AUTO_RESTORES_MAX];
};

void auto_restore_dispatch(struct archiver *a);
/* Call this in each step of a database. */
void auto_restore_step(struct archiver *a, struct database *db);
/* Counts the databases that this node still waits for. */
unsigned auto_restore_count(const struct archiver *a);

/* Records why `w` cannot be restored, or with NULL why the index cannot be
 * read. */
void auto_restore_failed(struct archiver *a, struct wanted *w, const char *why);
/* Returns a failure that still holds up the restore, or NULL. */
const char *auto_restore_problem(const struct archiver *a);

#endif
