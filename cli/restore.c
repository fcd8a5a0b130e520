/* The steps of a restore only record what has happened. report() alone tells
 * the user whether the database has changed. */
#include "cli/restore.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "cli/database_label.h"
#include "cli/scratch.h"
#include "cli/singleton_pause.h"
#include "hosting/mirror/options.h"
#include "import/acting.h"
#include "import/sql_dump.h"

/* ---- the steps ----------------------------------------------------------- */

static bool read_source(struct restore *r, char scratch[PATH_MAX],
                        unsigned *omitted)
{
    struct progress progress = {.what = "read", .name = r->request.label};
    const struct import_source source = {.file = r->request.file,
                                         .page_size = r->page_size,
                                         .progress = {progress_show, &progress},
                                         .is_named = true,
                                         .omitted = omitted};
    char why[PATH_MAX + 256];
    int rv = scratch_create(r->marker, scratch);

    if (rv < 0) {
        return restore_fail(
            r,
            "cannot create a file beside %s: %s. Check the disk "
            "space and the permissions of that directory",
            r->path, err_str(rv));
    }
    close(rv);
    r->file = scratch;
    rv = import_source_read(&source, scratch, why, sizeof why);
    progress_end(&progress);
    return rv == 0 || restore_fail(r, "%s %s", r->request.label, why);
}

static bool validate(struct restore *r)
{
    char why[512];

    progress_note("checking", r->request.label);
    return import_validate(r->file, r->page_size, &r->content, why,
                           sizeof why) == 0 ||
           restore_fail(r, "%s %s", r->request.label, why);
}

/* An import replaces only a database without tables. */
static bool check_dump(struct restore *r, unsigned omitted)
{
    char why[512];

    return r->request.importing || r->page_size == 0 ||
           sql_dump_check_target(omitted, r->db, why, sizeof why) == 0 ||
           restore_fail(r, "%s %s", r->request.label, why);
}

static bool confirm(struct restore *r)
{
    char line[DB_NAME_MAX + 8] = "";

    if (call_has(r->call, "yes") || r->request.importing ||
        !isatty(STDIN_FILENO) || !isatty(STDERR_FILENO)) {
        return true;
    }
    fprintf(stderr,
            "This replaces database %s on all nodes with %s.\nThe current "
            "content is saved as %s.before-marmot-TIME.\nType the name of the "
            "database to continue: ",
            r->name, r->request.label, r->path);
    if (fgets(line, sizeof line, stdin) != NULL) {
        line[strcspn(line, "\n")] = '\0';
    }
    return strcmp(line, r->name) == 0 || restore_fail(r, "not confirmed");
}

/* A singleton would write the rows that it has in memory over the new ones. */
static void replace(struct restore *r)
{
    bool paused;

    acting_suspend(); /* The thread of the pause inherits the identity. */
    paused = r->request.importing || singleton_pause(r->call, r->name) == 0;
    acting_resume();
    if (paused) {
        restore_replace(r);
    } else {
        restore_fail(r, "cannot stop the singleton that may use %s", r->name);
    }
    if (interrupt_is_pending()) {
        singleton_resume(); /* Otherwise the end of the command does it. */
    }
}

/* ---- the result ---------------------------------------------------------- */

/* The restore has happened, so a node that cannot log it is not an error. */
static void log_on_node(const struct restore *r)
{
    char path[3 * sizeof r->saved + DB_NAME_MAX + 32];
    struct call quiet = *r->call;

    http_path_query(path, sizeof path, "restored", r->name, r->saved);
    quiet.quiet = true;
    json_decref(http_post(&quiet, path));
}

static void print_json(const struct restore *r, const char *position)
{
    static const char *const results[] = {[RESULT_NOT_DONE] = "not_done",
                                          [RESULT_DONE] = "done",
                                          [RESULT_UNKNOWN] = "unknown"};
    json_t *answer = json_pack("{s:s, s:s, s:s?, s:s, s:s?}", "database",
                               r->name[0] != '\0' ? r->name : r->request.name,
                               "result", results[r->result], "position",
                               position, "file", r->request.label, "saved",
                               r->saved[0] != '\0' ? r->saved : NULL);

    json_object_update(answer, (json_t *)r->request.more);
    json_dumpf(answer, stdout, r->call->all ? 0 : JSON_INDENT(2));
    putchar('\n');
    json_decref(answer);
}

static void mention_mirrored_files(const struct restore *r)
{
    char files[sizeof r->path + sizeof MIRROR_DB_SUFFIX];

    snprintf(files, sizeof files, "%s" MIRROR_DB_SUFFIX, r->path);
    if (!r->call->all && !r->request.importing && access(files, F_OK) == 0) {
        printf(
            "%s: the mirrored files are unchanged. To restore them too, "
            "restore %s, or use -all\n",
            r->name, files);
    }
}

static void report_done(const struct restore *r)
{
    sqlite3_stmt *s = NULL;
    const char *position = "?";

    if (!r->request.importing) {
        log_on_node(r);
    }
    if (interrupt_is_pending()) {
        cli_fail("too late to cancel: the new content is committed");
    }
    if (sqlite3_prepare_v2(r->db, "PRAGMA marmot_position", -1, &s, NULL) ==
            SQLITE_OK &&
        sqlite3_step(s) == SQLITE_ROW) {
        position = (const char *)sqlite3_column_text(s, 0);
    }
    if (r->call->json) {
        print_json(r, position);
    } else {
        printf("%s: has the content of %s, at position %s\n",
               database_label(r->name), r->request.label, position);
        if (r->request.importing) {
            printf("%s: programs open it as %s\n", database_label(r->name),
                   r->path);
        }
        if (r->saved[0] != '\0') {
            printf("%s: the previous content is saved as %s\n",
                   database_label(r->name), r->saved);
        }
        mention_mirrored_files(r);
    }
    sqlite3_finalize(s);
}

static void report(const struct restore *r)
{
    if (r->result == RESULT_DONE) {
        report_done(r);
        return;
    }
    if (r->result == RESULT_NOT_DONE && r->created) {
        cli_fail(
            "%s; no rows were imported, but %s may remain as an empty "
            "database. Repeat the command, or remove it with marmot drop",
            interrupt_is_pending() ? "cancelled" : r->why, r->path);
    } else if (r->result == RESULT_NOT_DONE) {
        cli_fail("%s; nothing was changed",
                 interrupt_is_pending() ? "cancelled" : r->why);
    } else {
        cli_fail(
            "%s. The outcome is unknown: %s is replaced either completely or "
            "not at all. When the database can be written again, check the "
            "data, and repeat the command if needed",
            r->why, r->name);
    }
    if (r->has_stub) {
        cli_fail(
            "until an import completes, programs may get \"unsupported file "
            "format\" for %s. To use it without an import, run marmot drop",
            r->name);
    }
    if (r->saved[0] != '\0') {
        cli_fail("the content from before this command is saved as %s",
                 r->saved);
    }
    if (r->call->json) {
        print_json(r, NULL);
    }
}

int restore_run(const struct call *c, const struct restore_request *request)
{
    struct restore r = {.call = c,
                        .request = *request,
                        .file = request->file,
                        .fd = -1,
                        .draft.fd = -1};
    char scratch[PATH_MAX] = "";
    unsigned omitted = 0;

    interrupt_deliver(); /* It came too late for the previous database. */
    if (request->label == NULL) {
        r.request.label =
            strcmp(r.file, "-") == 0 ? "the standard input" : r.file;
    }
    if (restore_find_target(&r) &&
        (request->is_scratch || read_source(&r, scratch, &omitted)) &&
        validate(&r) && restore_open_target(&r) && check_dump(&r, omitted) &&
        confirm(&r)) {
        interrupt_defer(true);
        if (restore_prepare(&r)) {
            replace(&r);
        }
        restore_save_discard(&r);
    }
    if (r.result == RESULT_NOT_DONE) {
        restore_remove_target(&r);
    }
    report(&r);
    fflush(stdout);
    restore_close_target(&r);
    restore_unlock_created();
    scratch_remove(scratch);
    acting_end();
    interrupt_defer(false);
    if (r.result != RESULT_DONE) {
        interrupt_deliver();
    }
    return r.result != RESULT_DONE;
}
