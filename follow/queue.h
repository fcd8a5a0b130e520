/* All that two threads share to serve followers.
 *
 * The *owner* is the loop of a node. It pushes *items*, at a cost that does not
 * depend on the number of followers. The *source* (source.h) takes them in
 * order on another thread. In return, it asks for confirmations and pages. */
#ifndef FOLLOW_QUEUE_H
#define FOLLOW_QUEUE_H

#include <pthread.h>

#include "base/list.h"
#include "follow/message.h"
#include "follow/token_text.h"

/* The queue holds this much, and so does the source's history. */
#define FOLLOWER_QUEUE_BYTES (16u << 20)

enum follower_item_kind : uint8_t {
    /* The body is an entry of `db`. `flag` marks the last one of a commit,
     * which leads to `after`. */
    ITEM_ENTRY,
    ITEM_RECORD, /* The body is a struct follower_record. */
    ITEM_GONE,   /* `db` has no record now. `flag` is as in FOLLOWER_GONE. */
    /* The earlier items have all that was committed before `moment_us`. */
    ITEM_CONFIRMED,
    ITEM_TOKENS,  /* The body is an array of all live tokens. */
    ITEM_CLUSTER, /* The body is a struct follower_cluster. */
    ITEM_RANGE    /* The owner returns the range that it has taken. */
};

struct follower_item {
    struct list link;
    enum follower_item_kind kind;
    bool flag;
    struct uuid db;
    struct follower_version after;
    uint64_t moment_us;

    /* history.c owns these fields. */
    uint64_t number;
    unsigned references;
    bool begins_commit; /* The commit continues `before`. */
    struct follower_version before;
    /* The database had this ITEM_RECORD before the item; or NULL. */
    struct follower_item *record;

    size_t len;
    alignas(uint64_t) uint8_t body[];
};

struct follower_cluster {
    struct uuid id;
    char sources[FOLLOWER_SOURCES_TEXT_BYTES]; /* It is "" on a relay. */
};

/* One ASK_PAGES, or what is left of it. */
struct follower_range {
    struct list link;
    struct image_message ask; /* Its part points into `hashes`. */
    /* The owner sets these. ERR_BUSY means that a later attempt may succeed. */
    int rv;
    struct image_message answer; /* Its part is in `pages`. */
    struct buf pages;
    uint8_t hashes[];
};

/* These may be called on either thread, and must not block. */
struct follower_wakes {
    void *data;
    void (*owner)(void *data);
    void (*source)(void *data);
};

struct follower_queue {
    struct follower_wakes wakes;
    pthread_mutex_t mutex; /* It guards the remaining fields. */
    struct list items;
    size_t bytes;
    bool is_watched; /* The next entry wakes the source. */
    uint64_t wanted_us;
    struct follower_range *asked;
};

void follower_queue_init(struct follower_queue *q,
                         const struct follower_wakes *wakes);
void follower_queue_close(struct follower_queue *q);

/* ---- for the owner ---- */

/* Returns true if entries of this size may be pushed. */
bool follower_queue_has_space(struct follower_queue *q, size_t bytes);
/* Pushes a copy of `item`, with a copy of the `item->len` bytes at `body`. */
void follower_queue_push(struct follower_queue *q,
                         const struct follower_item *item, const void *body);
/* Returns the latest time whose confirmation the source has asked for. */
uint64_t follower_queue_wanted(struct follower_queue *q);
/* Returns the range that the source has asked for, or NULL. The owner borrows
 * it until ITEM_RANGE. */
struct follower_range *follower_queue_take_range(struct follower_queue *q);

/* ---- for the source ---- */

/* Moves all items to `out`. Unless `watches` is set, the next few entries do
 * not wake the source. */
void follower_queue_take(struct follower_queue *q, bool watches,
                         struct list *out);
void follower_queue_want(struct follower_queue *q, uint64_t moment_us);
/* The owner must have returned the previous range. */
void follower_queue_ask_range(struct follower_queue *q,
                              struct follower_range *range);

#endif
