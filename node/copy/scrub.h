/* The periodic check of a file's pages against their hashes. */
#ifndef NODE_COPY_SCRUB_H
#define NODE_COPY_SCRUB_H

#include "node/node.h"

/* Call this when the file has been opened. If its hashes were loaded instead of
 * computed (`unread`), a round begins soon, even with -scrub-hours 0. */
void scrub_opened(struct database *db, bool unread);
void scrub_step(struct node *n, struct database *db);
/* For db_env.page_damaged. */
bool scrub_suspect(void *data, struct database *db, uint32_t number);
/* Logs the pages that the copy lists as corrupt. */
void scrub_report(struct node *n, struct database *db);
/* Begins a round now, because more pages may be corrupt. */
void scrub_restart(struct database *db);
/* Begins a round in about a minute, because a repair has failed. */
void scrub_put_off(struct database *db);

/* A database has no timer between two rounds. The periodic look at its files
 * wakes it when this returns true. */
bool scrub_is_due(const struct database *db);

#endif
