/* A link's feed begins with a *list*: the record of each database of its token.
 * If the history still has the commits that the follower lacks, the record has
 * the follower's own state, and those commits are *replayed* after the list.
 * The feed then continues at the link's cursor. A link that falls out of the
 * history gets a new list.
 *
 * The token is checked against the record that was in force at each item. A
 * rename across the edge of a pattern is therefore a creation or a deletion. */
#include <stdlib.h>

#include "base/bytes.h"
#include "follow/source_internal.h"

static bool grants(const struct follower_link *link,
                   const struct follower_item *record)
{
    return record != NULL &&
           follower_token_grants(&link->token, follower_record_of(record));
}

/* ---- the list ------------------------------------------------------------ */

static int by_id(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(struct uuid));
}

static int by_number(const void *a, const void *b)
{
    const uint64_t *left = a, *right = b;

    return (*left > *right) - (*left < *right);
}

static void sort(struct buf *array, size_t size,
                 int (*compare)(const void *a, const void *b))
{
    if (array->len > 0) {
        qsort(array->data, array->len / size, size, compare);
    }
}

static const struct follower_item *find_replay(const struct follower_link *link,
                                               const struct follower_stream *s)
{
    const struct follower_state *state =
        link->hello.len == 0
            ? NULL
            : bsearch(&s->record->db, link->hello.data,
                      link->hello.len / sizeof *state, sizeof *state, by_id);

    return state == NULL ? NULL
                         : follower_stream_find(s, get_le64(state->checksum));
}

static void list_stream(struct follower_source *s, struct follower_link *link,
                        const struct follower_stream *stream)
{
    const struct follower_item *first = find_replay(link, stream);
    struct follower_message m = {.type = FOLLOWER_RECORD,
                                 .record = *follower_record_of(stream->record)};

    m.record.version = first != NULL ? first->before : stream->version;
    source_send(s, link, &m);
    for (const struct list *l = first != NULL ? &first->link : &stream->entries;
         l != &stream->entries; l = l->next) {
        (void)buf_append(&link->replay,
                         &LIST_ENTRY(l, struct follower_item, link)->number,
                         sizeof(uint64_t));
    }
}

static void send_list(struct follower_source *s, struct follower_link *link)
{
    const struct list *streams = &s->history.streams;

    buf_reset(&link->replay);
    sort(&link->hello, sizeof(struct follower_state), by_id);
    source_send(
        s, link,
        &(struct follower_message){.type = FOLLOWER_LIST, .id = s->cluster.id});
    for (const struct list *l = streams->next; l != streams; l = l->next) {
        const struct follower_stream *stream =
            LIST_ENTRY(l, struct follower_stream, link);

        if (grants(link, stream->record)) {
            list_stream(s, link, stream);
        }
    }
    source_send(s, link, &(struct follower_message){.type = FOLLOWER_LISTED});
    sort(&link->replay, sizeof(uint64_t), by_number);
    buf_close(&link->hello);
    link->replayed = 0;
    link->cursor = s->history.end;
    link->state = LINK_LISTED;
}

/* ---- items --------------------------------------------------------------- */

static bool is_replaying(const struct follower_link *link)
{
    return link->replayed < link->replay.len / sizeof(uint64_t);
}

static uint64_t next_number(const struct follower_link *link)
{
    const uint64_t *replay = (const void *)link->replay.data;

    return is_replaying(link) ? replay[link->replayed] : link->cursor;
}

bool source_feed_has_reached(const struct follower_link *link, uint64_t number)
{
    return link->state == LINK_LISTED && next_number(link) >= number;
}

/* Returns false if the item must wait. */
static bool send_item(struct follower_source *s, struct follower_link *link,
                      const struct follower_item *item)
{
    bool is_record = item->kind == ITEM_RECORD && grants(link, item);
    struct follower_message m;

    if (!is_record && !grants(link, item->record)) {
        return true;
    }
    if (!source_may_send(s, link, item->len)) {
        return false;
    }
    if (is_record) {
        m = (struct follower_message){.type = FOLLOWER_RECORD,
                                      .record = *follower_record_of(item)};
    } else if (item->kind == ITEM_ENTRY) {
        m = (struct follower_message){
            .type = FOLLOWER_ENTRY, .body = item->body, .len = item->len};
    } else {
        m = (struct follower_message){
            .type = FOLLOWER_GONE, .flag = item->flag, .id = item->db};
    }
    source_send(s, link, &m);
    return true;
}

static void send_sources(struct follower_source *s, struct follower_link *link)
{
    const struct follower_message m = {
        .type = FOLLOWER_SOURCES,
        .body = (const uint8_t *)s->cluster.sources,
        .len = strlen(s->cluster.sources)};

    link->has_sources = true;
    if (m.len > 0) {
        source_send(s, link, &m);
    }
}

void source_feed_step(struct follower_source *s, struct follower_link *link)
{
    const struct follower_history *h = &s->history;

    if (link->state != LINK_LISTED || next_number(link) < h->first) {
        /* After a list within a commit, the feed would lack its first parts. */
        if (h->is_in_commit ||
            !source_may_send(s, link,
                             h->by_id.count * sizeof(struct follower_record))) {
            return;
        }
        send_list(s, link);
    }
    if (!link->has_sources) {
        send_sources(s, link);
    }
    while (next_number(link) < h->end &&
           send_item(s, link, follower_history_at(h, next_number(link)))) {
        if (!is_replaying(link)) {
            link->cursor++;
        } else if (++link->replayed == link->replay.len / sizeof(uint64_t)) {
            buf_close(&link->replay);
        }
    }
}
