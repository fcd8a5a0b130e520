/* Jobs on the local file. */
#ifndef NODE_FILES_APPLIER_H
#define NODE_FILES_APPLIER_H

#include "node/node.h"

/* Open (and scan) what is at the path. */
void applier_open(struct node *n, struct database *db, bool convert);
/* Append what is pending, if anything and if nobody is in the way. */
void applier_step(struct node *n, struct database *db);
/* For db_env.page_before. */
bool applier_page(void *data, struct database *db, uint32_t number,
                  uint8_t *image);
/* db->why says why the file cannot be kept. Where somebody asked for it while
 * the node ran, or it was found, that is no reason to stop. */
void applier_refuse(struct node *n, struct database *db);
/* No job begins before then. */
void applier_retry_after(struct database *db, uint64_t us);
/* Its disk is full: said once until something works again, and tried later. */
void applier_say_full(struct database *db, const char *for_what);
/* At the end: write everything back and let the file go. */
void applier_close(struct database *db);

#endif
