#include "node/admin/stop_delay.h"

#include <inttypes.h>

#include "base/log.h"
#include "node/admin/node_health.h"
#include "node/hosting/roles.h"

static void on_delay_over(uv_timer_t *timer)
{
    stop_begin(timer->data);
}

static bool is_served_elsewhere(const struct node *n, const struct role *r)
{
    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;
        const struct singleton_report *other = role_report_of(n, r, id);

        if (id != n->env.node_id && other != NULL &&
            other->details.application.takes_requests) {
            return true;
        }
    }
    return false;
}

/* Returns true if a load balancer has no other host for this one's requests. */
static bool is_only_server(const struct node *n)
{
    bool serves = false;

    for_each_role (r, n) {
        const struct application_report *here = role_application(n, r);

        if (here != NULL && here->takes_requests) {
            if (is_served_elsewhere(n, r)) {
                return false;
            }
            serves = true;
        }
    }
    return serves;
}

void stop_delay_begin(struct node *n)
{
    struct stop_delay *d = &n->watch->stop_delay;
    uint64_t delay_ms = n->options->stop_delay_ms;

    if (delay_ms == 0 || n->stop_delayed || n->stopping || is_only_server(n)) {
        stop_begin(n);
        return;
    }
    log_info("stop_delayed",
             "ms=%" PRIu64
             " why=\"/health reports 503 first. Send the signal "
             "again to stop now\"",
             delay_ms);
    n->stop_delayed = true;
    uv_timer_init(n->loop, &d->timer);
    d->timer.data = n;
    uv_timer_start(&d->timer, on_delay_over, delay_ms, 0);
}

void stop_delay_close(struct node *n)
{
    if (!n->stop_delayed) {
        return;
    }
    uv_close((uv_handle_t *)&n->watch->stop_delay.timer, NULL);
}
