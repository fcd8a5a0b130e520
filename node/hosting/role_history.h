/* The history of takeovers and switchovers (wire/role_move.h). */
#ifndef NODE_HOSTING_ROLE_HISTORY_H
#define NODE_HOSTING_ROLE_HISTORY_H

#include "wire/role_move.h"
#include "wire/singleton.h"
#include "wire/singleton_report.h"

struct node;
struct pane_role_move;
struct role;

/* What this node has seen of one role. A zeroed one is valid. */
struct role_history {
    uint64_t holder; /* The last node that took the role for its program. */
    enum role_move_cause cause; /* Why the role would leave that node now. */
    bool works;                 /* According to the holder's last report. */
    uint64_t worked_us;    /* The program last worked then; 0 if unknown. */
    struct role_move last; /* Its pause goes on if its `to` is not 0. */
    struct role_moves unstored; /* Shard 0 may lack these. */
    uint64_t logged; /* No move up to this generation needs a log line. */
};

/* Call this before `next` replaces r->state. */
void role_history_note_state(struct node *n, struct role *r,
                             const struct singleton *next);
/* Call this for every report of node `id`. */
void role_history_note_report(struct node *n, struct role *r, uint64_t id,
                              const struct singleton_report *report);

/* Call once a second. Logs the moves that this node has missed, and proposes
 * those that shard 0 lacks. */
void role_history_tick(struct node *n, struct role *r);

/* Calls `each` for the last ROLE_MOVES_MAX of all roles, newest first. */
void role_history_list(struct node *n,
                       void (*each)(void *arg,
                                    const struct pane_role_move *move),
                       void *arg);

#endif
