/* Pages against the hashes of what was written. */
#ifndef NODE_FILES_SCRUB_H
#define NODE_FILES_SCRUB_H

#include "node/node.h"

void scrub_step(struct node *n, struct database *db);
/* These pages are not what was written: fetch them from another node. */
/* For db_env.page_damaged. */
bool scrub_suspect(void *data, struct database *db, uint32_t number);
void scrub_repair(struct node *n, struct database *db, const uint32_t *pages,
                  unsigned count);
/* The repair did not work out: look again in a while. */
void scrub_put_off(struct database *db);

#endif
