/* A child takes over from its parent unless the parent has outlived it, that
 * is, was still in use after the child began. As a rule, a history matters
 * unless it is unused: it has not ended, has no child that matters, and has
 * either no files or only the content of a parent that has outlived it. The
 * heads are found in one pass, from the newest history to the oldest:
 *
 * 1. Infer the history's parent if about.json does not record an origin.
 * 2. The history is a head if it matters, no child that matters has taken over
 *    from it, and its cluster has not reused the name after the history ended.
 * 3. If the history matters, continues a parent that the operator chose, and
 *    did not begin beside a running cluster, no older history is a head.
 *
 * A recovery uses the history that the operator's choice selects, or else the
 * only head. Without a choice, it is refused if there are several heads, or if
 * the only one has not ended and began beside a running cluster. It is also
 * refused if a newer history has no usable about.json. */
#include "archive/released/lineage.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/released/manifest.h"
#include "archive/released/periods.h"
#include "archive/timestamp.h"
#include "base/err.h"

#define HEADS_LISTED_MAX 6u

static bool same_cluster(const struct history *a, const struct history *b)
{
    return strcmp(a->cluster, b->cluster) == 0;
}

/* ---- heads --------------------------------------------------------------- */

/* Without a record, a history follows its cluster's previous one, or else the
 * one that began before it. */
static void infer_parent(struct histories *all, size_t index)
{
    struct history *h = &all->list[index];

    for (size_t i = index + 1; i < all->count; i++) {
        bool same = same_cluster(h, &all->list[i]);
        if (same || i == index + 1) {
            memcpy(h->origin.parent, all->list[i].id, HISTORY_ID_BYTES);
        }
        if (same) {
            break;
        }
    }
}

static bool is_branch_of(const char *base_id, const struct history *h)
{
    uint64_t base = strtoull(base_id, NULL, 16), id = strtoull(h->id, NULL, 16);

    for (unsigned branch = 0; branch <= UINT8_MAX; branch++) {
        if (history_branch_id(base, (uint8_t)branch) == id) {
            return true;
        }
    }
    return false;
}

/* The base may have been moved away, and remain only as a parent's id. */
static bool share_base(const struct histories *all, const struct history *a,
                       const struct history *b)
{
    for (size_t i = 0; i < all->count; i++) {
        const char *id = all->list[i].id, *parent = all->list[i].origin.parent;
        if ((is_branch_of(id, a) && is_branch_of(id, b)) ||
            (is_branch_of(parent, a) && is_branch_of(parent, b))) {
            return true;
        }
    }
    return false;
}

/* A branch that has lost its about.json would pass for the successor of its
 * competitor. The ids still show the divergence, but not the fork point, so the
 * branch gets no parent. */
static void infer_divergence(const struct histories *all, struct history *h)
{
    const struct history *parent = histories_parent(all, h);

    if (!history_has_fork(h) && parent != NULL && parent->ended_ms == 0 &&
        share_base(all, h, parent)) {
        h->origin = (struct history_origin){.kind = ORIGIN_DIVERGED};
    }
}

/* Returns true if the parent was still in use after `child` had begun. */
static bool has_outlived(const struct history *parent,
                         const struct history *child)
{
    if (child->standing.concurrent && !same_cluster(parent, child)) {
        return true;
    }
    switch (child->origin.kind) {
    case ORIGIN_UNRECORDED:
        return !same_cluster(parent, child) &&
               (parent->standing.time_ms > child->began_ms ||
                parent->ended_ms > child->began_ms);
    case ORIGIN_CREATED:
        return false;
    case ORIGIN_DIVERGED:
        return true;
    default:
        return parent->ended_ms != 0 ||
               parent->standing.txid > child->origin.txid;
    }
}

/* Returns true if the history holds no state of its own. */
static bool is_unchanged(const struct history *h)
{
    const struct history_origin *o = &h->origin;

    return h->ended_ms == 0 && o->kind != ORIGIN_DIVERGED &&
           (h->standing.is_empty ||
            (history_has_fork(h) && h->standing.checksum == o->checksum));
}

/* Earlier releases dated a history after its successor if they recorded it
 * late. It then appears to end before it begins. */
static bool is_misdated(const struct histories *all, const struct history *h)
{
    if (h->ended_ms == 0 || h->ended_ms > h->began_ms || history_has_fork(h)) {
        return false;
    }
    for (const struct history *older = h + 1; older < all->list + all->count;
         older++) {
        if (same_cluster(older, h) && older->ended_ms == 0) {
            return true;
        }
    }
    return false;
}

/* A cluster has one database of a name at a time, unless it has a clone. That
 * orders its histories even if a parent has expired, or was recorded late. */
static bool was_name_reused(const struct histories *all,
                            const struct history *h)
{
    bool reused = false;

    for (size_t i = 0; h->ended_ms != 0 && i < all->count; i++) {
        const struct history *other = &all->list[i];
        if (other->origin.kind == ORIGIN_DIVERGED) {
            return false;
        }
        reused = reused || (other < h && other->standing.matters &&
                            same_cluster(other, h));
    }
    return reused;
}

/* Children are newer, so they have been judged before their parent. */
static void judge(struct histories *all, size_t index)
{
    struct history *h = &all->list[index];
    const struct history *parent = histories_parent(all, h);
    bool has_child = false, taken_over = was_name_reused(all, h);

    for (size_t i = 0; i < index; i++) {
        const struct history *child = &all->list[i];
        if (child->standing.matters &&
            strcmp(child->origin.parent, h->id) == 0 &&
            histories_parent(all, child) == h) {
            has_child = true;
            taken_over = taken_over || !has_outlived(h, child);
        }
    }
    h->standing.matters =
        has_child ||
        (!is_misdated(all, h) &&
         (!is_unchanged(h) || (!h->standing.is_empty &&
                               (parent == NULL || !has_outlived(parent, h)))));
    h->standing.is_head = h->standing.matters && !taken_over;
}

void lineage_find_heads(struct histories *all)
{
    bool settled = false;

    for (size_t i = 0; i < all->count; i++) {
        struct history *h = &all->list[i];
        if (h->origin.kind == ORIGIN_UNRECORDED) {
            infer_parent(all, i);
        }
        infer_divergence(all, h);
        if (!history_is_described(h)) {
            h->origin.parent[0] = '\0'; /* It may have begun empty. */
        }
        judge(all, i);
        h->standing.is_head = h->standing.is_head && !settled;
        /* The operator has rejected the heads that existed then. */
        settled = settled || (h->origin.kind == ORIGIN_CHOSEN &&
                              h->standing.matters && !h->standing.concurrent);
    }
}

int lineage_read_newest(struct storage *s, const char *directory,
                        struct history *h)
{
    struct history_standing *out = &h->standing;
    struct ltx_header header = {0};
    char path[LTX_CHAIN_DIRECTORY_BYTES];
    struct ltx_chain c;
    int rv;

    snprintf(path, sizeof path, "%s%s/", directory, h->id);
    ltx_chain_init(&c, s, path);
    rv = ltx_chain_load_native(&c);
    out->is_empty = c.count == 0;
    if (rv == 0 && c.count > 0) {
        rv = ltx_chain_read_header(&c, &c.files[c.count - 1], &header);
        out->txid = c.files[c.count - 1].last - 1;
        out->time_ms = header.time_ms;
        out->checksum = header.node;
        out->bytes = (uint64_t)header.pages * header.page_size;
    }
    ltx_chain_close(&c);
    return rv;
}

int lineage_load_ids(struct storage *s, const char *directory,
                     const struct buf *ids, struct histories *out)
{
    struct manifest manifest = {.count = 0};
    int rv = histories_load_ids(s, directory, ids, out);

    rv = rv == 0 ? periods_load(s, directory, out) : rv;
    if (rv == 0 && out->count > 0) {
        rv = manifest_read(s, &manifest);
    }
    for (size_t i = 0; rv == 0 && i < out->count; i++) {
        struct history *h = &out->list[i];
        h->standing.registered = manifest_has(&manifest, h->cluster);
        h->standing.concurrent = manifest_is_concurrent(&manifest, h->cluster);
        if (h->ended_ms == 0 && (out->count > 1 || h->standing.concurrent)) {
            rv = lineage_read_newest(s, directory, h);
        }
    }
    if (rv != 0) {
        free(out->list);
        *out = (struct histories){0};
    }
    lineage_find_heads(out);
    return rv;
}

int lineage_load(struct storage *s, const char *directory,
                 struct histories *out)
{
    struct buf ids;
    int rv = history_names(s, directory, &ids);

    *out = (struct histories){0};
    rv = rv == 0 ? lineage_load_ids(s, directory, &ids, out) : rv;
    buf_close(&ids);
    return rv;
}

/* ---- the choice ---------------------------------------------------------- */

static bool is_listed(const char *id, const char *choice)
{
    return choice != NULL && id[0] != '\0' && strstr(choice, id) != NULL;
}

static void describe(const struct history *h, char *out, size_t size)
{
    char began[TIMESTAMP_BYTES], last[TIMESTAMP_BYTES], state[160];

    if (h->ended_ms != 0) {
        snprintf(state, sizeof state, "%s %s", h->why,
                 timestamp_utc(h->ended_ms, last));
    } else if (h->standing.is_empty) {
        snprintf(state, sizeof state, "no files");
    } else {
        snprintf(state, sizeof state, "last written %s, %" PRIu64 " KiB",
                 timestamp_utc(h->standing.time_ms, last),
                 h->standing.bytes >> 10);
    }
    snprintf(out, size, " %s (cluster %s, began %s%s, %s);", h->id,
             history_is_described(h) ? h->cluster : "unknown",
             timestamp_utc(h->began_ms, began),
             h->standing.concurrent ? " beside a running cluster" : "", state);
}

static int refuse(struct storage *s, const struct histories *all,
                  const char *remedy)
{
    char heads[STORAGE_WHY_BYTES] = "";
    const char *cause = "more than one cluster wrote to the archive";
    unsigned listed = 0;

    for (size_t i = all->count; i-- > 0 && listed < HEADS_LISTED_MAX;) {
        if (!history_is_described(&all->list[i])) {
            cause = "an about.json in the archive is missing or corrupt";
        }
        if (all->list[i].standing.is_head) {
            size_t len = strlen(heads);
            describe(&all->list[i], heads + len, sizeof heads - len);
            listed++;
        }
    }
    return storage_fail(
        s, ERR_MISMATCH,
        "%s, so the history of %s is "
        "ambiguous. %s. The candidates are:%s `marmot history` lists all",
        cause, all->list[0].name, remedy, heads);
}

/* A choice also stands for the histories that have taken over since it was
 * made, so one that remains in the configuration never discards later commits.
 */
static bool continues_choice(const struct histories *all,
                             const struct history *h, const char *choice)
{
    while (!is_listed(h->id, choice) && !is_listed(h->cluster, choice)) {
        const struct history *parent = histories_parent(all, h);
        if (parent == NULL || has_outlived(parent, h) ||
            (is_listed(parent->id, choice) &&
             h->origin.kind == ORIGIN_RESTORED)) {
            return false;
        }
        h = parent;
    }
    return true;
}

/* Counts the heads that continue `choice`, or all if it is NULL. */
static unsigned count_heads(const struct histories *all, const char *choice,
                            const struct history **one)
{
    unsigned count = 0;

    for (size_t i = 0; i < all->count; i++) {
        const struct history *h = &all->list[i];
        if (h->standing.is_head &&
            (choice == NULL || continues_choice(all, h, choice))) {
            *one = h;
            count++;
        }
    }
    return count;
}

int lineage_check_successors(struct storage *s, const struct histories *all,
                             const struct history *h)
{
    for (const struct history *later = all->list; later < h; later++) {
        if (!history_is_described(later)) {
            return storage_fail(
                s, ERR_MISMATCH,
                "the history of %s is ambiguous: %s has no usable about.json, "
                "and may continue %s. Put that file back, choose the newest "
                "history by its id, or move the directory %s out of the "
                "archive",
                h->name, later->id, h->id, later->id);
        }
    }
    return 0;
}

const struct history *lineage_unfinished(const struct histories *all,
                                         const struct history *used,
                                         bool has_files)
{
    const struct history *newest = all->list;

    if (all->count == 0 || newest->ended_ms != 0) {
        return NULL;
    }
    return newest->standing.is_empty || (newest == used && !has_files) ? newest
                                                                       : NULL;
}

const struct history *lineage_hidden(const struct histories *all)
{
    const struct history *newest = all->list;

    for (size_t i = 1; i < all->count; i++) {
        const struct history *h = &all->list[i];
        if (!same_cluster(h, newest) || history_has_fork(&all->list[i - 1])) {
            break;
        }
        if (h->ended_ms == 0 && !h->standing.is_empty && !h->standing.is_head &&
            !newest->standing.is_empty &&
            (newest->ended_ms != 0 || h->standing.time_ms > newest->began_ms)) {
            return h;
        }
    }
    return NULL;
}

int lineage_choose(struct storage *s, const struct histories *all,
                   const char *choice, const char *remedy,
                   const struct history **out)
{
    const struct history *h = NULL;
    unsigned count = choice != NULL ? count_heads(all, choice, &h) : 0;
    bool undecided;
    int rv = 0;

    for (size_t i = 0; count != 1 && i < all->count; i++) {
        if (is_listed(all->list[i].id, choice) &&
            (count == 0 || all->list[i].standing.is_head)) {
            h = &all->list[i];
            count = 1;
        }
    }
    if (count != 1) {
        undecided = count_heads(all, NULL, &h) > 1 ||
                    (h != NULL && h->standing.concurrent && h->ended_ms == 0);
    } else {
        /* The id of a renamed history may be meant for its old name only. */
        undecided = h != NULL && !h->standing.is_head && h->old_name[0] != '\0';
    }
    if (undecided) {
        rv = refuse(s, all, remedy);
    } else if (h != NULL) {
        rv = lineage_check_successors(s, all, h);
    }
    *out = rv == 0 ? h : NULL;
    return rv;
}
