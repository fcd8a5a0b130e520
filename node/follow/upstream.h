/* A follower's connection to one of its sources.
 *
 *   WAITING -> RESOLVING -> DIALING -> CONNECTED
 *      ^-----------'-----------'-----------'      after any failure
 *
 * Each attempt reads the token's file again, and takes the next address. The
 * wait between attempts grows, and is random so that followers spread out.
 *
 * While connected, it checks every second that the token's file is still
 * usable, and tells the source if an incomplete answer has made progress. */
#ifndef NODE_FOLLOW_UPSTREAM_H
#define NODE_FOLLOW_UPSTREAM_H

#include "consensus/transport/address.h"
#include "consensus/transport/conn.h"
#include "follow/message.h"
#include "follow/token_text.h"

/* The callbacks come from the loop, and may call follower_upstream_drop(). */
struct follower_upstream_events {
    void *data;
    void (*connected)(void *data);
    /* Any valid message but REFUSED. */
    void (*message)(void *data, const struct follower_message *m);
    /* An attempt or the connection has failed. `why` includes the remedy. */
    void (*failed)(void *data, const char *why);
    /* The source has said that the token is revoked. `failed` follows. */
    void (*revoked)(void *data, enum follower_refusal why);
};

struct follower_upstream {
    struct follower_upstream_events events;
    const char *token_path;
    bool can_reread; /* The token is in a regular file, and not in a pipe. */
    char token_defect[256]; /* Why that file is unusable now, or "". */
    const char *from;       /* It replaces the token's addresses, or is NULL. */
    struct follower_token token;
    struct follower_sources sources;
    unsigned attempts; /* It begins at random, and selects the source. */
    struct backoff backoff_ms;
    uv_timer_t timer;
    uv_prepare_t flush;
    struct detached *lookup; /* It is NULL unless the state is RESOLVING. */
    struct conn *conn;       /* It is NULL unless DIALING or CONNECTED. */
    uint64_t seen_bytes; /* conn->received_bytes at the last message or tick. */
    struct secrets *secrets;
    struct conn_set conns;
};

/* Reads the token. Keeps `token_path` and `from`, which must be valid. Returns
 * 0, or < 0 with a line in `why`. */
int follower_upstream_open(struct follower_upstream *u, const char *token_path,
                           const char *from, char *why, size_t size);
void follower_upstream_start(struct follower_upstream *u, uv_loop_t *loop,
                             const struct follower_upstream_events *events);
/* The loop must run once more afterwards. */
void follower_upstream_stop(struct follower_upstream *u);

/* Call this only while connected. It may cause the event `failed`. */
void follower_upstream_send(struct follower_upstream *u,
                            const struct follower_message *m);
/* Ends the attempt or the connection without an event, and tries again later.
 */
void follower_upstream_drop(struct follower_upstream *u);
/* The source has been useful, so the next wait is short again. */
void follower_upstream_succeeded(struct follower_upstream *u);

/* Returns the index in `sources` of the current attempt. */
unsigned follower_upstream_index(const struct follower_upstream *u);

#endif
