/* The messages between a follower and its source. FORMATS.md has the layout.
 *
 * After the follower's HELLO, the source sends one ordered *feed* for all
 * databases of the token:
 *
 *   LIST, RECORD..., LISTED, and then any sequence of ENTRY, RECORD and GONE
 *
 * A new LIST can begin at any time. The follower also sends requests, whose
 * answers take their place in the feed:
 *
 *   ASK        ->  CONFIRMED
 *   ASK_PAGES  ->  PAGES... or NO_PAGES
 *
 * Pure. */
#ifndef FOLLOW_MESSAGE_H
#define FOLLOW_MESSAGE_H

#include "base/buf.h"
#include "follow/record.h"
#include "wire/node_message.h"

/* One HELLO lists at most this many databases. */
#define FOLLOWER_HELLO_STATES 1024u

enum follower_message_type : uint8_t {
    /* The body is an array of struct follower_state. `flag` marks the last. */
    FOLLOWER_HELLO = 1,
    /* Asks for a confirmation of `number`, a time on the follower's clock.
     * `flag` says that somebody waits for it. */
    FOLLOWER_ASK,
    /* `image` is as in MESSAGE_IMAGE_MORE. Its txid is the oldest one that the
     * pages may come from. */
    FOLLOWER_ASK_PAGES,
    /* Cancels the requests that have the id of `image`. */
    FOLLOWER_END_PAGES,

    /* The records of all databases follow. `id` is the cluster's. */
    FOLLOWER_LIST,
    /* A database is new, or has changed other than by the preceding entries. */
    FOLLOWER_RECORD,
    /* The token has no database that the list has not named. */
    FOLLOWER_LISTED,
    /* The body is an accepted ENTRY_PART or ENTRY_TXN. */
    FOLLOWER_ENTRY,
    /* The database `id` has left the token. `flag` says that another database
     * is about to replace it. */
    FOLLOWER_GONE,
    /* The feed so far has all that the cluster had committed when the ASK with
     * this `number` arrived. `flag` says that the token has ended. */
    FOLLOWER_CONFIRMED,
    /* `image` is as in MESSAGE_IMAGE_PAGES, and also describes its snapshot.
     * The feed has reached that snapshot. */
    FOLLOWER_PAGES,
    /* The source has dropped the requests that have the id of `image`. */
    FOLLOWER_NO_PAGES,
    /* The body lists the members that serve followers, as -from does. */
    FOLLOWER_SOURCES,
    FOLLOWER_ALIVE,
    /* The source closes the connection. `number` is the follower_refusal. */
    FOLLOWER_REFUSED
};

enum follower_refusal : uint8_t {
    FOLLOWER_REVOKED = 1,
    FOLLOWER_SOURCE_FULL,
    FOLLOWER_NO_MAJORITY,
    FOLLOWER_BAD_REQUEST,
    /* This refusal alone has the layout of release 1.3.0, whose followers then
     * ask for the same version on both hosts. */
    FOLLOWER_TOO_OLD
};

/* The content that a follower has of one database. */
struct follower_state {
    struct uuid db;
    uint8_t checksum[sizeof(uint64_t)]; /* It is little-endian. */
};

/* The fields that a type does not use are 0. The pointers are borrowed. */
struct follower_message {
    enum follower_message_type type;
    bool flag;
    uint64_t number;
    struct uuid id;
    struct follower_record record;
    struct image_message image;
    const uint8_t *body;
    size_t len;
};

/* Appends to `out`. Returns 0 or out->err. */
int follower_message_encode(const struct follower_message *m, struct buf *out);
/* Also checks the entries in the message. Returns 0, ERR_CORRUPT, ERR_TOO_BIG,
 * or ERR_VERSION for a message of another protocol version. */
[[nodiscard]] int follower_message_decode(const void *bytes, size_t len,
                                          struct follower_message *m);

#endif
