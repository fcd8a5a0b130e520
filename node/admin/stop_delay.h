/* -stop-delay: after a signal, health reports `stopping` while the node still
 * works. A load balancer can then remove the host before its files get old. */
#ifndef NODE_ADMIN_STOP_DELAY_H
#define NODE_ADMIN_STOP_DELAY_H

#include <uv.h>

struct node;

struct stop_delay {
    uv_timer_t timer; /* Initialized once node.stop_delayed is true. */
};

/* Begins the orderly stop after the delay. It begins at once at a second call,
 * or if no other host serves the applications of this one. */
void stop_delay_begin(struct node *n);
void stop_delay_close(struct node *n);

#endif
