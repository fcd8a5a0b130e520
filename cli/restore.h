/* What the files of `marmot restore` and `marmot import` share.
 *
 *   restore.c         the steps, and the restore as one ordinary transaction
 *   restore_staged.c  the restore of a large file, which the node carries out
 *   import.c          finds or creates the database to import into
 *
 * Functions return 0, or 1 after a message on stderr. */
#ifndef CLI_RESTORE_H
#define CLI_RESTORE_H

#include <limits.h>
#include <sqlite3.h>

#include "base/limits.h"
#include "cli/internal.h"

struct restore {
    char name[DB_NAME_MAX + 1]; /* It is "" until the node names a new file. */
    const char *file;           /* This has the new content. */
    const char *label;          /* Messages call the content by this text. */
    const json_t *more;         /* These keys are added to the JSON answer. */
    bool importing;             /* The database must have no tables yet. */
    char path[PATH_MAX];
    char saved[PATH_MAX + 64]; /* This has the old content; "" if none. */
    uint64_t node;
    bool node_stages; /* The node can carry out a staged restore. */
    sqlite3 *loader, *from, *to;
    struct progress progress;
};

/* Asks the node for the path of database r->name. */
int restore_locate(const struct call *c, struct restore *r);
void restore_note_node(const json_t *status, struct restore *r);
/* Opens and checks r->file. */
int restore_open_source(struct restore *r);
/* Replaces the content of the database at r->path, and reports the result. */
int restore_run(const struct call *c, struct restore *r);
void restore_close(struct restore *r);

/* Takes the write lock and saves the current content. On success, *out is a
 * backup from `from` that has copied nothing yet, and that holds the lock. */
int restore_lock(const struct call *c, struct restore *r, sqlite3 *from,
                 sqlite3_backup **out);
/* Copies `from` over the database in one transaction. */
int restore_in_one_transaction(const struct call *c, struct restore *r,
                               sqlite3 *from);
int restore_staged(const struct call *c, struct restore *r);

/* Runs a backup to its end and finishes it. Returns an SQLite result code. */
int restore_copy_pages(sqlite3_backup *b, uint64_t page_size,
                       struct progress *progress);

#endif
