/* Sends log entries, proposals and full copies so that other messages do not
 * wait behind them.
 *
 * Such a packet belongs to a *stream*, whose packets stay in order. A large
 * packet waits in the peer's queue, and leaves in fragments as the window
 * allows (window.h). *Marks* follow the data, and their echoes show what has
 * arrived and how long it took. A small packet overtakes the queue unless its
 * own stream waits there. Messages outside any stream go straight to the
 * transport.
 *
 * As in the transport, packets are lost when the connection ends. */
#ifndef CONSENSUS_BULK_H
#define CONSENSUS_BULK_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/payload.h"
#include "consensus/window.h"
#include "wire/packet.h"

/* A packet up to this size is small. It takes 13 ms at 10 Mbit/s. */
#define BULK_SMALL_BYTES (16u << 10)

struct groups;
struct member;
struct bulk_packet;

struct stream {
    uint8_t kind; /* The kind and the shard of its packets. */
    unsigned group;
    uint64_t key; /* Distinguishes streams that agree in both. */
};

/* The state of one connection. Only bulk.c changes it. */
struct bulk {
    struct bulk_packet *first, *last; /* The queue. */
    size_t queued_bytes;
    struct window window;
    /* Positions in the bytes of all streams: confirmed <= marked <= sent. */
    uint64_t sent, marked, confirmed;
    uint64_t dequeued;  /* The position after the queue last sent anything. */
    uint64_t marked_us; /* The time of the last mark. */

    struct buf assembly; /* The fragments of the packet that is arriving. */
    uint64_t assembly_id;
    uint64_t fragment_us; /* The last fragment arrived then, or 0. */
};

/* Returns the stream of a shard's entries and snapshots. */
struct stream bulk_log_stream(unsigned group);
/* Returns the key of a proposal's stream. */
uint64_t bulk_proposal_key(const struct groups *g, const struct payload *entry);

/* Discards what belongs to the previous connection of `m`, if there was one. */
void bulk_reset(struct member *m);

/* Returns true if a packet of `len` bytes need not be queued. The caller may
 * then give it to the transport, and calls bulk_note_sent(). */
bool bulk_may_pass(const struct member *m, struct stream stream, size_t len);
void bulk_note_sent(struct member *m, size_t len);

/* Sends or queues a packet. It takes its own reference to `payload` if it needs
 * one. Returns 0, ERR_CLOSED or ERR_FULL. */
int bulk_send(struct member *m, struct stream stream, struct payload *payload);

/* Returns true if the sender of `stream` should keep further packets back. */
bool bulk_is_backlogged(const struct member *m, struct stream stream);

bool bulk_queue_is_empty(const struct member *m);

/* Returns true if some data of the queue has not arrived yet. */
bool bulk_is_in_flight(const struct member *m);

/* Returns true if fewer than a window's bytes are `ahead`. */
bool bulk_is_within_window(const struct member *m, uint64_t ahead);

/* Returns true if fragments have lately arrived from `m`. */
bool bulk_is_arriving(const struct member *m);

/* Takes a PACKET_FRAGMENT. Returns true if it completes a packet: *whole then
 * borrows from *storage, which the caller closes. */
bool bulk_receive_fragment(struct member *m, const struct packet *p,
                           struct packet *whole, struct buf *storage);
void bulk_receive_mark(struct member *m, const struct packet *p);
void bulk_receive_echo(struct member *m, const struct packet *p);

/* Call this on every tick, and when a link report has arrived. */
void bulk_step(struct member *m);

#endif
