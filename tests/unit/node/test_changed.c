/* Delete events for a new file that the node has not opened yet. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "node/copy/changed.h"

/* A link to itself makes stat() fail, even for root. */
static void announce_while_stat_fails(struct database *db)
{
    assert_int_equal(symlink(db->path, db->path), 0);
    assert_int_equal(changed_paths(db), PATHS_UNKNOWN);
    changed_announce(db);
    assert_int_equal(unlink(db->path), 0);
}

static void a_failed_stat_neither_proves_nor_refutes_a_removal(void **state)
{
    char directory[] = "/tmp/marmot-changed-XXXXXX", path[64];
    struct database db = {.path = path};

    (void)state;
    assert_non_null(mkdtemp(directory));
    snprintf(path, sizeof path, "%s/a.db", directory);
    announce_while_stat_fails(&db);
    assert_false(db.files.removal_announced);
    changed_announce(&db);
    assert_true(db.files.removal_announced);
    announce_while_stat_fails(&db);
    assert_true(db.files.removal_announced);
    assert_int_equal(rmdir(directory), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failed_stat_neither_proves_nor_refutes_a_removal),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
