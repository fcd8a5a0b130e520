/* Finds the outcome of a transaction whose answer was lost. */
#ifndef REPLICATION_RESUME_H
#define REPLICATION_RESUME_H

#include "replication/database.h"

void resume_begin(struct session *s, const struct session_resume *r);
void resume_chained(struct session *s, const struct session_link *link);
/* Reports to the copy if the scanned file has a commit that a session finished
 * before the scan. Call this before the copy decides about the file. */
void resume_identify_file(struct database *db);
/* Answers the sessions whose outcome is known, and proposes fences as
 * needed. */
void resume_step(struct database *db);

#endif
