/* What the files of replication/copy/ share. */
#ifndef REPLICATION_COPY_COPY_INTERNAL_H
#define REPLICATION_COPY_COPY_INTERNAL_H

#include "replication/database.h"

/* The only place where the state changes. It wakes the database. */
void copy_become(struct database *db, enum db_state next);

#endif
