/* Whoever has something to say about a database wakes it. Its turn (turn.c)
 * comes at the end of that of the loop, or when the time is over that it asked
 * for. */
#ifndef NODE_CORE_WAKE_H
#define NODE_CORE_WAKE_H

#include <stdbool.h>
#include <stdint.h>

struct database;
struct list;
struct node;

/* `turn` does what is due for those that are awake. */
void wake_init(struct node *n, void (*turn)(struct node *n));
void wake_close(struct node *n);

/* Look at a database (NULL: at the letters) from the loop, not from inside this
 * call. */
void node_wake(struct node *n, struct database *db);
/* The same in so many microseconds, or earlier. */
void node_wake_after(struct node *n, struct database *db, uint64_t us);

/* Is this turn going to wait for the disk, and others for that? What they do
 * not need comes after it. */
bool node_will_sync(const struct node *n);
void node_wake_after_sync(struct node *n, struct database *db);

/* How long a stopping node waits for open transactions. Together with the rest
 * of the stop, this stays below the 10 s that container runtimes allow. */
#define DRAIN_TRANSACTIONS_US 5000000u

/* Begin the orderly stop (stop.c). */
void stop_begin(struct node *n);
/* The same with an error line and exit status 1. */
void node_fatal(struct node *n, const char *why);

/* Returns the database of a link that has left a queue of woken databases. */
struct database *wake_take(struct list *link);

#endif
