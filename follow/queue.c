/* The queue between the owner and the source; queue.h defines the terms.
 *
 * A commit is in two lists: that of its stream, in which the source searches,
 * and that of the queue, from which the owner evicts. A follower asks by
 * checksum, and a database can return to earlier content, so a search runs from
 * the newest commit backwards and ends at the first match.
 *
 * Only the owner changes the set of streams, so it finds them without the
 * mutex. The source names a stream in each call, and keeps no pointer to it. */
#include "follow/queue.h"

#include <stdio.h>
#include <string.h>

#include "base/invariant.h"
#include "base/out_of_memory.h"

struct commit {
    struct list in_queue, in_stream;
    uint64_t before; /* The checksum that it continues. */
    struct follower_state state;
    bool is_large;
    size_t len;
    uint8_t body[];
};

void follower_queue_init(struct follower_queue *q,
                         const struct follower_wakes *wakes)
{
    memset(q, 0, sizeof *q);
    pthread_mutex_init(&q->mutex, NULL);
    q->wakes = *wakes;
    list_init(&q->streams);
    list_init(&q->commits);
    buf_init(&q->range.pages, FOLLOWER_BODY_BYTES_MAX);
}

static struct commit *commit_at(const struct list *in_stream)
{
    return LIST_ENTRY(in_stream, struct commit, in_stream);
}

static void evict(struct follower_queue *q, struct commit *c)
{
    list_remove(&c->in_queue);
    list_remove(&c->in_stream);
    q->bytes -= sizeof *c + c->len;
    free(c);
}

static void evict_stream(struct follower_queue *q, struct follower_stream *s)
{
    struct list *l;

    while ((l = list_pop(&s->commits)) != NULL) {
        evict(q, commit_at(l));
    }
}

static void free_streams(struct follower_queue *q, struct list *streams)
{
    struct list *l;

    while ((l = list_pop(streams)) != NULL) {
        struct follower_stream *s = LIST_ENTRY(l, struct follower_stream, link);

        evict_stream(q, s);
        hash_table_remove(&q->by_name, &s->by_name);
        free(s);
    }
}

void follower_queue_close(struct follower_queue *q)
{
    free_streams(q, &q->streams);
    hash_table_close(&q->by_name);
    follower_tokens_close(&q->tokens);
    buf_close(&q->range.pages);
    pthread_mutex_destroy(&q->mutex);
}

struct follower_stream *follower_queue_find(const struct follower_queue *q,
                                            const char *name)
{
    for_each_hashed (link, &q->by_name, hash_text(name)) {
        struct follower_stream *s =
            LIST_ENTRY(link, struct follower_stream, by_name);

        if (strcmp(s->name, name) == 0) {
            return s;
        }
    }
    return NULL;
}

/* ---- the owner ----------------------------------------------------------- */

static void keep_stream(struct follower_queue *q, const char *name)
{
    struct follower_stream *s = follower_queue_find(q, name);

    if (s == NULL) {
        s = must_alloc(sizeof *s);
        snprintf(s->name, sizeof s->name, "%s", name);
        list_init(&s->link);
        list_init(&s->commits);
        hash_table_put(&q->by_name, &s->by_name, hash_text(name));
    }
    list_remove(&s->link);
    list_push(&q->streams, &s->link);
}

void follower_queue_set_tokens(struct follower_queue *q,
                               const struct follower_tokens *tokens)
{
    struct list unnamed, *l;

    list_init(&unnamed);
    pthread_mutex_lock(&q->mutex);
    while ((l = list_pop(&q->streams)) != NULL) {
        list_push(&unnamed, l);
    }
    follower_tokens_close(&q->tokens);
    q->tokens.version = tokens->version;
    for (unsigned i = 0; i < tokens->count; i++) {
        follower_tokens_add(&q->tokens, &tokens->all[i]);
        keep_stream(q, tokens->all[i].database);
    }
    free_streams(q, &unnamed);
    pthread_mutex_unlock(&q->mutex);
    q->wakes.source(q->wakes.data);
}

void follower_queue_append(struct follower_queue *q, struct follower_stream *s,
                           const struct follower_message *commit)
{
    struct commit *c = must_grow(NULL, sizeof *c + commit->len);
    bool is_watched;

    ASSERT(commit->len <= FOLLOWER_BODY_BYTES_MAX);
    *c = (struct commit){.before = s->state.checksum,
                         .state = commit->state,
                         .is_large = commit->type == FOLLOWER_LARGE_COMMIT,
                         .len = commit->len};
    if (c->len > 0) {
        memcpy(c->body, commit->body, c->len);
    }
    pthread_mutex_lock(&q->mutex);
    while (q->bytes + sizeof *c + c->len > FOLLOWER_QUEUE_BYTES) {
        evict(q, LIST_ENTRY(list_pop(&q->commits), struct commit, in_queue));
    }
    list_push(&q->commits, &c->in_queue);
    list_push(&s->commits, &c->in_stream);
    q->bytes += sizeof *c + c->len;
    s->state = c->state;
    is_watched = s->is_watched;
    s->is_watched = false;
    pthread_mutex_unlock(&q->mutex);
    if (is_watched) {
        q->wakes.source(q->wakes.data);
    }
}

void follower_queue_restart(struct follower_queue *q, struct follower_stream *s,
                            const struct follower_state *state)
{
    pthread_mutex_lock(&q->mutex);
    evict_stream(q, s);
    s->state = *state;
    pthread_mutex_unlock(&q->mutex);
    q->wakes.source(q->wakes.data);
}

void follower_queue_next_round(struct follower_queue *q,
                               struct follower_stream *s)
{
    pthread_mutex_lock(&q->mutex);
    if (s->round_us <= s->confirmed_us) {
        s->round_us = s->wanted_us > s->confirmed_us ? s->wanted_us : 0;
    }
    pthread_mutex_unlock(&q->mutex);
}

void follower_queue_confirm(struct follower_queue *q, struct follower_stream *s,
                            uint64_t moment_us)
{
    if (moment_us > s->confirmed_us) {
        pthread_mutex_lock(&q->mutex);
        s->confirmed_us = moment_us;
        pthread_mutex_unlock(&q->mutex);
        q->wakes.source(q->wakes.data);
    }
}

/* Returns false if the range is in another state than `from`. */
static bool move_range(struct follower_queue *q, unsigned from, unsigned to)
{
    bool moves;

    pthread_mutex_lock(&q->mutex);
    moves = q->range_state == from;
    if (moves) {
        q->range_state = to;
    }
    pthread_mutex_unlock(&q->mutex);
    return moves;
}

struct follower_range *follower_queue_take_range(struct follower_queue *q)
{
    return move_range(q, RANGE_ASKED, RANGE_READING) ? &q->range : NULL;
}

void follower_queue_return_range(struct follower_queue *q)
{
    bool was_held = move_range(q, RANGE_READING, RANGE_READ);

    ASSERT(was_held);
    q->wakes.source(q->wakes.data);
}

/* ---- the source ---------------------------------------------------------- */

bool follower_queue_token(struct follower_queue *q, uint64_t id,
                          struct follower_token *out)
{
    const struct follower_token *t;

    pthread_mutex_lock(&q->mutex);
    t = follower_tokens_find(&q->tokens, id);
    if (t != NULL) {
        *out = *t;
    }
    pthread_mutex_unlock(&q->mutex);
    return t != NULL;
}

struct follower_view follower_queue_watch(struct follower_queue *q,
                                          const char *name)
{
    struct follower_view view = {0};
    struct follower_stream *s;

    pthread_mutex_lock(&q->mutex);
    view.tokens_version = q->tokens.version;
    s = follower_queue_find(q, name);
    if (s != NULL) {
        s->is_watched = true;
        view.state = s->state;
        view.confirmed_us = s->confirmed_us;
        view.wanted_us = s->wanted_us;
    }
    pthread_mutex_unlock(&q->mutex);
    return view;
}

void follower_queue_want(struct follower_queue *q, const char *name,
                         uint64_t moment_us)
{
    struct follower_stream *s;

    pthread_mutex_lock(&q->mutex);
    s = follower_queue_find(q, name);
    if (s != NULL) {
        s->wanted_us = moment_us;
    }
    pthread_mutex_unlock(&q->mutex);
    q->wakes.owner(q->wakes.data);
}

/* Finds the commits from *first up to, but without, *end that `ask` names. */
static bool search(const struct follower_stream *s,
                   const struct follower_message *ask,
                   const struct list **first, const struct list **end)
{
    const struct list *l = s->commits.prev;

    while (l != &s->commits && ask->state.checksum != 0 &&
           commit_at(l)->state.checksum != ask->state.checksum) {
        l = l->prev;
    }
    *end = l->next;
    while (l != &s->commits && commit_at(l)->before != ask->after) {
        l = l->prev;
    }
    *first = l;
    return l != &s->commits;
}

/* A large commit is an answer by itself. Returns the first commit left out. */
static const struct list *gather(const struct list *first,
                                 const struct list *end, struct buf *body,
                                 struct follower_message *answer)
{
    const struct list *l = first;

    for (; l != end && answer->type == FOLLOWER_COMMITS; l = l->next) {
        const struct commit *c = commit_at(l);

        if ((c->is_large && l != first) || body->len + c->len > body->max ||
            buf_append(body, c->body, c->len) != 0) {
            break;
        }
        answer->type = c->is_large ? FOLLOWER_LARGE_COMMIT : FOLLOWER_COMMITS;
        answer->state = c->state;
    }
    answer->body = body->data;
    answer->len = body->len;
    return l;
}

bool follower_queue_read(struct follower_queue *q, const char *name,
                         const struct follower_message *ask, struct buf *body,
                         struct follower_message *answer,
                         uint64_t *confirmed_us)
{
    const struct follower_stream *s;
    const struct list *first, *end;
    bool fits = true;

    *answer = (struct follower_message){.type = FOLLOWER_COMMITS};
    *confirmed_us = 0;
    pthread_mutex_lock(&q->mutex);
    s = follower_queue_find(q, name);
    if (s != NULL && s->state.pages != 0 && ask->state.checksum == 0 &&
        ask->after == s->state.checksum) {
        answer->state = s->state;
        *confirmed_us = s->confirmed_us;
    } else if (s != NULL && search(s, ask, &first, &end)) {
        end = gather(first, end, body, answer);
        fits = end != first;
        *confirmed_us = end == &s->commits ? s->confirmed_us : 0;
    } else {
        answer->type = FOLLOWER_GAP;
    }
    pthread_mutex_unlock(&q->mutex);
    return fits;
}

void follower_queue_ask_range(struct follower_queue *q, const char *name,
                              const struct follower_message *ask)
{
    struct follower_range *r = &q->range;
    bool was_idle;

    snprintf(r->database, sizeof r->database, "%s", name);
    r->first = ask->first;
    memset(r->hashes, 0, sizeof r->hashes);
    if (ask->len > 0) {
        memcpy(r->hashes, ask->body, ask->len);
    }
    buf_reset(&r->pages);
    was_idle = move_range(q, RANGE_IDLE, RANGE_ASKED);
    ASSERT(was_idle);
    q->wakes.owner(q->wakes.data);
}

const struct follower_range *follower_queue_collect_range(
    struct follower_queue *q)
{
    return move_range(q, RANGE_READ, RANGE_IDLE) ? &q->range : NULL;
}
