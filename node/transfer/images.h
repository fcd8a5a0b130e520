/* Whole databases between nodes: image_send.c, image_fetch.c. */
#ifndef NODE_IMAGES_IMAGES_H
#define NODE_IMAGES_IMAGES_H

#include "node/node.h"
#include "wire/node_message.h"

void image_send_ask(struct node *n, struct database *db, uint64_t peer,
                    const struct image_message *m);
void image_send_more(struct node *n, struct database *db, uint64_t peer,
                     const struct image_message *m);
void image_send_end(struct node *n, struct database *db, uint64_t peer,
                    const struct image_message *m);
void image_send_step(struct database *db);
void image_send_drop(struct node *n, struct database *db, uint64_t peer);
/* Carries out ACTION_TRANSFER: asks other nodes until the fetch ends with one
 * of the facts that copy.h lists for it. */
void image_fetch_step(struct node *n, struct database *db);
void image_fetch_begin(struct node *n, struct database *db, uint64_t peer,
                       const struct image_message *m);
void image_fetch_no(struct node *n, struct database *db, uint64_t peer,
                    const struct image_message *m);
void image_fetch_pages(struct node *n, struct database *db, uint64_t peer,
                       const struct image_message *m);
/* Takes a follower's FOLLOWER_PAGES. */
void image_stream_pages(struct node *n, struct database *db,
                        const struct image_message *m);
/* The link to that node is down. */
void image_fetch_lost(struct database *db, uint64_t peer);
void image_fetch_cancel(struct database *db);
/* How much of one is here; -1: none is on its way. */
int image_fetch_percent(const struct database *db);

#endif
