/* Nodes that prove who they are before they say hello. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/consensus/proofs.h"
#include "tests/unit/consensus/transport_node.h"

#define ONE "0123456789abcdef0123456789abcdef-one"
#define TWO "0123456789abcdef0123456789abcdef-two"

static void start(uv_loop_t *loop, struct node *a, const struct secrets *sa,
                  struct node *b, const struct secrets *sb)
{
    *a = node_at(loop, 1, "127.0.0.1");
    *b = node_at(loop, 2, "127.0.0.1");
    a->secrets = sa;
    b->secrets = sb;
    node_start(a, 2, b->address, quick());
    node_start(b, 1, a->address, quick());
}

static void meet(uv_loop_t *loop, const struct secrets *sa,
                 const struct secrets *sb, const char *secured)
{
    struct node a, b;

    start(loop, &a, sa, &b, sb);
    assert_true(run_until(loop, both_up, &a, &b));
    assert_string_equal(transport_secured(a.transport, 2), secured);
    assert_string_equal(transport_secured(b.transport, 1), secured);
    stop_pair(&a, &b);
}

/* Neither is up, and each says why in its own words. */
static void stay_apart(uv_loop_t *loop, const struct secrets *sa,
                       const struct secrets *sb, const char *why)
{
    struct node a, b;

    start(loop, &a, sa, &b, sb);
    assert_true(run_until(loop, was_refused, &a, NULL));
    assert_true(run_until(loop, was_refused, &b, NULL));
    run_for(loop, 200);
    assert_int_equal(a.ups + b.ups, 0);
    assert_int_equal(a.accepts + b.accepts, 0);
    assert_non_null(strstr(a.refusal, why));
    assert_non_null(strstr(b.refusal, why));
    stop_pair(&a, &b);
}

static void packets_arrive_in_order(void **state)
{
    struct secrets *s;
    unsigned want = 4000;
    uint8_t bytes[4];
    struct node a, b;
    char dir[64];

    make_folder(dir);
    s = with_secret(dir, ONE, false);
    start(*state, &a, s, &b, s);
    assert_true(run_until(*state, both_up, &a, &b));
    for (uint32_t i = 0; i < want; i++) {
        put_le32(bytes, i);
        assert_int_equal(
            transport_send(a.transport, 2, PACKET_RAFT, 3, bytes, 4), 0);
        if (i % 100 == 0) {
            uv_run(*state, UV_RUN_NOWAIT);
        }
    }
    assert_true(run_until(*state, has_packets, &b, &want));
    assert_false(b.out_of_order);
    stop_pair(&a, &b);
    secrets_close(s);
    drop_folder(dir);
}

/* Polls without the loop, which would send everything that is queued. */
static bool poll_for(struct node *n, uint64_t peer, unsigned packets, int ms)
{
    for (int i = 0; i < ms && n->packets < packets; i++) {
        usleep(1000);
        transport_poll(n->transport, peer);
    }
    return n->packets >= packets;
}

static void receiving_does_not_send_a_queued_packet_early(void **state)
{
    const uint8_t bytes[4] = {0};
    struct secrets *s;
    struct node a, b;
    char dir[64];

    make_folder(dir);
    s = with_secret(dir, ONE, false);
    start(*state, &a, s, &b, s);
    assert_true(run_until(*state, both_up, &a, &b));
    assert_int_equal(transport_send(a.transport, 2, PACKET_RAFT, 3, bytes, 4),
                     0);
    assert_int_equal(transport_send(b.transport, 1, PACKET_RAFT, 3, bytes, 4),
                     0);
    transport_flush(b.transport);
    assert_true(poll_for(&a, 2, 1, 5000));
    assert_false(poll_for(&b, 1, 1, 20));
    transport_flush(a.transport);
    assert_true(poll_for(&b, 1, 1, 5000));
    stop_pair(&a, &b);
    secrets_close(s);
    drop_folder(dir);
}

/* More than a socket takes at once, and more than one record. */
static void large_packets_arrive_whole(void **state)
{
    size_t len = PACKET_BYTES_MAX;
    uint8_t *bytes = malloc(len);
    unsigned want = 8;
    struct secrets *s;
    struct node a, b;
    char dir[64];

    for (size_t i = 0; i < len; i++) {
        bytes[i] = (uint8_t)(i * 31 >> 3);
    }
    make_folder(dir);
    s = with_secret(dir, ONE, false);
    start(*state, &a, s, &b, s);
    assert_true(run_until(*state, both_up, &a, &b));
    for (unsigned i = 0; i < want; i++) {
        assert_int_equal(
            transport_send(a.transport, 2, PACKET_RAFT, 3, bytes, len), 0);
    }
    assert_true(run_until(*state, has_packets, &b, &want));
    assert_int_equal(b.last_len, len);
    assert_int_equal(b.last_sum, sum_of(bytes, len));
    stop_pair(&a, &b);
    secrets_close(s);
    drop_folder(dir);
    free(bytes);
}

static void another_secret_stays_out(void **state)
{
    struct secrets *one, *two;
    char dir[64];

    make_folder(dir);
    one = with_secret(dir, ONE, false);
    two = with_secret(dir, TWO, false);
    meet(*state, one, one, "psk");
    stay_apart(*state, one, two, "another secret");
    secrets_close(one);
    secrets_close(two);
    drop_folder(dir);
}

/* How a running cluster comes to have a secret: first both ways, then one. */
static void plain_nodes_are_met_while_that_is_allowed(void **state)
{
    struct secrets *both, *strict;
    struct node a, b;
    char dir[64];

    make_folder(dir);
    both = with_secret(dir, ONE, true);
    strict = with_secret(dir, ONE, false);
    meet(*state, NULL, both, "no");
    meet(*state, both, NULL, "no");
    meet(*state, both, both, "psk");
    meet(*state, both, strict, "psk");
    meet(*state, strict, both, "psk");
    start(*state, &a, strict, &b, NULL);
    run_for(*state, 1000);
    assert_int_equal(a.ups + b.ups, 0);
    assert_non_null(strstr(b.refusal, "start "));
    stop_pair(&a, &b);
    secrets_close(both);
    secrets_close(strict);
    drop_folder(dir);
}

static void certificates_are_taken(void **state)
{
    struct authority ca = authority_new(), other = authority_new();
    char da[64], db[64], dc[64];
    struct secrets *a, *b, *c;

    make_folder(da);
    make_folder(db);
    make_folder(dc);
    certify(da, &ca, 10, NULL);
    certify(db, &ca, 10, NULL);
    certify(dc, &other, 10, NULL);
    a = with_certificate(da);
    b = with_certificate(db);
    c = with_certificate(dc);
    meet(*state, a, b, "certificate");
    stay_apart(*state, a, c, "certificate");
    secrets_close(a);
    secrets_close(b);
    secrets_close(c);
    drop_folder(da);
    drop_folder(db);
    drop_folder(dc);
    authority_free(&ca);
    authority_free(&other);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        on_loop(packets_arrive_in_order),
        on_loop(receiving_does_not_send_a_queued_packet_early),
        on_loop(large_packets_arrive_whole),
        on_loop(another_secret_stays_out),
        on_loop(plain_nodes_are_met_while_that_is_allowed),
        on_loop(certificates_are_taken),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
