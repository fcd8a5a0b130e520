/* A sink is a program that reads change events. It acknowledges them by
 * printing a line with the txid up to which they are safe. Any other line is an
 * error message.
 *
 *   sink_open -> safe, safe, ... -> ended         by itself, or by sink_end
 *                                -> sink_close    no event follows
 *
 * A program that ignores the request to stop is killed 5 s later.
 * For a web server or NATS, the "program" is a stream of the shared sender. */
#ifndef NODE_SINK_H
#define NODE_SINK_H

#include "node/changes/sender.h"
#include "node/node.h"

struct backlog;
struct sink;

struct sink_wanted {
    const char *db, *history;
    const struct backlog *backlog; /* It is NULL for a hosted database. */
    struct sender *sender;         /* It is not used for exec:. */
    const char *url;               /* This is one value of -publish. */
    uint64_t after;                /* a txid, or PANE_LINES_OLDEST */
    uint64_t gap_upto;             /* The holes up to this txid become gaps. */
    struct sink_events {
        void *data;
        void (*safe)(void *data, uint64_t txid);
        /* The reason for a stall. It never has a program's own text. */
        void (*said)(void *data, const char *why);
        /* A sender has failed, or has delivered part of a transaction. */
        void (*attempted)(void *data, bool failed);
        /* The program has exited or the event stream has ended. The sink must
         * not be used any more. */
        void (*ended)(void *data, const char *why);
    } events;
};

/* If the events that follow `after` are no longer stored, the program receives
 * a gap, and *lost is the number of transactions in that gap. Returns 0, or < 0
 * with a message in `why` if the program did not start. */
int sink_open(struct node *n, const struct sink_wanted *wanted,
              struct sink **out, uint64_t *lost, char *why, size_t size);
/* Returns how long the program has had unacknowledged events without reading
 * more or printing a txid. */
uint64_t sink_silent_us(const struct sink *s);
/* Returns the txid up to which events have been sent, or are about to be. */
uint64_t sink_given(const struct sink *s);
/* If the sink is waiting at a hole, returns the hole's last txid; otherwise
 * 0. */
uint64_t sink_hole(const struct sink *s);
/* Like sink_hole(), but only for a deleted or truncated file. */
uint64_t sink_missing(const struct sink *s);
/* Returns true at a hole that no other node can fill. */
bool sink_hole_is_common(const struct sink *s);
/* Sends the holes up to `txid` as gaps. */
void sink_pass(struct sink *s, uint64_t txid);
/* Gives the program no events beyond those that exist now. */
void sink_drain(struct sink *s);
bool sink_drains(const struct sink *s);
/* Returns true if the program has acknowledged all that it is going to get. */
bool sink_is_idle(const struct sink *s);
void sink_end(struct sink *s, const char *why);
void sink_close(struct sink *s);

#endif
