/* What the rest of the node knows about followers. A follower is not a member:
 * it copies one database from a source, which is a member or a relay.
 *
 *   tokens.c   creates and revokes tokens, on any member
 *   tenure.c   finds the tenure of a name, which a token must match
 *   addresses.c  finds the addresses of the members, for a token
 *   member.c   supplies a source's queue (follow/queue.h) from a member
 *   server.c   the thread of a source, and its connections
 *   service.c  starts and stops those two, for -bind-follow
 *   client.c   the process of `marmot follow`, and its connection
 *   file.c     the follower's file; marker.c says that it is the follower's
 *   relay.c    supplies a source's queue from a follower
 *   monitor.c  the follower's /health and /metrics
 *
 * Without -bind-follow, n->followers is NULL and the hooks do nothing. */
#ifndef NODE_FOLLOW_FOLLOWERS_H
#define NODE_FOLLOW_FOLLOWERS_H

#include <stddef.h>
#include <stdint.h>

struct call;
struct machine_accept;
struct machine_db;
struct node;
struct pane_token;
struct pane_token_request;

/* ---- service.c ---- */

/* Returns 0, or < 0 with a line in `why`. */
int followers_start(struct node *n, char *why, size_t size);
/* The loop must run before followers_free(). */
void followers_stop(struct node *n);
void followers_free(struct node *n);
unsigned followers_count(const struct node *n);

/* ---- member.c ---- */

void followers_accepted(struct node *n, const struct machine_db *m,
                        const struct machine_accept *a);
/* Call this in each turn of the loop, after the ReadIndex rounds' steps. */
void followers_step(struct node *n);

/* ---- addresses.c ---- */

/* Call this when a peer has connected. */
void followers_greet(struct node *n, uint64_t peer);
/* Handles EXTENSION_FOLLOWER_ADDRESS, also without -bind-follow. */
void followers_receive_address(struct node *n, uint64_t peer, const void *body,
                               size_t len);

/* ---- tokens.c: see struct pane_source ---- */

int followers_token_step(struct node *n, struct pane_token_request *r,
                         char *why, size_t size);
void followers_tokens_see(struct node *n,
                          void (*each)(void *arg, const struct pane_token *t),
                          void *arg);

/* ---- client.c ---- */

/* Runs `marmot follow`, and returns its exit status. */
int follower_run(const struct call *c);

#endif
