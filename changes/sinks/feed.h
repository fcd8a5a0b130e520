/* The main loop of the programs of -publish. It reads change events from
 * standard input, and prints the txid up to which they are delivered.
 *
 *   read -> whole transactions, up to 1000 lines or 16 MB -> send -> print
 *
 * Nothing is read during a send, so a slow receiver fills the pipe and applies
 * backpressure to the node. */
#ifndef SINKS_FEED_H
#define SINKS_FEED_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

struct feed {
    int socket; /* This replaces standard input and output, unless it is 0. */
    void *data;
    const char *tables; /* as for rows_line_wanted; NULL: all of them */
    /* Sends newline-terminated events. `txid` is that of the last event if its
     * transaction is complete, and otherwise 0. Returns 0 once the events are
     * delivered, or the exit status after printing an error. */
    int (*send)(void *data, const char *lines, size_t len, uint64_t txid);
};

/* Runs until the input ends. Returns the exit status. */
int feed_run(struct feed *f);

/* Returns an environment variable, or NULL if it is unset or empty. */
const char *feed_setting(const char *name);

/* Reports why delivery is stalled, for the node's status. The text must contain
 * no secrets. */
void feed_why(const struct feed *f, const char *why);

/* Prints a line for the node. Returns false if the node has gone. */
bool feed_print(const struct feed *f, const char *line);

/* Waits before another attempt: twice as long as the last time, up to `max_s`,
 * but at least the `min_s` that the receiver has asked for. *delay_s is 0 at
 * first. Returns true if the node has closed standard input. */
bool feed_pause(const struct feed *f, unsigned *delay_s, unsigned min_s,
                unsigned max_s);

/* Appends a gap event that takes the place of `line`, which the receiver cannot
 * accept. `why` is JSON string content. Returns 0, ERR_CORRUPT or out->err. */
int feed_gap_instead(const char *line, size_t len, const char *why,
                     struct buf *out);

#endif
