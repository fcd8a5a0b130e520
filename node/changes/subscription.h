/* Streams the change events of a database to clients of the control pane. */
#ifndef NODE_FOLLOW_H
#define NODE_FOLLOW_H

#include "node/node.h"
#include "pane/pane.h"

/* These implement the change streams of struct pane_source. */
int follow_open(struct node *n, const struct pane_lines_wanted *wanted,
                struct pane_lines **out, struct pane_lines_head *head,
                char *why, size_t size);
/* The same for -publish: the events without the framing of server-sent events.
 * These readers do not count against the limit of listeners. */
int follow_open_raw(struct node *n, const struct pane_lines_wanted *wanted,
                    struct pane_lines **out, struct pane_lines_head *head,
                    char *why, size_t size);
/* A raw reader waits before each hole in this node's events. follow_hole
 * returns the txid at which that hole ends, or 0. follow_pass lets the reader
 * report the holes up to `txid` as gaps. */
uint64_t follow_hole(const struct pane_lines *l);
void follow_pass(struct pane_lines *l, uint64_t txid);
/* Like follow_hole(), but only for a deleted or truncated file. */
uint64_t follow_missing(const struct pane_lines *l);
/* Returns true at a hole that every node has, as after a table's rename. */
bool follow_hole_is_common(const struct pane_lines *l);
/* Switches a raw reader to row events only, before its first read. */
void follow_strict(struct pane_lines *l);
/* Returns the txid up to which a strict reader has nothing for a receiver that
 * has acknowledged `acknowledged`, or 0. */
uint64_t follow_skipped(const struct pane_lines *l, uint64_t acknowledged);
/* Returns the txid up to which all events have been read, or are buffered for
 * the next calls of follow_read(). */
uint64_t follow_after(const struct pane_lines *l);
/* Makes the reader ignore the events that are written from now on. */
void follow_freeze(struct pane_lines *l);
/* Returns true if follow_read has returned all that there is. */
bool follow_is_at_end(const struct pane_lines *l);
long follow_read(struct pane_lines *l, void *out, size_t max);
void follow_close(struct pane_lines *l);

/* Wakes the readers of `db`, which has new events. */
void follow_wake(struct node *n, const struct database *db);
/* Sends a keep-alive comment on idle streams. Call this about once a second. */
void follow_tick(struct node *n);

/* Ends the streams of a database name, because their file offsets are no longer
 * valid. Each client can continue after its last txid. */
void follow_invalidate(struct node *n, const char *name);

#endif
