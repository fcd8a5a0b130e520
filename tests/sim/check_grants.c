/* The promises about tokens, checked against each message of a source:
 *
 * 1. A token gets no name, path or page of a fact that it does not grant.
 * 2. An exact name grants nothing that came after a deletion or a rename away,
 *    unless the token was made with -by-name.
 * 3. A source says that a token has ended only after such an event.
 * 4. A revoked token gets nothing on a new connection, and nothing on an old
 *    one after 5 s.
 *
 * Rules 2 and 3 use the times of those events, and not the product's tenures.
 */
#include "tests/sim/check_grants.h"

#include <assert.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "node/core/group_state.h"
#include "tests/sim/followers_internal.h"
#include "wire/entry.h"
#include "wire/features.h"
#include "wire/placement.h"

#define REVOCATION_US (5 * SECOND)

struct watched_name {
    struct watched_name *older;
    char text[FACT_TEXT_BYTES];
    unsigned shard;
    const struct lineage *holder; /* It is NULL while the name is free. */
    bool awaits_import;           /* Its database was dropped to be replaced. */
    uint64_t ends;     /* Deletions and renames since its shard has tenures. */
    uint64_t ended_us; /* The last of those happened then. */
    uint64_t may_end_us; /* The last event that may end a token. */
    uint64_t doubt_us;   /* The last one of those that is not in `ends`. */
};

struct watched_token {
    struct watched_token *older;
    uint64_t id, requested_us;
    uint64_t revoked_us; /* It is 0 until then. */
    unsigned count;      /* It is 0 until the token exists. */
    struct granted {
        char text[FACT_TEXT_BYTES];
        const struct watched_name *name; /* It is NULL for a pattern. */
        bool is_bound;                   /* It was made without -by-name. */
        bool has_raced; /* The name has ended during the request. */
        uint64_t ends;
    } names[FOLLOWER_NAMES_MAX];
};

struct grants {
    uint64_t applied[SIM_SHARDS];
    bool has_tenures[SIM_SHARDS];
    struct lineage **lineages;
    unsigned n_lineages;
    struct watched_name *names;
    struct watched_token *tokens;
    struct follower_tokens live;
};

struct grants *grants_new(void)
{
    return must_alloc(sizeof(struct grants));
}

void grants_free(struct grants *g)
{
    for (unsigned i = 0; i < g->n_lineages; i++) {
        free(g->lineages[i]->facts);
        free(g->lineages[i]);
    }
    for (struct watched_name *n = g->names, *older; n != NULL; n = older) {
        older = n->older;
        free(n);
    }
    for (struct watched_token *t = g->tokens, *older; t != NULL; t = older) {
        older = t->older;
        free(t);
    }
    follower_tokens_close(&g->live);
    free((void *)g->lineages);
    free(g);
}

static void copy_text(char out[FACT_TEXT_BYTES], const char *text)
{
    assert(strlen(text) < FACT_TEXT_BYTES);
    memcpy(out, text, strlen(text) + 1);
}

/* ---- facts --------------------------------------------------------------- */

const struct lineage *grants_lineage(const struct grants *g, unsigned number)
{
    return number < g->n_lineages ? g->lineages[number] : NULL;
}

const struct fact *lineage_now(const struct lineage *l)
{
    size_t newest = 0;

    for (unsigned i = 0; i < SIM_SHARDS; i++) {
        newest = l->current[i] > newest ? l->current[i] : newest;
    }
    return newest == 0 ? NULL : &l->facts[newest - 1];
}

const char *fact_name(const struct fact *f)
{
    return f->name->text;
}

static struct lineage *find_lineage(const struct grants *g,
                                    const struct uuid *id)
{
    for (unsigned i = g->n_lineages; i-- > 0;) {
        if (uuid_equal(&g->lineages[i]->id, id)) {
            return g->lineages[i];
        }
    }
    return NULL;
}

static struct lineage *watch_lineage(struct grants *g, const struct uuid *id)
{
    struct lineage *l = find_lineage(g, id);

    if (l == NULL) {
        l = must_alloc(sizeof *l);
        *l = (struct lineage){.id = *id, .number = g->n_lineages++};
        g->lineages = (struct lineage **)must_grow(
            (void *)g->lineages, g->n_lineages * sizeof(struct lineage *));
        g->lineages[l->number] = l;
    }
    return l;
}

static struct watched_name *watch_name(struct grants *g, const char *text)
{
    struct watched_name *n = g->names;

    while (n != NULL && strcmp(n->text, text) != 0) {
        n = n->older;
    }
    if (n == NULL) {
        n = must_alloc(sizeof *n);
        copy_text(n->text, text);
        n->shard = placement_group(text, SIM_SHARDS);
        n->older = g->names;
        g->names = n;
    }
    return n;
}

static void end_fact(struct sim *s, struct lineage *l, unsigned shard)
{
    if (l->current[shard] != 0) {
        l->facts[l->current[shard] - 1].until_us = s->now_us;
        l->current[shard] = 0;
    }
}

static void note_fact(struct sim *s, const struct machine_db *db,
                      unsigned shard)
{
    struct lineage *l = watch_lineage(s->followers->grants, &db->uuid);
    const struct fact *last =
        l->current[shard] == 0 ? NULL : &l->facts[l->current[shard] - 1];
    struct fact f = {.txid = db->position.txid,
                     .sum = db->checksum,
                     .since_us = s->now_us,
                     .until_us = FACT_CURRENT,
                     .name = watch_name(s->followers->grants, db->name)};

    f.ends = f.name->ends;
    copy_text(f.path, db->path[0] != '\0' ? db->path : db->name);
    if (last != NULL && last->txid == f.txid && last->name == f.name &&
        strcmp(last->path, f.path) == 0) {
        return;
    }
    if (l->count > 0 && l->facts[l->count - 1].name != f.name) {
        s->report.followers[COUNT_RENAMES]++;
    }
    trace(s, 0, "fact", l->number, f.txid, f.sum);
    if (s->plan.print) {
        printf("%11s 0 %-12s %s at %s\n", "", "is", db->name, f.path);
    }
    end_fact(s, l, shard);
    l->facts = must_grow(l->facts, (l->count + 1) * sizeof f);
    l->facts[l->count++] = f;
    l->current[shard] = l->count;
}

/* ---- names --------------------------------------------------------------- */

static bool prepares_import(const struct entry *e)
{
    return e->kind == ENTRY_CHANGE && (e->change.action == CHANGE_REPLACE ||
                                       (e->change.action == CHANGE_DROP &&
                                        e->change.to == DROP_FOR_IMPORT));
}

/* Notes what the entry has done to a name of its shard. A database that is
 * frozen for a move still has its old name there. */
static void note_holder(struct sim *s, struct watched_name *n,
                        struct machine *machine, const struct entry *e)
{
    struct grants *g = s->followers->grants;
    const struct machine_db *db = machine_find(machine, n->text);
    const struct lineage *holder =
        db == NULL ? NULL : watch_lineage(g, &db->uuid);
    bool has_ended = false;

    if (holder != n->holder && holder == NULL) {
        n->awaits_import = g->has_tenures[n->shard] && prepares_import(e);
        has_ended = !n->awaits_import;
    } else if (holder != n->holder) {
        has_ended = n->awaits_import &&
                    (e->kind != ENTRY_CHANGE || e->change.pages == 0);
        n->awaits_import = false;
    } else if (n->awaits_import && e->kind == ENTRY_CHANGE &&
               e->change.action != CHANGE_ENROLL) {
        /* Another drop can evict the record that keeps the tenure. */
        n->may_end_us = n->doubt_us = s->now_us;
    }
    if (has_ended) {
        n->may_end_us = s->now_us;
        n->ends += g->has_tenures[n->shard];
        *(g->has_tenures[n->shard] ? &n->ended_us : &n->doubt_us) = s->now_us;
    }
    n->holder = holder;
}

/* ---- tokens -------------------------------------------------------------- */

static struct watched_token *find_token(const struct grants *g, uint64_t id)
{
    struct watched_token *t = g->tokens;

    while (t != NULL && t->id != id) {
        t = t->older;
    }
    return t;
}

const struct follower_token *grants_token(const struct grants *g,
                                          const char *label)
{
    return follower_tokens_find_label(&g->live, label);
}

void grants_requested(struct grants *g, uint64_t token_id, uint64_t since_us)
{
    if (find_token(g, token_id) == NULL) {
        struct watched_token *t = must_alloc(sizeof *t);

        *t = (struct watched_token){
            .older = g->tokens, .id = token_id, .requested_us = since_us};
        g->tokens = t;
    }
}

static void note_creation(struct grants *g, struct watched_token *t,
                          const struct follower_token *token)
{
    struct follower_names names = follower_names_of(token->names);

    while (follower_names_next(&names)) {
        struct granted *n = &t->names[t->count++];

        copy_text(n->text, names.text);
        if (!follower_name_is_pattern(names.text)) {
            n->name = watch_name(g, names.text);
            n->is_bound = token->tenures[names.index] != TENURE_ANY;
            n->has_raced = n->name->ended_us >= t->requested_us;
            n->ends = n->name->ends;
        }
    }
}

static void note_token(struct sim *s, const struct entry_follower_token *e)
{
    struct grants *g = s->followers->grants;
    struct watched_token *t = find_token(g, e->token.id);
    unsigned before = g->live.count;

    follower_tokens_apply(&g->live, e);
    if (g->live.count < before) {
        t->revoked_us = s->now_us;
        s->report.followers[COUNT_REVOCATIONS]++;
    } else if (g->live.count > before) {
        note_creation(g, t, &e->token);
    }
    for (unsigned i = 0; s->plan.print && i < t->count; i++) {
        printf("%11s 0 %-12s %s %s%s\n", "", e->revokes ? "revoked" : "token",
               e->token.label, t->names[i].text,
               t->names[i].is_bound ? " (bound)" : "");
    }
}

static enum grant decide_name(const struct watched_token *t,
                              const struct granted *n, const struct fact *f)
{
    if (n->name == NULL) {
        return fnmatch(n->text, f->path, 0) == 0 ? GRANT_YES : GRANT_NO;
    }
    if (n->name != f->name || !n->is_bound) {
        return n->name == f->name ? GRANT_YES : GRANT_NO;
    }
    if (f->ends > n->ends || (f->ends < n->ends && !n->has_raced)) {
        return GRANT_NO;
    }
    return n->has_raced || n->name->doubt_us >= t->requested_us ? GRANT_EITHER
                                                                : GRANT_YES;
}

enum grant grants_decide(const struct grants *g, uint64_t token_id,
                         const struct fact *f)
{
    const struct watched_token *t = find_token(g, token_id);
    enum grant best = GRANT_NO;

    for (unsigned i = 0; t != NULL && i < t->count; i++) {
        enum grant one = decide_name(t, &t->names[i], f);

        best = one > best ? one : best;
    }
    return best;
}

/* ---- the log ------------------------------------------------------------- */

void followers_applied(struct sim_node *n, unsigned shard, uint64_t index,
                       struct piece entry)
{
    struct sim *s = n->sim;
    struct grants *g = s->followers == NULL ? NULL : s->followers->grants;
    struct machine *machine = &n->node.group[shard].machine;
    struct entry e;

    if (g == NULL || index <= g->applied[shard] ||
        entry_decode(entry.bytes, entry.len, &e) != 0) {
        return;
    }
    g->applied[shard] = index;
    g->has_tenures[shard] |=
        e.kind == ENTRY_FEATURES && (e.features & FEATURE_TENURES) != 0;
    if (e.kind == ENTRY_FOLLOWER_TOKEN) {
        note_token(s, &e.follower_token);
    }
    for (struct list *l = machine->dbs.next; l != &machine->dbs; l = l->next) {
        (void)watch_name(g, LIST_ENTRY(l, struct machine_db, link)->name);
    }
    for (struct watched_name *w = g->names; w != NULL; w = w->older) {
        if (w->shard == shard) {
            note_holder(s, w, machine, &e);
        }
    }
    for (struct list *l = machine->dbs.next; l != &machine->dbs; l = l->next) {
        note_fact(s, LIST_ENTRY(l, struct machine_db, link), shard);
    }
    for (unsigned i = 0; i < g->n_lineages; i++) {
        if (g->lineages[i]->current[shard] != 0 &&
            machine_find_uuid(machine, &g->lineages[i]->id) == NULL) {
            end_fact(s, g->lineages[i], shard);
        }
    }
}

/* ---- messages ------------------------------------------------------------ */

/* What a message reveals. Its record and its txid are optional. */
struct claim {
    const struct uuid *db;
    const struct follower_record *record;
    const uint64_t *txid;
};

static bool fits(const struct claim *c, const struct fact *f)
{
    const struct follower_record *r = c->record;

    return (c->txid == NULL || *c->txid == f->txid) &&
           (r == NULL || (r->version.checksum == f->sum &&
                          strcmp(r->name, fact_name(f)) == 0 &&
                          strcmp(r->path, f->path) == 0));
}

static bool is_later_tenure(const struct watched_token *t, const struct fact *f)
{
    for (unsigned i = 0; i < t->count; i++) {
        if (t->names[i].name == f->name && f->ends > t->names[i].ends) {
            return true;
        }
    }
    return false;
}

static void check_claim(struct sim *s, const struct watched_token *t,
                        const struct claim *c)
{
    const struct grants *g = s->followers->grants;
    const struct lineage *l = find_lineage(g, c->db);
    const struct fact *found = NULL;

    for (size_t i = l == NULL ? 0 : l->count; i-- > 0;) {
        if (fits(c, &l->facts[i])) {
            found = &l->facts[i];
            if (grants_decide(g, t->id, found) != GRANT_NO) {
                return;
            }
        }
    }
    if (found == NULL) {
        violation(s, "a source sends a state that the cluster has never had");
    } else if (is_later_tenure(t, found)) {
        violation(s, "a token for %s reads the next database of that name",
                  fact_name(found));
    } else {
        violation(s, "a source sends %s, which is outside the token",
                  fact_name(found));
    }
}

static void check_ending(struct sim *s, const struct watched_token *t)
{
    s->report.followers[COUNT_ENDINGS]++;
    for (const struct granted *n = t->names; n < t->names + t->count; n++) {
        if (!n->is_bound || n->name->may_end_us < t->requested_us) {
            violation(s, "a token for %s has ended without a reason", n->text);
        }
    }
}

void check_follower_message(struct sim *s, uint64_t token_id,
                            uint64_t admitted_us,
                            const struct follower_message *m)
{
    const struct watched_token *t = find_token(s->followers->grants, token_id);
    struct claim c = {.db = &m->id};
    uint64_t txid;
    struct entry e;

    if (m->type == FOLLOWER_RECORD) {
        c = (struct claim){&m->record.db, &m->record,
                           &m->record.version.position.txid};
    } else if (m->type == FOLLOWER_PAGES) {
        c = (struct claim){&m->image.db, NULL, &m->image.position.txid};
    } else if (m->type == FOLLOWER_ENTRY &&
               entry_decode(m->body, m->len, &e) == 0) {
        txid = e.txn.base.txid + 1;
        c = (struct claim){&e.txn.db, NULL, &txid};
    } else if (m->type != FOLLOWER_GONE) {
        if (m->type == FOLLOWER_CONFIRMED && m->flag) {
            check_ending(s, t);
        }
        return;
    }
    check_claim(s, t, &c);
    if (t->revoked_us != 0 && (admitted_us > t->revoked_us ||
                               s->now_us > t->revoked_us + REVOCATION_US)) {
        violation(s, "a token is served %" PRIu64 " us after its revocation",
                  s->now_us - t->revoked_us);
    }
}
