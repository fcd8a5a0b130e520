/* Measures the turns of the event loop. The node answers nothing during a turn,
 * so a long turn reveals work that belongs in the thread pool. */
#ifndef NODE_CORE_LOOP_METER_H
#define NODE_CORE_LOOP_METER_H

#include <stdint.h>
#include <uv.h>

struct loop_meter {
    uv_check_t check;
    uint64_t longest_us;  /* The processor time of the longest turn. */
    uint64_t measured_us; /* The time of the last measurement. */
    uint64_t used_us;     /* The thread's processor time at that moment. */
};

/* The meter does not keep the loop alive. */
void loop_meter_start(struct loop_meter *m, uv_loop_t *loop);

/* The loop must run once more before `m` is freed. */
void loop_meter_close(struct loop_meter *m);

#endif
