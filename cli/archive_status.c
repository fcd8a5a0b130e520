#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "cli/archive.h"
#include "cli/table.h"

void archive_print(const json_t *document)
{
    const json_t *archive = json_object_get(document, "archive");
    char room[32], behind[32];
    struct table t;

    if (!json_is_object(archive)) {
        return;
    }
    snprintf(behind, sizeof behind, "%.0f s",
             json_number_value(json_object_get(archive, "behind_seconds")));
    table_init(&t, "ARCHIVE BEHIND WAITING RESTORING WHY");
    table_add(&t, show_text(archive, "url", room));
    table_add(&t, behind);
    table_add(&t, show_text(archive, "waiting", room));
    table_add(&t, show_text(archive, "restoring", room));
    table_add(&t, show_text(archive, "why", room));
    putchar('\n');
    table_print(&t, stdout);
}

/* ---- marmot verify -archive ---------------------------------------------- */

/* Reads every file that a restore would, but writes nothing. Returns 0 or an
 * error of rebuild(), with the storage's `why`. */
static int compare(struct storage *s, const char *name, const json_t *archived)
{
    struct progress progress = {.what = "verify archive", .name = name};
    const struct rebuild_sink sink = {.arg = &progress,
                                      .progress = archive_progress};
    const struct rebuild_target target = {
        .kind = REBUILD_TXID, .txid = show_number(archived, "txid")};
    char directory[LTX_CHAIN_DIRECTORY_BYTES], checksum[17], room[32];
    struct rebuild_result result = {0};
    struct ltx_chain chain;
    int rv;

    snprintf(directory, sizeof directory, "%s/", name);
    rv = archive_load_history(s, directory,
                              show_text(archived, "history", room), &chain);
    chain.is_ours = true;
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

static void report(const struct call *c, const char *name,
                   const json_t *archived, const char *why)
{
    char room[32], other[32];

    if (c->json) {
        json_t *answer =
            json_pack("{s:s, s:b, s:O, s:s?}", "database", name, "ok",
                      why == NULL, "archive", archived, "why", why);
        show_json(answer);
        json_decref(answer);
    } else if (why == NULL) {
        printf("%s: the archive restores to the live checksum %s at txid %s\n",
               name, show_text(archived, "checksum", room),
               show_text(archived, "txid", other));
    } else {
        cli_fail("cannot verify the archive of %s: %s", name, why);
    }
}

int archive_verify(const struct call *c, const char *name)
{
    json_t *answer = archive_now(c, name, false);
    const json_t *archived = json_object_get(answer, "archive");
    struct storage *s = NULL;
    char room[32];
    int rv;

    if (answer == NULL || archive_open(c, show_text(answer, "url", room), &s)) {
        json_decref(answer);
        return 1;
    }
    rv = compare(s, name, archived);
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
