#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/released/adoption.h"
#include "base/err.h"
#include "base/json_fields.h"
#include "cli/archive/internal.h"
#include "cli/database_label.h"

void archive_print(const json_t *document)
{
    const json_t *archive = json_object_get(document, "archive");
    const char *why = field_string(archive, "why");
    uint64_t waiting = show_number(archive, "waiting");
    uint64_t restoring = show_number(archive, "restoring");
    char room[32];

    if (!json_is_object(archive)) {
        return;
    }
    printf("archive: %s: ", show_text(archive, "url", room));
    if (field_is_true(archive, "backlog_unknown")) {
        printf("backlog unknown");
    } else {
        printf("%.0f s behind, %" PRIu64 " database%s waiting",
               json_number_value(json_object_get(archive, "behind_seconds")),
               waiting, waiting == 1 ? "" : "s");
    }
    if (restoring > 0) {
        printf(", %" PRIu64 " restoring", restoring);
    }
    printf("%s%s\n", why != NULL ? "; " : "", why != NULL ? why : "");
}

/* ---- marmot verify -archive ---------------------------------------------- */

/* Reads every file that a restore would, but writes nothing. Returns 0 or an
 * error of rebuild(), with the storage's `why`. */
static int compare(struct storage *s, const struct index_row *row,
                   const json_t *archived)
{
    struct progress progress = {.what = "verify archive", .name = row->name};
    const struct rebuild_sink sink = {.arg = &progress,
                                      .progress = archive_progress};
    const struct rebuild_target target = {
        .kind = REBUILD_TXID, .txid = show_number(archived, "txid")};
    char checksum[17], room[32];
    struct rebuild_result result = {0};
    struct ltx_chain chain;
    int rv;

    index_chain_init(s, row, &chain);
    rv = ltx_chain_load_native(&chain);
    rv = rv == 0 ? rebuild(&chain, &target, &sink, &result) : rv;
    progress_end(&progress);
    ltx_chain_close(&chain);
    snprintf(checksum, sizeof checksum, "%016" PRIx64, result.checksum);
    if (rv == 0 && result.skipped[0] != '\0') {
        return storage_fail(s, ERR_CORRUPT,
                            "%s/%s is corrupt or missing, though other files "
                            "replace it",
                            s->url, result.skipped);
    }
    if (rv == 0 &&
        (result.txid != target.txid ||
         strcmp(checksum, show_text(archived, "checksum", room)) != 0)) {
        return storage_fail(s, ERR_CORRUPT,
                            "it restores to txid %" PRIu64
                            " with checksum %s, but the database has checksum "
                            "%s at txid %" PRIu64,
                            result.txid, checksum,
                            show_text(archived, "checksum", room), target.txid);
    }
    return rv;
}

/* Finds the row of the history `id`, and checks that a recovery would use it.
 */
static int find_row(struct storage *s, const char *id, struct index_row *out)
{
    uint64_t history = strtoull(id, NULL, 16);
    struct timeline_io io = {.storage = s};
    const struct index_row *row = NULL;
    struct index *head = NULL;
    char remedy[256], timeline[INDEX_ID_BYTES] = "ID";
    struct timelines all;
    int rv = timelines_load(&io, &all);

    for (size_t i = 0; i < all.count; i++) {
        if (timeline_is_named(&all.list[i], id)) {
            index_id_text(all.list[i].header.timeline, timeline);
        }
    }
    snprintf(remedy, sizeof remedy,
             "To keep this cluster's data, stop the other cluster, and restart "
             "one node with -archive-restore=%s",
             timeline);
    rv = rv == 0 ? timelines_choose(s, &all, "", remedy, &head) : rv;
    if (head != NULL) {
        row = index_find_history(head, history);
    }
    if (row != NULL && row->timeline != 0 && row_is_recoverable(row)) {
        *out = *row;
    } else if (rv == 0) {
        rv = storage_fail(
            s, ERR_NOT_FOUND,
            "a recovery would not use this cluster's history %016" PRIx64,
            history);
    }
    timelines_close(&all);
    timeline_io_close(&io);
    return rv;
}

/* Checks that the database has reached the txid that its history has. */
static int check_newest(const struct call *c, struct storage *s,
                        const char *name, uint64_t txid)
{
    json_t *answer = archive_now(c, name, false);
    int rv = 0;

    if (answer == NULL) {
        rv = storage_fail(s, ERR_IO, "the node did not report its position");
    } else if (show_number(json_object_get(answer, "archive"), "txid") < txid) {
        rv = storage_fail(s, ERR_CORRUPT,
                          "it has txid %" PRIu64
                          ", which this node lacks. A copy of the cluster may "
                          "be writing to it",
                          txid);
    }
    json_decref(answer);
    return rv;
}

static bool has_no_pages(const struct call *c, const char *name)
{
    struct call quiet = *c;
    json_t *status;
    const json_t *database;
    bool empty;

    quiet.quiet = true;
    status = http_status_of(&quiet, name);
    database = status_database(status, name);
    empty = json_is_object(json_object_get(status, "archive")) &&
            database != NULL && status_has_no_pages(database);
    json_decref(status);
    return empty;
}

static void report(const struct call *c, const char *name,
                   const json_t *archived, const char *why)
{
    char room[32], other[32];

    if (c->json) {
        json_t *answer =
            json_pack("{s:s, s:b, s:O?, s:s?}", "database", name, "ok",
                      why == NULL, "archive", archived, "why", why);
        show_json(answer);
        json_decref(answer);
    } else if (archived == NULL) {
        printf("%s: empty, so there is nothing to archive\n",
               database_label(name));
    } else if (why == NULL) {
        printf("%s: the archive restores to the live checksum %s at txid %s\n",
               database_label(name), show_text(archived, "checksum", room),
               show_text(archived, "txid", other));
    } else {
        cli_fail("cannot verify the archive of %s: %s", database_label(name),
                 why);
    }
}

static int verify_pages(const struct call *c, const char *name)
{
    json_t *answer = archive_now(c, name, false);
    const json_t *archived = json_object_get(answer, "archive");
    struct storage *s = NULL;
    struct index_row row = {0};
    char room[32];
    int rv;

    if (answer == NULL || archive_open(c, show_text(answer, "url", room), &s)) {
        json_decref(answer);
        return 1;
    }
    rv = find_row(s, show_text(archived, "history", room), &row);
    rv = rv == 0 ? compare(s, &row, archived) : rv;
    if (rv == 0 &&
        progress_txid(&row.progress) > show_number(archived, "txid")) {
        rv = check_newest(c, s, name, progress_txid(&row.progress));
    }
    report(c, name, archived, rv == 0 ? NULL : s->why);
    json_decref(answer);
    storage_close(s);
    if ((rv == ERR_CORRUPT || rv == ERR_NOT_FOUND) &&
        (answer = archive_now(c, name, true)) != NULL) {
        cli_fail(
            "the node is archiving a new full copy of %s. Run this command "
            "again to check it",
            name);
        json_decref(answer);
    }
    return rv != 0;
}

int archive_verify(const struct call *c, const char *name)
{
    if (has_no_pages(c, name)) {
        report(c, name, NULL, NULL);
        return 0;
    }
    return verify_pages(c, name);
}
