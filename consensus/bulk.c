#include "consensus/bulk.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/out_of_memory.h"
#include "consensus/groups_internal.h"
#include "wire/bulk.h"

#define FRAGMENT_BYTES_MIN 4096u
/* Small packets share a mark until they add up to this size. */
#define UNMARKED_BYTES_MAX (32u << 10)
/* Small packets may exceed the window by this much. */
#define SMALL_EXCESS_BYTES (64u << 10)
/* A peer discards packets until it has recorded a new connection, so a mark can
 * be lost. */
#define MARK_AGAIN_US 500000u
#define ARRIVING_US 1000000u

struct bulk_packet {
    struct bulk_packet *next;
    struct stream stream;
    struct payload *payload;
    size_t offset; /* This many bytes have been sent. */
    uint64_t id;
};

static void dequeue(struct bulk *b)
{
    struct bulk_packet *p = b->first;

    b->first = p->next;
    b->queued_bytes -= p->payload->len;
    payload_idle(p->payload);
    payload_unref(p->payload);
    free(p);
}

/* The positions continue, so that no old echo confirms new bytes. */
void bulk_reset(struct member *m)
{
    struct bulk *b = &m->bulk;

    while (b->first != NULL) {
        dequeue(b);
    }
    b->confirmed = b->marked = b->sent;
    b->fragment_us = 0;
    window_init(&b->window, clock_us());
    buf_close(&b->assembly);
}

/* ---- questions ----------------------------------------------------------- */

struct stream bulk_log_stream(unsigned group)
{
    return (struct stream){.kind = PACKET_RAFT, .group = group};
}

uint64_t bulk_proposal_key(const struct groups *g, const struct payload *entry)
{
    return g->options.stream_of == NULL
               ? 0
               : g->options.stream_of(piece_of(entry->bytes, entry->len));
}

static uint64_t in_flight(const struct bulk *b)
{
    return b->marked - b->confirmed;
}

static bool has_stream(const struct bulk *b, struct stream s)
{
    for (const struct bulk_packet *p = b->first; p != NULL; p = p->next) {
        if (p->stream.kind == s.kind && p->stream.group == s.group &&
            p->stream.key == s.key) {
            return true;
        }
    }
    return false;
}

/* Returns how many bytes the queue may send now. Small packets can fill the
 * window, but they must not stop the queue. */
static uint64_t allowance(const struct member *m)
{
    const struct bulk *b = &m->bulk;
    uint64_t least = b->confirmed >= b->dequeued ? WINDOW_BYTES_MIN : 0;

    if (!links_has_reported(m)) {
        return 0;
    }
    return b->window.bytes > in_flight(b) + least
               ? b->window.bytes - in_flight(b)
               : least;
}

bool bulk_may_pass(const struct member *m, struct stream stream, size_t len)
{
    return len <= BULK_SMALL_BYTES
               ? !has_stream(&m->bulk, stream)
               : bulk_queue_is_empty(m) && len <= allowance(m);
}

bool bulk_is_backlogged(const struct member *m, struct stream stream)
{
    const struct bulk *b = &m->bulk;

    /* A window that has just shrunk must not hold up other streams. */
    return has_stream(b, stream) ||
           (b->confirmed < b->marked &&
            b->marked -
                    (b->dequeued > b->confirmed ? b->dequeued : b->confirmed) >
                b->window.bytes + SMALL_EXCESS_BYTES);
}

bool bulk_queue_is_empty(const struct member *m)
{
    return m->bulk.first == NULL;
}

bool bulk_is_in_flight(const struct member *m)
{
    return m->bulk.confirmed < m->bulk.dequeued;
}

bool bulk_is_within_window(const struct member *m, uint64_t ahead)
{
    return !links_has_reported(m) || ahead < m->bulk.window.bytes;
}

bool bulk_is_arriving(const struct member *m)
{
    return m->bulk.fragment_us != 0 &&
           clock_us() - m->bulk.fragment_us < ARRIVING_US;
}

/* ---- sending ------------------------------------------------------------- */

static void send_mark(struct member *m)
{
    struct bulk *b = &m->bulk;
    uint8_t bytes[MARK_BYTES];

    b->marked = b->sent;
    b->marked_us = clock_us();
    window_use(&b->window, in_flight(b), !bulk_queue_is_empty(m));
    mark_encode(&(struct mark){b->marked, in_flight(b), b->marked_us}, bytes);
    (void)transport_send(m->all->transport, m->id, PACKET_MARK, 0, bytes,
                         sizeof bytes);
}

static void count_sent(struct member *m, size_t len, bool mark)
{
    struct bulk *b = &m->bulk;

    if (links_has_reported(m)) {
        b->sent += len;
        if (mark || b->sent - b->marked >= UNMARKED_BYTES_MAX) {
            send_mark(m);
        }
    }
}

void bulk_note_sent(struct member *m, size_t len)
{
    count_sent(m, len, len > BULK_SMALL_BYTES);
}

static int send_whole(struct member *m, struct stream stream,
                      const struct payload *payload)
{
    return transport_send(m->all->transport, m->id, stream.kind, stream.group,
                          payload->bytes, payload->len);
}

static void send_fragment(struct member *m, const struct bulk_packet *p,
                          size_t len)
{
    struct buf *out = transport_queue(m->all->transport, m->id);
    struct fragment f = {
        .id = p->id,
        .total = (uint32_t)p->payload->len,
        .offset = (uint32_t)p->offset,
        .kind = p->stream.kind,
        .bytes = (const uint8_t *)p->payload->bytes + p->offset,
        .len = len};

    if (out != NULL) {
        size_t begin = packet_begin(out, PACKET_FRAGMENT, p->stream.group);
        fragment_encode(&f, out);
        packet_end(out, begin);
        transport_queued(m->all->transport, m->id);
    }
}

/* Sends at most `allowed` bytes of the first packet. A window holds several
 * fragments, so that the link stays busy while an echo returns. */
static void send_next(struct member *m, uint64_t allowed)
{
    struct bulk *b = &m->bulk;
    struct bulk_packet *p = b->first;
    uint64_t len = p->payload->len - p->offset;

    if (p->offset == 0 && len <= allowed) {
        (void)send_whole(m, p->stream, p->payload);
    } else {
        len = len < allowed ? len : allowed;
        len = len < b->window.bytes / 4 ? len : b->window.bytes / 4;
        p->id = p->offset == 0 ? b->sent : p->id;
        send_fragment(m, p, len);
    }
    count_sent(m, len, true);
    b->dequeued = b->marked;
    p->offset += len;
    if (p->offset == p->payload->len) {
        dequeue(b);
    }
}

static void send_queued(struct member *m)
{
    while (!bulk_queue_is_empty(m) && allowance(m) >= FRAGMENT_BYTES_MIN) {
        send_next(m, allowance(m));
    }
}

int bulk_send(struct member *m, struct stream stream, struct payload *payload)
{
    struct bulk *b = &m->bulk;
    struct bulk_packet *p;

    if (bulk_may_pass(m, stream, payload->len)) {
        int rv = send_whole(m, stream, payload);
        bulk_note_sent(m, payload->len);
        return rv;
    }
    if (b->queued_bytes + payload->len > PEER_QUEUE_BYTES_MAX) {
        return ERR_FULL;
    }
    p = must_alloc(sizeof *p);
    p->stream = stream;
    p->payload = payload_ref(payload);
    *(b->first == NULL ? &b->first : &b->last->next) = p;
    b->last = p;
    b->queued_bytes += payload->len;
    send_queued(m);
    return 0;
}

void bulk_step(struct member *m)
{
    struct bulk *b = &m->bulk;
    uint64_t now = clock_us();

    window_tick(&b->window, now);
    if (in_flight(b) > 0 && now - b->marked_us >= MARK_AGAIN_US) {
        send_mark(m);
    }
    send_queued(m);
}

/* ---- receiving ----------------------------------------------------------- */

/* A packet with a missing fragment is discarded, like a lost packet. */
bool bulk_receive_fragment(struct member *m, const struct packet *p,
                           struct packet *whole, struct buf *storage)
{
    struct bulk *b = &m->bulk;
    struct fragment f;

    if (fragment_decode(p->payload, p->len, &f) != 0) {
        return false;
    }
    b->fragment_us = clock_us();
    if (f.offset == 0) {
        buf_close(&b->assembly);
        buf_init(&b->assembly, f.total);
        (void)buf_room(&b->assembly, f.total);
        b->assembly_id = f.id;
    } else if (f.id != b->assembly_id || f.offset != b->assembly.len) {
        return false;
    }
    if (buf_append(&b->assembly, f.bytes, f.len) != 0 ||
        b->assembly.len < f.total) {
        return false;
    }
    *storage = b->assembly;
    buf_init(&b->assembly, 0);
    *whole = (struct packet){f.kind, p->group, storage->data, storage->len};
    return true;
}

void bulk_receive_mark(struct member *m, const struct packet *p)
{
    if (p->len == MARK_BYTES) {
        (void)transport_send(m->all->transport, m->id, PACKET_ECHO, 0,
                             p->payload, p->len);
    }
}

void bulk_receive_echo(struct member *m, const struct packet *p)
{
    struct bulk *b = &m->bulk;
    uint64_t now = clock_us();
    struct mark mark;

    if (mark_decode(p->payload, p->len, &mark) != 0 || mark.sent_us > now ||
        mark.position <= b->confirmed || mark.position > b->marked ||
        mark.in_flight > mark.position) {
        return;
    }
    window_adjust(&b->window, &(struct window_sample){
                                  .confirmed = mark.position - b->confirmed,
                                  .in_flight = mark.in_flight,
                                  .round_trip_us = now - mark.sent_us,
                                  .recent_us = links_round_trip_us(m),
                                  .peers = m->all->n_members - 1});
    b->confirmed = mark.position;
    send_queued(m);
}
