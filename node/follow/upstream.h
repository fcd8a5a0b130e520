/* A follower's connection to one of its sources.
 *
 *   WAITING -> RESOLVING -> DIALING -> CONNECTED
 *      ^-----------'-----------'-----------'      after any failure
 *
 * Each attempt reads the token's file again, and takes the next address. The
 * wait between attempts grows, and is random so that followers spread out.
 *
 * While connected, it checks every second that the token's file is still
 * usable. */
#ifndef NODE_FOLLOW_UPSTREAM_H
#define NODE_FOLLOW_UPSTREAM_H

#include "consensus/transport/address.h"
#include "consensus/transport/conn.h"
#include "follow/message.h"
#include "follow/token_text.h"

/* A follower leaves a source that has sent nothing for this long. */
#define FOLLOWER_SILENCE_MS 4000u
#define FOLLOWER_SAME_VERSION "Use the same version of Marmot on both hosts"

/* The callbacks come from the loop, and may call follower_upstream_fail(). */
struct follower_upstream_events {
    void *data;
    void (*connected)(void *data);
    /* Any valid message but REFUSED. */
    void (*message)(void *data, const struct follower_message *m);
    /* An attempt or the connection has failed. `why` includes the remedy. */
    void (*failed)(void *data, const char *why);
    /* The source has said that the token is revoked. `failed` follows. */
    void (*revoked)(void *data);
    /* Adds the addresses that sources have announced for this token. */
    void (*add_sources)(void *data, uint64_t token_id,
                        struct follower_sources *out);
};

struct follower_upstream {
    struct follower_upstream_events events;
    const char *token_path;
    bool can_reread; /* The token is in a regular file, and not in a pipe. */
    char token_defect[256]; /* Why that file is unusable now, or "". */
    uint64_t file_token_id; /* The file had this token when it was usable. */
    const char *from;       /* It replaces the token's addresses, or is NULL. */
    bool takes_many;        /* The token may be for more than one name. */
    struct follower_token token;
    char database[DB_NAME_MAX + 1]; /* The token's only name, or "". */
    /* The addresses of the token or of `from`, and those of this attempt. */
    struct follower_sources given, sources;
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
                           const char *from, bool takes_many, char *why,
                           size_t size);
void follower_upstream_start(struct follower_upstream *u, uv_loop_t *loop,
                             const struct follower_upstream_events *events);
/* The loop must run once more afterwards. */
void follower_upstream_stop(struct follower_upstream *u);

/* Call this only while connected. The message leaves before the loop polls. */
void follower_upstream_send(struct follower_upstream *u,
                            const struct follower_message *m);
/* Ends the attempt or the connection with the event `failed`, and tries again
 * later. */
void follower_upstream_fail(struct follower_upstream *u, const char *what,
                            const char *remedy);
/* The source has been useful, so the next wait is short again. */
void follower_upstream_succeeded(struct follower_upstream *u);

/* Returns the index in `sources` of the current attempt. */
unsigned follower_upstream_index(const struct follower_upstream *u);
/* Returns the token's database, or else its label. */
const char *follower_upstream_title(const struct follower_upstream *u);

#endif
