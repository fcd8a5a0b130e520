/* Packets to other nodes. All of them may be lost: who waits for an answer asks
 * again. What a node sends to itself goes through a queue, so that nobody is
 * called back from inside a call. */
#ifndef NODE_CORE_SEND_H
#define NODE_CORE_SEND_H

#include "node/node.h"
#include "wire/node_message.h"

/* To ourselves; in node->letters until messages.c delivers it. */
struct letter {
    struct list link;
    uint8_t kind;
    unsigned group;
    size_t len;
    uint8_t bytes[];
};

/* As `to`, this stands for every member but this node. */
#define ALL_PEERS UINT64_MAX

/* What *out holds. */
void send_to_node(struct node *n, uint64_t to, uint8_t kind, unsigned group,
                  const struct buf *out);
void send_lease_message(struct node *n, uint64_t to, uint8_t kind,
                        unsigned group, const struct lease_message *l);
void send_image_message(struct node *n, uint64_t to, uint8_t kind,
                        unsigned group, const struct image_message *m);

#endif
