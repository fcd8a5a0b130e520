/* marmot restore from an archive: the arguments, and one database. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/timestamp.h"
#include "base/flags.h"
#include "cli/archive/internal.h"
#include "cli/check_unused.h"
#include "cli/restore.h"
#include "cli/scratch.h"

/* ---- what to restore ----------------------------------------------------- */

/* Litestream prints a txid as 16 hex digits. */
static bool parse_txid(const char *text, uint64_t *out)
{
    if (text[0] == '0' && history_id_valid(text)) {
        *out = strtoull(text, NULL, 16);
        return true;
    }
    return flags_number(text, 0, INT64_MAX, out);
}

static int parse_target(const struct call *c, struct rebuild_target *out)
{
    const char *at = call_value(c, "at"), *txid = call_value(c, "txid");
    const char *history = call_value(c, "history");
    char when[TIMESTAMP_BYTES], zone[TIMESTAMP_BYTES];
    bool local = false;

    out->kind = at != NULL     ? REBUILD_TIME
                : txid != NULL ? REBUILD_TXID
                               : REBUILD_NEWEST;
    if (at != NULL && txid != NULL) {
        cli_fail("give either -at or -txid");
    } else if (history != NULL && !history_choice_valid(history)) {
        return cli_fail(
            "-history %s: not the id of a timeline, history or cluster. "
            "`marmot "
            "history` lists them",
            history);
    } else if (txid != NULL && !parse_txid(txid, &out->txid)) {
        cli_fail("-txid %s: must be a number", txid);
    } else if (at != NULL &&
               !timestamp_parse(at, timestamp_now(), &out->time_ms, &local)) {
        cli_fail(
            "-at %s: not a valid time. Write '2026-12-15 14:05', "
            "2026-12-15T14:05:00Z or '10 minutes ago'",
            at);
    } else {
        if (at != NULL) {
            fprintf(stderr, "marmot: -at '%s' is %s%s%s\n", at,
                    timestamp_local(out->time_ms, when),
                    local ? ", assuming the local time zone " : "",
                    local ? timestamp_zone(out->time_ms, zone) : "");
        }
        return 0;
    }
    return 2;
}

/* The URL names the files of a single history, or Litestream's. */
static int select_files(struct source *s)
{
    struct ltx_file *newest;
    struct history about;

    ltx_chain_close(&s->from.chain);
    ltx_chain_init(&s->from.chain, s->from.storage, "");
    if (ltx_chain_load(&s->from.chain) != 0) {
        return cli_fail("%s", s->from.storage->why);
    }
    if (s->from.chain.count == 0) {
        return cli_fail(
            "%s has no archive of %s. `marmot history` lists the databases",
            s->url,
            s->name != NULL
                ? s->name
                : "a single database; add the database's name to the URL");
    }
    newest = &s->from.chain.files[s->from.chain.count - 1];
    if (ltx_chain_read_time(&s->from.chain, newest) != 0) {
        return cli_fail("%s", s->from.storage->why);
    }
    s->from.chain.offset = newest->offset;
    if (s->from.chain.is_ours &&
        history_read(s->from.storage, "", &about) == 0) {
        s->from.chain.steps = about.steps;
    }
    return 0;
}

/* `earlier` is the database's name before the index began, or NULL. It applies
 * unless another database had `name` at the time. */
static int find_released(struct selection *from, const char *name,
                         const char *earlier)
{
    int rv = archive_select(from, name);

    if (rv == 0 && earlier != NULL && strcmp(earlier, name) != 0 &&
        (!from->had_begun || from->had_ended)) {
        name = earlier;
        from->passed_over[0] = '\0';
        rv = archive_select(from, name);
    }
    if (from->choice != NULL && !from->is_chosen) {
        from->history.id[0] = '\0';
    }
    return rv == 0 && from->history.id[0] != '\0'
               ? archive_follow_database(from, name)
               : rv;
}

/* Leaves from->history.id empty if the archive has nothing of that name. */
static int find_name(struct selection *from, const char *name)
{
    const struct index_row *row;
    struct index x = {0};
    int rv = name[0] != '\0' ? archive_read_index(from, name, &x) : 0;

    row = archive_find_row(from, &x, name);
    if (rv == 0 && (row == NULL || archive_predates_index(from, &x))) {
        const struct selection before = *from;
        const char *earlier = archive_released_name(from, &x, row);

        rv = find_released(from, name, earlier);
        memcpy(from->live, before.live, sizeof from->live);
        from->has_live |= before.has_live;
    }
    if (rv == 0 && row != NULL && from->history.id[0] == '\0') {
        rv = archive_find_database(from, &x, name, row);
    }
    index_close(&x);
    return rv;
}

static int find_source(const struct call *c, struct source *s)
{
    struct selection *from = &s->from;
    char in_url[DB_NAME_MAX + 1];
    int rv = archive_open_parent(c, &from->storage, in_url);

    if (s->name != NULL && in_url[0] != '\0' && strcmp(s->name, in_url) != 0) {
        from->live[0] = '\0'; /* The URL asks for another name. */
    }
    if (rv == 0 && in_url[0] == '\0' && s->name != NULL &&
        db_name_valid(s->name)) {
        rv = find_name(from, s->name);
    }
    if (rv == 0 && from->history.id[0] == '\0') {
        rv = find_name(from, in_url);
    }
    if (rv != 0 || from->history.id[0] != '\0') {
        return rv;
    }
    return from->choice == NULL
               ? select_files(s)
               : cli_fail("%s has no history %s. `marmot history` lists them",
                          s->url, from->choice);
}

/* ---- one database -------------------------------------------------------- */

static int restore_to_file(const struct call *c, struct source *s)
{
    int rv = check_unused(call_value(c, "o"));

    rv = rv == 0 ? find_source(c, s) : rv;
    return rv == 0 ? archive_write_file(c, s, call_value(c, "o")) : rv;
}

static int restore_to_node(const struct call *c, struct source *s)
{
    json_t *status = http_status_of(c, s->name);
    const json_t *database = status_database(status, s->name);
    char room[32];
    int rv = 1;

    if (database != NULL) {
        archive_note_live(c, s, database);
        rv = find_source(c, s);
        rv = rv == 0 ? archive_replace_live(
                           c, s, show_text(database, "path", room), NULL)
                     : rv;
    } else if (status != NULL) {
        cli_fail(
            "the node at %s has no database %s. To bring back a dropped "
            "database, restore it to a file with -o, and import that file",
            c->pane, s->name);
    }
    json_decref(status);
    return rv;
}

bool restore_is_from_archive(const struct call *c)
{
    return c->all || call_has(c, "o") || call_selects_state(c) ||
           (c->argc == 2 && storage_is_url(c->argv[1]));
}

int restore_from_archive(const struct call *c)
{
    const char *output = call_value(c, "o");
    struct source s = {.from = {.choice = call_value(c, "history"),
                                .target.time_ms = INT64_MAX}};
    int rv;

    if (c->argc != (output != NULL || c->all ? 1 : 2) ||
        (c->all && call_has(c, "txid")) ||
        (output != NULL && (output[0] == '\0' || strlen(output) >= PATH_MAX))) {
        cli_fail(
            "usage: marmot restore DB URL, or marmot restore -o FILE URL/DB; "
            "both take -at TIME or -txid N. For all databases: marmot restore "
            "-all [-o DIR] URL [-at TIME]");
        return 2;
    }
    if (output != NULL && strcmp(output, "-") == 0) {
        cli_fail("-o cannot write to the standard output. Give it a path");
        return 2;
    }
    s.url = c->argv[c->argc - 1];
    s.name = c->argc == 2 ? c->argv[0] : NULL;
    rv = parse_target(c, &s.from.target);
    rv = rv == 0 ? archive_open(c, s.url, &s.from.storage) : rv;
    if (rv == 0 && c->all) {
        rv = archive_restore_all(c, &s);
    } else if (rv == 0) {
        rv = output != NULL ? restore_to_file(c, &s) : restore_to_node(c, &s);
    }
    scratch_remove(s.temporary);
    ltx_chain_close(&s.from.chain);
    storage_close(s.from.storage);
    return rv;
}
