#include "node/follow/relay.h"

#include "base/err.h"
#include "node/follow/pages.h"
#include "vfs/file/image/image_source.h"

/* Returns NULL while the relay has no token. */
static struct follower_stream *only_stream(const struct follower_queue *q)
{
    return list_empty(&q->streams)
               ? NULL
               : LIST_ENTRY(q->streams.next, struct follower_stream, link);
}

void follower_relay_set_token(struct follower_queue *q,
                              const struct follower_token *token)
{
    struct follower_tokens table = {.version = q->tokens.version + 1};

    if (token != NULL) {
        follower_tokens_add(&table, token);
    }
    follower_queue_set_tokens(q, &table);
    follower_tokens_close(&table);
}

void follower_relay_refuse(struct follower_queue *q, enum follower_refusal why)
{
    if (why == FOLLOWER_ENDED && q->tokens.count > 0) {
        struct follower_token ended = q->tokens.all[0];

        ended.tenure = TENURE_NONE;
        follower_relay_set_token(q, &ended);
    } else {
        follower_relay_set_token(q, NULL);
    }
}

void follower_relay_append(struct follower_queue *q, uint64_t before,
                           const struct follower_message *commits)
{
    struct follower_stream *s = only_stream(q);

    if (s != NULL && commits->len > 0 && s->state.checksum == before &&
        s->state.lineage == commits->state.lineage) {
        follower_queue_append(q, s, commits);
    }
}

void follower_relay_step(struct follower_queue *q, struct follower *f)
{
    struct follower_stream *s = only_stream(q);

    if (s == NULL) {
        return;
    }
    if (s->state.checksum != f->state.checksum ||
        s->state.lineage != f->state.lineage) {
        follower_queue_restart(q, s, &f->state);
    }
    follower_queue_confirm(q, s, f->confirmed_us);
    follower_queue_next_round(q, s);
    follower_want(f, s->round_us);
}

void follower_relay_read(struct follower_queue *q, const struct follower *f,
                         struct apply *a, struct checksum *hashes)
{
    /* A draft can have a transaction open, so the request waits for its end. */
    struct follower_range *r =
        f->is_sweeping ? NULL : follower_queue_take_range(q);
    struct image_source *snapshot;
    uint32_t corrupt = 0;

    if (r == NULL) {
        return;
    }
    r->state = f->state;
    r->rv = a == NULL || hashes->sum != f->state.checksum ||
                    follower_queue_find(q, r->database) == NULL
                ? ERR_NOT_FOUND
                : image_source_open(a, hashes, r->first, FOLLOWER_RANGE_PAGES,
                                    &snapshot);
    if (r->rv == 0) {
        r->rv = follower_range_read(r, snapshot, &corrupt);
        image_source_close(snapshot);
    }
    if (corrupt != 0) {
        /* No source knows the resulting checksum, so the follower sweeps. */
        (void)checksum_set(hashes, corrupt, 0);
    }
    follower_queue_return_range(q);
}
