#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "node/admin/recent_events.h"

struct seen {
    unsigned n;
    char text[64][1100]; /* "level what text +more" */
};

static void see(void *arg, const struct pane_event *e)
{
    struct seen *s = arg;

    assert_true(s->n < 64);
    snprintf(s->text[s->n++], sizeof s->text[0], "%s %s %s +%u", e->level,
             e->what, e->text, e->more);
}

static void only_what_people_want_to_see(void **state)
{
    static struct seen s;

    (void)state;
    log_info("image_progress", "db=%s percent=1", "shop");
    log_debug("leader", "shard=1");
    log_info("leader", "shard=%d node=2", 3);
    log_warn("anything", "why=\"a\nb\"");
    recent_events_list(see, &s);
    assert_int_equal(s.n, 2);
    assert_string_equal(s.text[0], "warning anything why=\"a\\nb\" +0");
    assert_string_equal(s.text[1], "info leader shard=3 node=2 +0");
}

static void a_burst_of_one_event_is_one_entry(void **state)
{
    static struct seen s;

    (void)state;
    for (int i = 0; i < 16; i++) {
        log_info("peer_down", "node=%d", i);
        log_error("damaged", "page=%d", i);
    }
    recent_events_list(see, &s);
    assert_string_equal(s.text[0], "error damaged page=15 +15");
    assert_string_equal(s.text[1], "info peer_down node=15 +15");
}

static void the_list_of_events_is_bounded(void **state)
{
    static struct seen s;
    char what[32], text[1000];

    (void)state;
    memset(text, 'x', sizeof text - 1);
    text[sizeof text - 1] = '\0';
    for (int i = 0; i < 100; i++) {
        snprintf(what, sizeof what, "kind_%d", i);
        log_warn(what, "%s", text);
    }
    recent_events_list(see, &s);
    assert_in_range(s.n, 10, 63);
    assert_non_null(strstr(s.text[0], "kind_99 xxx"));
    assert_true(strlen(s.text[0]) < 500);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_what_people_want_to_see),
        cmocka_unit_test(a_burst_of_one_event_is_one_entry),
        cmocka_unit_test(the_list_of_events_is_bounded),
    };

    recent_events_start();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
