/* Checks that enough files have a transaction before the log is compacted.
 *
 * The log keeps a transaction until it is synced in the files of a majority of
 * the voters, or of all voters that host the database if they are fewer. The
 * wait is bounded by -absent-log-bytes. A database whose compacted transactions
 * are not known to be in two voters' files is "on one disk".
 *
 * With "-single-copy refuse", a database that would lose its second copy *pins*
 * the log. The wait then has no bound, and the shard's writers stop instead. */
#ifndef NODE_FILES_REDUNDANCY_H
#define NODE_FILES_REDUNDANCY_H

#include "node/node.h"

/* Returns true if enough files have transaction `txid` for the log to drop
 * it. */
bool redundancy_is_enough(const struct node *n, unsigned group,
                          const struct machine_db *m, uint64_t txid);

/* Returns true if all connected hosts have transaction `txid`, and only the
 * return of another one would make that enough. */
bool redundancy_awaits_absent_host(const struct node *n, unsigned group,
                                   const struct machine_db *m, uint64_t txid);

/* Returns true if the log must keep m->filed.wanted, however large it is. */
bool redundancy_pins_log(const struct node *n, unsigned group,
                         const struct machine_db *m);

/* As redundancy_is_enough(), without the local file. Near the limit of the log,
 * one other file is enough, unless "-single-copy refuse" forbids that. */
bool redundancy_suffices_elsewhere(const struct node *n, unsigned group,
                                   const struct machine_db *m, uint64_t txid);

/* Returns true if the log may drop transaction `txid` while a long job keeps it
 * out of the local file. Beyond -absent-log-bytes, one other file is enough if
 * the log cannot bring the local file up to date anyway. */
bool redundancy_can_spare_file(const struct node *n, const struct database *db,
                               uint64_t txid);

/* Returns true if the log is so large that only a pin holds it back. */
bool redundancy_bound_passed(const struct node *n);

/* The new shard's log has none of the database's transactions. If only one file
 * has them, this reports the database as on one disk. */
void redundancy_adopted(struct node *n, unsigned group, struct machine_db *m);

/* Records that this node drops transaction `txid` from its log, or deletes its
 * parts file. If that leaves the database on one disk, this is reported before
 * the function returns. */
void redundancy_forget(struct node *n, unsigned group, struct machine_db *m,
                       uint64_t txid);

/* The last transaction of `m` is large, so the log alone cannot rebuild it. */
void redundancy_large_accepted(struct machine_db *m);

/* Returns the highest txid that a member needs the local file to sync. */
uint64_t redundancy_sync_target(const struct node *n, unsigned group,
                                const struct machine_db *m);

/* Updates m->filed.single_copy and logs a change. Call it once a second. */
void redundancy_update(struct node *n, unsigned group, struct machine_db *m);

/* Returns true if "-single-copy refuse" currently denies this database's write
 * lock. */
bool redundancy_refuses_writes(const struct node *n, const struct database *db);

/* Returns how many databases are on one disk, and describes the first. */
unsigned redundancy_single_copies(const struct node *n, char *why, size_t size);

/* Returns true if member `id` may have the only copy of some transactions, and
 * names them in `why`. */
bool redundancy_only_on(const struct node *n, uint64_t id, char *why,
                        size_t size);

#endif
