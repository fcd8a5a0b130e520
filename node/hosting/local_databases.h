/* The unreplicated databases that a connected application keeps writing.
 *
 * The client library reports commits to them (vfs/client/guest_local.h). A
 * database is *in use* after two reports with the same identity that are
 * between 10 seconds and 12 hours apart, and stays so for an hour. A backup or
 * a short-lived scratch file is never in use. The list belongs to the process.
 * Call the functions on the loop. */
#ifndef NODE_HOSTING_LOCAL_DATABASES_H
#define NODE_HOSTING_LOCAL_DATABASES_H

#include <stddef.h>
#include <stdint.h>

/* `text` comes from a program, and has no terminator. Returns false if it is
 * another kind of report. */
bool local_databases_add_report(const char *text, size_t len, uint64_t now_ms);

/* Calls `each` for the databases in use. The path is as the program sees it.
 * If `each` returns false, the database is omitted until its next report. */
void local_databases_each(uint64_t now_ms,
                          bool (*each)(void *arg, const char *path), void *arg);

/* Returns the path and sets the time of the last commit by a process that had
 * opened no replicated database, or returns NULL. */
const char *local_databases_last(uint64_t *at_ms);

#endif
