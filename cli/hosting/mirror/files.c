#include "cli/hosting/mirror/files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/local_files.h"
#include "base/output.h"
#include "cli/internal.h"
#include "hosting/mirror/files_db.h"
#include "hosting/mirror/tree.h"
#include "import/named_file.h"
#include "vfs/shared/managed.h"

/* ---- import -------------------------------------------------------------- */

bool files_request_import(const char *directory, bool requested)
{
    struct failure failure = {0};
    struct tree tree;

    if (tree_open(&tree, directory, TREE_FAIL, &failure)) {
        tree_set_marker(&tree, TREE_IMPORT, requested);
        /* The node must not take the files for databases meanwhile. */
        if (requested && managed_claim_find(tree.resolved) > 0) {
            local_files_mark_mirrored(tree.fd);
        }
    }
    tree_close(&tree);
    return !failure.set || cli_fail("%s", failure.why) == 0;
}

static int import(const struct call *c)
{
    if (!files_request_import(c->argv[1], true)) {
        return 1;
    }
    if (c->json) {
        puts("{\"requested\": true}");
    } else {
        printf(
            "%s will be imported when marmot run -files starts the program on "
            "this host, unless the mirror already has this directory.\n",
            c->argv[1]);
    }
    return 0;
}

/* ---- list ---------------------------------------------------------------- */

static const char *type_of(const struct file_entry *e)
{
    return S_ISDIR(e->mode) ? "directory" : S_ISLNK(e->mode) ? "link" : "file";
}

/* JSON can have the exact `path` only if that is UTF-8. */
static void print_json(const char *path, const char *escaped,
                       const struct file_entry *e, const char *time)
{
    json_t *text = json_string(path), *line;

    if (text == NULL) {
        text = json_string(escaped);
    }
    line = json_pack("{s:o, s:s, s:I, s:s?}", "path", text, "type", type_of(e),
                     "bytes", (json_int_t)e->size, "modified",
                     S_ISREG(e->mode) ? time : NULL);
    json_dumpf(line, stdout, 0);
    putchar('\n');
    json_decref(line);
}

static void print_entry(void *json, const char *name,
                        const struct file_entry *e)
{
    char path[2 * MIRROR_PATH_BYTES], time[32] = "-", *escaped;
    time_t seconds = e->mtime_ns / 1000000000;
    struct tm utc;

    snprintf(path, sizeof path, "%s/%s", name, e->path);
    if (S_ISREG(e->mode)) {
        strftime(time, sizeof time, "%FT%TZ", gmtime_r(&seconds, &utc));
    }
    escaped = output_line(path);
    if (*(const bool *)json) {
        print_json(path, escaped, e, time);
    } else {
        printf("%-9s %10" PRId64 "  %-20s  %s\n", type_of(e), e->size, time,
               escaped);
    }
    free(escaped);
}

/* ---- get ----------------------------------------------------------------- */

static void write_output(struct files_db *db, const struct file_entry *e,
                         const char *output, const char *pinned)
{
    int fd = output == NULL
                 ? dup(STDOUT_FILENO)
                 : open(pinned, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
                        (mode_t)(e->mode & 0777));
    int rv = fd < 0 ? -errno : files_db_copy(db, e, 0, fd);

    if (fd >= 0 && close(fd) != 0 && rv == 0) {
        rv = -errno;
    }
    if (rv != 0) {
        failure_set(db->sql.failure, "cannot write %s: %s. Choose another file",
                    output != NULL ? output : "the standard output",
                    strerror(-rv));
    }
    if (db->sql.failure->set && fd >= 0 && output != NULL) {
        (void)unlink(pinned);
    }
}

static void get(struct files_db *db, const char *word, const char *output)
{
    size_t len = strcspn(word, "/");
    char name[MIRROR_PATH_BYTES];
    struct pinned_file pinned = {.directory = -1};
    struct file_entry e;
    int rv;

    snprintf(name, sizeof name, "%.*s", (int)len, word);
    files_db_begin(db, name, false);
    if (word[len] == '\0' || !files_db_get(db, word + len + 1, &e)) {
        failure_set(db->sql.failure,
                    "%s has no file %s. marmot files list shows the paths",
                    db->sql.path, word);
    } else if (!S_ISREG(e.mode)) {
        failure_set(db->sql.failure, "%s is a %s. Name a regular file", word,
                    type_of(&e));
    } else if (output != NULL && (rv = named_file_pin(&pinned, output)) != 0) {
        failure_set(db->sql.failure, "cannot write %s: %s. Choose another file",
                    output, strerror(-rv));
    } else {
        write_output(db, &e, output, pinned.path);
    }
    named_file_unpin(&pinned);
    sql_end(&db->sql);
}

static bool asks(const struct call *c, const char *verb, int argc)
{
    return c->argc == argc && strcmp(c->argv[0], verb) == 0;
}

int files_command(const struct call *c)
{
    struct failure failure = {0};
    bool json = c->json;
    char resolved[PATH_MAX];
    struct files_db db;
    int flags;

    if (asks(c, "import", 2)) {
        return import(c);
    }
    if (!asks(c, "list", 2) && !asks(c, "get", 3)) {
        cli_fail(
            "usage: marmot files import DIR | list FILE | get FILE NAME/PATH "
            "[-o OUTPUT]");
        return 2;
    }
    if (call_selects_state(c)) {
        cli_fail(
            "marmot files reads a database file. For an earlier state, first "
            "run marmot restore -o FILE URL/DB.files -at TIME");
        return 2;
    }
    flags = named_file_begin_sqlite(c->argv[1], resolved);
    if (flags < 0) {
        return cli_fail("cannot open %s: %s", c->argv[1], strerror(errno));
    }
    if (sql_open_as(&db.sql, resolved, c->argv[1], SQLITE_OPEN_READONLY | flags,
                    NULL, &failure)) {
        if (c->argc == 2) {
            files_db_list(&db, print_entry, &json);
        } else {
            get(&db, c->argv[2], call_value(c, "o"));
        }
        sql_close(&db.sql);
    }
    named_file_end_sqlite();
    return failure.set ? cli_fail("%s", failure.why) : 0;
}
