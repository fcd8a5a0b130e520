/* How commands name a member for people. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cli/node_name.h"

static void assert_cell(const char *own, const char *other, uint64_t id,
                        const char *expected)
{
    json_t *peers = json_pack("[{s:i, s:s}, {s:i, s:s}]", "id", 1, "address",
                              own, "id", 2, "address", other);
    char cell[NODE_LABEL_BYTES];

    assert_string_equal(node_cell(peers, id, cell), expected);
    json_decref(peers);
}

static void a_cell_has_the_shortest_distinct_host_name(void **state)
{
    (void)state;
    assert_cell("db1.example:8610", "db2.example:8610", 1, "db1");
    assert_cell("db.east:21000", "db.west:21000", 1, "db.east");
    assert_cell("10.0.0.1:8610", "11.0.0.1:8610", 1, "10.0.0.1");
    assert_cell("[::ffff:1.2.3.4]:8610", "db2:8610", 1, "::ffff:1.2.3.4");
}

static void a_cell_has_the_id_if_no_host_name_helps(void **state)
{
    (void)state;
    assert_cell("localhost:8611", "localhost:8612", 2, "2");
    assert_cell("db1:8610", "db2:8610", 3, "3");
    assert_cell("db1:8610", "db2:8610", 0, "-");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_cell_has_the_shortest_distinct_host_name),
        cmocka_unit_test(a_cell_has_the_id_if_no_host_name_helps),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
