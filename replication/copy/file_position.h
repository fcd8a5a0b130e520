/* Tracks the local file's position in the log and the transactions that the
 * file lacks, and handles an unknown position. The database owns the pending
 * transactions. */
#ifndef REPLICATION_FILE_POSITION_H
#define REPLICATION_FILE_POSITION_H

#include "replication/database.h"
#include "replication/fsm/state_machine.h"

void file_position_enrolled(struct database *db, struct machine_db *m);
void file_position_accepted(struct database *db,
                            const struct machine_accept *a);
void file_position_scanned(struct database *db);
/* Unbinds the file from `db->m`, and discards its position and pending
 * transactions. */
void file_position_parted(struct database *db);
/* The database continues in another shard, from the state of `m`. */
void file_position_switched(struct database *db, struct machine_db *m);
/* A snapshot has brought the state machine forward. */
void file_position_jumped(struct database *db);
/* The last position that is applied or waits to be. */
struct position file_position_end(const struct database *db);
/* Returns true if there is a gap between the file and the pending
 * transactions. */
bool file_position_behind(const struct database *db);
/* The same, if the cluster has committed up to `txid`. */
bool copy_has_gap(const struct copy *c, uint64_t txid);
/* Tries to locate the file at a position that the member file records. */
void file_position_noted(struct database *db);

/* Counts the shard's voters, and those of them that hold the content. */
void content_holders(const struct database *db, unsigned *have, unsigned *all);
/* Returns true if a majority of the voters holds the content. */
bool content_majority_holds(const struct database *db);
/* The local file has the state after `p`. */
void file_position_applied(struct database *db, const struct position *position,
                           uint64_t checksum, uint32_t pages);
/* Place the file at a position that it is remembered to have had. Returns false
 * if its checksum differs or the log has another hash for that txid. */
bool file_position_claim(struct database *db, const struct position *position,
                         uint64_t checksum, uint32_t pages);
/* Queues a transaction to be applied to the file. */
void pending_add(struct database *db, const struct machine_accept *a);
/* These concern the first pending transaction, which must lack its parts. The
 * second keeps all of them. */
void pending_set_parts(struct database *db, enum pending_parts state);
void pending_take_parts(struct database *db, const struct piece *parts);
void pending_free(struct database *db, struct pending *p);
struct pending *pending_copy(struct database *db, const struct pending *p);
/* Returns an accepted proposal of this node as a transaction that is not in
 * db->copy.pending. The caller frees it with pending_free(). */
struct pending *pending_of_proposal(struct database *db,
                                    const struct proposal *p);
/* Returns true if a list of transactions writes so few pages that the event
 * loop may process it. The encoded size does not tell: a short entry can copy a
 * whole database. */
bool pending_fits_loop(const struct list *pending);
/* Drop what the local file has: all up to and including `txid`. */
void pending_drop(struct database *db, uint64_t txid);
/* Drops the same transactions although the file lacks them, because the log is
 * compacted without the file. */
void pending_abandon(struct database *db, uint64_t txid);

#endif
