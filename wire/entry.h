/* Log entries: what the groups order and every node's state machine reads.
 *
 * msgpack: [kind, version, fields...]; FORMATS.md has the layout. The
 * pages of a transaction: wire/entry_page.h. */
#ifndef WIRE_ENTRY_H
#define WIRE_ENTRY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/limits.h"
#include "wire/catalog.h"
#include "wire/entry_move.h"
#include "wire/entry_page.h"
#include "wire/epoch.h"
#include "wire/follower_token.h"
#include "wire/ids.h"
#include "wire/member.h"
#include "wire/name_reservation.h"
#include "wire/role_move.h"
#include "wire/singleton.h"

#define ENTRY_VERSION 1
/* In this version, a stamp (wire/epoch.h) precedes the fields of version 1. */
#define ENTRY_VERSION_STAMPED 2

enum entry_kind {
    ENTRY_CLUSTER = 1, /* the cluster's id and shard count; group 0 only */
    ENTRY_ENROLL,      /* a database joins the group */
    ENTRY_HOLDS,       /* a node holds the content of a database */
    ENTRY_PART,        /* pages of a large transaction, before its ENTRY_TXN */
    ENTRY_TXN,         /* a transaction: compare-and-swap on the position */
    ENTRY_MEMBERS,     /* who belongs to the cluster; group 0 only */
    ENTRY_DROP,        /* a database leaves the cluster */
    ENTRY_MOVE,        /* it gets another name or begins to go elsewhere */
    ENTRY_HELD,        /* a node's file has what is to go */
    ENTRY_ADOPT,       /* its new group takes it or refuses */
    ENTRY_MOVED,       /* its old group lets it go, or goes on with it */
    ENTRY_SHARDS,      /* there are to be more groups */
    ENTRY_FEATURES,    /* all members support these features */
    ENTRY_CHANGE,      /* a catalog change with its token and base */
    ENTRY_SINGLETON,   /* a change of a database's singleton role */
    ENTRY_EPOCH,       /* the shard rejects all earlier stamps from here on */
    ENTRY_REPLACE_HOLDER,  /* ENTRY_HOLDS for a full list of holders */
    ENTRY_FOLLOWER_TOKEN,  /* a token is added or revoked; group 0 only */
    ENTRY_ROLE_MOVE,       /* a role has moved to another host; group 0 only */
    ENTRY_NAME_RESERVATION /* a path is reserved or released; group 0 only */
};

/* An ENTRY_TXN with `large` is stored with this kind, which 1.3.0 refuses. */
#define ENTRY_KIND_LARGE_TXN (ENTRY_NAME_RESERVATION + 1)
#define ENTRY_KIND_MAX ENTRY_KIND_LARGE_TXN

static inline bool entry_kind_has_stamps(uint64_t kind)
{
    return kind == ENTRY_TXN || kind == ENTRY_KIND_LARGE_TXN ||
           kind == ENTRY_CHANGE;
}

enum members_action {
    MEMBERS_FOUND = 1, /* the first ones, all at once */
    MEMBERS_SET,       /* one joins, or has another address or role */
    MEMBERS_LEAVE,     /* one is to be taken out of all groups */
    MEMBERS_LEFT,      /* `group` has taken one out */
    MEMBERS_ALONE      /* one is all there is (marmot recover) */
};

/* As the `group` of MEMBERS_LEAVE: the remaining voters are all that the
 * cluster should have. */
#define MEMBERS_NO_VACANCY 1u

struct entry_cluster {
    struct uuid cluster;
    uint32_t shards;
};

struct entry_enroll {
    char name[DB_NAME_MAX + 1];
    struct uuid db;
    uint64_t node;      /* who has the content */
    uint32_t page_size; /* bytes; 0: an empty database, the first transaction
                           brings page size and pages */
    uint32_t pages;
    uint64_t checksum;
    struct file_access access; /* Only ENTRY_CHANGE carries it. */
};

struct entry_holds {
    struct uuid db;
    uint64_t node;
    uint64_t former; /* ENTRY_REPLACE_HOLDER removes this holder; otherwise 0 */
};

struct entry_txn {
    struct uuid db;
    struct position base;
    struct token token;
    uint32_t db_pages; /* size after the transaction; 0 in a part */
    uint32_t parts;    /* ENTRY_TXN: how many ENTRY_PARTs came before */
    uint32_t number;   /* ENTRY_PART: 0, 1, ... ; otherwise 0 */
    uint64_t checksum; /* of the whole database afterwards; 0 in a part */
    struct entry_pages pages;
    /* A large ENTRY_TXN has no pages and no parts in the log. This describes
     * those of its parts file. `parts` is 0 in all other entries. */
    struct entry_large {
        uint32_t parts, pages;
        const uint8_t *ranges; /* It is borrowed; see wire/page_ranges.h. */
        size_t ranges_len;
    } large;
};

struct entry_members {
    enum members_action action;
    uint32_t group;     /* MEMBERS_LEFT, or MEMBERS_NO_VACANCY */
    uint32_t n;         /* members in the list; MEMBERS_LEAVE and MEMBERS_LEFT
                           look at the id only */
    struct unpack list; /* decoder: for member_unpack, n times */
};

struct entry {
    enum entry_kind kind;
    uint64_t stamp; /* The epoch that the proposer saw, or 0. */
    union {
        struct entry_cluster cluster;
        struct entry_enroll enroll;
        struct entry_holds holds; /* also ENTRY_DROP, ENTRY_REPLACE_HOLDER */
        struct entry_txn txn;     /* ENTRY_TXN and ENTRY_PART */
        struct entry_members members;
        struct entry_move move; /* from ENTRY_MOVE to ENTRY_MOVED */
        struct entry_shards shards;
        struct entry_change change;
        struct entry_singleton singleton;
        struct entry_epoch epoch;
        struct entry_follower_token follower_token;
        struct role_move role_move;
        struct name_reservation name_reservation;
        uint64_t features; /* FEATURE_* of wire/features.h */
    };
};

/* The encoders append to `out`. They return 0, out->err, or what entry_decode
 * would say of such an entry, which then stays in out->err too. */
int entry_encode_cluster(const struct entry_cluster *e, struct buf *out);
/* With `former`, the kind is ENTRY_REPLACE_HOLDER. */
int entry_encode_holds(const struct entry_holds *e, struct buf *out);
/* ENTRY_DROP has the same fields: `node` is who was asked to, and says in its
 * highest bit that another database of that name follows. */
#define DROP_MADE_ANEW (1ull << 63)

int entry_encode_features(uint64_t features, struct buf *out);

/* e->n members; e->list is not used. */
int entry_encode_members(const struct entry_members *e,
                         const struct member_info *members, struct buf *out);

/* `kind` is ENTRY_TXN or ENTRY_PART; pages: `count` numbers (host order) and
 * as many images one after the other. e->pages.packed is not used. A part may
 * have any token, also none (images travel so); a transaction may have no pages
 * and then no page size. */
int entry_encode_txn(enum entry_kind kind, const struct entry_txn *e,
                     const uint32_t *numbers, const uint8_t *images,
                     struct buf *out);

/* Everything is checked, also that no page comes twice, each page's number,
 * length and encoding: an entry that decodes can be applied, except that what
 * is inside lz4 blocks shows in entry_page_unpack. Borrowed from `bytes`.
 * Returns 0, ERR_CORRUPT, ERR_TOO_BIG or ERR_VERSION. */
int entry_decode(const void *bytes, size_t len, struct entry *e);

/* Returns the kind of an encoded entry without checking the rest, or 0. */
unsigned entry_kind_of(const void *bytes, size_t len);

#endif
