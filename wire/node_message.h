/* Packets between nodes that are opaque to consensus/: leases and images.
 *
 * Little-endian fixed layouts (docs/FORMATS.md). Pure. */
#ifndef WIRE_NODE_MESSAGE_H
#define WIRE_NODE_MESSAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "wire/ids.h"
#include "wire/packet.h"

/* Every kind is in use. A new message is a subtype of MESSAGE_EXTENSION. */
enum message_kind {
    MESSAGE_LEASE_ASK = 32,      /* to the leader: I want to write */
    MESSAGE_LEASE_GRANT = 33,    /* from the leader */
    MESSAGE_LEASE_RECALL = 34,   /* from the leader: somebody else asks */
    MESSAGE_LEASE_RELEASE = 35,  /* to the leader */
    MESSAGE_IMAGE_ASK = 36,      /* give me the database */
    MESSAGE_IMAGE_BEGIN = 37,    /* what follows on request */
    MESSAGE_IMAGE_NO = 38,       /* not from me */
    MESSAGE_IMAGE_MORE = 39,     /* which of these pages are others? */
    MESSAGE_IMAGE_PAGES = 40,    /* those, as an ENTRY_PART */
    MESSAGE_IMAGE_END = 41,      /* the reader may be closed */
    MESSAGE_LEASE_PROBE = 42,    /* from the leader: do I lead? */
    MESSAGE_LEASE_ALIVE = 43,    /* to the leader: you do, in this term */
    MESSAGE_LEASE_TAKE = 44,     /* to the leader of before: what is held? */
    MESSAGE_LEASE_TABLE = 45,    /* from it: this, and I grant no more */
    MESSAGE_READ_ASK = 46,       /* to the leader: how far is your log? */
    MESSAGE_READ_INDEX = 47,     /* from it: so far, and I lead since then */
    MESSAGE_VISIBLE = 48,        /* wire/visible.h */
    MESSAGE_ARCHIVED = 49,       /* wire/archived.h */
    MESSAGE_REPORT_CHANGES = 50, /* wire/report_list.h */
    MESSAGE_REPORT_ASK = 51,     /* Its byte is the kind of list to send. */
    MESSAGE_OUTCOME = 52,        /* wire/outcome.h */
    MESSAGE_DURABLE = 53,        /* wire/durable.h */
    MESSAGE_EXTENSION = 54,      /* wire/extension.h */
    MESSAGE_FILE_NAME = 55,      /* node/directory/folder_peers.h */
    MESSAGE_PREFER = 56,         /* leadership was moved by hand */
    MESSAGE_VERIFY_ASK = 57,     /* wire/verify.h */
    MESSAGE_VERIFY_ANSWER = 58,
    MESSAGE_COPIES = 59,       /* wire/copies.h */
    MESSAGE_VERSION = 60,      /* of the program that the node runs */
    MESSAGE_PUBLISHERS = 61,   /* wire/publishers.h */
    MESSAGE_MEMBERS = 62,      /* who belongs to the cluster, */
    MESSAGE_MEMBERS_ONCE = 63, /* or did when the sender knew last */
};

/* MESSAGE_VERSION is a text of up to VERSION_MAX printable characters.
 *
 * MESSAGE_MEMBERS and MESSAGE_MEMBERS_ONCE are a join_answer of wire/member.h;
 * without one it is a question.
 */

/* The lease packets; node/cluster/leases.c says who sends what when. What a
 * kind has no use for is 0. A TABLE is one of these with the term, then one for
 * each lease that is held. Times are microseconds of the clock of whoever sends
 * a request; the answer brings them back. */
struct lease_message {
    struct uuid db;
    uint64_t epoch; /* counts grants, over all leaders; 0 in a first ask */
    /* GRANT: the leader's last log index. ASK: a number that stays the same
     * until the node releases the lease or restarts. PROBE: 1 asks for a
     * report (replication/lease/promises.h). */
    uint64_t index;
    uint64_t term;  /* of the leader; TAKE: of the new one */
    uint64_t stamp; /* when it was asked or probed */
    /* GRANT: valid so long after `stamp`; TABLE: from now on. ALIVE: 0, or 1
     * more than the time for which the sender's earlier promises last. */
    uint64_t us;
    union {
        uint64_t node; /* TABLE: who holds it */
        /* GRANT, RELEASE: not 0 if an earlier transaction can still commit
         * (replication/lease/handover.h). Above DOUBT_UNBOUNDED, none can once
         * the database is at txid `in_doubt` - 1. A TABLE carries this in
         * `index`. */
        uint64_t in_doubt;
    };
};

#define DOUBT_UNBOUNDED 1u

#define MESSAGE_LEASE_BYTES 64u

/* The image packets; `id` is the asker's, random, and names the transfer. */
struct image_message {
    struct uuid db;
    uint64_t id;
    /* MESSAGE_IMAGE_BEGIN: */
    struct position position;
    uint64_t checksum;
    uint32_t page_size;
    uint32_t pages; /* MESSAGE_IMAGE_MORE: the limit for one answer, or 0. */
    /* MESSAGE_IMAGE_MORE: the pages asked about; PAGES: those answered. 0 of
     * them: nothing but a sign of life. */
    uint32_t first, count;
    /* Borrowed. MESSAGE_IMAGE_PAGES: an encoded ENTRY_PART, empty when no page
     * differs. MESSAGE_IMAGE_MORE: the hashes of the pages that the asker has,
     * u64 each, 0 where it has none; empty: it has none of all. */
    const uint8_t *part;
    size_t part_len;
};

/* MESSAGE_PREFER, of the packet's group: who is to lead it (0: whoever would
 * without), for good or until that one is back. */
struct prefer_message {
    uint64_t node;
    uint32_t stand_in; /* 0 or 1 */
};

int prefer_message_encode(const struct prefer_message *p, struct buf *out);
int prefer_message_decode(const void *bytes, size_t len,
                          struct prefer_message *p);

int lease_message_encode(const struct lease_message *l, struct buf *out);
/* Exactly one. */
int lease_message_decode(const void *bytes, size_t len,
                         struct lease_message *l);
int image_message_encode(const struct image_message *m, struct buf *out);
int image_message_decode(const void *bytes, size_t len,
                         struct image_message *m);

/* Is a MESSAGE_IMAGE_MORE's range one that can be, and are there as many hashes
 * as pages, or none? */
bool image_message_range_valid(const struct image_message *m);

#endif
