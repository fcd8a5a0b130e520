/* Where -peers looks: with a name server of the test's own on loopback. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <arpa/inet.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "consensus/transport/address.h"
#include "node/options/peer_addresses.h"

#define HEADER 12
#define REFUSED 5
#define NO_NAME 3

/* ---- a name server that gives one answer --------------------------------- */

struct server {
    int fd;
    struct sockaddr_in at;
    unsigned records, code;
    uint16_t port;    /* of the first record; the others follow */
    const char *only; /* Other names do not exist. It may be NULL. */
    pthread_t thread;
};

static size_t put(uint8_t *out, size_t at, const void *bytes, size_t len)
{
    memcpy(out + at, bytes, len);
    return at + len;
}

/* SRV, class IN, one second, and "localhost" as the host. */
static size_t put_record(uint8_t *out, size_t at, uint16_t port)
{
    uint8_t head[] = {0xc0, HEADER, 0, 33, 0, 1, 0, 0, 0, 1, 0, 17, 0, 0, 0, 0};
    uint8_t number[] = {(uint8_t)(port >> 8), (uint8_t)port};

    at = put(out, at, head, sizeof head);
    at = put(out, at, number, sizeof number);
    return put(out, at, "\x09localhost", 11);
}

static void *serve(void *data)
{
    const struct server *s = data;
    uint8_t m[2048];
    struct sockaddr_in from;
    socklen_t size = sizeof from;
    ssize_t n;

    while ((n = recvfrom(s->fd, m, 512, 0, (struct sockaddr *)&from, &size)) >
           HEADER) {
        size_t end = HEADER + strlen((char *)m + HEADER) + 1 + 4;
        bool known =
            s->only == NULL || strcmp((char *)m + HEADER, s->only) == 0;
        m[2] |= 0x80; /* an answer */
        m[3] = (uint8_t)(0x80 | (known ? s->code : NO_NAME));
        m[7] = (uint8_t)(known ? s->records : 0);
        memset(m + 8, 0, 4); /* nothing else */
        for (unsigned i = 0; i < m[7]; i++) {
            end = put_record(m, end, (uint16_t)(s->port + i));
        }
        sendto(s->fd, m, end, 0, (struct sockaddr *)&from, size);
    }
    return NULL;
}

static void ask(struct server *s, const char *list, struct peer_addresses *out)
{
    socklen_t size = sizeof s->at;

    s->fd = socket(AF_INET, SOCK_DGRAM, 0);
    s->at = (struct sockaddr_in){.sin_family = AF_INET,
                                 .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    assert_int_equal(bind(s->fd, (struct sockaddr *)&s->at, size), 0);
    assert_int_equal(getsockname(s->fd, (struct sockaddr *)&s->at, &size), 0);
    assert_int_equal(pthread_create(&s->thread, NULL, serve, s), 0);
    peer_addresses_find(list, &s->at, out);
    shutdown(s->fd, SHUT_RDWR); /* ends what it waits for */
    pthread_join(s->thread, NULL);
    close(s->fd);
}

static bool has(const struct peer_addresses *p, const char *address)
{
    char text[64];

    for (unsigned i = 0; i < p->n; i++) {
        address_text(&p->at[i], text, sizeof text);
        if (strcmp(text, address) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- tests --------------------------------------------------------------- */

static void a_service_gives_its_hosts_and_ports(void **state)
{
    struct server s = {.records = 3, .port = 8610};
    struct peer_addresses p;

    (void)state;
    ask(&s, "_marmot._tcp.example.com,127.0.0.1:8611", &p);
    assert_true(p.all);
    assert_true(has(&p, "127.0.0.1:8610"));
    assert_true(has(&p, "127.0.0.1:8611"));
    assert_true(has(&p, "127.0.0.1:8612"));
    for (unsigned i = 1; i < p.n; i++) {
        assert_memory_not_equal(&p.at[i - 1], &p.at[i], sizeof p.at[i]);
    }
}

static void no_such_name_is_an_answer_and_a_refusal_is_none(void **state)
{
    struct server s = {.code = NO_NAME};
    struct peer_addresses p;

    (void)state;
    ask(&s, "_marmot._tcp.example.com", &p);
    assert_int_equal(p.n, 0);
    assert_true(p.all);
    assert_non_null(strstr(p.why, "_marmot._tcp.example.com: "));
    s.code = REFUSED;
    ask(&s, "_marmot._tcp.example.com,127.0.0.1:1", &p);
    assert_int_equal(p.n, 1);
    assert_false(p.all);
}

static void addresses_are_themselves_and_have_a_port(void **state)
{
    struct peer_addresses p;

    (void)state;
    peer_addresses_find("10.0.0.1,,10.0.0.1:8610,[::1]:7", NULL, &p);
    assert_int_equal(p.n, 2);
    assert_true(has(&p, "10.0.0.1:8610"));
    assert_true(has(&p, "[::1]:7"));
}

static void a_service_is_found_through_the_search_domains(void **state)
{
    struct server s = {
        .records = 1, .port = 8610, .only = "\7_marmot\4_tcp\2db\4shop\4test"};
    struct peer_addresses p;

    (void)state;
    ask(&s, "_marmot._tcp.db", &p);
    assert_true(has(&p, "127.0.0.1:8610"));
}

static void hosts_that_do_not_answer_are_listed(void **state)
{
    struct peer_addresses p;
    char missing[64];

    (void)state;
    peer_addresses_find("10.0.0.1,10.0.0.2,[::1]:7,10.0.0.1", NULL, &p);
    peer_addresses_missing(&p, 1u << 1, missing, sizeof missing);
    assert_string_equal(missing, "10.0.0.1,[::1]:7");
}

static void a_list_has_only_the_addresses_that_it_spells_out(void **state)
{
    static const char list[] = "db1,DB2.example:7,,10.0.0.1,_b._tcp.c";

    (void)state;
    assert_true(peer_addresses_has(list, "db1:8610"));
    assert_true(peer_addresses_has(list, "db2.example:7"));
    assert_true(peer_addresses_has(list, "10.0.0.1:8610"));
    assert_false(peer_addresses_has(list, "db1.example:8610"));
    assert_false(peer_addresses_has(list, "db2.example:8610"));
    assert_int_equal(peer_addresses_position(list, "db1.example:8610"), 0);
    assert_int_equal(peer_addresses_position(list, "db2:7"), 1);
    assert_int_equal(peer_addresses_position(list, "db2:8610"), NODES_MAX);
    assert_int_equal(peer_addresses_position(list, "db10:8610"), NODES_MAX);
}

static void results_overlap_in_an_address_with_its_port(void **state)
{
    static struct peer_addresses a, b;

    (void)state;
    peer_addresses_find("10.0.0.1,[::1]:7", NULL, &a);
    peer_addresses_find("10.0.0.1:7,10.0.0.2", NULL, &b);
    assert_false(peer_addresses_overlap(&a, &b));
    peer_addresses_find("10.0.0.2,[0::1]:7", NULL, &b);
    assert_true(peer_addresses_overlap(&a, &b));
}

static void what_is_no_place_is_named(void **state)
{
    static const char *const good[] = {"a",     "a:1", "a,b:2,",
                                       "[::1]", "::1", "_marmot._tcp.a.b"};
    static const char *const bad[] = {"",    ",",    "a:0",  "a:99999",
                                      "a b", "_a:1", "8610", "1@a:1"};
    char list[64], wrong[64];

    (void)state;
    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        assert_true(peer_addresses_valid(good[i], wrong, sizeof wrong));
    }
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        assert_false(peer_addresses_valid(bad[i], wrong, sizeof wrong));
        assert_string_equal(wrong, bad[i]);
    }
    snprintf(list, sizeof list, "a,%s", bad[4]);
    assert_false(peer_addresses_valid(list, wrong, sizeof wrong));
    assert_string_equal(wrong, bad[4]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_service_gives_its_hosts_and_ports),
        cmocka_unit_test(no_such_name_is_an_answer_and_a_refusal_is_none),
        cmocka_unit_test(addresses_are_themselves_and_have_a_port),
        cmocka_unit_test(a_service_is_found_through_the_search_domains),
        cmocka_unit_test(hosts_that_do_not_answer_are_listed),
        cmocka_unit_test(a_list_has_only_the_addresses_that_it_spells_out),
        cmocka_unit_test(results_overlap_in_an_address_with_its_port),
        cmocka_unit_test(what_is_no_place_is_named),
    };

    setenv("LOCALDOMAIN", "other.test shop.test",
           1); /* It is read only once. */
    return cmocka_run_group_tests(tests, NULL, NULL);
}
