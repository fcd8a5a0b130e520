/* First contact, enrolment, images: what a database that is not ready needs. */
#ifndef NODE_DATABASES_CATCH_UP_H
#define NODE_DATABASES_CATCH_UP_H

#include "node/node.h"

void catch_up_step(struct node *n, struct database *db);

#endif
