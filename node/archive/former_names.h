/* Keeps -archive-restore-from from restoring a dropped or renamed name.
 *
 * A cluster cannot record a drop or a rename in that archive, so each node
 * records the names that it sees in its Raft directory. A node that joins later
 * has only the shards' counts of released names, by hash bucket. A count of 0
 * proves that a name was not released. The node leaves all other names to the
 * earlier nodes. */
#ifndef NODE_ARCHIVE_FORMER_NAMES_H
#define NODE_ARCHIVE_FORMER_NAMES_H

struct archiver;

/* The cluster has a database of this name. */
void former_names_add(const struct archiver *a, const char *name);

/* Call this when all logs have been read, before a name is looked up. */
void former_names_note_start(struct archiver *a);

/* Returns 0 if this node has seen the name in its cluster, ERR_NOT_FOUND, or
 * -errno if the records are unreadable. Any thread may call it. */
int former_names_find(const struct archiver *a, const char *name);

/* Returns true, and warns, if the name may have been released before this node
 * joined. */
bool former_names_report_doubt(struct archiver *a, const char *name);

#endif
