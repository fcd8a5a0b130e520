/* The promises about a follower's files, checked against the cluster's facts
 * (check_grants.h) after each turn of the follower and after each crash:
 *
 * 1. A reader sees a state that the cluster has had, and never an empty file.
 * 2. Only a power cut takes a database or a path back to an earlier state.
 * 3. The files have all that was committed before the reported age.
 * 4. No copy is saved, except before an import by `marmot recover -from`.
 * 5. In the end, the follower has exactly the databases of its token. */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/out_of_memory.h"
#include "base/sidecar.h"
#include "node/core/catalog.h"
#include "tests/sim/followers_internal.h"
#include "vfs/file/folder_names.h"
#include "wire/entry.h"

static char letter_of(const struct sim_follower *f)
{
    return (char)('a' + f->host.number - SIM_NODES_MAX);
}

static const struct grants *grants_of(const struct sim_follower *f)
{
    return f->host.sim->followers->grants;
}

void check_follower_close(struct sim_follower *f)
{
    free(f->check.copies);
    free(f->check.least_txids);
}

/* ---- names --------------------------------------------------------------- */

static struct seen_copy *find_copy(const struct follower_check *c,
                                   const char *path)
{
    for (unsigned i = 0; i < c->n_copies; i++) {
        if (strcmp(c->copies[i].path, path) == 0) {
            return &c->copies[i];
        }
    }
    return NULL;
}

static void watch_copy(struct follower_check *c, const char *path)
{
    if (find_copy(c, path) == NULL) {
        assert(strlen(path) < FACT_TEXT_BYTES);
        c->copies = must_grow(c->copies, ++c->n_copies * sizeof *c->copies);
        c->copies[c->n_copies - 1] = (struct seen_copy){};
        memcpy(c->copies[c->n_copies - 1].path, path, strlen(path));
    }
}

void check_follower_receives(struct sim_follower *f,
                             const struct follower_message *m)
{
    struct entry e;

    f->check.n_imports +=
        m->type == FOLLOWER_ENTRY && entry_decode(m->body, m->len, &e) == 0 &&
        e.kind == ENTRY_TXN && e.txn.token.sequence >= ORDER_SEQUENCE;
}

/* The node renames a file like a saved one just before it deletes it. A death
 * between those two calls leaves that name. */
static void note_saved(struct sim_follower *f, const char *name)
{
    f->host.sim->report.followers[COUNT_SAVES]++;
    if (f->check.n_imports > 0) {
        f->check.n_imports--;
    } else if (!f->host.mute) {
        violation(f->host.sim, "follower %c saves a copy needlessly, as %s",
                  letter_of(f), name);
    }
}

static void read_names(struct sim_follower *f)
{
    static const char *const suffixes[] = {"", SIDECAR_WAL, SIDECAR_SHM};
    const struct directory *d = &f->host.data;
    struct follower_check *c = &f->check;
    unsigned n_saved = 0;
    char name[SIM_PATH_BYTES];

    c->names_version = d->version;
    for (unsigned i = 0; i < d->n_names; i++) {
        enum folder_file kind = folder_names_classify(d->names[i].text);

        if (kind == FOLDER_FILE_DATABASE) {
            watch_copy(c, d->names[i].text);
        } else if (kind == FOLDER_FILE_SAVED && ++n_saved > c->n_saved) {
            note_saved(f, d->names[i].text);
        }
    }
    c->n_saved = n_saved;
    for (struct seen_copy *s = c->copies; s < c->copies + c->n_copies; s++) {
        for (unsigned i = 0; i < FILE_PARTS; i++) {
            s->parts[i] = fs_find(
                d, sidecar_path(name, sizeof name, s->path, suffixes[i]));
        }
    }
}

/* ---- content ------------------------------------------------------------- */

static uint64_t *least_txid(struct follower_check *c, const struct lineage *l)
{
    while (c->n_txids <= l->number) {
        c->least_txids =
            must_grow(c->least_txids, ++c->n_txids * sizeof *c->least_txids);
        c->least_txids[c->n_txids - 1] = 0;
    }
    return &c->least_txids[l->number];
}

/* Returns the oldest fact with this content from `txid` on, or NULL. */
static const struct fact *find_content(const struct lineage *l, uint64_t sum,
                                       uint64_t txid)
{
    const struct fact *found = NULL;

    for (size_t i = l->count; i-- > 0 && l->facts[i].txid >= txid;) {
        found = l->facts[i].sum == sum ? &l->facts[i] : found;
    }
    return found;
}

/* Several databases can have had the content. The file is then right if one of
 * them explains it, and proves nothing about any of them. */
static void check_content_of(struct sim_follower *f, struct seen_copy *s)
{
    const struct lineage *l, *of = NULL;
    const struct fact *oldest = NULL;
    unsigned n_possible = 0;

    for (unsigned i = 0; (l = grants_lineage(grants_of(f), i)) != NULL; i++) {
        const struct fact *fact =
            find_content(l, s->sum, *least_txid(&f->check, l));

        if (fact != NULL && (lineage_now(l) != NULL ||
                             l->facts[l->count - 1].until_us >= s->since_us)) {
            n_possible++;
            of = l;
            oldest = oldest == NULL || fact->since_us < oldest->since_us
                         ? fact
                         : oldest;
        }
    }
    if (n_possible == 0) {
        for (unsigned i = 0; (l = grants_lineage(grants_of(f), i)) != NULL &&
                             find_content(l, s->sum, 0) == NULL;
             i++) {
        }
        violation(f->host.sim, "%s of follower %c %s", s->path, letter_of(f),
                  l == NULL ? "has content that the cluster has never had"
                            : "has gone back");
        return;
    }
    if (n_possible == 1) {
        f->host.sim->report.followers[COUNT_REPLACEMENTS] +=
            s->of != NULL && s->of != of;
        *least_txid(&f->check, of) = oldest->txid;
    }
    s->of = n_possible == 1 ? of : NULL;
    s->since_us = oldest->since_us;
}

/* The node locks a placeholder while it has it open. SQLite also fails on a
 * -wal that it cannot delete. */
static bool is_unreadable(const struct seen_copy *s)
{
    const struct inode *wal = s->parts[FILE_PART_WAL];

    return s->parts[FILE_PART_DB]->opens > 0 ||
           (wal != NULL && (S_ISDIR(wal->mode) || wal->size == 1));
}

/* The node needs several calls to bar a placeholder or to remove it. A death
 * between them leaves a readable empty file until the first copy. */
static void check_not_empty(struct sim_follower *f, struct seen_copy *s,
                            bool is_empty)
{
    s->may_be_empty = is_empty && (s->may_be_empty || f->host.mute);
    if (is_empty && !s->may_be_empty && !is_unreadable(s)) {
        violation(f->host.sim, "%s of follower %c is empty", s->path,
                  letter_of(f));
    }
}

void check_follower_files(struct sim_follower *f)
{
    struct follower_check *c = &f->check;

    if (c->names_version != f->host.data.version) {
        read_names(f);
    }
    for (struct seen_copy *s = c->copies; s < c->copies + c->n_copies; s++) {
        struct inode *db = s->parts[FILE_PART_DB];
        const struct file_state *now =
            file_view(db, s->parts[FILE_PART_WAL], s->parts[FILE_PART_SHM]);

        check_not_empty(f, s, db != NULL && now->pages == 0);
        if (now->sum == s->sum) {
            continue;
        }
        trace(f->host.sim, f->host.number + 1, "copy",
              (uint64_t)(s - c->copies), now->pages, now->sum);
        s->sum = now->sum;
        c->fresh_us = 0;
        if (now->pages > 0) {
            check_content_of(f, s);
        }
    }
}

void check_follower_power_cut(struct sim_follower *f)
{
    struct follower_check *c = &f->check;

    c->n_txids = 0;
    for (struct seen_copy *s = c->copies; s < c->copies + c->n_copies; s++) {
        s->sum = s->since_us = 0;
    }
}

/* ---- the age ------------------------------------------------------------- */

/* Returns the newest fact from before `moment_us`, if the token has granted the
 * database ever since. *has_moved tells whether its path has changed since. */
static const struct fact *find_due(const struct sim_follower *f,
                                   const struct lineage *l, uint64_t moment_us,
                                   bool *has_moved)
{
    const struct fact *now = lineage_now(l);

    *has_moved = false;
    for (size_t i = now == NULL ? 0 : l->count; i-- > 0;) {
        const struct fact *fact = &l->facts[i];

        if (fact->sum == 0 ||
            grants_decide(grants_of(f), f->token.id, fact) != GRANT_YES) {
            break;
        }
        *has_moved |= strcmp(fact->path, now->path) != 0;
        if (fact->since_us < moment_us) {
            return fact;
        }
    }
    return NULL;
}

/* `path` may be NULL, for any. */
static bool has_content(const struct sim_follower *f, const struct lineage *l,
                        uint64_t txid, const char *path)
{
    const struct follower_check *c = &f->check;

    for (const struct seen_copy *s = c->copies; s < c->copies + c->n_copies;
         s++) {
        if (s->sum != 0 && (path == NULL || strcmp(path, s->path) == 0) &&
            find_content(l, s->sum, txid) != NULL) {
            return true;
        }
    }
    return false;
}

void check_follower_age(struct sim_follower *f)
{
    uint64_t fresh_us = follower_age_find(&f->host.node).fresh_us;
    const struct lineage *l;

    if (fresh_us == f->check.fresh_us || fresh_us < f->token_us) {
        return;
    }
    f->check.fresh_us = fresh_us;
    for (unsigned i = 0; (l = grants_lineage(grants_of(f), i)) != NULL; i++) {
        bool has_moved;
        const struct fact *due = find_due(f, l, fresh_us, &has_moved);

        if (due != NULL &&
            !has_content(f, l, due->txid,
                         f->is_directory && !has_moved ? due->path : NULL)) {
            violation(f->host.sim,
                      "follower %c understates its age: as of %" PRIu64
                      " us, %s lacks transaction %" PRIu64,
                      letter_of(f), fresh_us, due->path, due->txid);
        }
    }
}

/* ---- the end ------------------------------------------------------------- */

static bool is_granted_path(const struct sim_follower *f, const char *path,
                            size_t len)
{
    const struct lineage *l;

    for (unsigned i = 0; (l = grants_lineage(grants_of(f), i)) != NULL; i++) {
        const struct fact *now = lineage_now(l);

        if (now != NULL && now->sum != 0 && strlen(now->path) == len &&
            strncmp(now->path, path, len) == 0 &&
            grants_decide(grants_of(f), f->token.id, now) != GRANT_NO) {
            return true;
        }
    }
    return false;
}

/* Returns a file that belongs to no database of the token, or NULL. A crash can
 * leave the -wal and -shm of an image, which have no pages. */
static const char *find_leftover(const struct sim_follower *f)
{
    const struct directory *d = &f->host.data;

    for (unsigned i = 0; f->is_directory && i < d->n_names; i++) {
        const char *name = d->names[i].text;
        size_t len = strlen(name);

        (void)sidecar_classify(name, &len);
        if (strcmp(name, FOLDER_SOCKET) != 0 && strcmp(name, CLAIM_FILE) != 0 &&
            strcmp(name, RULES_FILE) != 0 &&
            strstr(name, SIDECAR_IMAGE "-") == NULL &&
            folder_names_classify(name) != FOLDER_FILE_SAVED &&
            !is_granted_path(f, name, len)) {
            return name;
        }
    }
    return NULL;
}

/* A member can import a file and lose it before any other has fetched it. */
static bool is_on_a_member(struct sim *s, const struct lineage *l)
{
    for (struct sim_node *n = s->nodes; n < s->nodes + s->n_nodes; n++) {
        const struct database *db =
            n->alive ? catalog_find_uuid(&n->node, &l->id) : NULL;

        if (db != NULL && db->copy.located) {
            return true;
        }
    }
    return false;
}

bool check_follower_converged(struct sim_follower *f, uint64_t since_us,
                              char why[TEXT_MAX])
{
    const char *leftover = find_leftover(f);
    const struct lineage *l;
    unsigned n_copies = 0, n_lost = 0;

    for (unsigned i = 0; (l = grants_lineage(grants_of(f), i)) != NULL; i++) {
        const struct fact *now = lineage_now(l);

        if (now == NULL || now->sum == 0 ||
            grants_decide(grants_of(f), f->token.id, now) == GRANT_NO) {
            continue;
        }
        if (!is_on_a_member(f->host.sim, l)) {
            n_lost++;
            continue;
        }
        if (grants_decide(grants_of(f), f->token.id, now) != GRANT_YES) {
            continue;
        }
        n_copies++;
        if (!has_content(f, l, now->txid, f->is_directory ? now->path : NULL)) {
            snprintf(why, TEXT_MAX, "follower %c lacks %s", letter_of(f),
                     now->path);
            return false;
        }
    }
    if (leftover != NULL) {
        snprintf(why, TEXT_MAX, "follower %c keeps %s", letter_of(f), leftover);
        return false;
    }
    /* A single file without a database is as old as it was. */
    if (!f->host.alive || f->feed.state != FEED_LISTED ||
        ((f->is_directory || n_copies > 0) && n_lost == 0 &&
         follower_age_find(&f->host.node).fresh_us < since_us)) {
        snprintf(why, TEXT_MAX, "follower %c is not confirmed", letter_of(f));
        return false;
    }
    f->host.sim->report.followers[COUNT_CONVERGED] += n_copies;
    return true;
}
