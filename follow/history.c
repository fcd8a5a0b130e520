/* An entry is in the ring, and in its stream until a record breaks the chain.
 * A record outlives its place in the ring while a stream or another item refers
 * to it, because it decides who may read that item. */
#include "follow/history.h"

#include "base/invariant.h"
#include "base/out_of_memory.h"

#define RING_ITEMS 65536u

void follower_history_init(struct follower_history *h)
{
    *h = (struct follower_history){
        .ring = must_alloc(RING_ITEMS * sizeof(struct follower_item *))};
    list_init(&h->streams);
}

static struct follower_item *refer(struct follower_item *item)
{
    item->references++;
    return item;
}

static void release(struct follower_item *item)
{
    if (item != NULL && --item->references == 0) {
        free(item);
    }
}

static void evict(struct follower_history *h)
{
    struct follower_item *item = h->ring[h->first++ % RING_ITEMS];

    h->bytes -= sizeof *item + item->len;
    list_remove(&item->link);
    release(item->record);
    release(item);
}

static void break_chain(struct follower_stream *s)
{
    while (list_pop(&s->entries) != NULL) {
    }
    release(s->record);
}

static void remove_stream(struct follower_history *h, struct follower_stream *s)
{
    break_chain(s);
    list_remove(&s->link);
    hash_table_remove(&h->by_id, &s->by_id);
    free(s);
}

void follower_history_close(struct follower_history *h)
{
    struct list *l;

    while ((l = list_pop(&h->streams)) != NULL) {
        remove_stream(h, LIST_ENTRY(l, struct follower_stream, link));
    }
    while (h->first < h->end) {
        evict(h);
    }
    hash_table_close(&h->by_id);
    free((void *)h->ring);
}

const struct follower_item *follower_history_at(
    const struct follower_history *h, uint64_t number)
{
    ASSERT(number >= h->first && number < h->end);
    return h->ring[number % RING_ITEMS];
}

static struct follower_stream *find(const struct follower_history *h,
                                    const struct uuid *db)
{
    for_each_hashed (link, &h->by_id, hash_bytes(db, sizeof *db)) {
        struct follower_stream *s =
            LIST_ENTRY(link, struct follower_stream, by_id);

        if (uuid_equal(&s->record->db, db)) {
            return s;
        }
    }
    return NULL;
}

const struct follower_stream *follower_history_find(
    const struct follower_history *h, const struct uuid *db)
{
    return find(h, db);
}

/* ---- adding -------------------------------------------------------------- */

static void add_entry(struct follower_history *h, struct follower_stream *s,
                      struct follower_item *item)
{
    item->begins_commit = !h->is_in_commit;
    item->before = s->version;
    list_push(&s->entries, &item->link);
    h->is_in_commit = !item->flag;
    if (item->flag) {
        s->version = item->after;
    }
}

/* `s` is NULL if the database is new. */
static void add_record(struct follower_history *h, struct follower_stream *s,
                       struct follower_item *item)
{
    if (s == NULL) {
        s = must_alloc(sizeof *s);
        list_init(&s->entries);
        list_push(&h->streams, &s->link);
        hash_table_put(&h->by_id, &s->by_id,
                       hash_bytes(&item->db, sizeof item->db));
    }
    break_chain(s);
    s->record = refer(item);
    s->version = follower_record_of(item)->version;
}

static bool repeats(const struct follower_stream *s,
                    const struct follower_record *r)
{
    return position_equal(&s->version.position, &r->version.position) &&
           follower_record_is_alike(follower_record_of(s->record), r);
}

void follower_history_add(struct follower_history *h,
                          struct follower_item *item)
{
    struct follower_stream *s = find(h, &item->db);

    ASSERT(s != NULL || item->kind == ITEM_RECORD);
    if (s != NULL && item->kind == ITEM_RECORD &&
        repeats(s, follower_record_of(item))) {
        free(item);
        return;
    }
    h->bytes += sizeof *item + item->len;
    while (h->first < h->end && (h->bytes > FOLLOWER_QUEUE_BYTES ||
                                 h->end - h->first == RING_ITEMS)) {
        evict(h);
    }
    item->number = h->end++;
    item->record = s != NULL ? refer(s->record) : NULL;
    h->ring[item->number % RING_ITEMS] = refer(item);
    if (item->kind == ITEM_ENTRY) {
        add_entry(h, s, item);
    } else if (item->kind == ITEM_RECORD) {
        add_record(h, s, item);
    } else {
        remove_stream(h, s);
    }
}

/* A database can return to earlier content, so the search runs backwards. */
const struct follower_item *follower_stream_find(
    const struct follower_stream *s, uint64_t checksum)
{
    if (s->version.checksum == checksum) {
        return NULL;
    }
    for (const struct list *l = s->entries.prev; l != &s->entries;
         l = l->prev) {
        const struct follower_item *item =
            LIST_ENTRY(l, struct follower_item, link);

        if (item->begins_commit && item->before.checksum == checksum) {
            return item;
        }
    }
    return NULL;
}
