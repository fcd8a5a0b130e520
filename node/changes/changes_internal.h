/* What changes.c (when) and jobs.c (how) share. */
#ifndef NODE_CHANGES_INTERNAL_H
#define NODE_CHANGES_INTERNAL_H

#include "node/node.h"

#define RETRY_US 10000u /* a page could not be read */

/* The transaction of that txid that waits to be applied, or NULL. */
struct pending *changes_pending(const struct database *db, uint64_t txid);

/* ---- jobs.c ---- */

/* What is pending, from the state of the file on. */
void changes_tell_pending(struct node *n, struct database *db);
/* The one behind `base`, whose session waits for its answer. The file cannot be
 * opened before the session has published it, so it is only looked at. */
void changes_tell_resumed(struct node *n, struct database *db, uint64_t base);
/* Read the database, so that the first transaction need not wait for it: once
 * for each state that has come other than by a transaction. */
void changes_read_ahead(struct node *n, struct database *db);

/* ---- changes.c ---- */

/* Said once until it works again. */
void changes_say_lost(struct capture *c, const char *why);
/* Who listens may have what is durable and applied. */
void changes_show(struct node *n, struct database *db);

/* ---- problems.c ---- */

/* Takes over the report of a finished job and logs the new problems. */
void changes_take_report(const struct node *n, struct database *db);

#endif
