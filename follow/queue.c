#include "follow/queue.h"

#include "base/out_of_memory.h"

/* A source without followers takes the entries when they have this size. */
#define UNWATCHED_BYTES_MAX (1u << 20)

void follower_queue_init(struct follower_queue *q,
                         const struct follower_wakes *wakes)
{
    *q = (struct follower_queue){.wakes = *wakes};
    pthread_mutex_init(&q->mutex, NULL);
    list_init(&q->items);
}

void follower_queue_close(struct follower_queue *q)
{
    struct list *l;

    while ((l = list_pop(&q->items)) != NULL) {
        free(LIST_ENTRY(l, struct follower_item, link));
    }
    pthread_mutex_destroy(&q->mutex);
}

/* ---- the owner ----------------------------------------------------------- */

bool follower_queue_has_space(struct follower_queue *q, size_t bytes)
{
    bool has_space;

    pthread_mutex_lock(&q->mutex);
    has_space = q->bytes + bytes <= FOLLOWER_QUEUE_BYTES;
    pthread_mutex_unlock(&q->mutex);
    return has_space;
}

void follower_queue_push(struct follower_queue *q,
                         const struct follower_item *item, const void *body)
{
    struct follower_item *copy = must_grow(NULL, sizeof *copy + item->len);
    bool wakes;

    *copy = *item;
    if (item->len > 0) {
        memcpy(copy->body, body, item->len);
    }
    pthread_mutex_lock(&q->mutex);
    list_push(&q->items, &copy->link);
    q->bytes += sizeof *copy + item->len;
    wakes = item->kind != ITEM_ENTRY || q->is_watched ||
            q->bytes > UNWATCHED_BYTES_MAX;
    q->is_watched = false;
    pthread_mutex_unlock(&q->mutex);
    if (wakes) {
        q->wakes.source(q->wakes.data);
    }
}

uint64_t follower_queue_wanted(struct follower_queue *q)
{
    uint64_t wanted_us;

    pthread_mutex_lock(&q->mutex);
    wanted_us = q->wanted_us;
    pthread_mutex_unlock(&q->mutex);
    return wanted_us;
}

struct follower_range *follower_queue_take_range(struct follower_queue *q)
{
    struct follower_range *range;

    pthread_mutex_lock(&q->mutex);
    range = q->asked;
    q->asked = NULL;
    pthread_mutex_unlock(&q->mutex);
    return range;
}

/* ---- the source ---------------------------------------------------------- */

void follower_queue_take(struct follower_queue *q, bool watches,
                         struct list *out)
{
    list_init(out);
    pthread_mutex_lock(&q->mutex);
    list_push(&q->items, out); /* It takes the place of the head. */
    list_remove(&q->items);
    q->bytes = 0;
    q->is_watched = watches;
    pthread_mutex_unlock(&q->mutex);
}

void follower_queue_want(struct follower_queue *q, uint64_t moment_us)
{
    pthread_mutex_lock(&q->mutex);
    q->wanted_us = moment_us;
    pthread_mutex_unlock(&q->mutex);
    q->wakes.owner(q->wakes.data);
}

void follower_queue_ask_range(struct follower_queue *q,
                              struct follower_range *range)
{
    pthread_mutex_lock(&q->mutex);
    q->asked = range;
    pthread_mutex_unlock(&q->mutex);
    q->wakes.owner(q->wakes.data);
}
