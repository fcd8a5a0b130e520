/* The mirror's connection to its node, for the tickets of
 * node/hosting/files_barrier.h. No function waits for the node. */
#ifndef HOSTING_MIRROR_NODE_LINK_H
#define HOSTING_MIRROR_NODE_LINK_H

#include <poll.h>

#include "wire/session.h"

struct node_link {
    int fd;          /* It is -1 while the link is closed. */
    int watch, mark; /* See FILES_IDLE_MARK. Each may be -1. */
    int exempt_mark; /* It is -1 unless FILES_EXEMPT_MARK is shown. */
    struct session_mirror sent;
    uint8_t in[SESSION_HEADER_BYTES + sizeof(uint64_t)]; /* This is a TICKET. */
    size_t received;
};

#define NODE_LINK_CLOSED                                     \
    {                                                        \
        .fd = -1, .watch = -1, .mark = -1, .exempt_mark = -1 \
    }

/* Registers the mirror of the role's `database`. After a failure of this or any
 * other function, the link is closed. */
void node_link_open(struct node_link *l, const char *database,
                    uint32_t wait_ms);
void node_link_close(struct node_link *l);

/* Returns the next ticket, or 0. */
uint64_t node_link_receive(struct node_link *l);

/* Lets commits pass without a ticket, as long as none of the `count`
 * descriptors is readable. Call node_link_end_idle() before any of them is read
 * or closed. */
bool node_link_begin_idle(const struct node_link *l,
                          const struct pollfd *events, unsigned count);
void node_link_end_idle(const struct node_link *l);

/* Lets the node count the commits that pass an exempt file (heat.h). Call this
 * before node_link_begin_idle() and node_link_answer(). */
void node_link_show_exempt(struct node_link *l, bool lacks_file);

/* Sends the stored tickets, unless the node has them already. */
void node_link_answer(struct node_link *l, const uint64_t stored[FILES_LANES]);

#endif
