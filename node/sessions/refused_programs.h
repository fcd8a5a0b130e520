/* The programs that could not write or delete on this host, for status.
 *
 * The client library reports the writes that it refuses. A program without the
 * library is refused by the node's file locks, and the kernel reports no failed
 * lock. The node therefore knows only that such a program had the file open.
 * The list belongs to the process. Call the functions on the loop. */
#ifndef NODE_SESSIONS_REFUSED_PROGRAMS_H
#define NODE_SESSIONS_REFUSED_PROGRAMS_H

#include <sys/types.h>

struct conditions;

/* `report` is printable, and has the form "NAME (pid N): REASON". */
void refused_programs_add_report(const char *path, const char *report);

/* `why` is printable, and begins with the name of the program or its unit. */
void refused_programs_add_restart(const char *path, const char *why);

/* Notes a program that had `path` open without Marmot, and has exited. */
void refused_programs_add_exited(const char *path, const char *name, pid_t pid);

/* Notes that the node restores the database that was at `path`. */
void refused_programs_add_undone(const char *path);

void refused_programs_conditions(struct conditions *found);

#endif
