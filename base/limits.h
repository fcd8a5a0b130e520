/* Every maximum of the product, and why it is what it is.
 *
 * Sizes that a peer, a session or a file gives are checked against these
 * before anything is allocated. */
#ifndef BASE_LIMITS_H
#define BASE_LIMITS_H

/* `make sim-short-histories` builds with SHORT_HISTORIES, so that every bounded
 * history overflows within one simulated run. */
#ifdef SHORT_HISTORIES
#define HISTORY_LENGTH(entries) 2u
#else
#define HISTORY_LENGTH(entries) (entries)
#endif

/* One packet between nodes. A proposal part is at most PART_BYTES_MAX of raw
 * pages plus one page, page numbers and msgpack overhead. */
#define PACKET_BYTES_MAX (4u << 20)

/* Raw page bytes in one part from a session, or in one log entry. */
#define PART_BYTES_MAX (1u << 20)

/* Raw page bytes that this release puts into one log entry. Later entries of
 * the shard wait for it, 0.3 s for each follower at 10 Mbit/s. With much less,
 * the largest transaction would exceed TXN_PARTS_MAX. */
#define ENTRY_PAGE_BYTES (384u << 10)

/* Pages that one request for an image may ask about, with a hash of 8 bytes
 * each: 256 KiB, and 64 requests for a database of 8 GiB that is the same. */
#define IMAGE_RANGE_PAGES_MAX 32768u

/* The same limit for a follower, which has many requests under way. */
#define FOLLOWER_RANGE_PAGES 1024u

/* Answers to one request for an image, of PART_BYTES_MAX each. The asker has as
 * many in memory twice: on their way, and being written. */
#define IMAGE_PARTS_MAX 4u
/* The slowest rate, in bytes a second: an answer of one page must not take
 * longer than the asker's patience. */
#define IMAGE_RATE_MIN 65536u

/* One message on a session's socket: a part, its page numbers, a header. */
#define SESSION_BYTES_MAX (2u << 20)

/* Raw page bytes that the event loop applies or decodes itself at once. */
#define LOOP_PAGE_BYTES_MAX (2u << 20)

/* At this length the WAL is checkpointed even while programs write. */
#define CHECKPOINT_DUE_FRAMES 3000u

/* A database remembers the tokens of this many recent transactions. */
#define TOKEN_RING HISTORY_LENGTH(64u)

/* Group commit. Transactions of a chain that the file lacks: fewer than
 * TOKEN_RING, so that the log can tell the outcome of each. */
#define CHAIN_LENGTH_MAX (TOKEN_RING * 3u / 4u)
/* A chain may have so many transactions although a checkpoint is due. */
#define CHAIN_TOTAL_MIN 512u
/* Pages that they have changed and the file lacks. Each writer is given all of
 * them: more would cost what the chain saves. */
#define CHAIN_PAGES_MAX 64u
#define CHAIN_BYTES_MAX (256u << 10)

/* A transaction is *large* above this many encoded bytes or parts. Its pages
 * then bypass the log (node/large/large.h), and only disk space limits it. */
#define LARGE_TXN_BYTES (8u << 20)
#define LARGE_TXN_PARTS 256u
/* This many parts hold more pages than SQLite's WAL can. */
#define LARGE_TXN_PARTS_MAX (1u << 26)

/* Raw page bytes of a transaction that is handled in memory: in the log while
 * some member lacks FEATURE_PARTS_FILES, and for change events. */
#define TXN_BYTES_MAX (1ull << 30)

/* Pages by which a transaction may let a database grow beyond those that it
 * brings: SQLite writes every page that it adds but the lock page. The node
 * keeps 8 bytes a page, so a size must be paid for with pages. */
#define TXN_UNWRITTEN_PAGES_MAX 1u

/* Of the logs of all groups in memory, where proposals are refused: a largest
 * transaction always fits into an empty one. Logs are shortened long before. */
#define LOG_BYTES_MAX (TXN_BYTES_MAX + (256ull << 20))

/* Parts of one transaction, from the two above, with room for small pages. */
#define TXN_PARTS_MAX 4096u

/* Entries in one AppendEntries message; the sender splits at AE_BYTES_MAX. */
#define AE_ENTRIES_MAX 4096u
#define AE_BYTES_MAX (128u << 10)

/* One snapshot of a group, which travels in one packet; and databases in a
 * group, so that they fit: 3 KB each at most. */
#define SNAPSHOT_BYTES_MAX (PACKET_BYTES_MAX - 65536u)
#define GROUP_DATABASES_MAX 1024u

/* Bytes queued to one peer before heartbeats-only; then the connection is
 * dropped, Raft sends again. */
#define PEER_QUEUE_BYTES_MAX (256u << 20)

/* How long a commit may take beyond the ordinary deadline, per millisecond and
 * bytes of page images: 4 MiB/s is a slow disk. The node counts from the last
 * part that reached the log. */
#define COMMIT_BYTES_PER_MS 4096u

/* The slowest supported link, 10 Mbit/s, as shared by four followers. A session
 * allows for this rate, so that it does not give up before its node does. */
#define SLOW_LINK_BYTES_PER_MS 256u

/* A path in the catalog, relative to -db-dir, with its terminator. */
#define CATALOG_PATH_BYTES 256
#define DB_NAME_MAX 128 /* bytes, [A-Za-z0-9._-]+ */
#define ADDRESS_MAX 256 /* host:port */
#define NODES_MAX 64    /* members of a cluster */
#ifndef SHARDS_MAX /* fewer let long runs of the simulation start nodes faster \
                    */
#define SHARDS_MAX 1024
#endif
#define DATABASES_MAX 65536 /* per node */
#define SESSIONS_MAX 4096   /* per node: one socket each */
#define MSGPACK_DEPTH_MAX 8 /* nesting in anything we decode */
#define EXEC_BYTES_MAX 4096 /* the command of -exec */
#define TEXT_MAX 4096       /* status and error texts to a session */

#endif
