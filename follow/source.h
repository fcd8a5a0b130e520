/* Decides what a source tells its followers, and when. It reads the queue
 * (queue.h), and takes its clock and its network as functions.
 *
 * A *link* is the connection of one follower that has proved its token. The
 * caller embeds it, and keeps it until `close` or follower_source_remove(). */
#ifndef FOLLOW_SOURCE_H
#define FOLLOW_SOURCE_H

#include "follow/queue.h"

#define FOLLOWER_LINKS_MAX 1000u
/* Answers that are not sent yet share this much memory. */
#define FOLLOWER_UNSENT_BYTES_MAX (64u << 20)
/* A source stops serving when its last confirmation is this old. */
#define FOLLOWER_CONFIRM_US_MAX 4000000u
/* A link ends after this long without a new message to the follower, and
 * without a byte from it. */
#define FOLLOWER_STALL_US 15000000u

struct follower_link {
    struct list link;
    uint64_t token_id, tokens_version; /* The token was live in that version. */
    char database[DB_NAME_MAX + 1];
    uint64_t tenure; /* Of the token. */
    uint64_t admitted_us;
    uint64_t floor_us; /* No answer precedes a confirmation of this time. */
    uint64_t hurry_us; /* A confirmation of this time ends the wait, or 0. */
    uint64_t spoke_us; /* The last message was sent then. */
    /* The result of env.received_bytes(), and when it last changed. */
    uint64_t received_bytes, heard_us;
    bool is_waiting; /* The next two fields describe a request. */
    uint64_t asked_us;
    struct follower_message request; /* The link owns its body. */
};

/* None of these may call the source. */
struct follower_source_env {
    void *data;
    uint64_t (*now_us)(void *data);
    void (*send)(struct follower_link *link, const struct follower_message *m);
    /* Returns the bytes of memory that unsent messages of the link take. */
    size_t (*unsent_bytes)(const struct follower_link *link);
    /* Returns how many bytes have arrived, also of an incomplete message. */
    uint64_t (*received_bytes)(const struct follower_link *link);
    /* The source has removed the link. */
    void (*close)(struct follower_link *link);
};

struct follower_source {
    struct follower_source_env env;
    struct follower_queue *queue;
    struct list links; /* The one that has waited longest is first. */
    unsigned count, count_max;
    bool is_reading; /* The owner has the range. */
    /* The link that gets the range. It is NULL if that link has gone. */
    struct follower_link *reader;
    size_t unsent_bytes; /* It is valid during a step. */
    struct buf body;
};

void follower_source_init(struct follower_source *s,
                          const struct follower_source_env *env,
                          struct follower_queue *queue, unsigned count_max);
/* Closes all links. */
void follower_source_close(struct follower_source *s);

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
 * and after the microseconds that it returns, which are 0 without links. */
uint64_t follower_source_step(struct follower_source *s);

#endif
