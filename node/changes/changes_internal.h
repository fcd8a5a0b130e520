/* Internal interfaces: changes.c decides when events are written, and jobs.c
 * writes them. */
#ifndef NODE_CHANGES_INTERNAL_H
#define NODE_CHANGES_INTERNAL_H

#include <dirent.h>

#include "changes/rows/line.h"
#include "node/changes/changes.h"
#include "replication/database.h"

#define RETRY_US 10000u /* A failed page read is retried after this delay. */

struct changes {
    DIR *lock; /* This is the directory of -changes. */
    int error; /* The directory could not be used the last time; or 0. */
    struct list readers;           /* subscription.c owns this list. */
    struct publishing *publishing; /* publish.c owns this. */
    /* problems.c owns these totals over all databases. */
    struct list unreadable; /* These captures have an unreadable table. */
    unsigned assumed;       /* This many databases have an assumed name. */
    /* matches[i] counts the databases that -changes-skip pattern i matches. */
    unsigned matches[];
};

/* Returns the transaction `txid` if it is waiting to be applied, or NULL. */
struct pending *changes_pending(const struct database *db, uint64_t txid);

/* ---- jobs.c ---- */

/* Writes the events of the pending transactions that follow the file's
 * position. While another job uses the file, it does nothing unless the loop
 * itself can write the events. */
void changes_tell_pending(struct node *n, struct database *db);
/* Starts a job for the transaction after `base` without using db->apply. Either
 * a session keeps the file from being opened, or a job without exclusive access
 * is running. */
void changes_tell_beside(struct node *n, struct database *db, uint64_t base);
/* Lets commits continue until the current round of capture.job ends. */
void changes_detach_job(struct database *db);
/* Gives new transactions to capture.job, if commits continue beside it. */
void changes_admit(struct database *db);
/* Scans the database so that the first transaction need not wait for the scan.
 * This happens once for each state that did not result from a transaction. */
void changes_read_ahead(struct node *n, struct database *db);

/* ---- changes.c ---- */

void changes_history(const struct node *n, const struct uuid *db,
                     char text[ROWS_HISTORY_BYTES]);
/* Builds the path of a database's events. Returns 0 or -ENAMETOOLONG. */
int changes_path(const struct node *n, const char *name, char path[PATH_MAX]);
/* Logs the loss of events, only once until writing succeeds again. */
void changes_say_lost(struct capture *c, const char *why);
/* Makes the events that are durable and applied available to readers. */
void changes_show(struct node *n, struct database *db);

/* ---- ending.c ---- */

/* Returns true if db->capture belongs to a database that was dropped. */
bool changes_have_ended(const struct database *db);

/* ---- skip_names.c ---- */

/* Loads and records the names of the database. Returns 0 or an error. */
int changes_skip_open(const struct node *n, const struct database *db);
/* Applies the patterns that may name a database whose rename this node has
 * missed. No job may be running. Returns 0 or -ENOMEM. */
int changes_skip_update(struct node *n, struct capture *c);

/* ---- problems.c ---- */

/* Call this before a capture is freed. */
void changes_problems_forget(struct node *n, struct capture *c);

/* Reports that changes_skip_update() has applied a pattern to this database. */
void changes_note_assumed(struct node *n, struct capture *c,
                          const char *pattern);

/* Takes over the report of a finished job and logs the new problems. */
void changes_take_report(struct node *n, struct database *db);

#endif
