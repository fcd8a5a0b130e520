/* Chooses the databases for the free upload slots. */
#ifndef NODE_ARCHIVE_UPLOAD_QUEUE_H
#define NODE_ARCHIVE_UPLOAD_QUEUE_H

struct archiver;

/* Starts the uploads that are due, and asks for a record when a round ends. */
void upload_queue_dispatch(struct archiver *a);

#endif
