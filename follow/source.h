/* Decides what a source sends to its followers. It has no thread, socket or
 * timer, and knows the node only through the queue (queue.h).
 *
 * A *link* is the connection of one follower that has proved its token. The
 * caller embeds it, and keeps it until env.close() or
 * follower_source_remove(). */
#ifndef FOLLOW_SOURCE_H
#define FOLLOW_SOURCE_H

#include "follow/history.h"

#define FOLLOWER_LINKS_MAX 1000u
/* Messages that are not sent yet share this much memory. */
#define FOLLOWER_UNSENT_BYTES_MAX (64u << 20)
/* A link may have this many requests for pages. */
#define FOLLOWER_RANGES_MAX 256u
/* A source stops serving when its last confirmation is this old. */
#define FOLLOWER_CONFIRM_US_MAX 4000000u
/* A link ends after this long without a byte from the follower. */
#define FOLLOWER_STALL_US 15000000u

/* An ASK, and the time of its arrival. There is none if that is 0. */
struct follower_question {
    uint64_t number, came_us;
};

struct follower_link {
    struct list link;
    struct follower_token token;
    uint64_t admitted_us;
    uint64_t spoke_us; /* The last message was sent then. */
    /* The result of env.received_bytes(), and when it last changed. */
    uint64_t received_bytes, heard_us;
    size_t step_bytes; /* The current step has sent this much. */

    /* The feed (source_feed.c). */
    enum : uint8_t { LINK_GREETING, LINK_UNLISTED, LINK_LISTED } state;
    struct buf hello;  /* It has the follower's states until the list. */
    struct buf replay; /* The numbers of the items that precede the cursor. */
    size_t replayed;   /* This many of those have been sent. */
    uint64_t cursor;   /* The number of the next item. */
    bool has_sources;  /* The follower knows the present addresses. */

    /* Confirmations. An answer waits until the cursor has reached `after`. */
    struct follower_question oldest, newest;
    uint64_t urgent_us; /* The last urgent question arrived then. */
    struct {
        bool is_due;
        uint64_t number, after;
    } answer;

    /* Pages (source_pages.c). */
    struct list ranges;
    unsigned n_ranges;
    struct follower_range *read; /* It waits for the cursor, or is NULL. */
    uint64_t read_after;
    uint64_t busy_us, retry_us; /* The owner has been busy since the first. */
};

/* None of these may call the source. */
struct follower_source_env {
    void *data;
    uint64_t (*now_us)(void *data);
    void (*send)(struct follower_link *link, const struct follower_message *m);
    /* Returns the bytes that the link's socket has not accepted yet. */
    size_t (*unsent_bytes)(const struct follower_link *link);
    /* Returns how many bytes have arrived, also of an incomplete message. */
    uint64_t (*received_bytes)(const struct follower_link *link);
    /* The source has removed the link. */
    void (*close)(struct follower_link *link);
};

struct follower_source {
    struct follower_source_env env;
    struct follower_queue *queue;
    struct follower_history history;
    struct follower_tokens tokens;
    struct follower_cluster cluster;
    uint64_t confirmed_us, wanted_us;
    struct list links; /* The one that has waited longest for pages is first. */
    unsigned count, count_max;
    /* The owner has this range. Its link is NULL if nobody wants it now. */
    struct follower_range *reading;
    struct follower_link *reader;
    size_t unsent_bytes; /* It is valid during a step. */
};

void follower_source_init(struct follower_source *s,
                          const struct follower_source_env *env,
                          struct follower_queue *queue, unsigned count_max);
/* Closes all links. The owner must not use its range any more. */
void follower_source_close(struct follower_source *s);

/* Returns NULL unless the token is live, as far as the owner has said. */
const struct follower_token *follower_source_token(struct follower_source *s,
                                                   uint64_t id);
/* Adds a link. Returns false if the source has refused and closed it. */
bool follower_source_admit(struct follower_source *s,
                           struct follower_link *link, uint64_t token_id);
/* Records a message for the next step. An invalid one closes the link. */
void follower_source_receive(struct follower_source *s,
                             struct follower_link *link, const void *bytes,
                             size_t len);
/* Call this when the connection is lost. */
void follower_source_remove(struct follower_source *s,
                            struct follower_link *link);

/* Sends all that is due. Call it after a message, after a wake by the queue,
 * when a socket has accepted the rest of a message, and after the microseconds
 * that it returns, which are 0 without links. */
uint64_t follower_source_step(struct follower_source *s);

#endif
