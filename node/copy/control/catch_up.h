/* The plan's actions for first contact and restart (replication/copy/plan.h).
 */
#ifndef NODE_DATABASES_CATCH_UP_H
#define NODE_DATABASES_CATCH_UP_H

#include "node/node.h"

/* Returns how long the node must wait before it proposes an entry. */
uint64_t catch_up_entry_wait_us(const struct node *n,
                                const struct database *db);

/* These carry out the actions of the same names. */
void catch_up_enroll(struct node *n, struct database *db);
void catch_up_import_file(struct node *n, struct database *db);
void catch_up_report_replica(struct node *n, struct database *db);
void catch_up_report_leaving(struct node *n, struct database *db);
void catch_up_report_shard_full(struct node *n, struct database *db);
void catch_up_report_not_imported(struct node *n, struct database *db);
/* Returns true if the member file exists, so that the copy may follow the log.
 */
bool catch_up_record_member(struct node *n, struct database *db);
void catch_up_follow(struct node *n, struct database *db);
void catch_up_serve(struct node *n, struct database *db);
void catch_up_fetch_missing(struct node *n, struct database *db);
void catch_up_fetch_gap(struct node *n, struct database *db);
void catch_up_fetch_replace(struct node *n, struct database *db);

#endif
