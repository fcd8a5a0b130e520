/* The messages between a follower and its source. FORMATS.md has the layout.
 *
 * A follower has one request outstanding, and names the content of a database
 * by its checksum alone:
 *
 *   ASK_COMMITS  ->  COMMITS, LARGE_COMMIT or GAP
 *   ASK_PAGES    ->  PAGES
 *
 * HURRY, ALIVE and REFUSED can come at any time. Pure. */
#ifndef FOLLOW_MESSAGE_H
#define FOLLOW_MESSAGE_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/payload.h"

#define FOLLOWER_HEAD_BYTES 64u
#define FOLLOWER_ANSWER_BYTES_MAX (1u << 20)
#define FOLLOWER_BODY_BYTES_MAX \
    (FOLLOWER_ANSWER_BYTES_MAX - FOLLOWER_HEAD_BYTES)
/* One ASK_PAGES compares this many pages. */
#define FOLLOWER_RANGE_PAGES 4096u
/* One bit of a LARGE_COMMIT stands for this many pages. */
#define FOLLOWER_BLOCK_PAGES 1024u
#define FOLLOWER_UNCONFIRMED INT64_MIN

enum follower_message_type {
    /* Asks for the commits after the checksum `after`, up to `state.checksum`.
     * If that is 0, it asks for the newest, and waits up to 1 s for one. */
    FOLLOWER_ASK_COMMITS = 1,
    /* Asks for the pages from `first` on that differ from the hashes in the
     * body. Missing hashes count as 0, which matches no page. */
    FOLLOWER_ASK_PAGES,
    /* Asks the source to confirm now, and then to end the wait for commits.
     * If no request waits, it only shows that the follower is alive. */
    FOLLOWER_HURRY,
    /* The body has the entries that lead to `state`, and may be empty. */
    FOLLOWER_COMMITS,
    /* One commit that leads to `state` is too large for an answer. The body is
     * a bitmap of the blocks in which it has changed pages. */
    FOLLOWER_LARGE_COMMIT,
    /* The source does not have those commits. */
    FOLLOWER_GAP,
    /* The body is empty, or an ENTRY_PART with the pages of `state` that differ
     * among the `count` pages from `first` on. */
    FOLLOWER_PAGES,
    /* The request is still arriving, or waiting for its turn. */
    FOLLOWER_ALIVE,
    /* The source closes the connection because of `refusal`. */
    FOLLOWER_REFUSED
};

enum follower_refusal {
    FOLLOWER_REVOKED = 1,
    FOLLOWER_SOURCE_FULL,
    FOLLOWER_NO_DATABASE,
    FOLLOWER_NO_MAJORITY,
    FOLLOWER_UNREADABLE,
    FOLLOWER_BAD_REQUEST,
    FOLLOWER_ENDED /* The tenure of the token is over. */
};

/* One committed state of a database. There is none if `pages` is 0. */
struct follower_state {
    /* It changes when the name gets another database, or the cluster is
     * recovered. Within one lineage, each state follows from those before. */
    uint64_t lineage;
    uint64_t txid, checksum;
    uint32_t page_size, pages;
    /* The tenure of the name (wire/tenure.h), also if `pages` is 0. No message
     * carries it, so a relay's states and its token have TENURE_INITIAL. */
    uint64_t tenure;
};

/* The fields that a type does not use are 0. */
struct follower_message {
    enum follower_message_type type;
    enum follower_refusal refusal;
    struct follower_state state;
    uint64_t after;
    uint32_t first;
    union {
        uint32_t count;
        /* In a request: the follower's version_release(), or 0 for 1.3.0. */
        uint32_t release;
    };
    /* COMMITS: `state` has all that the cluster had committed this long after
     * the request arrived. It can be negative, or FOLLOWER_UNCONFIRMED. */
    int64_t confirmed_us;
    const uint8_t *body; /* It is borrowed. */
    size_t len;
};

/* Appends to `out`. Returns 0 or out->err. */
int follower_message_encode(const struct follower_message *m, struct buf *out);
/* Also checks the entries in the body. Returns 0, ERR_CORRUPT, ERR_TOO_BIG or
 * ERR_VERSION. */
int follower_message_decode(const void *bytes, size_t len,
                            struct follower_message *m);

/* Appends a log entry to the body of a COMMITS. Errors stay in body->err. */
void follower_body_add_entry(struct buf *body, struct piece entry);
/* Returns the entry at *offset of a valid COMMITS, and advances the offset.
 * Returns false at the end. */
bool follower_body_next_entry(const struct follower_message *m, size_t *offset,
                              struct piece *entry);
/* Adds the pages of a valid ENTRY_PART or ENTRY_TXN to the body of a
 * LARGE_COMMIT. Errors stay in body->err. */
void follower_body_add_blocks(struct buf *body, struct piece entry);
bool follower_body_has_page(const struct follower_message *m, uint32_t number);

#endif
