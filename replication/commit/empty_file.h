/* A program has an empty file open: is the database empty? */
#ifndef REPLICATION_EMPTY_FILE_H
#define REPLICATION_EMPTY_FILE_H

#include <stdbool.h>
#include <stddef.h>

struct database;

/* Must nobody take the empty file of `db` for its content? Then `why` says what
 * is waited for. */
bool empty_file_refuses(const struct database *db, char *why, size_t size);

#endif
