/* Handles a program that holds the write lock but is idle. */
#ifndef REPLICATION_IDLE_WRITER_H
#define REPLICATION_IDLE_WRITER_H

#include "replication/database.h"

/* Returns how long the writer has been idle. */
uint64_t writer_idle_us(struct database *db);
void writer_step(struct database *db);

#endif
