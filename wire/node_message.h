/* Packets between nodes that are opaque to consensus/: leases and images.
 *
 * Little-endian fixed layouts (docs/internals/FORMATS.md). Pure. */
#ifndef WIRE_NODE_MESSAGE_H
#define WIRE_NODE_MESSAGE_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/ids.h"
#include "wire/packet.h"

/* Kind 49 is retired. A new message is a subtype of MESSAGE_EXTENSION. */
enum message_kind : uint8_t {
    MESSAGE_LEASE_ASK = 32,      /* Asks the leader for the lease. */
    MESSAGE_LEASE_GRANT = 33,    /* The leader grants the lease. */
    MESSAGE_LEASE_RECALL = 34,   /* The leader needs it for another node. */
    MESSAGE_LEASE_RELEASE = 35,  /* Returns the lease to the leader. */
    MESSAGE_IMAGE_ASK = 36,      /* Requests a full copy of a database. */
    MESSAGE_IMAGE_BEGIN = 37,    /* Describes the copy on offer. */
    MESSAGE_IMAGE_NO = 38,       /* The sender cannot supply a copy. */
    MESSAGE_IMAGE_MORE = 39,     /* Requests the differing pages of a range. */
    MESSAGE_IMAGE_PAGES = 40,    /* Has those pages, as an ENTRY_PART. */
    MESSAGE_IMAGE_END = 41,      /* The source may close its reader. */
    MESSAGE_LEASE_PROBE = 42,    /* The leader checks that it still leads. */
    MESSAGE_LEASE_ALIVE = 43,    /* Confirms the leader for this term. */
    MESSAGE_LEASE_TAKE = 44,     /* Asks the previous leader for its leases. */
    MESSAGE_LEASE_TABLE = 45,    /* Lists them; the sender grants no more. */
    MESSAGE_READ_ASK = 46,       /* Asks the leader for its log index. */
    MESSAGE_READ_INDEX = 47,     /* Has that index, and confirms leadership. */
    MESSAGE_VISIBLE = 48,        /* wire/visible.h */
    MESSAGE_REPORT_CHANGES = 50, /* wire/report_list.h */
    MESSAGE_REPORT_ASK = 51,     /* Its byte is the kind of list to send. */
    MESSAGE_OUTCOME = 52,        /* wire/outcome.h */
    MESSAGE_DURABLE = 53,        /* wire/durable.h */
    MESSAGE_EXTENSION = 54,      /* wire/extension.h */
    MESSAGE_FILE_NAME = 55,      /* node/directory/folder_peers.h */
    MESSAGE_PREFER = 56,         /* Leadership was moved manually. */
    MESSAGE_VERIFY_ASK = 57,     /* wire/verify.h */
    MESSAGE_VERIFY_ANSWER = 58,
    MESSAGE_COPIES = 59,       /* wire/copies.h */
    MESSAGE_VERSION = 60,      /* Has the sender's software version. */
    MESSAGE_PUBLISHERS = 61,   /* wire/publishers.h */
    MESSAGE_MEMBERS = 62,      /* Lists the current members. */
    MESSAGE_MEMBERS_ONCE = 63, /* Lists the members as last known. */
};

/* MESSAGE_VERSION is a text of up to VERSION_MAX printable characters.
 *
 * MESSAGE_MEMBERS and MESSAGE_MEMBERS_ONCE are a join_answer of wire/member.h;
 * without that payload, the message requests the list. */

/* The lease packets; node/cluster/leases.c describes the protocol. Fields that
 * a kind does not use are 0. A TABLE is one such struct with the term, followed
 * by one for each held lease. Times are microseconds on the requester's clock,
 * and the answer echoes them. */
struct lease_message {
    struct uuid db;
    uint64_t epoch; /* counts grants, over all leaders; 0 in a first ask */
    /* GRANT: the leader's last log index. ASK: a number that stays the same
     * until the node releases the lease or restarts. PROBE: 1 asks for a
     * report (replication/lease/promises.h). */
    uint64_t index;
    uint64_t term;  /* The leader's term; in TAKE, the new leader's. */
    uint64_t stamp; /* When the ASK or PROBE was sent. */
    /* GRANT: the lease lasts this long after `stamp`; TABLE: from now on.
     * ALIVE: 0, or 1 more than the time for which the sender's earlier promises
     * last. PROBE: the leader relies on the answer for this long after `stamp`,
     * or for a full lease if this is 0. */
    uint64_t us;
    union {
        uint64_t node; /* TABLE: the holder of the lease. */
        /* GRANT, RELEASE: not 0 if an earlier transaction can still commit
         * (replication/lease/handover.h). Above DOUBT_UNBOUNDED, none can once
         * the database is at txid `in_doubt` - 1. A TABLE carries this in
         * `index`. */
        uint64_t in_doubt;
    };
};

#define DOUBT_UNBOUNDED 1u

#define MESSAGE_LEASE_BYTES 64u

/* The packets that transfer a full copy. The requester chooses a random `id`
 * for the transfer. */
struct image_message {
    struct uuid db;
    uint64_t id;
    /* MESSAGE_IMAGE_BEGIN: */
    struct position position;
    uint64_t checksum;
    uint32_t page_size;
    uint32_t pages; /* MESSAGE_IMAGE_MORE: the limit for one answer, or 0. */
    /* The range of pages that MESSAGE_IMAGE_MORE requests or
     * MESSAGE_IMAGE_PAGES answers. A message with a count of 0 is a
     * keepalive. */
    uint32_t first, count;
    /* Borrowed. MESSAGE_IMAGE_PAGES: an encoded ENTRY_PART, empty when no page
     * differs. MESSAGE_IMAGE_MORE: the hashes of the pages that the requester
     * has, u64 each, with 0 for a missing page; empty if all are missing. */
    const uint8_t *part;
    size_t part_len;
};

/* MESSAGE_PREFER names the node that should lead the packet's shard; 0 selects
 * the default leader. The choice is permanent or, with `stand_in`, lasts until
 * the usual leader is back. */
struct prefer_message {
    uint64_t node;
    uint32_t stand_in; /* 0 or 1 */
};

int prefer_message_encode(const struct prefer_message *p, struct buf *out);
int prefer_message_decode(const void *bytes, size_t len,
                          struct prefer_message *p);

int lease_message_encode(const struct lease_message *l, struct buf *out);
/* The bytes must hold exactly one message. */
int lease_message_decode(const void *bytes, size_t len,
                         struct lease_message *l);
int image_message_encode(const struct image_message *m, struct buf *out);
int image_message_decode(const void *bytes, size_t len,
                         struct image_message *m);

/* Returns true if a MESSAGE_IMAGE_MORE has a valid range, and either one hash
 * per page or no hashes. */
bool image_message_range_valid(const struct image_message *m);

#endif
