#include "node/core/loop_meter.h"

#include "base/clock.h"

/* Reading the processor time takes a system call, so the turns within this time
 * count as one. */
#define MEASURE_US 1000u

/* The first measurement only begins the count, which leaves out the start. */
static void on_turn(uv_check_t *check)
{
    struct loop_meter *m = check->data;
    uint64_t now_us = clock_us(), before_us = m->used_us;

    if (now_us - m->measured_us < MEASURE_US) {
        return;
    }
    m->measured_us = now_us;
    m->used_us = clock_thread_us();
    if (before_us != 0 && m->used_us - before_us > m->longest_us) {
        m->longest_us = m->used_us - before_us;
    }
}

void loop_meter_start(struct loop_meter *m, uv_loop_t *loop)
{
    *m = (struct loop_meter){.check.data = m};
    uv_check_init(loop, &m->check);
    uv_check_start(&m->check, on_turn);
    uv_unref((uv_handle_t *)&m->check);
}

void loop_meter_close(struct loop_meter *m)
{
    uv_close((uv_handle_t *)&m->check, NULL);
}
