/* Who listens to the lines of a database, through the pane. */
#ifndef NODE_FOLLOW_H
#define NODE_FOLLOW_H

#include "node/node.h"

/* For struct pane_source. */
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
/* Switches a raw reader to row events only, before its first read. */
void follow_strict(struct pane_lines *l);
/* Returns the txid up to which a strict reader has nothing for a receiver that
 * has acknowledged `acknowledged`, or 0. */
uint64_t follow_skipped(const struct pane_lines *l, uint64_t acknowledged);
/* All lines up to that txid have been read, or will be with the next calls. */
uint64_t follow_after(const struct pane_lines *l);
/* Makes the reader ignore the events that are written from now on. */
void follow_freeze(struct pane_lines *l);
/* Returns true if follow_read has returned all that there is. */
bool follow_is_at_end(const struct pane_lines *l);
long follow_read(struct pane_lines *l, void *out, size_t max);
void follow_close(struct pane_lines *l);

/* There are more lines of it. */
void follow_wake(struct node *n, const struct database *db);
/* About once a second: those that have heard nothing for long get a comment. */
void follow_tick(struct node *n);

#endif
