/* The promises to followers, checked against the model of the log:
 *
 * 1. A file has only content that its name has had, and never goes back.
 * 2. A file that is confirmed as of a time has all that was committed before.
 * 3. A revoked token gets nothing on a new connection, and nothing on an old
 *    one after 5 s.
 * 4. A token gets no content that its name first had after a deletion or a
 *    rename away, unless it was made with -by-name.
 * 5. A source says that a token has ended only after such an event.
 *
 * The last two rules use the times of those events, and not the product's
 * tenures. */
#include <inttypes.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "tests/sim/check.h"
#include "tests/sim/followers.h"
#include "tests/sim/wrap.h"
#include "wire/features.h"
#include "wire/placement.h"

#define REVOCATION_US (5 * SECOND)

/* A checksum that a name has had, or the id of a token. */
struct event {
    uint64_t value, since_us;
    uint64_t ends; /* The name had lost so many databases by then. */
};

struct events {
    struct event *all;
    size_t count;
};

struct watched_name {
    const struct model_db *holder; /* It is NULL while the name is free. */
    bool is_protected;             /* Its shard has enabled tenures. */
    bool awaits_import;  /* Its database was dropped to be replaced. */
    uint64_t ends;       /* Deletions and renames since it is protected. */
    uint64_t may_end_us; /* The last event that may end a token. */
};

struct follower_check {
    struct events histories[SIM_DBS], revocations;
    struct events requests, creations; /* The second omits -by-name. */
    struct watched_name names[SIM_DBS];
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
    free(c->requests.all);
    free(c->creations.all);
    follower_tokens_close(&c->tokens);
    free(c);
}

static void record(struct events *e, uint64_t value, uint64_t now_us,
                   uint64_t ends)
{
    if (e->count == 0 || e->all[e->count - 1].value != value) {
        e->all = must_grow(e->all, (e->count + 1) * sizeof *e->all);
        e->all[e->count++] = (struct event){value, now_us, ends};
    }
}

/* A database that is frozen for a move still has its old name there. */
static const struct model_db *find_holder(const struct sim *s, unsigned group,
                                          const struct model_state **state)
{
    for (unsigned i = 0; i < s->check->n_dbs; i++) {
        const struct model_db *m = s->check->dbs[i];

        for (unsigned k = 0; k < SIM_SHARDS; k++) {
            if (m->in[k].here &&
                strcmp(m->in[k].name, sim_places[group]) == 0) {
                *state = model_state(m, m->in[k].position.txid);
                return m;
            }
        }
    }
    return NULL;
}

static const struct model_db *find_named(const struct sim *s, unsigned group,
                                         const struct model_state **state)
{
    const struct model_db *m = find_holder(s, group, state);

    return m != NULL && (*state)->pages > 0 ? m : NULL;
}

const struct model_db *check_follower_database(const struct sim *s,
                                               unsigned group)
{
    const struct model_state *state;

    return find_named(s, group, &state);
}

static bool prepares_import(const struct entry *e)
{
    return e->kind == ENTRY_CHANGE && (e->change.action == CHANGE_REPLACE ||
                                       (e->change.action == CHANGE_DROP &&
                                        e->change.to == DROP_FOR_IMPORT));
}

/* Notes what the entry that was just applied has done to the group's name. */
static void watch_name(struct sim *s, unsigned group, unsigned shard,
                       const struct entry *e)
{
    struct watched_name *n = &s->follower_check->names[group];
    const struct model_state *state;
    const struct model_db *holder = find_holder(s, group, &state);
    bool has_ended = false;

    if (shard != placement_group(sim_places[group], SIM_SHARDS)) {
        return;
    }
    if (e->kind == ENTRY_FEATURES && (e->features & FEATURE_TENURES) != 0) {
        n->is_protected = true;
    }
    if (holder != n->holder && holder == NULL) {
        n->awaits_import = n->is_protected && prepares_import(e);
        has_ended = !n->awaits_import;
    } else if (holder != n->holder) {
        has_ended = n->awaits_import &&
                    (e->kind != ENTRY_CHANGE || e->change.pages == 0);
        n->awaits_import = false;
    } else if (n->awaits_import && e->kind == ENTRY_CHANGE &&
               e->change.action != CHANGE_ENROLL) {
        n->may_end_us = s->now_us; /* Another drop can evict the record. */
    }
    if (has_ended) {
        n->ends += n->is_protected;
        n->may_end_us = s->now_us;
    }
    n->holder = holder;
}

static void watch_tokens(struct sim *s, const struct entry_follower_token *e)
{
    struct follower_check *c = s->follower_check;
    unsigned before = c->tokens.count, group = 0;

    while (strcmp(sim_places[group], e->token.database) != 0) {
        group++;
    }
    follower_tokens_apply(&c->tokens, e);
    if (c->tokens.count < before) {
        record(&c->revocations, e->token.id, s->now_us, 0);
        s->report.revocations++;
    } else if (c->tokens.count > before && e->token.tenure != TENURE_ANY) {
        record(&c->creations, e->token.id, s->now_us, c->names[group].ends);
    }
}

WRAP(void, model_apply, (struct sim *, unsigned, const void *, size_t));

void sim_model_apply(struct sim *s, unsigned shard, const void *bytes,
                     size_t len)
{
    struct follower_check *c = s->follower_check;
    const struct model_state *state;
    struct entry e;

    real_model_apply(s, shard, bytes, len);
    if (c == NULL || entry_decode(bytes, len, &e) != 0) {
        return;
    }
    if (e.kind == ENTRY_FOLLOWER_TOKEN) {
        watch_tokens(s, &e.follower_token);
    }
    for (unsigned group = 0; group < SIM_DBS; group++) {
        watch_name(s, group, shard, &e);
        if (find_named(s, group, &state) != NULL) {
            record(&c->histories[group], state->sum, s->now_us,
                   c->names[group].ends);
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

void check_follower_requested(struct sim *s, uint64_t token_id,
                              uint64_t since_us)
{
    record(&s->follower_check->requests, token_id, since_us, 0);
}

void check_follower_granted(struct sim *s, unsigned group, uint64_t token_id,
                            uint64_t sum)
{
    const struct events *h = &s->follower_check->histories[group];
    const struct events *tokens = &s->follower_check->creations;
    size_t first = find_from(h, 0, sum), at = find_from(tokens, 0, token_id);

    if (first < h->count && at < tokens->count &&
        h->all[first].ends > tokens->all[at].ends) {
        violation(s, "a token for %s reads the next database of that name",
                  sim_places[group]);
    }
}

void check_follower_ended(struct sim *s, unsigned group, uint64_t token_id)
{
    const struct follower_check *c = s->follower_check;
    size_t at = find_from(&c->requests, 0, token_id);

    if (find_from(&c->creations, 0, token_id) == c->creations.count ||
        c->names[group].may_end_us < c->requests.all[at].since_us) {
        violation(s, "a token for %s has ended without a reason",
                  sim_places[group]);
    }
}
