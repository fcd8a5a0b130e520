/* A transaction from a session's pages to its outcome.
 *
 * A proposal belongs to its database, and may outlive its session. */
#ifndef REPLICATION_PROPOSALS_H
#define REPLICATION_PROPOSALS_H

#include "replication/database.h"
#include "replication/fsm/state_machine.h"

/* ---- proposal_parts.c ---- */
void proposal_part(struct session *s, const struct session_propose *m);
/* Refuses a transaction without examining its first part. */
void proposal_refuse(struct session *s, uint8_t reason, const char *text);

/* ---- proposal_entries.c ---- */
/* Appends a log entry, and takes the reference. */
void proposal_add_entry(struct proposal *p, struct payload *entry);
/* Gives the proposal a parts file. Returns false if that is not possible. */
bool proposal_begin_large(struct database *db, struct proposal *p);
/* Adds the log entry of a large proposal, which has its `db_pages` and all its
 * parts. `ranges` is from wire/page_ranges.h. Returns 0 or a negative error. */
int proposal_end_large(struct proposal *p, const struct uuid *db,
                       uint64_t checksum, const struct buf *ranges);
/* The proposal has its last entry, and may be sent. */
void proposal_complete(struct database *db, struct proposal *p);
/* Returns true if the session should not be read until `s->db` is woken. */
bool proposal_is_backlogged(const struct session *s);

/* ---- large_progress.c ---- */
/* Tells how far a large commit has come here, or sets an empty text. */
void large_progress(const struct database *db, char *out, size_t size);

/* ---- proposal_send.c ---- */
/* Sends the proposals that are due, in their order. Returns one that has
 * certainly failed for its `bad_reason`, or NULL. */
struct proposal *proposal_send_due(struct database *db);
/* Returns the time until which the session waits for the outcome. */
uint64_t proposal_deadline_us(const struct database *db,
                              const struct proposal *p);
/* Implements groups_options.stream_of. The transactions of a database stay in
 * order. All other entries share one stream, and may overtake them. */
uint64_t proposal_stream(struct piece entry);
/* Makes `p` and all proposals behind it due again. */
void proposal_send_from(struct database *db, struct proposal *p);
/* Call this if sent entries may be lost, or the database has changed shards. */
void proposal_send_again(struct database *db);
void proposal_leader_changed(struct database *db);

/* ---- proposals.c ---- */
/* Reports the failure to the session, and frees `p`. */
void proposal_fail(struct database *db, struct proposal *p, uint8_t reason,
                   const char *text);
/* Call this after an entry or a snapshot has advanced the state machine. */
void proposal_judge(struct database *db);
/* Handles the verdict on a transaction that the state machine did not
 * accept. */
void proposal_decided(struct database *db, const struct token *token,
                      enum machine_verdict verdict);
/* The session has published its transaction: the local file has it now. */
void proposal_published(struct database *db, const struct wal_state *state);
/* The session of db->proposal has released the write lock and awaits no
 * answer. */
void proposal_left(struct database *db);
/* Implements db_env.may_show. */
bool proposal_may_show(struct database *db, uint64_t txid);
/* Returns true if db->proposal is accepted and its session awaits the
 * answer. */
bool proposal_waits(const struct database *db);
void proposal_step(struct database *db);
/* Frees a proposal that no database refers to. */
void proposal_destroy(struct proposal *p);
void proposal_drop(struct database *db, struct proposal *p);
/* Like proposal_drop() for db->proposal, if there is one. */
void proposal_free(struct database *db);

/* Takes a whole transaction that the node has built. No other may be pending.
 */
void proposal_submit(struct database *db, struct proposal *p);

#endif
