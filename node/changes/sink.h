/* A program that lines are written to, and that prints the txid up to which
 * they are safe, a line each. Any other line is why it does not get on.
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

struct sink;

struct sink_wanted {
    const char *db, *history;
    struct sender *sender; /* It is not used for exec:. */
    const char *url;       /* one of -publish */
    uint64_t after;        /* a txid, or PANE_LINES_OLDEST */
    uint64_t gap_upto; /* A strict program receives a gap up to this txid. */
    struct sink_events {
        void *data;
        void (*safe)(void *data, uint64_t txid);
        void (*said)(void *data, const char *why); /* printable ASCII */
        /* The program has ended, or the lines have: the sink is gone. */
        void (*ended)(void *data, const char *why);
    } events;
};

/* Where what follows upon `after` is not kept any more, a gap line says so, and
 * *lost is the number of transactions that it stands for. Returns 0, or < 0: it
 * did not begin, and `why` says it. */
int sink_open(struct node *n, const struct sink_wanted *wanted,
              struct sink **out, uint64_t *lost, char *why, size_t size);
/* For how long it has had lines, and has neither taken more nor said a txid. */
uint64_t sink_silent_us(const struct sink *s);
/* It has lines up to that txid, or is about to get them. */
uint64_t sink_given(const struct sink *s);
/* Returns the txid at which the hole ends that the sink waits at, or 0. */
uint64_t sink_hole(const struct sink *s);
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
