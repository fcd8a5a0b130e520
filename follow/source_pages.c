/* The owner reads one range at a time, each from a snapshot of its own. So no
 * follower, however slow, keeps the source's WAL from being reset.
 *
 * A follower may have many requests outstanding. The next one is read as soon
 * as the socket has accepted the last answer, so TCP sets the pace. The links
 * take turns, and so do the databases of one link. */
#include "base/err.h"
#include "base/out_of_memory.h"
#include "follow/source_internal.h"

/* A busy owner is asked again at this interval, for at most this long. */
#define RETRY_US 3000u
#define BUSY_US_MAX 1000000u

static struct follower_range *range_at(struct list *l)
{
    return LIST_ENTRY(l, struct follower_range, link);
}

static void free_range(struct follower_range *r)
{
    buf_close(&r->pages);
    free(r);
}

static bool has_id(const struct follower_range *r, const uint64_t *id)
{
    return id == NULL || r->ask.id == *id;
}

void source_pages_cancel(struct follower_source *s, struct follower_link *link,
                         const uint64_t *id)
{
    for (struct list *l = link->ranges.next, *next; l != &link->ranges;
         l = next) {
        next = l->next;
        if (has_id(range_at(l), id)) {
            list_remove(l);
            free_range(range_at(l));
            link->n_ranges--;
        }
    }
    if (link->read != NULL && has_id(link->read, id)) {
        free_range(link->read);
        link->read = NULL;
    }
    if (s->reader == link && has_id(s->reading, id)) {
        s->reader = NULL;
    }
}

static void refuse(struct follower_source *s, struct follower_link *link,
                   const struct image_message *ask)
{
    const struct follower_message no = {
        .type = FOLLOWER_NO_PAGES, .image = {.db = ask->db, .id = ask->id}};

    source_pages_cancel(s, link, &no.image.id);
    source_send(s, link, &no);
    link->busy_us = 0;
}

static bool is_granted(const struct follower_source *s,
                       const struct follower_link *link, const struct uuid *db)
{
    const struct follower_stream *stream =
        follower_history_find(&s->history, db);

    return stream != NULL &&
           follower_token_grants(&link->token,
                                 follower_record_of(stream->record));
}

void source_pages_ask(struct follower_source *s, struct follower_link *link,
                      const struct image_message *ask)
{
    struct follower_range *r;

    if (link->n_ranges >= FOLLOWER_RANGES_MAX ||
        !is_granted(s, link, &ask->db)) {
        refuse(s, link, ask);
        return;
    }
    r = must_alloc(sizeof *r + ask->part_len);
    r->ask = *ask;
    r->ask.part =
        ask->part_len == 0 ? NULL : memcpy(r->hashes, ask->part, ask->part_len);
    buf_init(&r->pages, PACKET_BYTES_MAX);
    list_push(&link->ranges, &r->link);
    link->n_ranges++;
}

/* Puts `r` back unless it is NULL, and lets the other databases go first. */
static void requeue(struct follower_link *link, struct follower_range *r,
                    uint64_t id)
{
    struct list *l, *next;

    if (r != NULL) {
        buf_close(&r->pages);
        list_push_front(&link->ranges, &r->link);
        link->n_ranges++;
    }
    l = link->ranges.next;
    for (unsigned i = 0; i < link->n_ranges; i++, l = next) {
        next = l->next;
        if (range_at(l)->ask.id == id) {
            list_remove(l);
            list_push(&link->ranges, l);
        }
    }
}

/* The owner returns only pages of a state under the stream's present record. */
void source_pages_returned(struct follower_source *s)
{
    struct follower_range *r = s->reading;
    struct follower_link *link = s->reader;
    uint64_t now = source_now(s);

    s->reading = NULL;
    s->reader = NULL;
    if (link == NULL) {
        free_range(r);
        return;
    }
    list_remove(&link->link);
    list_push(&s->links, &link->link);
    if (r->rv == 0 && is_granted(s, link, &r->ask.db)) {
        link->read = r;
        link->read_after = s->history.end;
        link->busy_us = 0;
    } else if (r->rv == ERR_BUSY &&
               (link->busy_us == 0 || now < link->busy_us + BUSY_US_MAX)) {
        link->busy_us = link->busy_us != 0 ? link->busy_us : now;
        link->retry_us = now + RETRY_US;
        requeue(link, r, r->ask.id);
    } else {
        refuse(s, link, &r->ask);
        free_range(r);
    }
}

static void send_range(struct follower_source *s, struct follower_link *link)
{
    struct follower_range *r = link->read;
    uint32_t covered = r->answer.count;

    source_send(
        s, link,
        &(struct follower_message){.type = FOLLOWER_PAGES, .image = r->answer});
    link->read = NULL;
    r->ask.first += covered;
    r->ask.count -= covered;
    if (r->ask.part != NULL) {
        r->ask.part += covered * sizeof(uint64_t);
    }
    requeue(link, r->ask.count > 0 ? r : NULL, r->ask.id);
    if (r->ask.count == 0) {
        free_range(r);
    }
}

void source_pages_step(struct follower_source *s, struct follower_link *link)
{
    if (link->read != NULL && source_feed_has_reached(link, link->read_after) &&
        s->env.unsent_bytes(link) == 0) {
        send_range(s, link);
    }
    if (link->read != NULL) {
        s->unsent_bytes += link->read->pages.len;
    } else if (s->reading == NULL && link->n_ranges > 0 &&
               source_now(s) >= link->retry_us &&
               s->env.unsent_bytes(link) == 0 &&
               s->unsent_bytes + PART_BYTES_MAX <= FOLLOWER_UNSENT_BYTES_MAX) {
        s->reading = range_at(list_pop(&link->ranges));
        s->reader = link;
        link->n_ranges--;
        follower_queue_ask_range(s->queue, s->reading);
    }
}
