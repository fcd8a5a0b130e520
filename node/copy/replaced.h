/* The record of databases whose file was swapped for another one on some host,
 * for example by tar or rsync, or was written without Marmot.
 *
 * The record is the file `replaced` in the Raft directory, so it survives a
 * restart. A warning lasts until the saved copy is moved or deleted. */
#ifndef NODE_FILES_REPLACED_H
#define NODE_FILES_REPLACED_H

struct conditions;
struct node;

enum replaced_kind {
    REPLACED_ACCEPTED, /* The saved copy is the former database. */
    REPLACED_LATE_LOG, /* The saved copy has a log that was not applied. */
    REPLACED_UNKNOWN,  /* The saved copy is no known state of the database. */
    REPLACED_KINDS
};

/* Does nothing if `saved` is "". */
void replaced_record(const struct node *n, const char *name, const char *saved,
                     enum replaced_kind kind);

/* Returns true if the saved copy may hold commits that the cluster has never
 * had, or if the record cannot be read. Any thread may call this. */
bool replaced_must_keep(const char *raft_path, const char *saved);

/* Reports each saved copy that still exists. Removes the record when no copy is
 * left. */
void replaced_conditions(const struct node *n, struct conditions *found);

#endif
