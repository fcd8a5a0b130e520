/* marmot recover -from FILE records a pending import (node/import/pending.h) in
 * the Raft directory of a stopped node. The cluster's history is not rewritten:
 * once the node runs, it commits the content of FILE as a transaction on top of
 * the database's position at that time. */
#include "node/import/recover_from.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "import/acting.h"
#include "import/check_file.h"
#include "import/import_source.h"
#include "import/sql_dump.h"
#include "node/copy/member_record.h"
#include "node/import/pending.h"

#define NAMES_BYTES 2048

struct source {
    const struct recover_from *given;
    char name[DB_NAME_MAX + 1];
    struct member_record member;
    struct pending_import import;
    uint64_t wal_bytes;
};

static int fail(const char *what, const char *why)
{
    fprintf(stderr, "marmot: %s: %s; nothing was changed\n", what, why);
    return 1;
}

/* ---- choosing the database ----------------------------------------------- */

struct names {
    unsigned count;
    char all[NAMES_BYTES], last[DB_NAME_MAX + 1];
};

static int add_name(void *arg, const char *name)
{
    struct names *names = arg;
    size_t len = strlen(names->all);

    names->count++;
    snprintf(names->last, sizeof names->last, "%s", name);
    if (len + DB_NAME_MAX + 2 < NAMES_BYTES) {
        snprintf(names->all + len, NAMES_BYTES - len, "%s%s",
                 len > 0 ? " " : "", name);
    }
    return 0;
}

static int choose(struct source *s)
{
    const struct recover_from *g = s->given;
    struct names names = {0};
    const char *name = g->name != NULL ? g->name : names.last;
    char why[TEXT_MAX];
    int rv = member_record_each(g->raft_path, add_name, &names);

    if (rv != 0) {
        return fail(g->raft_path, err_str(rv));
    }
    if (names.count == 0) {
        return fail(g->raft_path, "this node has no database of the cluster");
    }
    if (g->name == NULL && names.count > 1) {
        fprintf(stderr,
                "marmot: this node has several databases: add -db NAME,"
                " one of %s\n",
                names.all);
        return 2;
    }
    rv = db_name_valid(name) ? member_record_read(g->raft_path, name,
                                                  &s->member, why, sizeof why)
                             : ERR_NOT_FOUND;
    if (rv == ERR_NOT_FOUND) {
        fprintf(stderr, "marmot: -db %s: this node has %s\n", name, names.all);
        return 1;
    }
    snprintf(s->name, sizeof s->name, "%s", name);
    return rv == 0 ? 0 : fail(name, why);
}

/* ---- validating FILE ----------------------------------------------------- */

/* The file of the stopped node may be missing or unreadable, which must not
 * prevent its replacement. Reading its WAL could change the files. */
static bool resets_settings(const struct source *s, unsigned omitted, char *why,
                            size_t size)
{
    char draft[IMPORT_PATH_BYTES];
    sqlite3 *db = NULL;
    bool resets = omitted != 0 &&
                  open_immutable(s->member.path, &db) == SQLITE_OK &&
                  sql_dump_check_target(omitted, db, why, size) == ERR_MISMATCH;

    sqlite3_close(db);
    if (resets) {
        unlink(import_path(s->given->raft_path, s->name, IMPORT_DRAFT, draft));
    }
    return resets;
}

static int look_at_file(struct source *s)
{
    unsigned omitted = 0;
    const struct import_source source = {.file = s->given->file,
                                         .is_named = true,
                                         .omitted = &omitted,
                                         .page_size = s->member.page_size};
    char wal[PATH_MAX + 8], why[TEXT_MAX] = "it ";
    size_t len = strlen(why);
    struct stat st;

    if (strcmp(source.file, "-") == 0 && !s->given->yes) {
        return fail("-from -", "the standard input needs -yes");
    }
    acting_suspend();
    if (stat(sidecar_path(wal, sizeof wal, source.file, SIDECAR_WAL), &st) ==
        0) {
        s->wal_bytes = (uint64_t)st.st_size;
    }
    acting_resume();
    return import_draft(s->given->raft_path, s->name, &source, &s->import,
                        why + len, sizeof why - len) == 0 &&
                   !resets_settings(s, omitted, why + len, sizeof why - len)
               ? 0
               : fail(source.file, why);
}

/* ---- asking for confirmation --------------------------------------------- */

static void explain(const struct source *s)
{
    const struct recover_from *g = s->given;
    struct pending_import before;

    printf("Database %s of node %" PRIu64 ", in %s\n", s->name, g->node_id,
           g->raft_path);
    printf("FILE %s: %u pages of %u bytes\n\n", g->file, s->import.pages,
           s->import.page_size);
    if (s->wal_bytes > 0) {
        printf("%s-wal has %" PRIu64
               " bytes, which count as part of the content. If that "
               "WAL\nbelongs to another database than FILE, stop here and move "
               "it away first.\n\n",
               g->file, s->wal_bytes);
    }
    printf(
        "When this node runs and has a majority, FILE as it is now replaces "
        "the content of\n%s on all nodes. This includes everything that "
        "programs write until then.\nNo singleton is stopped, so first stop "
        "programs that keep rows in memory.\n"
        "Each node saves its old content as PATH.before-marmot-TIME.\n\n",
        s->name);
    if (import_read(g->raft_path, s->name, &before) != ERR_NOT_FOUND) {
        printf(
            "An earlier import is still pending on this node, and this one "
            "replaces it.\n\n");
    }
}

static bool confirmed(const struct source *s)
{
    char line[DB_NAME_MAX + 8];

    if (s->given->yes) {
        return true;
    }
    printf("Type the name of the database to continue: ");
    fflush(stdout);
    if (fgets(line, sizeof line, stdin) == NULL) {
        return false;
    }
    line[strcspn(line, "\n")] = '\0';
    return strcmp(line, s->name) == 0;
}

static int record(struct source *s)
{
    char draft[IMPORT_PATH_BYTES];
    int rv;

    explain(s);
    if (!confirmed(s)) {
        unlink(import_path(s->given->raft_path, s->name, IMPORT_DRAFT, draft));
        printf("Nothing was changed.\n");
        return 1;
    }
    rv = import_record(s->given->raft_path, s->name, &s->import);
    if (rv != 0) {
        return fail(s->given->raft_path, err_str(rv));
    }
    printf("Start node %" PRIu64
           " with its usual flags, and start the other nodes. It logs "
           "`order_done`\nwhen the import is complete. Until then, repeating "
           "this command replaces the import.\n",
           s->given->node_id);
    return 0;
}

int recover_from(const struct recover_from *given)
{
    struct source s = {.given = given};
    int status = choose(&s);

    if (status == 0) {
        status = look_at_file(&s);
    }
    if (status == 0) {
        status = record(&s);
    }
    return status;
}
