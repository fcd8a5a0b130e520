/* HOST:PORT, and getaddrinfo's lists as /etc/hosts makes them. */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/addresses.h"

static void splits(const char *text, const char *host, const char *port)
{
    char found[ADDRESS_MAX];
    const char *rest = address_split(text, found);

    assert_string_equal(found, host);
    assert_string_equal(rest == NULL ? "none" : rest, port);
}

static void the_port_is_behind_the_last_colon(void **state)
{
    (void)state;
    splits("db1:8610", "db1", "8610");
    splits("[::1]:80", "::1", "80");
    splits(":80", "", "80");
    splits("db1:", "db1", "");
    splits("[]:80", "[]", "80");
    splits("db1", "", "none");
}

static void an_address_counts_once(void **state)
{
    static const char *const texts[] = {"127.0.0.1", "127.0.0.2", "127.0.0.1"};
    struct sockaddr_in at[3] = {{0}};
    struct addrinfo list[3] = {{0}};

    (void)state;
    for (int i = 0; i < 3; i++) {
        at[i].sin_family = AF_INET;
        assert_int_equal(inet_pton(AF_INET, texts[i], &at[i].sin_addr), 1);
        list[i].ai_addr = (struct sockaddr *)&at[i];
        list[i].ai_addrlen = sizeof at[i];
        list[i].ai_next = i < 2 ? &list[i + 1] : NULL;
    }
    assert_false(address_is_repeated(list, &list[0]));
    assert_false(address_is_repeated(list, &list[1]));
    assert_true(address_is_repeated(list, &list[2]));
}

static void a_node_is_named_with_or_without_domain_and_port(void **state)
{
    char label[NODE_LABEL_BYTES];

    (void)state;
    assert_true(address_matches("db2.example:8610", "DB2"));
    assert_true(address_matches("db2:7", "db2.example:7"));
    assert_true(address_matches("[::1]:7", "::1"));
    assert_false(address_matches("db2.example:8610", "db"));
    assert_false(address_matches("db2.example:8610", "db2.other"));
    assert_false(address_matches("db2.example:8610", "db2:7"));
    assert_false(address_matches("10.0.0.1:8610", "10.0.0"));
    assert_false(address_matches("db2:8610", ""));
    assert_string_equal(address_label(2, "db2:8610", label), "node 2 (db2)");
    assert_string_equal(address_label(2, "db2:7", label), "node 2 (db2:7)");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_port_is_behind_the_last_colon),
        cmocka_unit_test(a_node_is_named_with_or_without_domain_and_port),
        cmocka_unit_test(an_address_counts_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
