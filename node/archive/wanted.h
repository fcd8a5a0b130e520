/* The rows of the index that -archive-restore has yet to restore. */
#ifndef NODE_ARCHIVE_WANTED_H
#define NODE_ARCHIVE_WANTED_H

#include "node/archive/state.h"

/* Downloads and detach_begin() borrow from it, so it stays until the stop. */
struct wanted {
    struct list link;       /* It is in auto_restores.wanted or .retired. */
    struct list queue_link; /* Its database waits for a free download. */
    struct hash_link by_name, by_file;
    struct index_row row;
    /* A -db-path has this former name of the database; or NULL. */
    const char *flag;
    uint64_t retry_us;
    char *failure; /* Why the last attempt failed, or NULL. It is owned. */
    struct stamps stamps; /* They describe the downloaded files. */
};

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define WANTED_AFTER(a, at)                   \
    ((at)->next == &(a)->auto_restores.wanted \
         ? NULL                               \
         : LIST_ENTRY((at)->next, struct wanted, link))
#define for_each_wanted(w, a)                                            \
    for (struct wanted *w = WANTED_AFTER(a, &(a)->auto_restores.wanted); \
         w != NULL; w = WANTED_AFTER(a, &w->link))
/* NOLINTEND(bugprone-macro-parentheses) */

void wanted_init(struct archiver *a);
void wanted_free(struct archiver *a);

/* Takes the unrestored rows, and wakes the databases that have waited. */
void wanted_load(struct archiver *a, const struct index *x);
/* Call this whenever indexer.table has changed. */
void wanted_follow_table(struct archiver *a);
/* The cluster has this database. `t` may be NULL. */
void wanted_enrolled(struct archiver *a, const struct machine_db *m,
                     struct tracked *t);

/* These return NULL if there is no such row. The second one goes by the
 * database's file in -db-dir, and then by its name. */
struct wanted *wanted_find(const struct archiver *a, const char *name);
struct wanted *wanted_for(const struct archiver *a, const struct database *db);

/* Returns false if `db` is in -db-dir, but not at the row's file. */
bool wanted_fits_path(const struct archiver *a, const struct wanted *w,
                      const struct database *db);

#endif
