#include "pane/health_age.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json_fields.h"
#include "pane/answer.h"
#include "pane/health.h"
#include "pane/health_words.h"

#define WAIT_US 500000u
#define POLL_MS 1u
#define AGE_DIGITS_MAX 9u

struct age_check {
    struct waiter waiter;
    uv_timer_t timer;
    uint64_t moment_us; /* The files must be fresh as of this time. */
    uint64_t until_us;  /* The request waits until then. */
    bool fresh;
    char why[DB_NAME_MAX + 128];
};

/* Returns true once the request can be answered. */
static bool check(struct age_check *a)
{
    const struct pane_source *s = a->waiter.pane->options.source;

    a->fresh = s->fresh(s->of, a->moment_us, a->why, sizeof a->why);
    return a->fresh || clock_boot_us() >= a->until_us;
}

static void on_timer(uv_timer_t *timer)
{
    struct age_check *a = timer->data;

    if (check(a)) {
        uv_timer_stop(timer);
        waiter_wake(&a->waiter);
    }
}

static struct age_check *begin(struct pane *p, struct MHD_Connection *c,
                               uint64_t age_us)
{
    struct age_check *a = calloc(1, sizeof *a);
    uint64_t now = clock_boot_us();

    if (a != NULL) {
        waiter_init(&a->waiter, p, c);
        uv_timer_init(p->options.loop, &a->timer);
        a->timer.data = a;
        a->moment_us = now > age_us ? now - age_us : 1;
        a->until_us = now + WAIT_US;
    }
    return a;
}

static bool is_age(const char *text)
{
    size_t len = strlen(text);

    return len > 0 && len <= AGE_DIGITS_MAX &&
           strspn(text, "0123456789") == len;
}

/* marmot connect needs to know whether an unconnected host has caught up. */
static bool replicates(unsigned status, const json_t *health)
{
    const char *word = field_string(health, "status");

    return status == MHD_HTTP_OK || health_spares_replication(word);
}

enum MHD_Result health_age_serve(struct pane *p, struct MHD_Connection *c,
                                 unsigned status, json_t *health,
                                 struct age_check **state)
{
    const char *age =
        MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "age");

    if (age != NULL && !is_age(age)) {
        json_decref(health);
        return answer_error(c, MHD_HTTP_BAD_REQUEST,
                            "/health?age=MS: MS is a number of milliseconds");
    }
    if (age == NULL || !replicates(status, health)) {
        return health_answer(&p->options, c, status, health);
    }
    if (*state == NULL) {
        *state = begin(p, c, strtoull(age, NULL, 10) * 1000u);
        if (*state == NULL) {
            json_decref(health);
            return MHD_NO;
        }
        if (!check(*state) && !p->stopping) {
            json_decref(health);
            uv_timer_start(&(*state)->timer, on_timer, POLL_MS, POLL_MS);
            waiter_sleep(&(*state)->waiter);
            return MHD_YES;
        }
    }
    if (!(*state)->fresh) {
        status = MHD_HTTP_SERVICE_UNAVAILABLE;
        json_object_set_new(health, "status",
                            json_string(health_word(PANE_LAGGING)));
        json_object_set_new(health, "why", answer_string((*state)->why));
    }
    return health_answer(&p->options, c, status, health);
}

static void on_closed(uv_handle_t *timer)
{
    free(timer->data);
}

void health_age_free(struct age_check *state)
{
    if (state != NULL) {
        list_remove(&state->waiter.link);
        uv_close((uv_handle_t *)&state->timer, on_closed);
    }
}
