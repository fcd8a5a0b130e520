/* Limits how many databases are being opened, enrolled and fetched at a time.
 *
 * Thousands of databases would otherwise start together, use up the
 * descriptors, and time out waiting for each other. A database with a connected
 * program never waits. */
#ifndef NODE_CORE_PACE_H
#define NODE_CORE_PACE_H

#include "node/core/catalog_entry.h"

struct database;
struct node;

/* Release the result with free(). */
struct pace *pace_new(void);

/* Returns true if the work may begin. Otherwise the database is woken when it
 * may. */
bool pace_admit(struct node *n, struct database *db, enum pace_kind kind);
/* Call this at the end of each step. It passes on the place of a database that
 * has finished its work, or no longer asks for it. */
void pace_step(struct node *n, struct database *db);
/* Call this before a database is freed. */
void pace_leave(struct node *n, struct database *db);
/* Call this once a second. Work that makes no progress gives up its place, and
 * goes on without one. */
void pace_tick(struct node *n);

#endif
