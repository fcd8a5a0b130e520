/* The queue of writes, and how it is divided into batches. Writes become
 * durable in the order of the queue, whichever route their batches take. */
#include <assert.h>

#include "consensus/store/store_internal.h"

/* Several writers count as active for this long after a batch with several
 * entries. */
#define CONCURRENT_MS 10u

/* Bulk data counts as arriving for this long after a large record. */
#define BULK_MS 2000u

/* Each record costs a sync, so a longer queue goes to store.db. */
#define QUEUED_RECORDS_MAX 4u

static void complete(struct list *writes)
{
    struct list *link;

    while ((link = list_pop(writes)) != NULL) {
        struct store_write *w = LIST_ENTRY(link, struct store_write, link);
        w->done(w);
    }
}

static void move_all(struct list *from, struct list *to)
{
    struct list *link;

    while ((link = list_pop(from)) != NULL) {
        list_push(to, link);
    }
}

static struct store_write *first_queued(const struct store *s)
{
    return LIST_ENTRY(s->queued.next, struct store_write, link);
}

static enum store_route route_of(const struct store *s,
                                 const struct store_write *w)
{
    if (record_takes(w) &&
        record_bytes(w) <= ring_record_capacity(&s->db.ring)) {
        return ROUTE_RING;
    }
    return store_db_passes_ring(w) ? ROUTE_PAST_RING : ROUTE_FILE;
}

static size_t bytes_of(const struct store_write *w)
{
    if (w->kind == STORE_SNAPSHOT) {
        /* Looking for entries to delete takes long. */
        return w->snapshot->data_len + (w->replaces ? SMALL_BYTES + 1 : 0);
    }
    return record_takes(w) ? record_bytes(w) : 0;
}

enum store_route store_next_route(const struct store *s)
{
    const struct ring *r = &s->db.ring;

    return s->queued_others == 0 && ring_has_room(r) &&
                   s->queued_bytes <=
                       QUEUED_RECORDS_MAX * ring_record_capacity(r)
               ? route_of(s, first_queued(s))
               : ROUTE_FILE;
}

uint64_t store_push(struct store *s, struct store_write *write)
{
    assert(s->started && write->done != NULL);
    s->queued_bytes += bytes_of(write);
    s->queued_others += route_of(s, write) == ROUTE_FILE;
    write->sequence = ++s->pushed;
    list_push(&s->queued, &write->link);
    return write->sequence;
}

uint64_t store_pushed(const struct store *s)
{
    return s->pushed;
}

uint64_t store_durable(const struct store *s)
{
    return s->durable;
}

/* A batch for ROUTE_FILE takes the whole queue. Any other batch ends before the
 * first write that takes another route, or that overfills its record. */
static bool joins_batch(const struct store *s, const struct store_write *w,
                        size_t batch_bytes)
{
    return s->route == ROUTE_FILE ||
           (route_of(s, w) == s->route &&
            (s->route != ROUTE_RING ||
             batch_bytes + bytes_of(w) <= ring_record_capacity(&s->db.ring)));
}

size_t store_take_batch(struct store *s)
{
    unsigned entries = 0;
    size_t bytes = 0;

    s->route = store_next_route(s);
    while (!list_empty(&s->queued) && joins_batch(s, first_queued(s), bytes)) {
        struct store_write *w = first_queued(s);
        entries += w->kind == STORE_APPEND ? w->n : 0;
        bytes += bytes_of(w);
        s->batch_last = w->sequence;
        list_push(&s->batch, list_pop(&s->queued));
    }
    if (list_empty(&s->queued)) {
        s->queued_bytes = s->queued_others = 0;
    } else {
        s->queued_bytes -= bytes;
    }
    if (entries > 1) {
        s->concurrent_until_ms = uv_now(s->options.loop) + CONCURRENT_MS;
    }
    if (s->route == ROUTE_RING && bytes > SMALL_BYTES) {
        s->bulk_until_ms = uv_now(s->options.loop) + BULK_MS;
    }
    return bytes;
}

void store_complete_batch(struct store *s)
{
    struct list writes;

    list_init(&writes);
    move_all(&s->batch, &writes);
    s->durable = s->batch_last;
    complete(&writes);
}

void store_requeue_batch(struct store *s)
{
    move_all(&s->queued, &s->batch);
    move_all(&s->batch, &s->queued);
    /* Make the store's thread do the retry, through store.db. */
    s->queued_bytes += SMALL_BYTES + 1;
    s->queued_others++;
}

void store_abandon(struct store *s)
{
    struct list writes;

    assert(s->failed);
    list_init(&writes);
    move_all(&s->batch, &writes);
    move_all(&s->queued, &writes);
    complete(&writes);
}
