#include "node/core/send.h"

#include <stdlib.h>
#include <string.h>

static void post(struct node *n, uint8_t kind, unsigned group,
                 const struct buf *out)
{
    struct letter *l = malloc(sizeof *l + out->len);

    if (l == NULL) {
        return; /* The request is repeated, as after a lost packet. */
    }
    l->kind = kind;
    l->group = group;
    l->len = out->len;
    memcpy(l->bytes, out->data, out->len);
    list_push(&n->letters, &l->link);
    node_wake(n, NULL);
}

static void broadcast(struct node *n, uint8_t kind, unsigned group,
                      const struct buf *out)
{
    for (unsigned i = 0; n->groups != NULL && i < n->n_members; i++) {
        if (n->members[i].id != n->env.node_id) {
            (void)groups_send(n->groups, n->members[i].id, kind, group,
                              out->data, out->len);
        }
    }
}

void send_to_node(struct node *n, uint64_t to, uint8_t kind, unsigned group,
                  const struct buf *out)
{
    if (to == n->env.node_id) {
        post(n, kind, group, out);
    } else if (node_is_follower(n)) {
        n->send_to_source(n, kind, NULL);
    } else if (to == ALL_PEERS) {
        broadcast(n, kind, group, out);
    } else if (to != 0 && n->groups != NULL) {
        /* The message is lost if the link is down. All requests are retried. */
        (void)groups_send(n->groups, to, kind, group, out->data, out->len);
    }
}

void send_lease_message(struct node *n, uint64_t to, uint8_t kind,
                        unsigned group, const struct lease_message *l)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    if (lease_message_encode(l, &out) == 0) {
        send_to_node(n, to, kind, group, &out);
    }
    buf_close(&out);
}

void send_image_message(struct node *n, uint64_t to, uint8_t kind,
                        unsigned group, const struct image_message *m)
{
    struct buf out;

    if (node_is_follower(n)) {
        n->send_to_source(n, kind, m);
        return;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    if (image_message_encode(m, &out) == 0 && n->groups != NULL) {
        (void)groups_send_bulk(n->groups, to, kind, group, m->id,
                               payload_take(&out));
    }
    buf_close(&out);
}
