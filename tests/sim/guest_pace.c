/* How long the steps of a session take, and when it writes in a burst. */
#include "tests/sim/guest.h"

#define BACK_OFF_MAX_US (100 * MS)
#define BURST_US (150 * MS)
#define BURST_PERIOD_US (2 * SECOND)

static uint64_t since_burst_us(const struct guest *g)
{
    const struct sim *s = g->node->sim;

    return (s->now_us + g->node->number * BURST_PERIOD_US / s->n_nodes) %
           BURST_PERIOD_US;
}

bool guest_is_in_burst(const struct guest *g)
{
    return g->node->sim->plan.bursts && g->db == 0 &&
           since_burst_us(g) < BURST_US;
}

uint64_t guest_odds(const struct guest *g, uint64_t in)
{
    unsigned extra =
        guest_is_in_burst(g) ? g->node->sim->plan.extra_writers : 0;

    return in * (1 + extra);
}

/* Most steps in a burst are short, or else its chains would end early. */
bool guest_hurries(const struct guest *g)
{
    return guest_is_in_burst(g) && !chance(g->node->sim, 1, guest_odds(g, 10));
}

uint64_t guest_pause_us(const struct guest *g, uint64_t in, uint64_t long_us,
                        uint64_t usual_us)
{
    struct sim *s = g->node->sim;

    if (s->plan.steady) {
        return draw(s, 200);
    }
    return chance(s, 1, in) ? draw(s, long_us) : draw(s, usual_us);
}

uint64_t guest_rest_us(const struct guest *g)
{
    struct sim *s = g->node->sim;

    if (g->reads) {
        return draw(s, 2 * MS);
    }
    if (s->plan.bursts && g->db == 0 && !s->calm) {
        return guest_is_in_burst(g) ? draw(s, 200)
                                    : BURST_PERIOD_US - since_burst_us(g);
    }
    return guest_pause_us(g, 4, 50 * s->rest_us, s->rest_us);
}

/* As SQLite's busy handler, a program waits longer after each refusal. */
uint64_t guest_back_off_us(struct guest *g)
{
    g->back_off_us += g->back_off_us / 2 + MS;
    if (g->back_off_us > BACK_OFF_MAX_US) {
        g->back_off_us = BACK_OFF_MAX_US;
    }
    return draw(g->node->sim, 2 * g->back_off_us);
}

uint64_t guest_wake_us(const struct guest *g)
{
    struct sim *s = g->node->sim;

    return !s->plan.steady && !guest_hurries(g) && chance(s, 1, 10) ? 60 * MS
                                                                    : 100;
}

uint64_t guest_reserved_us(const struct guest *g)
{
    return g->offer.ticket == 0 || guest_hurries(g)
               ? 0
               : guest_pause_us(g, 10, 100 * MS, 100);
}

uint64_t guest_work_us(const struct guest *g)
{
    struct sim *s = g->node->sim;

    if (g->reads || guest_hurries(g)) {
        return draw(s, 200);
    }
    if (s->plan.crowded && !chance(s, 1, 4)) {
        return draw(s, MS);
    }
    return guest_pause_us(g, 40, 8 * SECOND, 10 * MS);
}

uint64_t guest_append_us(const struct guest *g)
{
    return guest_hurries(g) ? 10 : guest_pause_us(g, 60, 8 * SECOND, 100);
}

uint64_t guest_publish_us(const struct guest *g, uint64_t usual_us)
{
    return guest_hurries(g) ? 100 : guest_pause_us(g, 60, 6 * SECOND, usual_us);
}
