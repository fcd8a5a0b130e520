/* Chooses the history and the files that a restore reads from an archive
 * without an index. archive/released/history.h and lineage.h define "history",
 * "parent" and "head". The target is the time or txid to restore, or the newest
 * state.
 *
 * 1. Start with the history that -history names, or else with the one that the
 *    live database writes, or else with the name's only head.
 * 2. While that history has no state for the target, go back to its parent. If
 *    the child began with the parent's content, use the parent's files only up
 *    to the fork point. A search by txid never goes back.
 * 3. If step 2 has reached another database that did not have the name at that
 *    time either, return to the first database.
 * 4. A renamed database has its earlier files under its old name. Follow the
 *    renames backwards, and keep the latest state that fits the target.
 *
 * If the files for the target have expired or are missing, the restore fails.
 * It does not substitute the state of an older history. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "cli/archive/internal.h"

/* A new database gets its first file within this time. If its oldest file is
 * later, earlier ones have expired. */
#define FIRST_FILE_MS 60000
/* Only a cycle of names has this many renames within one millisecond. */
#define SIMULTANEOUS_RENAMES_MAX 16u

static bool is_chosen_by_id(const struct selection *s, const char *id)
{
    return s->choice != NULL && strstr(s->choice, id) != NULL;
}

/* The history once had a file that ended at `txid`. Fails if the target may be
 * among the transactions whose files are missing. */
static int check_end(struct selection *s, const struct history *h,
                     uint64_t txid)
{
    struct ltx_chain *c = &s->chain;
    size_t count = c->count;
    bool before_gap;
    int rv = 0;

    /* Files beyond the end belong to a later period. */
    while (h->ended_ms != 0 && count > 0 &&
           c->files[count - 1].last - 1 > txid) {
        count--;
    }
    if (count > 0) {
        struct ltx_file *newest = &c->files[count - 1];
        if (newest->last - 1 >= txid) {
            return 0;
        }
        rv = ltx_chain_read_time(c, newest);
        before_gap = s->target.time_ms <= newest->time_ms;
    } else {
        before_gap = s->target.time_ms < h->began_ms;
    }
    if (rv != 0 || before_gap) {
        return rv;
    }
    return storage_fail(s->storage, ERR_NOT_FOUND,
                        "history %s of %s reached txid %" PRIu64
                        ", but its last files are missing or have expired. Put "
                        "them back, or restore what remains with -history %s",
                        h->id, h->name, txid, h->id);
}

/* Sets s->state if the target is a txid or the newest state. */
static int find_state_by_txid(struct selection *s)
{
    struct ltx_chain *c = &s->chain;

    for (size_t i = c->count; i-- > 0;) {
        if (s->target.kind == REBUILD_NEWEST ||
            ltx_chain_txid(c, &c->files[i]) <= s->target.txid) {
            int rv = ltx_chain_read_time(c, &c->files[i]);
            s->state = c->files[i];
            return rv;
        }
    }
    s->had_begun = false;
    return 0;
}

/* Loads the files of `h` up to `last_txid`. */
static int load(struct selection *s, const char *directory,
                const struct history *h, uint64_t last_txid)
{
    struct ltx_chain *c = &s->chain;
    bool by_time = s->target.kind == REBUILD_TIME;
    size_t first = 0, last;
    bool had_files;
    int rv;

    ltx_chain_close(c);
    rv = history_load_chain(s->storage, directory, h, c);
    had_files =
        c->count > 0 ||
        (h->ended_ms != 0 && !(h->never_uploaded && h->old_name[0] != '\0'));
    /* Files also expire after a drop, or remain under an earlier name. */
    if (rv == 0 && last_txid != UINT64_MAX && h->ended_ms == 0 &&
        (c->count > 0 || h->old_name[0] == '\0')) {
        rv = check_end(s, h, last_txid);
    }
    while (c->count > 0 && c->files[c->count - 1].last - 1 > last_txid) {
        c->count--;
    }
    s->history = *h;
    if (h->last_point != 0 && h->last_point - 1 > last_txid) {
        s->history.last_point = 0; /* It ended after the fork point. */
    }
    s->state = (struct ltx_file){0};
    s->had_ended = h->ended_ms != 0 && last_txid == UINT64_MAX &&
                   (!by_time || h->ended_ms <= s->target.time_ms);
    s->had_begun =
        c->count > 0 ||
        (had_files && (!by_time || h->began_ms <= s->target.time_ms));
    if (rv == 0 && !by_time && c->count > 0 &&
        (h->old_name[0] != '\0' || h->new_name[0] != '\0')) {
        rv = find_state_by_txid(s);
    }
    if (rv == 0 && by_time &&
        plan_next_range(c->files, c->count, &first, &last)) {
        struct ltx_file *found = NULL, *other;
        rv = ltx_chain_read_time(c, &c->files[first]);
        rv = rv == 0 ? ltx_chain_find_time(c, s->target.time_ms, &found, &other)
                     : rv;
        s->state = found != NULL ? *found : s->state;
        /* A predecessor must not stand in for expired or damaged files. */
        s->had_begun =
            found != NULL ||
            (h->began_ms <= s->target.time_ms &&
             (h->origin.parent[0] != '\0' || h->old_name[0] != '\0' ||
              first > 0 || c->files[first].bad ||
              c->files[first].time_ms > h->began_ms + FIRST_FILE_MS));
    }
    return rv;
}

/* The first file after a rename can have a time before that rename. The name
 * then still belonged to the database that was replaced, if there was one. */
static bool needs_parent(const struct selection *s, const struct history *h,
                         const struct history *parent)
{
    /* A txid has no meaning outside its history. */
    if (parent == NULL || s->target.kind == REBUILD_TXID) {
        return false;
    }
    if (h->old_name[0] == '\0' || history_has_fork(h)) {
        return !s->had_begun;
    }
    return h->began_ms > s->target.time_ms &&
           (parent->ended_ms == 0 || parent->ended_ms > s->target.time_ms);
}

/* Returns true if the parent is the same database in an earlier cluster. */
static bool was_recovered(const struct histories *all, const struct history *h)
{
    return history_has_fork(h) ||
           (h->old_name[0] == '\0' && histories_parent(all, h)->ended_ms == 0);
}

/* With `by_name`, this also reaches other databases that had the name. */
static int go_back(struct selection *s, const char *directory,
                   const struct histories *all, const struct history *h,
                   bool by_name)
{
    const struct history *start = h;
    uint64_t last_txid = UINT64_MAX;
    int rv = load(s, directory, h, last_txid);

    while (rv == 0 && needs_parent(s, h, histories_parent(all, h)) &&
           (by_name || was_recovered(all, h))) {
        if (!was_recovered(all, h)) {
            memcpy(s->passed_over, start->id, sizeof s->passed_over);
        }
        last_txid = history_has_fork(h) ? h->origin.txid : UINT64_MAX;
        h = histories_parent(all, h);
        rv = load(s, directory, h, last_txid);
    }
    /* The database is older than a recovery whose parent has expired. The
     * restore must fail, and not conclude that the name was vacant. */
    if (s->target.kind == REBUILD_TIME && history_has_fork(h) &&
        h->origin.kind != ORIGIN_DIVERGED && histories_parent(all, h) == NULL) {
        s->had_begun = true;
    }
    return rv;
}

/* A choice names a history, or the cluster that wrote it. */
static const struct history *find_chosen(const struct histories *all,
                                         const char *choice)
{
    const struct history *newest = NULL;
    bool diverged = false;

    for (size_t i = 0; i < all->count; i++) {
        const struct history *h = &all->list[i];
        if (strstr(choice, h->id) != NULL) {
            return h;
        }
        if (history_is_described(h) && strstr(choice, h->cluster) != NULL) {
            newest = newest != NULL ? newest : h;
            diverged = diverged || h->origin.kind == ORIGIN_DIVERGED;
        }
    }
    return diverged ? NULL : newest;
}

/* Returns true if the lineage of `h` began empty beside older data, as in a
 * rebuilt cluster. A restore may then be meant to bring that data back. */
static bool began_beside_data(const struct histories *all,
                              const struct history *h)
{
    while (histories_parent(all, h) != NULL) {
        h = histories_parent(all, h);
    }
    for (const struct history *older = h + 1; older < all->list + all->count;
         older++) {
        if (older->standing.is_head && older->ended_ms == 0) {
            return !history_has_fork(h);
        }
    }
    return false;
}

static void warn_if_incomplete(const struct selection *s,
                               const struct histories *all)
{
    const struct history *h = lineage_unfinished(all, NULL, false);

    if (s->history.id[0] != '\0' && s->history.ended_ms == 0 &&
        s->chain.count == 0) {
        h = &s->history;
    }
    if (h != NULL && h->began_ms <= s->target.time_ms) {
        cli_fail("warning: " LINEAGE_UNFINISHED_FORMAT, h->id, h->name);
    }
    h = s->is_chosen ? NULL : lineage_hidden(all);
    if (h != NULL && h->began_ms <= s->target.time_ms) {
        cli_fail("warning: " LINEAGE_HIDDEN_FORMAT, h->id, h->name);
    }
    if (s->history.id[0] != '\0' && !history_is_described(&s->history)) {
        cli_fail("warning: " LINEAGE_UNDESCRIBED_FORMAT, s->history.id,
                 s->history.name);
    }
}

int archive_select(struct selection *s, const char *name)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    const struct history *head;
    struct histories all;
    int rv;

    snprintf(directory, sizeof directory, "%s%s", name, name[0] ? "/" : "");
    rv = lineage_load(s->storage, directory, &all);
    s->has_live = histories_find(&all, s->live) != NULL;
    head = s->choice != NULL ? find_chosen(&all, s->choice) : NULL;
    s->is_chosen = head != NULL;
    if (s->is_chosen && !is_chosen_by_id(s, head->id)) {
        rv = lineage_check_successors(s->storage, &all, head);
    }
    head = head != NULL ? head : histories_find(&all, s->live);
    if (rv == 0 && !s->is_chosen) {
        const struct history *only;
        rv = lineage_choose(s->storage, &all, NULL,
                            "Choose a history or a cluster with -history ID",
                            &only);
        if (rv != 0 && head != NULL && !began_beside_data(&all, head)) {
            cli_fail("warning: using the database's own history %s, but %s",
                     head->id, s->storage->why);
            rv = 0;
        }
        head = head != NULL ? head : only;
    }
    if (rv == 0 && head != NULL) {
        rv = go_back(s, directory, &all, head, true);
    }
    if (rv == 0) {
        warn_if_incomplete(s, &all);
    }
    free(all.list);
    return rv == 0 ? 0 : cli_fail("%s", s->storage->why);
}

/* ---- earlier names ------------------------------------------------------- */

/* Returns an empty selection that can later replace `s`. */
static struct selection another_search(const struct selection *s)
{
    return (struct selection){.storage = s->storage,
                              .target = s->target,
                              .choice = s->choice,
                              .has_live = s->has_live};
}

/* Selects the period that ended with the rename to `later`. Sets s->is_chosen
 * if the old name has that history. */
static int select_old_name(struct selection *s, const struct history *later)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    const struct history *h, *older;
    struct histories all;
    int rv;

    snprintf(directory, sizeof directory, "%s/", later->old_name);
    rv = lineage_load(s->storage, directory, &all);
    h = histories_find(&all, later->id);
    while (h != NULL && h->began_ms > later->began_ms &&
           (older = histories_find_older(&all, h, h->id)) != NULL) {
        h = older;
    }
    s->is_chosen = h != NULL;
    if (rv == 0 && later->began_ms > s->target.time_ms &&
        (h == NULL || !history_is_described(h) ||
         (h->old_name[0] != '\0' && h->began_ms > later->began_ms))) {
        cli_fail(
            "warning: %s was renamed from %s after that time, and the archive "
            "has no record of it under that name. Check the result: it may "
            "lack commits, or be another database",
            later->name, later->old_name);
    }
    if (h != NULL) {
        rv = go_back(s, directory, &all, h, false);
    }
    free(all.list);
    return rv;
}

/* A state from before the rename may be left from an earlier period. */
static bool needs_old_name(const struct selection *s)
{
    return s->history.old_name[0] != '\0' &&
           (!s->had_begun ||
            (s->state.last != 0 && s->state.time_ms < s->history.began_ms));
}

/* `best` has the latest state that was found so far. */
static int check_ended(struct selection *s, const struct selection *best)
{
    const struct history *h = &s->history;

    if (h->last_point <= best->state.last || h->last_point <= s->state.last ||
        s->target.kind == REBUILD_TXID || is_chosen_by_id(s, h->id)) {
        return 0;
    }
    return check_end(s, h, h->last_point - 1);
}

int archive_follow_renames(struct selection *s)
{
    struct history later = s->history;
    bool continues = needs_old_name(s);
    unsigned simultaneous = 0;
    int rv = check_ended(s, s);

    while (rv == 0 && continues && simultaneous < SIMULTANEOUS_RENAMES_MAX) {
        struct selection old = another_search(s);
        rv = select_old_name(&old, &later);
        if (rv != 0 || !old.is_chosen ||
            (s->had_begun && strcmp(old.history.id, later.id) != 0)) {
            ltx_chain_close(&old.chain);
            break;
        }
        rv = check_ended(&old, s);
        continues =
            needs_old_name(&old) && old.history.began_ms <= later.began_ms;
        simultaneous =
            old.history.began_ms == later.began_ms ? simultaneous + 1 : 0;
        later = old.history;
        if (!s->had_begun || old.state.last > s->state.last) {
            ltx_chain_close(&s->chain);
            *s = old;
        } else {
            ltx_chain_close(&old.chain);
        }
    }
    return rv == 0 ? 0 : cli_fail("%s", s->storage->why);
}

/* ---- one database -------------------------------------------------------- */

/* Selects the database of history `id`, under the name that it had then. */
static int select_database(struct selection *s, const char *name,
                           const char *id)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    const struct history *h;
    struct histories all;
    int rv;

    snprintf(directory, sizeof directory, "%s%s", name, name[0] ? "/" : "");
    rv = lineage_load(s->storage, directory, &all);
    h = histories_find(&all, id);
    if (rv == 0) {
        rv = h != NULL
                 ? go_back(s, directory, &all, h, false)
                 : storage_fail(
                       s->storage, ERR_NOT_FOUND,
                       "history %s was deleted during the restore. Try again",
                       id);
    }
    free(all.list);
    return rv == 0 ? archive_follow_renames(s)
                   : cli_fail("%s", s->storage->why);
}

static bool got_name_later(const struct selection *s)
{
    return s->history.began_ms > s->target.time_ms &&
           (s->history.old_name[0] != '\0' || !s->had_begun);
}

int archive_follow_database(struct selection *s, const char *name)
{
    const struct history *h = &s->history;

    if (s->passed_over[0] != '\0' && (s->had_ended || got_name_later(s) ||
                                      is_chosen_by_id(s, s->passed_over))) {
        struct selection own = another_search(s);
        int rv = select_database(&own, name, s->passed_over);
        if (rv != 0 || own.had_begun || got_name_later(s)) {
            ltx_chain_close(&s->chain);
            *s = own;
            return rv;
        }
        ltx_chain_close(&own.chain);
        cli_fail(
            "warning: history %s has no state for that time; using history %s, "
            "which had the name %s before it",
            s->passed_over, h->id, h->name);
    }
    if (s->had_ended && h->new_name[0] != '\0' &&
        s->target.kind != REBUILD_TXID) {
        cli_fail(
            "warning: %s was renamed to %s. For the commits after that, "
            "restore from the new name",
            h->name, h->new_name);
    }
    return archive_follow_renames(s);
}
