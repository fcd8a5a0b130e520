/* Nodes that know nobody yet: who founds a cluster, who enters one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/cluster/bootstrap_plan.h"
#include "tests/seeds.h"

#define SECOND 1000000u
#define HOSTS_MAX 6u
#define STEPS 400u
#define RUNS 300u

/* ---- hosts that meet as a test says -------------------------------------- */

struct host {
    struct bootstrap_plan m;
    enum bootstrap_plan_next next;
};

static uint64_t now;

static struct uuid store_of(unsigned number)
{
    struct uuid u = {{(uint8_t)(number >> 8), (uint8_t)number, 1}};

    return u;
}

static struct meet flags_of(unsigned host, unsigned store, unsigned expect)
{
    struct meet self = {
        .store = store_of(store), .expect = expect, .shards = 16};

    snprintf(self.address, sizeof self.address, "10.0.0.%u:8610", host + 1);
    return self;
}

static void start(struct host *hosts, unsigned n, unsigned expect)
{
    now = 100 * SECOND;
    for (unsigned i = 0; i < n; i++) {
        struct meet self = flags_of(i, i + 1, expect);
        bootstrap_plan_init(&hosts[i].m, &self);
        hosts[i].m.asked = true;
    }
}

static void talk(struct host *a, struct host *b)
{
    bootstrap_plan_receive(&b->m, now, &a->m.self);
    bootstrap_plan_receive(&a->m, now, &b->m.self);
}

static void step(struct host *h)
{
    h->next = bootstrap_plan_step(&h->m, now);
    if (h->next == BOOTSTRAP_PLAN_PROMISE) {
        bootstrap_plan_promise(&h->m);
    }
}

/* Everybody talks to everybody, a few times. */
static void rounds(struct host *hosts, unsigned n, unsigned count)
{
    for (; count > 0; count--, now += SECOND) {
        for (unsigned i = 0; i < n; i++) {
            for (unsigned k = 0; k < i; k++) {
                talk(&hosts[i], &hosts[k]);
            }
        }
        for (unsigned i = 0; i < n; i++) {
            step(&hosts[i]);
        }
    }
}

static const char *why(const struct host *h)
{
    static char text[512];

    bootstrap_plan_why(&h->m, now, "marmot.internal", text, sizeof text);
    return text;
}

static void says(const struct host *h, const char *part)
{
    if (strstr(why(h), part) == NULL) {
        fail_msg("\"%s\" does not say \"%s\"", why(h), part);
    }
}

static void three_that_see_each_other_found_one(void **state)
{
    struct host hosts[3];

    (void)state;
    start(hosts, 3, 3);
    rounds(hosts, 3, 4);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(hosts[i].next, BOOTSTRAP_PLAN_CREATE);
        assert_int_equal(hosts[i].m.self.promised.n, 3);
    }
}

static void one_founds_alone_when_it_has_asked_who_is_there(void **state)
{
    struct host host;

    (void)state;
    start(&host, 1, 1);
    host.m.asked = false;
    rounds(&host, 1, 2);
    assert_int_equal(host.next, BOOTSTRAP_PLAN_LOOK);
    host.m.asked = true;
    rounds(&host, 1, 2);
    assert_int_equal(host.next, BOOTSTRAP_PLAN_CREATE);
}

static void nothing_is_founded_while_somebody_does_not_say_who_it_is(
    void **state)
{
    struct host host;

    (void)state;
    start(&host, 1, 1);
    snprintf(host.m.unclear, sizeof host.m.unclear, "10.0.0.9:1 is silent");
    rounds(&host, 1, 20);
    assert_int_equal(host.next, BOOTSTRAP_PLAN_LOOK);
    says(&host, "10.0.0.9:1 is silent");
    host.m.unclear[0] = '\0';
    rounds(&host, 1, 2);
    assert_int_equal(host.next, BOOTSTRAP_PLAN_CREATE);
}

static void two_of_three_wait(void **state)
{
    struct host hosts[2];

    (void)state;
    start(hosts, 2, 3);
    rounds(hosts, 2, 30);
    assert_int_equal(hosts[0].next, BOOTSTRAP_PLAN_LOOK);
    assert_int_equal(hosts[0].m.self.promised.n, 0);
    says(&hosts[0], "2 of 3 hosts answer at marmot.internal");
}

static void more_hosts_than_expected_found_nothing(void **state)
{
    struct host hosts[6];

    (void)state;
    start(hosts, 6, 3);
    rounds(hosts, 6, 30);
    for (unsigned i = 0; i < 6; i++) {
        assert_int_equal(hosts[i].next, BOOTSTRAP_PLAN_LOOK);
    }
    says(&hosts[0],
         "6 hosts at marmot.internal, but -expect 3: no cluster is created. "
         "Use -expect 6, or -role replica on the others");
    for (unsigned i = 3; i < 6; i++) {
        hosts[i].m.self.role = MEET_REPLICA;
    }
    rounds(hosts, 6, 4);
    assert_int_equal(hosts[0].next, BOOTSTRAP_PLAN_CREATE);
    assert_int_equal(hosts[5].next, BOOTSTRAP_PLAN_LOOK);
    says(&hosts[5], "no cluster answers at marmot.internal yet");
}

static void different_flags_found_nothing(void **state)
{
    struct host hosts[3];

    (void)state;
    start(hosts, 3, 3);
    hosts[2].m.self.expect = 5;
    rounds(hosts, 3, 30);
    assert_int_equal(hosts[0].next, BOOTSTRAP_PLAN_LOOK);
    says(&hosts[0], "10.0.0.3:8610 has -expect 5, here it is 3");
    says(&hosts[2], "10.0.0.1:8610 has -expect 3, here it is 5");
    hosts[2].m.self.expect = 3;
    hosts[2].m.self.shards = 4;
    rounds(hosts, 3, 4);
    says(&hosts[0], "10.0.0.3:8610 has -shards 4, here it is 16");
    hosts[2].m.self.shards = 16;
    memcpy(hosts[2].m.self.address, hosts[1].m.self.address, ADDRESS_MAX);
    rounds(hosts, 3, 4);
    assert_int_equal(hosts[2].next, BOOTSTRAP_PLAN_LOOK);
    says(&hosts[2], "another host also advertises 10.0.0.2:8610");
}

static void a_cluster_that_answers_is_entered_and_none_founded(void **state)
{
    struct host hosts[4];

    (void)state;
    start(hosts, 4, 3);
    hosts[3].m.self.id = 1;
    hosts[3].m.self.cluster = store_of(77);
    talk(&hosts[0], &hosts[3]);
    rounds(hosts, 3, 3);
    assert_int_equal(hosts[0].next, BOOTSTRAP_PLAN_JOIN);
    assert_int_equal(hosts[1].next, BOOTSTRAP_PLAN_LOOK);
}

static void a_name_that_does_not_resolve_prevents_only_creation(void **state)
{
    struct host hosts[2];

    (void)state;
    start(hosts, 2, 1);
    hosts[0].m.asked = false;
    hosts[0].m.searched = true;
    rounds(hosts, 1, 3);
    assert_int_equal(hosts[0].next, BOOTSTRAP_PLAN_LOOK);
    hosts[1].m.self.id = 1;
    hosts[1].m.self.cluster = store_of(77);
    talk(&hosts[0], &hosts[1]);
    step(&hosts[0]);
    assert_int_equal(hosts[0].next, BOOTSTRAP_PLAN_JOIN);
}

static void the_question_of_a_member_changes_no_decision(void **state)
{
    struct host hosts[3];
    struct meet question;
    struct buf bytes;

    (void)state;
    buf_init(&bytes, PACKET_BYTES_MAX);
    assert_int_equal(meet_encode_question(&bytes), 0);
    assert_int_equal(meet_decode(bytes.data, bytes.len, &question), 0);
    buf_close(&bytes);
    start(hosts, 3, 3);
    bootstrap_plan_receive(&hosts[0].m, now, &question);
    rounds(hosts, 2, 2);
    says(&hosts[0], "2 of 3 hosts answer");
    rounds(hosts, 3, 4);
    assert_int_equal(hosts[0].next, BOOTSTRAP_PLAN_CREATE);
}

static void of_two_clusters_none_is_entered(void **state)
{
    struct host hosts[3];

    (void)state;
    start(hosts, 3, 1);
    for (unsigned i = 1; i < 3; i++) {
        hosts[i].m.self.id = 1;
        hosts[i].m.self.cluster = store_of(70 + i);
        talk(&hosts[0], &hosts[i]);
    }
    step(&hosts[0]);
    assert_int_equal(hosts[0].next, BOOTSTRAP_PLAN_LOOK);
    says(&hosts[0],
         "two clusters answer at marmot.internal, one at "
         "10.0.0.2:8610 and one at 10.0.0.3:8610");
}

static void a_promise_to_a_store_that_is_gone_is_told(void **state)
{
    struct host hosts[3];
    struct meet wiped = flags_of(2, 9, 3);

    (void)state;
    start(hosts, 3, 3);
    rounds(hosts, 3, 2);
    assert_int_equal(hosts[0].next, BOOTSTRAP_PLAN_PROMISE);
    bootstrap_plan_init(&hosts[2].m, &wiped);
    hosts[2].m.asked = true;
    rounds(hosts, 3, 30);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(hosts[i].next, BOOTSTRAP_PLAN_LOOK);
    }
    says(&hosts[0], "the node at 10.0.0.3:8610 has lost its Raft directory");
    says(&hosts[2], "remove -raft-path on all hosts");
}

static void who_has_begun_speaks_for_all(void **state)
{
    struct host hosts[3];

    (void)state;
    start(hosts, 3, 3);
    rounds(hosts, 3, 2);
    talk(&hosts[0], &hosts[1]);
    step(&hosts[0]);
    assert_int_equal(hosts[0].next, BOOTSTRAP_PLAN_LOOK);
    talk(&hosts[1], &hosts[2]);
    step(&hosts[1]);
    assert_int_equal(hosts[1].next, BOOTSTRAP_PLAN_CREATE);
    hosts[1].m.self.id = 2;
    talk(&hosts[0], &hosts[1]);
    step(&hosts[0]);
    assert_int_equal(hosts[0].next, BOOTSTRAP_PLAN_CREATE);
}

/* ---- hosts that start, fail and see each other at random ------------------
 */

struct cluster {
    struct store_set founders;
    bool formed; /* a majority of them ran at the same time */
};

struct machine {
    struct bootstrap_plan m;
    unsigned up_at;
    int cluster; /* -1: in none */
    bool founder;
};

struct world {
    uint64_t random;
    unsigned hosts, expect, stores, n_clusters, first_seen;
    double loss;
    struct machine machine[HOSTS_MAX];
    struct cluster cluster[64];
};

static double chance(struct world *w)
{
    w->random ^= w->random << 13;
    w->random ^= w->random >> 7;
    w->random ^= w->random << 17;
    return (double)(w->random >> 11) / (double)(UINT64_C(1) << 53);
}

/* The disk stays or is lost; the memory is lost. */
static void boot(struct world *w, unsigned i, bool wiped)
{
    struct machine *h = &w->machine[i];
    struct meet self = h->m.self;

    if (wiped) {
        self = flags_of(i, ++w->stores, w->expect);
        h->cluster = -1;
    }
    bootstrap_plan_init(&h->m, &self);
}

/* How many founders of it still have their disks, and run. */
static unsigned running(const struct world *w, int cluster)
{
    unsigned n = 0;

    for (unsigned i = 0; i < w->hosts; i++) {
        const struct machine *h = &w->machine[i];
        n += h->cluster == cluster && h->founder;
    }
    return n;
}

static void enter(struct world *w, struct machine *h, int cluster, bool founder)
{
    struct cluster *c = &w->cluster[cluster];

    h->cluster = cluster;
    h->founder = founder;
    h->m.self.id = 1;
    if (running(w, cluster) * 2 > c->founders.n) {
        c->formed = true;
    }
}

static void found(struct world *w, struct machine *h,
                  const struct store_set *founders)
{
    unsigned i = 0;

    while (i < w->n_clusters &&
           !store_set_equal(&w->cluster[i].founders, founders)) {
        i++;
    }
    assert_in_range(i, 0, 63);
    if (i == w->n_clusters) {
        w->cluster[w->n_clusters++].founders = *founders;
    }
    enter(w, h, (int)i, true);
}

static void tell(struct world *w, struct machine *from, struct machine *to)
{
    struct meet said = from->m.self;

    if (from->cluster >= 0) {
        said.seen = said.promised;
        if (w->cluster[from->cluster].formed) {
            said.cluster = store_of(1000 + (unsigned)from->cluster);
        }
    }
    if (to->cluster < 0) {
        bootstrap_plan_receive(&to->m, now, &said);
    }
}

static int cluster_met(const struct machine *h)
{
    for (unsigned i = 0; i < h->m.n; i++) {
        const struct uuid *id = &h->m.others[i].said.cluster;
        if (!uuid_is_none(id)) {
            return id->b[0] * 256 + id->b[1] - 1000;
        }
    }
    return -1;
}

static void decide(struct world *w, struct machine *h)
{
    enum bootstrap_plan_next next = bootstrap_plan_step(&h->m, now);
    int met = cluster_met(h);

    if (next == BOOTSTRAP_PLAN_JOIN) {
        if (running(w, met) * 2 > w->cluster[met].founders.n) {
            enter(w, h, met, false);
        }
    } else if (w->first_seen && h->m.self.seen.n >= w->expect) {
        const struct store_set *seen = &h->m.self.seen;
        struct store_set first = {0};
        store_set_add(&first, &h->m.self.store);
        while (first.n < w->expect) {
            store_set_add(&first, &seen->of[(unsigned)(chance(w) * seen->n)]);
        }
        found(w, h, &first);
    } else if (next == BOOTSTRAP_PLAN_PROMISE) {
        bootstrap_plan_promise(&h->m);
    } else if (next == BOOTSTRAP_PLAN_CREATE) {
        found(w, h, &h->m.self.promised);
    }
}

/* NOLINTNEXTLINE(readability-function-size): five levels */
static void second(struct world *w, unsigned t)
{
    double named = t < 120 ? .5 : .97; /* of those that run */

    for (unsigned i = 0; i < w->hosts; i++) {
        struct machine *h = &w->machine[i];
        if (h->up_at > t) {
            continue;
        }
        if (t < 200 && chance(w) < w->loss) {
            boot(w, i, true);
        } else if (h->cluster < 0 && chance(w) < .01) {
            boot(w, i, false);
        }
        for (unsigned k = 0; k < w->hosts && h->cluster < 0; k++) {
            struct machine *o = &w->machine[k];
            if (k != i && o->up_at <= t && chance(w) < named * .9) {
                tell(w, h, o);
                if (chance(w) < .9) {
                    tell(w, o, h);
                }
            }
        }
        h->m.asked = true;
        if (h->cluster < 0) {
            decide(w, h);
        }
    }
}

/* Returns how many clusters came to be that still have a founder. */
static unsigned play(unsigned seed, unsigned hosts, unsigned expect,
                     double loss, bool first_seen)
{
    static struct world w;
    unsigned formed = 0;

    memset(&w, 0, sizeof w);
    w.random = seed * UINT64_C(0x9E3779B97F4A7C15) + 1;
    w.hosts = hosts;
    w.expect = expect;
    w.loss = loss;
    w.first_seen = first_seen;
    now = 100 * SECOND;
    for (unsigned i = 0; i < hosts; i++) {
        w.machine[i].up_at = (unsigned)(chance(&w) * 60);
        boot(&w, i, true);
    }
    for (unsigned t = 0; t < STEPS; t++, now += SECOND) {
        second(&w, t);
    }
    for (unsigned i = 0; i < w.n_clusters; i++) {
        formed += w.cluster[i].formed && running(&w, (int)i) > 0;
    }
    return formed;
}

struct outcome {
    unsigned none, one, more;
};

static struct outcome play_all(unsigned hosts, unsigned expect, double loss,
                               bool first_seen)
{
    unsigned runs = first_seen ? RUNS : seeds(RUNS); /* two are rare */
    struct outcome sum = {0};

    for (unsigned seed = 1; seed <= runs; seed++) {
        unsigned n = play(seed, hosts, expect, loss, first_seen);
        sum.none += n == 0;
        sum.one += n == 1;
        sum.more += n > 1;
    }
    print_message(
        "%u hosts, -expect %u, disks lost %.3f%s: none %u, one %u, "
        "more %u\n",
        hosts, expect, loss, first_seen ? ", first seen" : "", sum.none,
        sum.one, sum.more);
    return sum;
}

static void the_expected_hosts_always_create_one_cluster(void **state)
{
    (void)state;
    assert_int_equal(play_all(3, 3, 0, false).one, seeds(RUNS));
    assert_int_equal(play_all(5, 5, 0, false).one, seeds(RUNS));
}

static void two_clusters_are_never_created(void **state)
{
    (void)state;
    for (unsigned hosts = 3; hosts <= HOSTS_MAX; hosts++) {
        assert_int_equal(play_all(hosts, 3, 0, false).more, 0);
        assert_int_equal(play_all(hosts, 3, .002, false).more, 0);
    }
}

/* What the promise is for: the same hosts without it. */
static void without_the_promise_two_clusters_are_created(void **state)
{
    (void)state;
    assert_int_not_equal(play_all(6, 3, 0, true).more, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(three_that_see_each_other_found_one),
        cmocka_unit_test(one_founds_alone_when_it_has_asked_who_is_there),
        cmocka_unit_test(
            nothing_is_founded_while_somebody_does_not_say_who_it_is),
        cmocka_unit_test(two_of_three_wait),
        cmocka_unit_test(more_hosts_than_expected_found_nothing),
        cmocka_unit_test(different_flags_found_nothing),
        cmocka_unit_test(a_cluster_that_answers_is_entered_and_none_founded),
        cmocka_unit_test(the_question_of_a_member_changes_no_decision),
        cmocka_unit_test(a_name_that_does_not_resolve_prevents_only_creation),
        cmocka_unit_test(of_two_clusters_none_is_entered),
        cmocka_unit_test(a_promise_to_a_store_that_is_gone_is_told),
        cmocka_unit_test(who_has_begun_speaks_for_all),
        cmocka_unit_test(the_expected_hosts_always_create_one_cluster),
        cmocka_unit_test(two_clusters_are_never_created),
        cmocka_unit_test(without_the_promise_two_clusters_are_created),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
