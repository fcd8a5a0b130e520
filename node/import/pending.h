/* A pending import: a file becomes the content of a database once the node runs
 * and has a majority. It needs no valid copy of the old content.
 *
 * The record and the content are two files in the Raft directory
 * (FORMATS.md, "NAME.order"). Every attempt carries the record's number,
 * so after a crash the log tells whether one was accepted. */
#ifndef NODE_IMPORT_PENDING_H
#define NODE_IMPORT_PENDING_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"
#include "replication/copy/plan.h"
#include "wire/ids.h"

#define IMPORT_PATH_BYTES (PATH_MAX + DB_NAME_MAX + 32)
/* These are suffixes for import_path(). */
#define IMPORT_CONTENT ".db"
#define IMPORT_DRAFT ".db.new"

struct node;
struct database;
struct import_source;
struct machine_accept;

struct pending_import {
    uint64_t number; /* It is random. */
    uint32_t page_size, pages;
    uint64_t checksum;
    uint64_t tried;       /* This many transactions have been attempted. */
    struct position base; /* The last attempt had this base. */
    bool first; /* The import applies only while the database is empty. */

    /* The remaining fields are not stored. */
    /* This counts the installs of the content at the path. */
    unsigned installed;
    uint64_t not_before_us;
    /* The import was recorded before the node started. Otherwise a singleton
     * may have supplied the file itself, and must keep running. */
    bool needs_pause;
    bool pausing; /* import_pause() has begun to stop the singletons. */
    bool outrun; /* Another transaction has followed the last attempt's base. */
};

/* ---- pending_file.c. `directory` is the Raft directory. ---- */

/* Returns `out`. */
char *import_path(const char *directory, const char *name, const char *suffix,
                  char out[IMPORT_PATH_BYTES]);
/* Returns 0, ERR_NOT_FOUND, ERR_CORRUPT or -errno. */
int import_read(const char *directory, const char *name,
                struct pending_import *o);
/* Returns 0 when the record is durable. An error leaves the previous one. */
int import_write(const char *directory, const char *name,
                 const struct pending_import *o);
void import_remove(const char *directory, const char *name);

/* Reads the source into the draft, validates it and sets the sizes. The result
 * and `why` are as in import/import_source.h. A failure leaves no draft. */
int import_draft(const char *directory, const char *name,
                 const struct import_source *source, struct pending_import *o,
                 char *why, size_t size);
/* Turns the draft into the pending import, in place of any earlier one. Returns
 * 0 or a negative error, and leaves no draft. */
int import_record(const char *directory, const char *name,
                  struct pending_import *o);

/* Passes each page of the file to `visit`, which may be NULL, and sets
 * *checksum. Returns 0, or the first error. */
int import_each_page(const char *path, const struct pending_import *o,
                     int (*visit)(void *arg, uint32_t number,
                                  const uint8_t *image),
                     void *arg, uint64_t *checksum);

/* ---- pending.c ---- */

void import_begin(struct database *db, const struct pending_import *o);
/* Reads the pending import of `name`, and leaves `o` unchanged if there is no
 * valid one. Returns 0, or -errno with a line in `why`: an import that was
 * skipped now would replace newer commits at a later start. */
int import_load(const struct node *n, const char *name,
                struct pending_import *o, char *why, size_t size);
/* Call for each transaction that the log accepts for the database. */
void import_saw(struct database *db, const struct machine_accept *a);
/* Describes the import for copy_plan(). */
struct import_facts import_facts_of(const struct database *db);
/* Returns true if an import enrolls its file when the name is unknown. */
bool import_may_enroll(const struct database *db);
/* Puts the import's number, if there is one, into the id of an enrollment. */
void import_choose_id(const struct database *db, struct uuid *id);

/* These carry out the ACTION_IMPORT_* of the plan. */
void import_install(struct node *n, struct database *db);
void import_propose(struct node *n, struct database *db);
void import_end(struct node *n, struct database *db,
                enum import_outcome outcome);

#endif
