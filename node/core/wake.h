/* Code that has an event for a database wakes it. The database's step (turn.c)
 * then runs at the end of the loop iteration, or after the requested delay. */
#ifndef NODE_CORE_WAKE_H
#define NODE_CORE_WAKE_H

#include <stdint.h>

struct database;
struct list;
struct node;

/* `turn` runs the steps of the woken databases. */
void wake_init(struct node *n, void (*turn)(struct node *n));
void wake_close(struct node *n);

/* Schedules a step of `db`, which runs from the loop and never inside this
 * call. With NULL, only schedules a turn, which delivers the node's messages to
 * itself. */
void node_wake(struct node *n, struct database *db);
/* Wakes `db` after `us` microseconds, or earlier. */
void node_wake_after(struct node *n, struct database *db, uint64_t us);

/* Returns true if this turn is going to sync the Raft log. Others are waiting
 * for that sync, so work that they do not need should run after it. */
bool node_will_sync(const struct node *n);
void node_wake_after_sync(struct node *n, struct database *db);

/* How long a stopping node waits for open transactions. Together with the rest
 * of the stop, this stays below the 10 s that container runtimes allow. */
#define DRAIN_TRANSACTIONS_US 5000000u

/* The reasons why a node ends. A later one overrides an earlier one. */
enum node_ending {
    ENDING_NONE,
    ENDING_AGAIN,     /* The process is to start once more. */
    ENDING_REQUESTED, /* A signal has asked for the stop. */
    ENDING_FAILURE
};

/* Records a reason, but does not begin the stop. */
void node_note_ending(struct node *n, enum node_ending ending);
/* Returns 0, 1 or NODE_AGAIN, according to the reasons so far. */
int node_exit_status(const struct node *n);

/* Begins the orderly stop (stop.c). */
void stop_begin(struct node *n);
/* Logs an error and begins the orderly stop, with exit status 1. */
void node_fatal(struct node *n, const char *why);

/* Returns the database of a link that has left a queue of woken databases. */
struct database *wake_take(struct list *link);

#endif
