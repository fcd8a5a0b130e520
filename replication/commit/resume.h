/* What became of a transaction whose answer was lost. */
#ifndef REPLICATION_RESUME_H
#define REPLICATION_RESUME_H

#include "replication/database.h"

void resume_begin(struct session *s, const struct session_resume *r);
void resume_chained(struct session *s, const struct session_link *link);
/* Answer who can be answered; fence. */
void resume_step(struct database *db);

#endif
