/* A database whose files are no longer what this node has open
 * (copy/changed.h) gets them in order again. What that means is in
 * docs/ARCHITECTURE.md, "Files that change beneath the node". */
#ifndef NODE_DATABASES_RESTORE_H
#define NODE_DATABASES_RESTORE_H

#include "node/node.h"
#include "replication/copy/plan.h"

/* Looks at the path for copy_plan(). */
struct path_facts restore_facts(const struct node *n, struct database *db);

/* These carry out the plan's actions of the same names. */
void restore_check_content(struct node *n, struct database *db);
void restore_save_content(struct node *n, struct database *db);
void restore_recreate(struct node *n, struct database *db);
void restore_files(struct node *n, struct database *db);
void restore_release_file(struct node *n, struct database *db);
void restore_reopen(struct node *n, struct database *db);
void restore_report_overwritten(struct node *n, struct database *db);

/* The node is about to close the files: what only they still hold, and nobody
 * wanted to be gone, is put back now. */
void restore_at_stop(struct database *db);

#endif
