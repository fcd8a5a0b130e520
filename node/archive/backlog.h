/* The hosted databases whose newest commits the index lacks. */
#ifndef NODE_ARCHIVE_BACKLOG_H
#define NODE_ARCHIVE_BACKLOG_H

#include "wire/archived.h"

struct archiver;
struct tracked;

/* Derives the database's offer, and whether it is in the backlog. Call this
 * after any change to its copy, its row or its upload. */
void backlog_review(struct archiver *a, struct tracked *t);
/* Takes a peer's report of the archived state if this node cannot read the
 * index. Call backlog_review() afterwards. */
void backlog_take_state(struct archiver *a, struct tracked *t,
                        const struct archived_state *state);
/* Returns true if this node must archive the database at once, even if a peer
 * has a better offer. */
bool backlog_is_urgent(const struct tracked *t);
/* Returns true if this node is to archive the database. */
bool backlog_is_mine(const struct archiver *a, const struct tracked *t);
/* Makes the database due now, without waiting for the next round. */
void backlog_hurry(struct archiver *a, struct tracked *t);

#endif
