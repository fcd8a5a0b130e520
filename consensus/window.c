#include "consensus/window.h"

/* Each window aims at this much more than its measurement allows. Peers that
 * share an uplink therefore converge to equal shares. */
#define SHARE_BYTES 4096u

/* Every supported uplink carries more than this. At a lower rate the delay has
 * another cause, such as a busy host, and a smaller window would not help. */
#define SAFE_BYTES_PER_MS 1000u
/* This bounds the queue if the link is slower after all. */
#define SAFE_BYTES_MAX ((uint64_t)128 << 10)

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

void window_init(struct window *w, uint64_t now_us)
{
    *w = (struct window){.bytes = WINDOW_BYTES_FIRST, .period_us = now_us};
}

void window_use(struct window *w, uint64_t in_flight, bool full)
{
    w->full = w->full || full;
    w->peak = larger(w->peak, in_flight);
}

static void note_round_trip(struct window *w, uint64_t us)
{
    if (us != 0 && (w->base_us == 0 || us < w->base_us)) {
        w->base_us = us;
    }
}

/* A window grows only to twice what has been tried. */
static void grow(struct window *w, uint64_t bytes)
{
    bytes = smaller(bytes, smaller(2 * w->peak, WINDOW_BYTES_MAX));
    w->bytes = larger(w->bytes, bytes);
}

static uint64_t floor_bytes(const struct window_sample *s)
{
    uint64_t safe = s->round_trip_us * SAFE_BYTES_PER_MS / 1000 / s->peers;

    return larger(smaller(safe, SAFE_BYTES_MAX), WINDOW_BYTES_MIN);
}

void window_adjust(struct window *w, const struct window_sample *s)
{
    uint64_t us = larger(s->round_trip_us, 1), delay_us, fitting;

    note_round_trip(w, s->recent_us);
    note_round_trip(w, us);
    delay_us = us - w->base_us;
    fitting = SHARE_BYTES + s->in_flight * (w->base_us + WINDOW_DELAY_US) / us;
    w->at_floor = fitting <= floor_bytes(s);
    fitting = larger(fitting, floor_bytes(s));
    if (delay_us < WINDOW_DELAY_US / 2) {
        grow(w, w->bytes + s->confirmed);
    } else if (delay_us <= WINDOW_DELAY_US || fitting > w->bytes) {
        grow(w, smaller(fitting, w->bytes + s->confirmed));
    } else {
        w->bytes = fitting;
    }
}

/* The base is measured again unless this node may be causing the delay. The
 * route may be longer now, or other traffic may fill the queues. */
void window_tick(struct window *w, uint64_t now_us)
{
    if (now_us - w->period_us < WINDOW_PERIOD_US) {
        return;
    }
    if (!w->full || w->at_floor) {
        w->base_us = 0;
    }
    w->bytes = w->peak == 0
                   ? WINDOW_BYTES_FIRST
                   : smaller(w->bytes, larger(2 * w->peak, WINDOW_BYTES_FIRST));
    w->period_us = now_us;
    w->peak = 0;
    w->full = false;
}
