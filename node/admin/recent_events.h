/* The last lines of the log that people may want to see: leaders, members,
 * images, repairs, and every warning. */
#ifndef NODE_ADMIN_RECENT_EVENTS_H
#define NODE_ADMIN_RECENT_EVENTS_H

#include "pane/pane.h"

/* From here on lines of the log are kept. */
void recent_events_start(void);

/* The newest first. */
void recent_events_list(void (*each)(void *arg, const struct pane_event *event),
                        void *arg);

#endif
