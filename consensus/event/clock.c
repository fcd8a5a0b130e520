/* When this server stands for election.
 *
 * The library knows the time from its events alone, so its clock can be held
 * and put forward: that is how an election is delayed or comes soon. It never
 * goes back, and as leader it goes as any other. */
#include "consensus/event/server.h"

#define STILL_TICKS 2u /* until it is asked for again */

raft_time clock_now(struct core *c)
{
    raft_time now = uv_now(c->host->options.loop);

    if (c->still == 0 || core_leads(c)) {
        c->clock += now - c->seen;
    }
    c->seen = now;
    return c->clock;
}

void clock_tick(struct core *c)
{
    if (c->still > 0) {
        (void)clock_now(c);
        c->still--;
    }
}

void clock_forward(struct core *c, raft_time left)
{
    raft_time then = raft_timeout(&c->raft);

    if (then > clock_now(c) + left) {
        c->clock = then - left;
    }
}

void clock_heard_leader(struct core *c)
{
    c->heard = clock_now(c);
    c->leader_gone = false;
}

bool core_leader_is_overdue(const struct core *c)
{
    return c->clock - c->heard >= c->host->options.election_ms;
}

bool clock_leader_is_silent(struct core *c)
{
    (void)clock_now(c);
    return c->leader_gone || core_leader_is_overdue(c);
}

unsigned clock_random(struct core_host *host, unsigned min, unsigned max)
{
    uint64_t *x = &host->random;

    *x ^= *x << 13; /* xorshift64: elections need no better */
    *x ^= *x >> 7;
    *x ^= *x << 17;
    return min + (unsigned)(*x % (max - min));
}

void core_hold_back(struct core *c)
{
    if (!core_leads(c)) {
        (void)clock_now(c);
        c->still = STILL_TICKS;
    }
}

void core_hasten(struct core *c, unsigned min, unsigned max)
{
    if (c->started && !core_leads(c) &&
        raft_timeout(&c->raft) >= clock_now(c) + max) {
        clock_forward(c, clock_random(c->host, min, max));
    }
}

void core_lose_leader(struct core *c, unsigned min, unsigned max)
{
    if (c->started && core_follows(c)) {
        c->leader_gone = true;
        core_hasten(c, min, max);
    }
}
