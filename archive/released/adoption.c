/* A released history is one that version 0.9.0 or earlier wrote, without an
 * index (archive/released/history.h). To adopt it is to add an index row that
 * refers to its files, which stay where they are.
 *
 * Adoption runs only if the index has no record yet, or if the manifest shows
 * that a released version may have written since. It looks up the current
 * history of each name, and adds a row if that history is newer than what the
 * index has for the database. The new row supersedes the recoverable rows of
 * that database and of that name.
 *
 * Expiry deletes the histories of each name from the oldest on, and stops at
 * the first one that is recent, is still needed or has no usable about.json.
 * The JSON documents of a name, and finally those of the whole archive, are
 * deleted when no history remains below them. */
#include "archive/released/adoption.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#include "archive/prune.h"
#include "archive/released/lineage.h"
#include "archive/released/lookup.h"
#include "archive/released/manifest.h"
#include "base/err.h"
#include "base/match.h"

#define NAMES_BYTES_MAX (16u << 20)

uint64_t released_history_of(const struct uuid *cluster, const struct uuid *db)
{
    const struct uuid both[2] = {*cluster, *db};

    return XXH3_64bits(both, sizeof both);
}

/* ---- adopting ------------------------------------------------------------ */

static struct index_row row_of(const struct history *h)
{
    struct index_row row = {.state = ROW_UNRESTORED,
                            .access = h->access,
                            .began = {h->began_ms, h->began_ms},
                            .history = strtoull(h->id, NULL, 16),
                            .progress = {.point = h->standing.txid + 1,
                                         .checksum = h->standing.checksum,
                                         .time_ms = h->standing.time_ms,
                                         .steps = h->steps}};

    row.database = row.history;
    memcpy(row.name, h->name, sizeof row.name);
    memcpy(row.directory, h->name, sizeof row.directory);
    memcpy(row.file, h->file, sizeof row.file);
    return row;
}

/* Finds the last row with files for the database of a released history. */
static struct index_row *find_same(const struct index *x, uint64_t history)
{
    for (size_t i = x->count; i-- > 0;) {
        struct index_row *row = &x->rows[i];

        if (row->state != ROW_RENAMED && row->progress.point != 0 &&
            (row->history == history ||
             released_history_of(&x->header.cluster, &row->uuid) == history)) {
            return row;
        }
    }
    return NULL;
}

static void end_if_recoverable(struct index *x, struct index_row *row,
                               enum row_state state, int64_t ms)
{
    if (row != NULL && row_is_recoverable(row)) {
        index_end_row(x, row, state, (struct index_time){ms, ms});
        row->stands_in = false;
    }
}

/* Txids decide where they can, because they need no clock. */
static bool is_newer(const struct index_row *row, const struct index_row *same,
                     int64_t recorded_ms)
{
    uint64_t point;

    if (same == NULL) {
        return row->progress.time_ms > recorded_ms;
    }
    point = same->progress.point -
            (same->history == row->history ? 0 : same->progress.offset);
    return row_is_recoverable(same) &&
           (row->progress.point > point ||
            (row->progress.point == point && row->began.ms > recorded_ms &&
             strcmp(row->name, same->name) != 0));
}

static void adopt_history(const struct adoption *a, const struct lookup *l,
                          struct index *x)
{
    const struct history *h = &l->history;
    struct index_row row = row_of(h), *same = find_same(x, row.history);
    int64_t recorded_ms = x->header.time_ms;
    struct uuid cluster = {{0}};

    if (!is_newer(&row, same, recorded_ms)) {
        return;
    }
    row.began.earliest_ms = row.began.ms = MAX(h->began_ms, recorded_ms);
    memcpy(row.directory, l->directory, sizeof row.directory);
    row.database = same != NULL ? same->database : row.database;
    end_if_recoverable(x, same, ROW_SUPERSEDED, row.began.ms);
    end_if_recoverable(x, index_find_name(x, row.name), ROW_SUPERSEDED,
                       row.began.ms);
    if (uuid_parse(h->cluster, &cluster) && uuid_equal(&cluster, &a->running)) {
        x->header.cluster = cluster;
        row.state = ROW_DROPPED;
        row.ended.earliest_ms = row.ended.ms = row.progress.time_ms;
        row.stands_in = true;
    }
    (void)index_add(x, &row);
}

static void adopt_former_name(const char *name, const struct history *h,
                              struct index *x)
{
    struct index_row row = row_of(h);

    snprintf(row.name, sizeof row.name, "%s", name);
    row.state = ROW_RENAMED;
    row.ended = row.began;
    (void)index_add(x, &row);
}

static int adopt_name(struct storage *s, struct adoption *a, const char *name,
                      struct index *x)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES], running[UUID_TEXT_BYTES];
    bool is_first = x->header.number == 0, runs = !uuid_is_none(&a->running);
    struct lookup l;
    struct history *h = &l.history;
    int rv;

    uuid_text(is_first ? &a->running : &x->header.cluster, running);
    rv = lookup_history(s, name, runs || !is_first ? running : a->choice, &l);
    if (rv == ERR_MISMATCH && (runs || !is_first)) {
        snprintf(a->warning, sizeof a->warning, "%s", s->why);
        return 0;
    }
    if (is_first && l.warning[0] != '\0') {
        memcpy(a->warning, l.warning, sizeof a->warning);
    }
    if (rv == 0 && !l.found && h->ended_ms > x->header.time_ms && !is_first) {
        end_if_recoverable(x, find_same(x, strtoull(h->id, NULL, 16)),
                           ROW_DROPPED, h->ended_ms);
    }
    if (uuid_is_none(&x->header.released_cluster)) {
        (void)uuid_parse(h->cluster, &x->header.released_cluster);
    }
    if (rv != 0 || !l.found) {
        return rv;
    }
    if (strcmp(h->name, name) == 0) {
        snprintf(directory, sizeof directory, "%s/", l.directory);
        rv = lineage_read_newest(s, directory, h);
        if (rv == 0) {
            adopt_history(a, &l, x);
        }
    } else if (is_first) {
        adopt_former_name(name, h, x);
    }
    return rv;
}

/* Only a member of the writing cluster, or a later cluster of a released
 * version, can have overtaken the index. */
static int may_be_newer(struct storage *s, struct index_header *h, bool *out)
{
    struct uuid last = h->released_cluster;
    struct manifest m;
    int rv = manifest_read(s, &m);

    if (rv == 0 && m.count > 0) {
        (void)uuid_parse(m.entries[m.count - 1].cluster, &last);
    }
    *out = h->number == 0 || !uuid_equal(&last, &h->released_cluster) ||
           (!uuid_is_none(&last) && uuid_equal(&last, &h->cluster));
    h->released_cluster = last;
    return rv;
}

int released_adopt(struct storage *s, struct adoption *a, struct index *x)
{
    struct buf names;
    bool reads;
    int rv = may_be_newer(s, &x->header, &reads);

    if (rv != 0 || !reads) {
        return rv;
    }
    if (a->name != NULL) {
        return adopt_name(s, a, a->name, x);
    }
    rv = history_names(s, "", &names);
    for (size_t at = 0; rv == 0 && at < names.len;) {
        const char *name = (const char *)names.data + at;

        rv = adopt_name(s, a, name, x);
        at += strlen(name) + 1;
    }
    buf_close(&names);
    return rv;
}

/* ---- expiring ------------------------------------------------------------ */

static int add_document(void *arg, const struct storage_entry *entry)
{
    static const char *const patterns[] = {
        "about*.json",        "superseded.json",
        "restored-by-*.json", "@manifest.json",
        "@expired.json",      "@writer-*.json",
        "@branch-*.json",     NULL};

    if (matches_any(entry->name, patterns, 0)) {
        (void)buf_append(arg, entry->name, strlen(entry->name) + 1);
    }
    return 0;
}

static int delete_documents(struct storage *s, const char *directory)
{
    char key[STORAGE_KEY_BYTES];
    struct buf names;
    int rv;

    buf_init(&names, NAMES_BYTES_MAX);
    rv = storage_list(s, directory, add_document, &names);
    for (size_t at = 0; rv == 0 && at < names.len;) {
        const char *name = (const char *)names.data + at;

        snprintf(key, sizeof key, "%s%s", directory, name);
        rv = storage_delete(s, key);
        at += strlen(name) + 1;
    }
    buf_close(&names);
    return rv;
}

static int delete_history(struct storage *s, const struct history *h,
                          uint64_t *deleted)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES], marker[STORAGE_KEY_BYTES];
    struct ltx_chain c;
    int rv;

    history_directory(h, directory);
    ltx_chain_init(&c, s, directory);
    snprintf(marker, sizeof marker, "@ended/%s/%s.%s", h->cluster, h->id,
             h->name);
    rv = prune_all(&c, deleted);
    rv = rv == 0 && h->ended_ms != 0 ? storage_delete(s, marker) : rv;
    return rv == 0 ? delete_documents(s, directory) : rv;
}

/* Sets *out if the histories may have the only copy of a database that the
 * index lacks. Their name is then ambiguous, or a restored database was renamed
 * and never uploaded under either name. */
static int has_unadopted(struct storage *s, const struct index *x,
                         const char *name, const struct histories *all,
                         bool *out)
{
    const struct history *head;
    struct lookup l;
    int rv;

    if (lineage_choose(s, all, NULL, "", &head) != 0) {
        *out = index_find_name(x, name) == NULL;
        return 0;
    }
    *out = head != NULL && head->never_uploaded && history_has_fork(head) &&
           head->new_name[0] != '\0' &&
           index_find_name(x, head->new_name) == NULL;
    if (!*out) {
        return 0;
    }
    rv = lookup_history(s, name, "", &l);
    *out = rv != 0 || (!l.found && l.history.ended_ms == 0);
    return rv == ERR_MISMATCH ? 0 : rv;
}

static int expire_name(struct storage *s, struct released_expiry *e,
                       const char *name)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct histories all;
    size_t left;
    bool keeps = true;
    int rv;

    snprintf(directory, sizeof directory, "%s/", name);
    rv = lineage_load(s, directory, &all);
    rv = rv == 0 ? has_unadopted(s, e->index, name, &all, &keeps) : rv;
    /* The oldest goes first, so that the same history remains the head. */
    for (left = all.count; rv == 0 && !keeps && left > 0; left -= !keeps) {
        struct history *h = &all.list[left - 1];

        rv = lineage_read_newest(s, directory, h);
        keeps = MAX(h->ended_ms, h->standing.time_ms) >= e->before_ms ||
                !history_is_described(h) ||
                e->is_needed(e->arg, strtoull(h->id, NULL, 16));
        if (rv == 0 && !keeps && histories_find(&all, h->id) == h) {
            rv = delete_history(s, h, &e->deleted);
        }
    }
    e->remaining += left;
    free(all.list);
    return rv == 0 && all.count > 0 && left == 0
               ? delete_documents(s, directory)
               : rv;
}

int released_expire(struct storage *s, struct released_expiry *e)
{
    struct buf names;
    int rv = history_names(s, "", &names);

    for (size_t at = 0; rv == 0 && at < names.len;) {
        const char *name = (const char *)names.data + at;

        rv = expire_name(s, e, name);
        at += strlen(name) + 1;
    }
    buf_close(&names);
    return rv == 0 && e->remaining == 0 ? delete_documents(s, "") : rv;
}
