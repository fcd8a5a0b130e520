#include "node/archive/timing.h"

#include <sys/param.h>

#include "node/archive/state.h"

#define FIRST_PAUSE_US UINT64_C(125000)
#define PAUSE_DOUBLINGS_MAX 7u

void timing_wake_at(struct archiver *a, uint64_t us)
{
    uint64_t now = archiver_now_us(a);

    us = MAX(us, now);
    if (!a->stopped && us != UINT64_MAX &&
        (a->timer_us == 0 || us < a->timer_us)) {
        a->timer_us = us;
        uv_update_time(a->node->loop);
        /* A timer of 0 ms that restarts itself would starve the loop. */
        uv_timer_start(&a->timer, a->tick, (us - now) / 1000 + 1, 0);
    }
}

void timing_record_by(struct archiver *a, uint64_t us)
{
    if (us < a->indexer.record_us) {
        a->indexer.record_us = us;
        timing_wake_at(a, us);
    }
}

void timing_poll_now(struct archiver *a)
{
    if (a->indexer.poll_us != 0) {
        a->indexer.poll_us = 0;
        timing_wake_at(a, 0);
    }
}

uint64_t timing_interval_us(const struct archiver *a)
{
    uint64_t us = a->options->every_ms * 1000;

    return atomic_load(&a->expects_stop) ? MIN(us, SECOND_US) : us;
}

uint64_t timing_retry_us(const struct archiver *a, unsigned failures)
{
    bool programs_wait = a->restores_own && !a->auto_restores.is_loaded;
    uint64_t longest_us =
        programs_wait ? SECOND_US : MAX(timing_interval_us(a), SECOND_US);

    return archiver_now_us(a) +
           MIN(FIRST_PAUSE_US << MIN(failures, PAUSE_DOUBLINGS_MAX),
               longest_us);
}
