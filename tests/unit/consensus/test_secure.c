/* Two ends of a connection back to back, and the files behind them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <openssl/ssl.h>

#include "consensus/transport/secret_file.h"
#include "consensus/transport/secure.h"
#include "tests/unit/consensus/proofs.h"

#define ONE "0123456789abcdef0123456789abcdef-one"
#define TWO "0123456789abcdef0123456789abcdef-two"

struct end {
    struct secure *tls;
    struct buf said, send;
    int rv;
    char why[256];
};

struct pair {
    struct end dials, accepts;
};

static void end_open(struct end *e, const struct secrets *s, bool dials)
{
    *e = (struct end){.tls = secure_new(s, dials)};
    assert_non_null(e->tls);
    buf_init(&e->said, 1 << 20);
    buf_init(&e->send, 1 << 20);
}

static void end_close(struct end *e)
{
    buf_close(&e->said);
    buf_close(&e->send);
    secure_free(e->tls);
}

/* What `from` has to send arrives in pieces of `step` bytes. */
static void carry(struct end *from, struct end *to, size_t step)
{
    struct buf bytes = from->send;

    buf_init(&from->send, 1 << 20);
    for (size_t at = 0; at < bytes.len && to->rv == 0; at += step) {
        size_t n = bytes.len - at < step ? bytes.len - at : step;
        to->rv = secure_receive(to->tls, bytes.data + at, n, &to->said,
                                &to->send, to->why, sizeof to->why);
    }
    buf_close(&bytes);
}

static void meet(struct pair *p, const struct secrets *dials,
                 const struct secrets *accepts, size_t step)
{
    end_open(&p->dials, dials, true);
    end_open(&p->accepts, accepts, false);
    p->dials.rv = secure_receive(p->dials.tls, NULL, 0, &p->dials.said,
                                 &p->dials.send, p->dials.why, 256);
    assert_int_equal(p->dials.rv, 0);
    assert_true(secure_begins(p->dials.send.data));
    for (unsigned i = 0; i < 4; i++) {
        carry(&p->dials, &p->accepts, step);
        carry(&p->accepts, &p->dials, step);
    }
}

static void part(struct pair *p)
{
    end_close(&p->dials);
    end_close(&p->accepts);
}

static void hears(struct end *from, struct end *to, size_t len, size_t step)
{
    uint8_t *bytes = malloc(len);

    for (size_t i = 0; i < len; i++) {
        bytes[i] = (uint8_t)(i * 7 + len);
    }
    buf_reset(&to->said);
    assert_int_equal(secure_send(from->tls, bytes, len, &from->send), 0);
    assert_null(memmem(from->send.data, from->send.len, bytes, 16));
    carry(from, to, step);
    assert_int_equal(to->rv, 0);
    assert_int_equal(to->said.len, len);
    assert_memory_equal(to->said.data, bytes, len);
    free(bytes);
}

static void meets_well(const struct secrets *a, const struct secrets *b,
                       size_t step)
{
    struct pair p;

    meet(&p, a, b, step);
    assert_true(secure_is_up(p.dials.tls) && secure_is_up(p.accepts.tls));
    hears(&p.dials, &p.accepts, 100000, step);
    hears(&p.accepts, &p.dials, 20, step);
    part(&p);
}

/* The side that dialled may believe in a certificate before the other has
 * judged its own: then the first answer tells. */
static void fails(const struct secrets *a, const struct secrets *b,
                  const char *dialler, const char *acceptor)
{
    struct pair p;

    meet(&p, a, b, 4096);
    assert_false(secure_is_up(p.accepts.tls));
    assert_true(p.dials.rv < 0 && p.accepts.rv < 0);
    assert_int_equal(p.dials.said.len + p.accepts.said.len, 0);
    if (strstr(p.dials.why, dialler) == NULL ||
        strstr(p.accepts.why, acceptor) == NULL) {
        fail_msg("dialler: %s; acceptor: %s", p.dials.why, p.accepts.why);
    }
    part(&p);
}

static void who_has_the_secret_is_heard(void **state)
{
    static const size_t steps[] = {1, 2, 3, 5, 17, 1000, 1 << 20};
    struct secrets *s;
    char dir[64];

    (void)state;
    make_folder(dir);
    s = with_secret(dir, ONE "\n", false);
    for (unsigned i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        meets_well(s, s, steps[i]);
    }
    secrets_close(s);
    drop_folder(dir);
}

/* Returns true if a key update came with the message: it is one more record. */
static bool renews(struct end *from, struct end *to)
{
    bool more;

    buf_reset(&to->said);
    assert_int_equal(secure_send(from->tls, "ping", 4, &from->send), 0);
    more = from->send.len > 5u + (from->send.data[3] << 8 | from->send.data[4]);
    carry(from, to, 7);
    assert_int_equal(to->rv, 0);
    assert_int_equal(to->said.len, 4);
    return more;
}

/* Only one end has a limit, as with a peer of an earlier release. */
static void the_keys_of_both_directions_are_renewed(void **state)
{
    unsigned ours = 0, theirs = 0;
    struct secrets *s;
    struct pair p;
    char dir[64];

    (void)state;
    make_folder(dir);
    s = with_secret(dir, ONE "\n", false);
    meet(&p, s, s, 4096);
    secure_limit_records(p.dials.tls, 10);
    for (unsigned i = 0; i <= 100; i++) {
        ours += renews(&p.dials, &p.accepts);
        for (unsigned k = 0; k < 4; k++) {
            theirs += renews(&p.accepts, &p.dials);
        }
    }
    assert_int_equal(ours, 50);
    assert_int_equal(theirs, 50);
    hears(&p.dials, &p.accepts, 200000, 1000);
    assert_true(renews(&p.dials, &p.accepts));
    part(&p);
    secrets_close(s);
    drop_folder(dir);
}

static void another_secret_is_refused(void **state)
{
    struct secrets *one, *two;
    char dir[64];

    (void)state;
    make_folder(dir);
    one = with_secret(dir, ONE, false);
    two = with_secret(dir, TWO, false);
    fails(one, two, "another secret", "another secret");
    fails(two, one, "another secret", "another secret");
    secrets_close(one);
    secrets_close(two);
    drop_folder(dir);
}

/* Second line everywhere, then first everywhere, then alone. */
static void a_secret_is_changed_in_three_steps(void **state)
{
    struct secrets *old, *both, *turned, *fresh;
    char dir[64];

    (void)state;
    make_folder(dir);
    old = with_secret(dir, ONE, false);
    both = with_secret(dir, ONE "\n" TWO, false);
    turned = with_secret(dir, TWO "\n" ONE, false);
    fresh = with_secret(dir, TWO, false);
    meets_well(old, both, 4096);
    meets_well(both, old, 4096);
    meets_well(both, turned, 4096);
    meets_well(turned, both, 4096);
    meets_well(turned, fresh, 4096);
    meets_well(fresh, turned, 4096);
    fails(old, fresh, "another secret", "another secret");
    secrets_close(old);
    secrets_close(both);
    secrets_close(turned);
    secrets_close(fresh);
    drop_folder(dir);
}

/* As people and their editors save it. */
static void the_file_may_look_otherwise(void **state)
{
    static const char *const same[] = {ONE "\n",
                                       ONE "\r\n",
                                       "\xEF\xBB\xBF" ONE "\r\n",
                                       "\n\n  " ONE " \t\n\n",
                                       "# of the cluster\n" ONE,
                                       ONE " # since May\n",
                                       "\r" ONE "\r"};
    struct secrets *plain, *s;
    char dir[64];

    (void)state;
    make_folder(dir);
    plain = with_secret(dir, ONE, false);
    for (unsigned i = 0; i < sizeof same / sizeof same[0]; i++) {
        s = with_secret(dir, same[i], false);
        meets_well(plain, s, 4096);
        secrets_close(s);
    }
    secrets_close(plain);
    drop_folder(dir);
}

static void is_refused(const char *path, const char *text, mode_t mode,
                       const char *why_not)
{
    struct secrets *s = NULL;
    char why[512] = "";

    file_put(path, text, mode);
    assert_true(secrets_open(&(struct secrets_options){.secret_file = path}, &s,
                             why, sizeof why) < 0);
    if (strstr(why, why_not) == NULL) {
        fail_msg("%s", why);
    }
}

static void a_bad_file_is_refused_with_the_reason(void **state)
{
    char dir[64], path[96];

    (void)state;
    make_folder(dir);
    snprintf(path, sizeof path, "%s/secret", dir);
    is_refused(path, "", 0600, "empty");
    is_refused(path, "# nothing\n", 0600, "empty");
    is_refused(path, "password\n", 0600, "line 1 is too short");
    is_refused(path, ONE "\n\nshort\n", 0600, "line 3 is too short");
    is_refused(path, ONE "\xC3\xA9\n", 0600, "line 1 has a character");
    is_refused(path, ONE "\n", 0644, "chmod 600");

    drop_folder(dir);
}

static void certificates_of_one_authority_meet(void **state)
{
    struct authority ca = authority_new(), other = authority_new();
    struct secrets *a, *b, *stranger, *psk;
    char da[64], db[64], dc[64], dd[64];

    (void)state;
    make_folder(da);
    make_folder(db);
    make_folder(dc);
    make_folder(dd);
    certify(da, &ca, 10, NULL);
    certify(db, &ca, 10, "serverAuth"); /* as many authorities make them */
    certify(dc, &other, 10, NULL);
    a = with_certificate(da);
    b = with_certificate(db);
    stranger = with_certificate(dc);
    psk = with_secret(dd, ONE, false);
    assert_in_range(secrets_expire_s(a), 9 * 86400, 10 * 86400);
    meets_well(a, b, 4096);
    meets_well(b, a, 100);
    fails(a, stranger, "certificate", "");
    fails(stranger, a, "certificate", "");
    fails(psk, a, "", "");
    fails(a, psk, "", "");
    secrets_close(a);
    secrets_close(b);
    secrets_close(stranger);
    secrets_close(psk);
    drop_folder(da);
    drop_folder(db);
    drop_folder(dc);
    drop_folder(dd);
    authority_free(&ca);
    authority_free(&other);
}

/* What is no good does not take the place of what is. */
static void files_are_read_again(void **state)
{
    struct secrets *old, *s;
    char dir[64], other[64], path[96];

    (void)state;
    make_folder(dir);
    make_folder(other);
    old = with_secret(other, ONE, false);
    s = with_secret(dir, ONE, false);
    snprintf(path, sizeof path, "%s/secret", dir);
    file_put(path, "short", 0600);
    secrets_look(s);
    meets_well(old, s, 4096);
    file_put(path, TWO, 0600);
    secrets_look(s);
    fails(old, s, "another secret", "another secret");
    secrets_close(old);
    secrets_close(s);
    drop_folder(dir);
    drop_folder(other);
}

static void an_expired_certificate_is_refused(void **state)
{
    struct authority ca = authority_new();
    struct secrets *s = NULL;
    char dir[64], why[512] = "";

    (void)state;
    make_folder(dir);
    certify(dir, &ca, -1, NULL);
    assert_true(secrets_open(&(struct secrets_options){.tls_dir = dir}, &s, why,
                             sizeof why) < 0);
    assert_non_null(strstr(why, "expired"));
    drop_folder(dir);
    authority_free(&ca);
}

static void garbage_ends_it(void **state)
{
    struct secrets *s;
    struct end e;
    char dir[64];

    (void)state;
    make_folder(dir);
    s = with_secret(dir, ONE, false);
    end_open(&e, s, false);
    e.rv = secure_receive(e.tls, "GET / HTTP/1.1\r\n\r\n", 18, &e.said, &e.send,
                          e.why, sizeof e.why);
    assert_true(e.rv < 0);
    assert_non_null(strstr(e.why, "-secret-file"));
    end_close(&e);
    secrets_close(s);
    drop_folder(dir);
}

static bool find_only_key(void *key, const char *name, struct key *out)
{
    *out = *(const struct key *)key;
    return strcmp(name, out->name) == 0;
}

/* The client's first key share is for a group that the server does not allow.
 */
static void meets_after_a_retry(struct secrets *client, struct secrets *server)
{
    assert_true(SSL_CTX_set1_groups_list(secrets_context(client, true),
                                         "X25519:P-256"));
    assert_true(
        SSL_CTX_set1_groups_list(secrets_context(server, false), "P-256"));
    meets_well(client, server, 4096);
    secrets_close(client);
    secrets_close(server);
}

static void a_key_survives_a_hello_retry_request(void **state)
{
    struct secrets *follower, *source;
    struct key key = {.key = {1}};
    char dir[64];

    (void)state;
    make_folder(dir);
    meets_after_a_retry(with_secret(dir, ONE, false),
                        with_secret(dir, ONE, false));
    drop_folder(dir);

    memset(key.name, 'a', SECRET_NAME_CHARS);
    assert_int_equal(secrets_open_key(&key, &follower), 0);
    assert_int_equal(secrets_open_table(find_only_key, &key, &source), 0);
    meets_after_a_retry(follower, source);
}

#define T(name) cmocka_unit_test(name)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(who_has_the_secret_is_heard),
        T(the_keys_of_both_directions_are_renewed),
        T(another_secret_is_refused),
        T(a_secret_is_changed_in_three_steps),
        T(the_file_may_look_otherwise),
        T(a_bad_file_is_refused_with_the_reason),
        T(certificates_of_one_authority_meet),
        T(files_are_read_again),
        T(an_expired_certificate_is_refused),
        T(garbage_ends_it),
        T(a_key_survives_a_hello_retry_request),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
