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
/* All lines up to that txid have been read, or will be with the next calls. */
uint64_t follow_after(const struct pane_lines *l);
long follow_read(struct pane_lines *l, void *out, size_t max);
void follow_close(struct pane_lines *l);

/* There are more lines of it. */
void follow_wake(struct node *n, const struct database *db);
/* About once a second: those that have heard nothing for long get a comment. */
void follow_tick(struct node *n);

#endif
