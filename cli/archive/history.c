/* marmot history URL [DB]: lists what an archive can restore. It needs no node.
 *
 * A history is the set of files of one database (archive/index.h), and a range
 * is a span of its states that can be restored without a missing file. The
 * command builds one JSON object for each history:
 *
 * 1. If the archive has no index, or also has older data, it searches the
 *    directories. The URL may name a Litestream replica, one history, one
 *    database or a whole archive (archive/released/).
 * 2. It adds the histories in the index, for every timeline, and uses the index
 *    to correct the state of those from step 1.
 *
 * The ranges come from the files' names and a few headers, so the command does
 * not verify the files' content. The table has one line for each range. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/timestamp.h"
#include "base/json_fields.h"
#include "cli/archive/internal.h"
#include "cli/database_label.h"
#include "cli/table.h"

static json_t *point_of(const struct ltx_chain *c, const struct ltx_file *f)
{
    char when[TIMESTAMP_BYTES];

    return json_pack("{s:I, s:s}", "txid", (json_int_t)ltx_chain_txid(c, f),
                     "time", timestamp_utc(f->time_ms, when));
}

/* Only the headers at the ends of each range are read. If one is corrupt, the
 * ranges change, so the search starts again. */
static int add_ranges(struct ltx_chain *c, json_t *ranges)
{
    size_t begin = 0, end = 0;

    while (plan_next_range(c->files, c->count, &begin, &end)) {
        struct ltx_file *from = &c->files[begin], *to = &c->files[end];
        if (ltx_chain_read_time(c, from) != 0 ||
            ltx_chain_read_time(c, to) != 0) {
            return cli_fail("%s", c->storage->why);
        }
        if (from->bad || to->bad) {
            json_array_clear(ranges);
            begin = 0;
            continue;
        }
        json_array_append_new(
            ranges, json_pack("{s:o, s:o}", "from", point_of(c, from), "to",
                              point_of(c, to)));
        begin = end + 1;
    }
    return 0;
}

/* `h` is NULL if the files are directly under the URL. */
static int add_chain(struct ltx_chain *c, const struct history *h,
                     const char *state, json_t *list)
{
    json_t *ranges = json_array();
    int rv = add_ranges(c, ranges);
    size_t n_ranges = json_array_size(ranges);
    const json_t *last =
        json_object_get(json_array_get(ranges, n_ranges - 1), "to");
    bool broken =
        c->count > 0 &&
        (n_ranges != 1 || show_number(last, "txid") !=
                              ltx_chain_txid(c, &c->files[c->count - 1]));
    uint64_t bytes = 0;

    for (size_t i = 0; i < c->count; i++) {
        bytes += c->files[i].bytes;
    }
    json_array_append_new(
        list,
        json_pack("{s:s?, s:s?, s:s?, s:s, s:b, s:I, s:I, s:o, s:o?}",
                  "database", h != NULL && h->name[0] ? h->name : NULL,
                  "history", h != NULL ? h->id : NULL, "cluster",
                  h != NULL && history_is_described(h) ? h->cluster : NULL,
                  "state", state, "gaps", broken, "files", (json_int_t)c->count,
                  "bytes", (json_int_t)bytes, "ranges", ranges, "origin",
                  h != NULL ? history_origin_encode(&h->origin) : NULL));
    return rv;
}

static const char *state_of(const struct history *h, bool ambiguous)
{
    if (h->ended_ms != 0) {
        return h->why;
    }
    return !h->standing.is_head ? "superseded"
           : ambiguous          ? "ambiguous"
                                : "current";
}

/* Frees all->list. */
static int add_histories(struct storage *s, const char *directory,
                         struct histories *all, json_t *list)
{
    const struct history *head;
    bool ambiguous = lineage_choose(s, all, NULL, "", &head) != 0;
    int rv = 0;

    for (size_t i = all->count; rv == 0 && i-- > 0;) {
        const struct history *h = &all->list[i];
        struct ltx_chain c;
        if (histories_find(all, h->id) != h) {
            continue; /* The latest period stands for the history. */
        }
        rv = history_load_chain(s, directory, h, &c) == 0
                 ? add_chain(&c, h, state_of(h, ambiguous), list)
                 : cli_fail("%s", s->why);
        ltx_chain_close(&c);
    }
    free(all->list);
    return rv;
}

static int add_database(struct storage *s, const char *name, json_t *list)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct histories all;

    snprintf(directory, sizeof directory, "%s%s", name, name[0] ? "/" : "");
    return lineage_load(s, directory, &all) == 0
               ? add_histories(s, directory, &all, list)
               : cli_fail("%s", s->why);
}

/* ---- the index ----------------------------------------------------------- */

static const char *state_of_row(const struct timelines *all,
                                const struct index *x,
                                const struct index_row *row)
{
    if (row->state == ROW_SUPERSEDED || timelines_is_rejected(all, x)) {
        return "superseded";
    }
    if (row_has_ended(row)) {
        return row->state == ROW_DROPPED ? "dropped" : "renamed";
    }
    return timelines_count_heads(all) > 1 ? "ambiguous" : "current";
}

/* The files of a renamed database are listed under its last name. */
static int add_index_row(struct storage *s, const struct timelines *all,
                         const struct index *x, const struct index_row *row,
                         json_t *list)
{
    struct history h = {.origin.kind = row->database != row->history
                                           ? ORIGIN_DIVERGED
                                           : ORIGIN_CREATED};
    char timeline[INDEX_ID_BYTES];
    struct ltx_chain c;
    int rv;

    memcpy(h.name, row->name, sizeof h.name);
    index_id_text(row->history, h.id);
    uuid_text(&x->header.cluster, h.cluster);
    if (row->database != row->history) {
        index_id_text(row->database, h.origin.parent);
    }
    index_chain_init(s, row, &c);
    rv = row->state == ROW_RENAMED || ltx_chain_load_native(&c) == 0
             ? add_chain(&c, &h, state_of_row(all, x, row), list)
             : cli_fail("%s", s->why);
    json_object_set_new(
        json_array_get(list, json_array_size(list) - 1), "timeline",
        json_string(index_id_text(x->header.timeline, timeline)));
    ltx_chain_close(&c);
    return rv;
}

/* The index knows what has become of the released histories in the list. */
static void correct_released(const struct timelines *all, json_t *list)
{
    char room[32];

    for (size_t i = 0; all->count > 0 && i < json_array_size(list); i++) {
        json_t *entry = json_array_get(list, i);
        uint64_t id = strtoull(show_text(entry, "history", room), NULL, 16);
        const char *state = "superseded",
                   *was = show_text(entry, "state", room);

        for (size_t k = 0; k < all->count; k++) {
            const struct index_row *row = index_find_history(&all->list[k], id);

            if (row != NULL && !row_has_ended(row)) {
                state = state_of_row(all, &all->list[k], row);
            }
        }
        if (strcmp(was, "current") == 0 || strcmp(was, "ambiguous") == 0) {
            json_object_set_new(entry, "state", json_string(state));
        }
    }
}

/* Adds the rows of one name, or all if it is "". */
static int add_timelines(struct storage *s, const struct timelines *all,
                         const char *name, json_t *list)
{
    correct_released(all, list);
    for (size_t i = 0; i < all->count; i++) {
        for_each_row (row, &all->list[i]) {
            if (row->timeline != 0 &&
                (name[0] == '\0' || strcmp(row->name, name) == 0) &&
                add_index_row(s, all, &all->list[i], row, list) != 0) {
                return 1;
            }
        }
    }
    return 0;
}

/* ---- the command --------------------------------------------------------- */

/* The URL may name a whole archive, a database, or a single history. */
static int add_everything(struct storage *s, json_t *list)
{
    struct ltx_chain c;
    struct buf names = {0};
    int rv;

    ltx_chain_init(&c, s, "");
    rv = ltx_chain_load(&c) == 0 ? 0 : cli_fail("%s", s->why);
    if (rv == 0 && c.count > 0) {
        rv = add_chain(&c, NULL, c.is_ours ? "marmot" : "litestream", list);
    }
    ltx_chain_close(&c);
    if (rv == 0 && json_array_size(list) == 0) {
        rv = add_database(s, "", list);
    }
    if (rv == 0 && json_array_size(list) == 0 &&
        history_names(s, "", &names) != 0) {
        rv = cli_fail("%s", s->why);
    }
    for (size_t at = 0; rv == 0 && at < names.len;) {
        const char *name = (const char *)names.data + at;
        if (progress_wanted()) {
            progress_erase();
            fprintf(stderr, "history: %3zu %%", 100 * at / names.len);
        }
        rv = add_database(s, name, list);
        at += strlen(name) + 1;
    }
    if (names.len > 0 && progress_wanted()) {
        progress_erase();
    }
    buf_close(&names);
    return rv;
}

static int add_archive(struct storage *s, const char *name, json_t *list)
{
    struct timeline_io io = {.storage = s};
    struct timelines all;
    int rv = timelines_load(&io, &all) == 0 ? 0 : cli_fail("%s", s->why);
    bool has_others = all.count == 0;

    for (size_t i = 0; i < all.count; i++) {
        has_others |= !uuid_is_none(&all.list[i].header.released_cluster);
    }
    if (rv == 0 && has_others) {
        rv = name[0] != '\0' ? add_database(s, name, list)
                             : add_everything(s, list);
    }
    rv = rv == 0 ? add_timelines(s, &all, name, list) : rv;
    timelines_close(&all);
    timeline_io_close(&io);
    return rv;
}

static void add_point(struct table *t, const json_t *point)
{
    char time[TIMESTAMP_BYTES], text[TIMESTAMP_BYTES + 48] = "-", room[32];
    int64_t ms;

    if (timestamp_parse(show_text(point, "time", room), 0, &ms, NULL)) {
        timestamp_local(ms, time);
        snprintf(text, sizeof text, "%s (txid %s)", time,
                 show_text(point, "txid", room));
    } else if (point != NULL) {
        snprintf(text, sizeof text, "txid %s", show_text(point, "txid", room));
    }
    table_add(t, text);
}

static void add_row(struct table *t, const json_t *history, const json_t *range)
{
    char text[128], room[32];
    const char *timeline = field_string(history, "timeline");
    const char *state = show_text(history, "state", room);
    /* Several timelines can list the same history. */
    bool competes = timeline != NULL && (strcmp(state, "ambiguous") == 0 ||
                                         strcmp(state, "superseded") == 0);

    table_add(t, database_label(show_text(history, "database", room)));
    table_add(t, show_text(history, "history", room));
    add_point(t, json_object_get(range, "from"));
    add_point(t, json_object_get(range, "to"));
    table_add(t, progress_bytes(show_number(history, "bytes"), room));
    snprintf(text, sizeof text, "%s%s%s%s", show_text(history, "state", room),
             competes ? ", timeline " : "", competes ? timeline : "",
             field_is_true(history, "gaps") ? ", files are missing" : "");
    table_add(t, text);
}

static void print_table(const json_t *list)
{
    struct table t;
    json_t *history;
    size_t i;

    table_init(&t, "DATABASE HISTORY OLDEST NEWEST SIZE STATE");
    json_array_foreach(list, i, history)
    {
        const json_t *ranges = json_object_get(history, "ranges");
        for (size_t k = 0; k == 0 || k < json_array_size(ranges); k++) {
            add_row(&t, history, json_array_get(ranges, k));
        }
    }
    table_print(&t, stdout);
    puts("The archive has one state for each interval, not for each txid.");
}

int history_command(const struct call *c)
{
    char name[DB_NAME_MAX + 1];
    struct storage *s = NULL;
    json_t *list;
    int rv;

    if (c->argc < 1 || c->argc > 2 ||
        (c->argc == 2 && !archive_name_of(c->argv[1], name))) {
        cli_fail("usage: marmot history URL [DB]");
        return 2;
    }
    if (archive_open(c, c->argv[0], &s) != 0) {
        return 1;
    }
    list = json_array();
    rv = c->argc == 2 ? 0 : archive_open_parent(c, &s, name);
    rv = rv == 0 ? add_archive(s, name, list) : rv;
    if (rv == 0 && json_array_size(list) == 0) {
        rv = cli_fail("%s has no archive of %s. Check the URL", s->url,
                      c->argc == 2 ? c->argv[1] : "any database");
    } else if (rv == 0 && c->json) {
        show_json(list);
    } else if (rv == 0) {
        print_table(list);
    }
    json_decref(list);
    storage_close(s);
    return rv;
}
