/* Helpers that inspect and damage the files of a store that is not open.
 * Header only; include after cmocka.h. */
#ifndef TESTS_CONSENSUS_STORE_FILES_H
#define TESTS_CONSENSUS_STORE_FILES_H

#include <sqlite3.h>
#include <sys/wait.h>

#include "tests/unit/consensus/store_fixture.h"

static inline void path_of(const struct fixture *f, const char *name,
                           char out[128])
{
    snprintf(out, 128, "%s/%s", f->folder, name);
}

static inline int64_t ask(const struct fixture *f, const char *sql)
{
    sqlite3_stmt *st;
    char path[128];
    sqlite3 *db;
    int64_t n = -1;

    path_of(f, "store.db", path);
    assert_int_equal(sqlite3_open(path, &db), SQLITE_OK);
    assert_int_equal(sqlite3_prepare_v2(db, sql, -1, &st, NULL), SQLITE_OK);
    if (sqlite3_step(st) == SQLITE_ROW) {
        n = sqlite3_column_int64(st, 0);
    }
    assert_int_equal(sqlite3_finalize(st), SQLITE_OK);
    sqlite3_close(db);
    return n;
}

/* Writes in a process that then is no more, as after kill -9. */
static inline void write_and_die(struct fixture *f,
                                 void (*writes)(struct fixture *f))
{
    pid_t child = fork();
    int status;

    if (child == 0) {
        open_store(f);
        writes(f);
        sync_all(f);
        _exit(f->fatal[0] == '\0' ? 0 : 1);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

static inline void overwrite(const struct fixture *f, const char *name,
                             off_t at)
{
    static const char junk[64] = "not what was written";
    char path[128];
    int fd;

    path_of(f, name, path);
    fd = open(path, O_WRONLY);
    assert_int_equal(pwrite(fd, junk, sizeof junk, at), sizeof junk);
    close(fd);
}

static inline uint64_t repair_term(struct fixture *f)
{
    struct store *s;
    char why[512] = "";
    uint64_t term;

    if (store_open(&f->options, &s, why, sizeof why) != 0) {
        fail_msg("%s", why);
    }
    term = store_identity(s)->repair_term;
    store_discard(s);
    return term;
}

#endif
