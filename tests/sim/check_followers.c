/* The promises to followers, checked against the model of the log:
 *
 * 1. A file has only content that its name has had, and never goes back.
 * 2. A file that is confirmed as of a time has all that was committed before.
 * 3. A revoked token gets nothing on a new connection, and nothing on an old
 *    one after 5 s. */
#include <inttypes.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "tests/sim/check.h"
#include "tests/sim/followers.h"
#include "tests/sim/wrap.h"

#define REVOCATION_US (5 * SECOND)

/* A checksum that a name has had, or the id of a revoked token. */
struct event {
    uint64_t value, since_us;
};

struct events {
    struct event *all;
    size_t count;
};

struct follower_check {
    struct events histories[SIM_DBS], revocations;
    struct follower_tokens tokens;
};

struct follower_check *follower_check_new(void)
{
    return must_alloc(sizeof(struct follower_check));
}

void follower_check_free(struct follower_check *c)
{
    for (unsigned i = 0; i < SIM_DBS; i++) {
        free(c->histories[i].all);
    }
    free(c->revocations.all);
    follower_tokens_close(&c->tokens);
    free(c);
}

static void record(struct events *e, uint64_t value, uint64_t now_us)
{
    if (e->count == 0 || e->all[e->count - 1].value != value) {
        e->all = must_grow(e->all, (e->count + 1) * sizeof *e->all);
        e->all[e->count++] = (struct event){value, now_us};
    }
}

/* A database that is frozen for a move still has its old name there. */
static const struct model_db *find_named(const struct sim *s, unsigned group,
                                         const struct model_state **state)
{
    for (unsigned i = 0; i < s->check->n_dbs; i++) {
        const struct model_db *m = s->check->dbs[i];

        for (unsigned k = 0; k < SIM_SHARDS; k++) {
            if (m->in[k].here &&
                strcmp(m->in[k].name, sim_places[group]) == 0) {
                *state = model_state(m, m->in[k].position.txid);
                return (*state)->pages > 0 ? m : NULL;
            }
        }
    }
    return NULL;
}

const struct model_db *check_follower_database(const struct sim *s,
                                               unsigned group)
{
    const struct model_state *state;

    return find_named(s, group, &state);
}

WRAP(void, model_apply, (struct sim *, unsigned, const void *, size_t));

void sim_model_apply(struct sim *s, unsigned shard, const void *bytes,
                     size_t len)
{
    struct follower_check *c = s->follower_check;
    const struct model_state *state;
    struct entry e;

    real_model_apply(s, shard, bytes, len);
    if (c == NULL) {
        return;
    }
    if (entry_decode(bytes, len, &e) == 0 && e.kind == ENTRY_FOLLOWER_TOKEN) {
        unsigned before = c->tokens.count;

        follower_tokens_apply(&c->tokens, &e.follower_token);
        if (c->tokens.count < before) {
            record(&c->revocations, e.follower_token.token.id, s->now_us);
            s->report.revocations++;
        }
    }
    for (unsigned group = 0; group < SIM_DBS; group++) {
        if (find_named(s, group, &state) != NULL) {
            record(&c->histories[group], state->sum, s->now_us);
        }
    }
}

uint64_t check_follower_token(const struct sim *s, unsigned group)
{
    const struct follower_token *t = follower_tokens_find_label(
        &s->follower_check->tokens, sim_places[group]);

    return t == NULL ? 0 : t->id;
}

static size_t find_from(const struct events *e, size_t from, uint64_t value)
{
    while (from < e->count && e->all[from].value != value) {
        from++;
    }
    return from;
}

void check_follower_file(struct sim *s, unsigned group, uint64_t sum,
                         uint64_t confirmed_us, size_t *position)
{
    const struct events *h = &s->follower_check->histories[group];
    size_t least = *position;

    while (least + 1 < h->count && h->all[least + 1].since_us < confirmed_us) {
        least++;
    }
    if (find_from(h, least, sum) < h->count) {
        *position = find_from(h, least, sum);
    } else {
        violation(s, "a follower of %s %s", sim_places[group],
                  find_from(h, 0, sum) == h->count
                      ? "has content that the name has never had"
                  : find_from(h, *position, sum) == h->count
                      ? "has gone back"
                      : "understates its age");
    }
}

void check_follower_served(struct sim *s, uint64_t token_id,
                           uint64_t admitted_us)
{
    const struct events *r = &s->follower_check->revocations;
    size_t at = find_from(r, 0, token_id);

    if (at < r->count && (admitted_us > r->all[at].since_us ||
                          s->now_us > r->all[at].since_us + REVOCATION_US)) {
        violation(s, "a token is served %" PRIu64 " us after its revocation",
                  s->now_us - r->all[at].since_us);
    }
}
