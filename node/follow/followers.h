/* What the rest of the node knows about followers. A follower is not a member:
 * it copies the databases of its token from a source, which is a member or a
 * relay. A relay is a follower that is also a source.
 *
 * On any member:
 *   tokens.c     creates and revokes tokens
 *   tenure.c     finds the tenure of a name, which a token must match
 *   addresses.c  finds the addresses of the members
 * On a source:
 *   member.c     supplies the queue (follow/queue.h), with member_pages.c
 *   server.c     the thread that serves followers, and its connections
 *   service.c    starts and stops those two, for -bind-follow
 * On a follower:
 *   feed.h       lists the parts that make a node a follower
 *   client.c     joins them to upstream.c, marker.c, report.c and monitor.c
 *
 * Each hook does nothing on a node that has no such role. */
#ifndef NODE_FOLLOW_FOLLOWERS_H
#define NODE_FOLLOW_FOLLOWERS_H

#include <stddef.h>
#include <stdint.h>

struct call;
struct database;
struct machine_accept;
struct machine_db;
struct node;
struct options;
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
/* Call this for any other event of a state machine that concerns `db`, and with
 * NULL after a snapshot. */
void followers_changed(struct node *n, const struct machine_db *db);
/* Call this in each step of a database. */
void followers_hosted(struct node *n, const struct database *db);
/* Call this in each turn of the loop, after the ReadIndex rounds' steps. */
void followers_step(struct node *n);

/* ---- addresses.c ---- */

/* Call this when a peer has connected. */
void followers_greet(struct node *n, uint64_t peer);
/* Handles EXTENSION_FOLLOWER_ADDRESS, also without -bind-follow. */
void followers_receive_address(struct node *n, uint64_t peer, const void *body,
                               size_t len);
/* Call this once a second on a member. */
void followers_tick(struct node *n);
/* Returns how many followers this node and its connected peers serve. */
unsigned followers_in_cluster(struct node *n);

/* ---- tokens.c: see struct pane_source ---- */

int followers_token_step(struct node *n, struct pane_token_request *r,
                         char *why, size_t size);
void followers_tokens_see(struct node *n,
                          void (*each)(void *arg, const struct pane_token *t),
                          void *arg);

/* ---- feed.c ---- */

/* Returns true if `n` is a follower that has not yet replaced the saved state
 * of the previous process. That state may prove a file only by its time of
 * modification, which even a checkpoint would change. */
bool follower_forbids_checkpoints(const struct node *n);

/* ---- placement.c ---- */

/* Call this in each step of a database, before its copy is planned. */
void follower_place(struct node *n, struct database *db);

/* ---- client.c ---- */

/* Reads the token of `marmot follow`, claims its file or directory, and fills
 * the options of its node. Returns 0, or the exit status after a message. */
int follower_prepare(const struct call *c, struct options *out);
/* Call this after events_init(). Returns 0, or < 0 with a line in `why`. */
int follower_client_start(struct node *n, char *why, size_t size);
/* Call this at the end of each turn. */
void follower_client_step(struct node *n);
/* Call this after the loop has ended. It must then run once more. */
void follower_client_stop(struct node *n);

#endif
