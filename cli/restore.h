/* Replaces the content of a live database, for marmot restore and marmot
 * import.
 *
 *   restore.c          the steps, and the report of their result
 *   restore_target.c   finds or creates the database, and opens it
 *   restore_save.c     saves the old content
 *   restore_replace.c  commits the new content
 *   restore_empty.c    keeps programs from reading it as an empty one
 *   import.c           the arguments of the two commands */
#ifndef CLI_RESTORE_H
#define CLI_RESTORE_H

#include <limits.h>
#include <sqlite3.h>

#include "base/limits.h"
#include "cli/internal.h"
#include "import/import_source.h"
#include "vfs/shared/wal_index.h"

struct restore_request {
    const char *name; /* This is the name of the database. */
    /* If the node has no database `name`, this path below -db-dir is used, and
     * created if necessary. It may be NULL. */
    const char *relative_path;
    uint32_t mode; /* A created file gets this mode, or the default for 0. */
    /* This is the directory of backups if all of it is restored, or NULL. */
    const char *backups;
    const char *file; /* This is a source as in import/import_source.h. */
    /* `file` is from scratch_create(), and is used up instead of copied. */
    bool is_scratch;
    const char *label;  /* Messages call the content by this text, or `file`. */
    const json_t *more; /* These keys are added to the JSON answer. */
    bool importing;     /* The database must have no tables yet. */
};

/* Carries out the request and prints its result. Returns the exit status, or
 * ends the process if a signal has cancelled the restore. */
int restore_run(const struct call *c, const struct restore_request *request);

/* Makes root act as the user of the node that has reported `path`, until
 * acting_end(). Returns false after it has printed the reason. */
bool restore_act_as_node(const struct call *c, const char *path);

/* ---- between the restore files ---- */

/* The unfinished copy of the old content (restore_save.c). */
struct restore_draft {
    char path[PATH_MAX];
    int fd;          /* It is -1 if there is no draft. */
    sqlite3 *reader; /* Its read transaction preserves the WAL. */
    struct wal_index index;
    struct wal_index_header replayed; /* The draft has these frames. */
};

struct restore {
    const struct call *call;
    struct restore_request request;
    enum import_result result;
    char why[2 * PATH_MAX]; /* It explains a result other than RESULT_DONE. */

    /* restore_target.c sets these fields. */
    char name[DB_NAME_MAX + 1]; /* It is "" until the node names a new file. */
    char path[PATH_MAX];
    char marker[PATH_MAX]; /* This is the node's socket for the path. */
    uint32_t page_size;    /* It is 0 if the database has none yet. */
    uint64_t node;
    bool in_cluster; /* The cluster already has the database. */
    bool created; /* This command has created the file, and has not removed it.
                   */
    sqlite3 *loader, *db;
    int fd; /* It reads `path`, and is closed after `db`; -1 before. */

    const char *file; /* This scratch file has the new content. */
    struct import_content content;
    struct restore_draft draft;
    char saved[PATH_MAX]; /* This file has the old content; "" if none. */
    bool has_stub;        /* The database has a stub (restore_empty.c). */
};

/* Sets r->why, and returns false. The steps below return false likewise. */
bool restore_fail(struct restore *r, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* After a success, root acts as the node's user. */
bool restore_find_target(struct restore *r);
bool restore_open_target(struct restore *r);
/* Checks that the name still belongs to the path. */
bool restore_check_name(struct restore *r);
/* Removes the database that the command has created, if it is still empty. */
void restore_remove_target(struct restore *r);
void restore_close_target(struct restore *r);

/* Creates an empty file as O_EXCL does. Other processes cannot read it before
 * this one commits to it or calls restore_unlock_created(), which it may do
 * only without an open connection. */
int restore_create_locked(const char *path);
void restore_unlock_created(void);
/* Returns the number of schema objects, which is 0 for a stub, or -1. */
int64_t restore_count_objects(sqlite3 *db);
/* Writes a stub or an empty database to a new file from scratch_create(). */
bool restore_write_blank(struct restore *r, bool is_stub, char file[PATH_MAX]);

/* Copies the old content while writers continue. */
bool restore_save_begin(struct restore *r);
/* Completes that copy, and sets r->saved. The caller has the write lock. */
bool restore_save_finish(struct restore *r);
/* Removes the copy if it is unfinished. */
void restore_save_discard(struct restore *r);

/* Does the slow work that needs no write lock. */
bool restore_prepare(struct restore *r);
/* Sets r->result. */
void restore_replace(struct restore *r);

#endif
