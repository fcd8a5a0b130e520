/* The end of the archiver's work. archiver.h has the functions that begin it.
 */
#ifndef NODE_ARCHIVE_DRAIN_H
#define NODE_ARCHIVE_DRAIN_H

struct archiver;

/* Cancels all tasks, and lets no new one begin. */
void drain_finish(struct archiver *a);

#endif
