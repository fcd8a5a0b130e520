/* The end of the own log, when a snapshot of a peer takes its place.
 *
 * A node that was down does not know which of its last entries are committed.
 * Usually the leader says so. When the leader has no longer what comes next, it
 * sends a snapshot instead, and what the file lacks is fetched from another
 * node. But nobody else may have it: a database may be kept here only, and its
 * file have lost its last transactions in a power cut.
 *
 * A position is the hash of all transactions up to it. So entries that lead
 * from where the file stands to where the snapshot says that the database is
 * were committed. Pure. */
#ifndef REPLICATION_COPY_LOG_TAIL_H
#define REPLICATION_COPY_LOG_TAIL_H

#include "base/list.h"
#include "replication/database.h"

/* The next entry that was not applied. */
void log_tail_add(struct list *unread, struct piece entry);
void log_tail_forget(struct list *unread);
/* `db->m` is as in the snapshot. Is there something that leads to it? Then it
 * is to be applied. */
bool log_tail_follow(const struct list *unread, struct database *db);
/* The same for a file that has come to its group late, and `log` what the group
 * has read without it. An empty file stands at the birth of an empty database.
 */
bool log_tail_catch_up(const struct list *log, struct database *db);

#endif
