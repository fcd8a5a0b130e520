/* Preserves the end of the local log when a peer's snapshot replaces the log.
 *
 * A node that was down does not know which of its last entries are committed.
 * Usually it learns that from the leader. If the leader has compacted the
 * following entries, it sends a snapshot instead, and the missing pages are
 * fetched from another node. But no other node may have them: this node may be
 * the database's only host, and its file may have lost its last transactions in
 * a power failure.
 *
 * A position is the hash of all transactions up to it. So if entries lead from
 * the file's position to the position in the snapshot, they were committed.
 * These functions are pure. */
#ifndef REPLICATION_COPY_LOG_TAIL_H
#define REPLICATION_COPY_LOG_TAIL_H

#include "base/list.h"
#include "replication/database.h"

/* Saves the next unapplied entry. */
void log_tail_add(struct list *unread, struct piece entry);
void log_tail_forget(struct list *unread);
/* Call this once `db->m` has the snapshot's state. If the saved entries lead to
 * that state, queues them to be applied and returns true. */
bool log_tail_follow(const struct list *unread, struct database *db);
/* The same for a file that was attached to its shard late; `log` has the
 * entries that the shard read before then. An empty file counts as the initial
 * state of a database that was created empty. */
bool log_tail_catch_up(const struct list *log, struct database *db);

#endif
