/* All that two threads share to serve followers.
 *
 * The *owner* is the thread that has the databases: the loop of a member or of
 * a relay. It supplies tokens, commits, confirmations and pages, at a cost that
 * does not depend on the number of followers. The *source* (source.h) reads
 * them on another thread.
 *
 * Each database that a token names has a *stream*: its newest state, and the
 * unbroken chain of commits that leads there. The streams share
 * FOLLOWER_QUEUE_BYTES, and the oldest commit yields.
 *
 * A stream is *confirmed* as of a time if the tokens, the stream and the
 * owner's file have all that the cluster had committed before that time. */
#ifndef FOLLOW_QUEUE_H
#define FOLLOW_QUEUE_H

#include <pthread.h>

#include "base/hash_table.h"
#include "base/list.h"
#include "follow/message.h"
#include "wire/follower_token.h"

#define FOLLOWER_QUEUE_BYTES (16u << 20)

/* The owner changes a stream through the functions below. It may read all but
 * `wanted_us` and `is_watched` without the mutex. */
struct follower_stream {
    struct list link;
    struct hash_link by_name;
    char name[DB_NAME_MAX + 1];
    struct follower_state state;
    struct list commits; /* The oldest is first. */
    uint64_t confirmed_us;
    uint64_t wanted_us; /* The source waits for a confirmation of this time. */
    uint64_t round_us;  /* The owner is confirming this time, or it is 0. */
    bool is_watched;    /* The next commit wakes the source. */
};

/* A request for pages. The source fills in the first part, and the owner the
 * second, from a snapshot that it closes before the answer is sent. */
struct follower_range {
    char database[DB_NAME_MAX + 1];
    uint32_t first;
    uint8_t hashes[FOLLOWER_RANGE_PAGES * sizeof(uint64_t)];

    int rv; /* The remaining fields are valid if this is 0. */
    struct follower_state state;
    uint32_t count;
    struct buf pages;
};

/* These may be called on either thread, and must not block. */
struct follower_wakes {
    void *data;
    void (*owner)(void *data);
    void (*source)(void *data);
};

struct follower_queue {
    pthread_mutex_t mutex;
    struct follower_wakes wakes;
    struct follower_tokens tokens;
    struct list streams;
    struct hash_table by_name;
    struct list commits; /* Those of all streams; the oldest is first. */
    size_t bytes;
    /* There is one range at a time. Its holder uses it without the mutex. */
    enum {
        RANGE_IDLE,    /* The source holds it. */
        RANGE_ASKED,   /* It is on its way to the owner. */
        RANGE_READING, /* The owner holds it. */
        RANGE_READ     /* It is on its way to the source. */
    } range_state;
    struct follower_range range;
};

void follower_queue_init(struct follower_queue *q,
                         const struct follower_wakes *wakes);
void follower_queue_close(struct follower_queue *q);

/* ---- for the owner ---- */

/* Copies the tokens, whose version must differ from the last one. Creates and
 * frees streams to match them. */
void follower_queue_set_tokens(struct follower_queue *q,
                               const struct follower_tokens *tokens);
/* Returns NULL if no token names the database. */
struct follower_stream *follower_queue_find(const struct follower_queue *q,
                                            const char *name);
/* Copies a COMMITS or LARGE_COMMIT that continues the stream's state. */
void follower_queue_append(struct follower_queue *q, struct follower_stream *s,
                           const struct follower_message *commit);
/* Moves the stream to a state that its commits do not lead to. */
void follower_queue_restart(struct follower_queue *q, struct follower_stream *s,
                            const struct follower_state *state);
/* Sets `round_us` to what the source wants, unless a round is under way. A
 * round keeps its time, so that it ends however often the source asks. */
void follower_queue_next_round(struct follower_queue *q,
                               struct follower_stream *s);
void follower_queue_confirm(struct follower_queue *q, struct follower_stream *s,
                            uint64_t moment_us);
/* Returns the range that the source has asked for, or NULL. */
struct follower_range *follower_queue_take_range(struct follower_queue *q);
void follower_queue_return_range(struct follower_queue *q);

/* ---- for the source ---- */

struct follower_view {
    uint64_t tokens_version;
    struct follower_state state;
    uint64_t confirmed_us, wanted_us;
};

/* Returns false if there is no such token. */
bool follower_queue_token(struct follower_queue *q, uint64_t id,
                          struct follower_token *out);
/* Returns the facts about a stream, or zeros if there is none. The stream's
 * next commit wakes the source. */
struct follower_view follower_queue_watch(struct follower_queue *q,
                                          const char *name);
void follower_queue_want(struct follower_queue *q, const char *name,
                         uint64_t moment_us);
/* Answers an ASK_COMMITS with as many commits as fit into the empty `body`.
 * Returns false if the first does not fit. *confirmed_us is the time as of
 * which the answer's state is confirmed, or 0. */
bool follower_queue_read(struct follower_queue *q, const char *name,
                         const struct follower_message *ask, struct buf *body,
                         struct follower_message *answer,
                         uint64_t *confirmed_us);
/* Passes an ASK_PAGES to the owner. The range must be idle. */
void follower_queue_ask_range(struct follower_queue *q, const char *name,
                              const struct follower_message *ask);
/* Returns the range once the owner has read it, or NULL. It is idle then. */
const struct follower_range *follower_queue_collect_range(
    struct follower_queue *q);

#endif
