/* One sender for all databases of a receiver.
 *
 * The node starts the sender with STREAMS_VARIABLE set, and with a
 * SOCK_SEQPACKET socket as standard input. Each message on it is a struct
 * stream_header and a socket. That socket takes the place of standard input and
 * output for the events of one database (feed.h). */
#ifndef CHANGES_SINKS_STREAMS_H
#define CHANGES_SINKS_STREAMS_H

#include "base/limits.h"

#define STREAMS_VARIABLE "MARMOT_STREAMS"
/* The sender has this many threads, each with its own connection. */
#define STREAMS_MAX 8u

/* This variable names the file of receipts.h for marmot-nats. */
#define RECEIPTS_VARIABLE "MARMOT_RECEIPTS"

/* Besides txids and reasons, a stream prints these lines: after a failure that
 * another node might not have, and after delivering part of a transaction. */
#define STREAM_FAILED "+failed"
#define STREAM_ADVANCED "+advanced"

struct stream_header {
    char db[DB_NAME_MAX + 1];
    char resumes; /* It is 1 if the receiver has acknowledged events before. */
    char gap[48]; /* This is the value that MARMOT_GAP would have, or "". */
};

/* Passes `fd` to the sender without blocking. Returns 0 or -errno. */
int streams_offer(int control, const struct stream_header *header, int fd);

/* Delivers one stream. `worker` is below STREAMS_MAX and names the thread. */
typedef void streams_run(void *data, unsigned worker,
                         const struct stream_header *header, int fd);

/* Serves streams, and exits the process when the node closes standard input.
 * Two streams of one database never run at the same time. */
void streams_serve(streams_run *run, void *data) __attribute__((noreturn));

#endif
