/* NAME.enrolling (docs/FORMATS.md) records that the node has proposed to enroll
 * its file under a name that an earlier database may have had.
 *
 * The proposal can commit at any time after a crash. The record keeps the file
 * from following that earlier database, until the member file is written. */
#ifndef NODE_COPY_ENROLLMENT_RECORD_H
#define NODE_COPY_ENROLLMENT_RECORD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct database;

/* Returns 0, also without a record, or an error with a line in `why`. */
int enrollment_record_load(const char *directory, struct database *db,
                           char *why, size_t size);

/* `releases` is the base of the proposal. Returns false if the record cannot be
 * written; the caller must then not propose. */
bool enrollment_record_write(const char *directory, struct database *db,
                             uint64_t releases);

void enrollment_record_remove(const char *directory, struct database *db);
void enrollment_record_remove_all(const char *directory);

#endif
