/* A release of SQLite that nobody has seen: it is found out how it writes, or
 * it gets an error that names it. The program has SQLite's functions for the
 * version, and for registering a VFS, which can thus be given other files. */
#include <dlfcn.h>

#include "base/err.h"
#include "tests/unit/vfs/guest_fixture.h"
#include "vfs/capture/guest_order.h"
#include "vfs/capture/guest_trial.h"

#define SETUP "CREATE TABLE t(a); INSERT INTO t VALUES (1)"
#define NEWER 3099000

static int version; /* 0: the real one */
static bool in_halves;

static int real_version(void)
{
    int (*next)(void);

    *(void **)&next = dlsym(RTLD_NEXT, "sqlite3_libversion_number");
    return next();
}

int sqlite3_libversion_number(void)
{
    return version == 0 ? real_version() : version;
}

const char *sqlite3_libversion(void)
{
    return version == 0 ? sqlite3_version : "3.99.0";
}

/* ---- files that are written to in another way -----------------------------
 */

static int (*real_open)(sqlite3_vfs *, const char *, sqlite3_file *, int,
                        int *);
static const sqlite3_io_methods *real_methods;

/* A frame's header comes in two writes. */
static int write_in_halves(sqlite3_file *file, const void *bytes, int len,
                           sqlite3_int64 offset)
{
    int rc;

    if (len != 24) {
        return real_methods->xWrite(file, bytes, len, offset);
    }
    rc = real_methods->xWrite(file, bytes, 12, offset);
    return rc != SQLITE_OK
               ? rc
               : real_methods->xWrite(file, (const char *)bytes + 12, 12,
                                      offset + 12);
}

static int open_in_halves(sqlite3_vfs *vfs, const char *name,
                          sqlite3_file *file, int flags, int *out_flags)
{
    static sqlite3_io_methods methods;
    int rc = real_open(vfs, name, file, flags, out_flags);

    if ((flags & SQLITE_OPEN_WAL) != 0) {
        real_methods = file->pMethods;
        methods = *real_methods;
        methods.xWrite = write_in_halves;
        file->pMethods = &methods;
    }
    return rc;
}

int sqlite3_vfs_register(sqlite3_vfs *vfs, int as_default)
{
    int (*next)(sqlite3_vfs *, int);

    *(void **)&next = dlsym(RTLD_NEXT, "sqlite3_vfs_register");
    if (in_halves && strcmp(vfs->zName, "marmot-trial") == 0) {
        real_open = vfs->xOpen;
        vfs->xOpen = open_in_halves;
    }
    return next(vfs, as_default);
}

/* ---- tests ----------------------------------------------------------------
 */

static int as_it_is(void **state)
{
    (void)state;
    version = 0;
    in_halves = false;
    guest_order_find();
    return 0;
}

static enum capture_order real_order(void)
{
    return real_version() < 3055000 ? CAPTURE_HEADER_FIRST : CAPTURE_PAGE_FIRST;
}

static void a_trial_tells_the_order(void **state)
{
    enum capture_order other = real_order() == CAPTURE_PAGE_FIRST
                                   ? CAPTURE_HEADER_FIRST
                                   : CAPTURE_PAGE_FIRST;

    (void)state;
    assert_int_equal(guest_trial(real_order()), 0);
    assert_int_equal(guest_trial(other), ERR_VERSION);
    assert_int_equal(guest_order(), real_order());
}

static void a_newer_release_that_writes_as_one_before_is_used(void **state)
{
    struct fixture *f;
    sqlite3 *db;

    (void)state;
    version = NEWER;
    guest_order_find();
    assert_true(guest_order_known());
    assert_int_equal(guest_order(), real_order());
    f = fixture_new(SETUP);
    db = open_managed(f);
    must(db, "INSERT INTO t VALUES (2)");
    sqlite3_close(db);
    fixture_free(f);
}

static void one_that_writes_in_another_way_is_refused_by_name(void **state)
{
    struct fixture *f = fixture_new(SETUP);
    char attach[128];
    sqlite3 *db;

    (void)state;
    version = NEWER;
    in_halves = true;
    guest_order_find();
    assert_false(guest_order_known());
    assert_int_equal(
        sqlite3_open_v2(f->path, &db, SQLITE_OPEN_READWRITE, "marmot"),
        SQLITE_CANTOPEN);
    assert_non_null(strstr(sqlite3_errmsg(db), "SQLite 3.99.0 writes its log"));
    sqlite3_close(db);
    assert_int_equal(
        sqlite3_open_v2(f->path, &db, SQLITE_OPEN_READONLY, "marmot"),
        SQLITE_OK);
    assert_int_equal(number_of(db, "SELECT a FROM t"), 1);
    sqlite3_close(db);
    db = open_with(":memory:", "marmot");
    snprintf(attach, sizeof attach, "ATTACH '%s' AS x", f->path);
    must(db, attach);
    assert_int_equal(try_sql(db, "INSERT INTO x.t VALUES (2)"),
                     SQLITE_READONLY);
    sqlite3_close(db);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_trial_tells_the_order, as_it_is),
        cmocka_unit_test_setup(
            a_newer_release_that_writes_as_one_before_is_used, as_it_is),
        cmocka_unit_test_setup(
            one_that_writes_in_another_way_is_refused_by_name, as_it_is),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
