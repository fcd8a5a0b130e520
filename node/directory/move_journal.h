/* Renames a database's files so that a crash cannot separate them from each
 * other or from their member file.
 *
 * The journal, `moving` in the Raft directory, is the member file as it will be
 * after the move, with additional lines. The last step renames it into place. A
 * move runs within one step of the loop, so there is at most one journal. */
#ifndef NODE_DIRECTORY_MOVE_JOURNAL_H
#define NODE_DIRECTORY_MOVE_JOURNAL_H

#include "node/node.h"

struct move_journal {
    char name[DB_NAME_MAX + 1];
    char from[PATH_MAX], to[PATH_MAX];
    uint64_t inode; /* It is 0 if the database has no file. */
    int sync_error; /* The files have moved, but that may not be durable. */
    /* After a crash, these identify the database that the move replaces. */
    char dropped_name[DB_NAME_MAX + 1];
    uint64_t dropped_inode;
};

/* The functions return 0, -errno or ERR_*. */

/* `replaced` is the leaving database at `to`, or NULL. */
int move_journal_begin(struct node *n, const struct database *db,
                       const char *to, const struct database *replaced,
                       struct move_journal *out);

/* The files must be closed. A file at the target is saved, unless `saved` says
 * that this has happened. After an error, the files have their old names. */
int move_journal_finish(struct node *n, struct move_journal *j, bool saved);

/* Completes an interrupted move. Call it before -db-dir is scanned. */
int move_journal_recover(struct node *n, char *why, size_t size);

#endif
