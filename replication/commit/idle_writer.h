/* The program that has the write slot, and does nothing with it. */
#ifndef REPLICATION_IDLE_WRITER_H
#define REPLICATION_IDLE_WRITER_H

#include "replication/database.h"

/* For how long has it done nothing? */
uint64_t writer_idle_us(struct database *db);
void writer_step(struct database *db);

#endif
