/* The recent log lines that matter to an operator: changes of leaders and
 * members, database transfers, repairs, and every warning. */
#ifndef NODE_ADMIN_RECENT_EVENTS_H
#define NODE_ADMIN_RECENT_EVENTS_H

#include "pane/pane.h"

/* Starts recording log lines. */
void recent_events_start(void);

/* Calls `each` for every recorded line, newest first. */
void recent_events_list(void (*each)(void *arg, const struct pane_event *event),
                        void *arg);

#endif
