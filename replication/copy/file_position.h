/* Where the local file stands in the log, what it still lacks, and what has to
 * be done when that is not known. What is pending belongs to the database. */
#ifndef REPLICATION_FILE_POSITION_H
#define REPLICATION_FILE_POSITION_H

#include "replication/database.h"

void file_position_enrolled(struct database *db, struct machine_db *m);
void file_position_accepted(struct database *db,
                            const struct machine_accept *a);
void file_position_scanned(struct database *db);
/* The file has nothing to do with `db->m` and what was read of it. */
void file_position_parted(struct database *db);
/* The database goes on in another group, from the state of `m`. */
void file_position_switched(struct database *db, struct machine_db *m);
/* A snapshot has brought the state machine forward. */
void file_position_jumped(struct database *db);
/* The last position that is applied or waits to be. */
struct position file_position_end(const struct database *db);
/* Is something missing between the local file and what is pending? */
bool file_position_behind(const struct database *db);
/* The same, if the cluster has committed up to `txid`. */
bool copy_has_gap(const struct copy *c, uint64_t txid);
/* The file is found to be where the member file says. */
void file_position_noted(struct database *db);

/* How many voters of the group hold the content, and how many there are. */
void content_holders(const struct database *db, unsigned *have, unsigned *all);
/* Does a majority of voters hold the content? */
bool content_majority_holds(const struct database *db);
/* The local file has the state after `p`. */
void file_position_applied(struct database *db, const struct position *position,
                           uint64_t checksum, uint32_t pages);
/* Place the file at a position that it is remembered to have had. Returns false
 * if its checksum differs or the log has another hash for that txid. */
bool file_position_claim(struct database *db, const struct position *position,
                         uint64_t checksum, uint32_t pages);
/* One more to apply. */
void pending_add(struct database *db, const struct machine_accept *a);
void pending_free(struct database *db, struct pending *p);
struct pending *pending_copy(struct database *db, const struct pending *p);
/* Returns an accepted proposal of this node as a transaction that is not in
 * db->copy.pending. The caller frees it with pending_free(). */
struct pending *pending_of_proposal(struct database *db,
                                    const struct proposal *p);
/* Drop what the local file has: all up to and including `txid`. */
void pending_drop(struct database *db, uint64_t txid);

#endif
