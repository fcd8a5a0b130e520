/* Which names belong to SQLite and Marmot, and which to the user. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/sidecar.h"

static void assert_sidecar(const char *name, enum sidecar_kind kind)
{
    size_t len = 0;

    assert_int_equal(sidecar_classify(name, &len), kind);
    assert_int_equal(len, kind == SIDECAR_KIND_NONE ? 0 : strlen("a.db"));
}

static void a_suffix_gives_the_kind_and_the_database(void **state)
{
    (void)state;
    assert_sidecar("a.db-wal", SIDECAR_KIND_SQLITE);
    assert_sidecar("a.db-shm", SIDECAR_KIND_SQLITE);
    assert_sidecar("a.db-journal", SIDECAR_KIND_SQLITE);
    assert_sidecar("a.db-marmot", SIDECAR_KIND_SOCKET);
    assert_sidecar("a.db-marmot-slot", SIDECAR_KIND_NODE);
    assert_sidecar("a.db.marmot-image", SIDECAR_KIND_NODE);
    assert_sidecar("a.db", SIDECAR_KIND_NONE);
    assert_sidecar("a.db-slot", SIDECAR_KIND_NONE);
    assert_sidecar("a-wal.db", SIDECAR_KIND_NONE);
    assert_sidecar("-wal", SIDECAR_KIND_NONE);
}

static void assert_own(const char *name, bool temporary, bool directory)
{
    assert_int_equal(own_name_matches(name, OWN_NAME_TEMPORARY), temporary);
    assert_int_equal(own_name_matches(name, OWN_NAME_DIRECTORY), directory);
}

static void only_the_exact_forms_are_marmots_own(void **state)
{
    (void)state;
    assert_own(".marmot-staged-0123abcd", true, false);
    assert_own(".marmot-new-12", true, false);
    assert_own(".marmot-restore-a1B2c3", true, false);
    assert_own(".marmot-restore-a1B2c3-wal", true, false);
    assert_own(".marmot-claim.new", true, false);
    assert_own("a.db-marmot.marmot-image", true, false);
    assert_own(".marmot-raft", false, true);
    assert_own(".marmot-mirror-uploads", false, true);
    assert_own(".marmot-saved-17-0", false, true);
    assert_own(".marmot-staged-photo", false, false);
    assert_own(".marmot-new-year", false, false);
    assert_own(".marmot-saved-game", false, false);
    assert_own("a.db.marmot-image", false, false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_suffix_gives_the_kind_and_the_database),
        cmocka_unit_test(only_the_exact_forms_are_marmots_own),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
