#include "node/hosting/crash_loop.h"

#include <stdio.h>

#define FAILURES_MIN 3u

void crash_loop_note(struct crash_loop *c, const char *node,
                     const struct singleton_report *report, uint64_t now_us)
{
    if (report->details.failed > c->failed) {
        c->failed = report->details.failed;
        c->failures++;
        snprintf(c->text, sizeof c->text,
                 "%u starts in a row have failed. The last one, on %s, %s",
                 c->failures, node, report->details.failure);
    }
    if (report->serving == 0) {
        return;
    }
    if (report->serving != c->serving) {
        c->serving = report->serving;
        c->serving_since_us = now_us;
    } else if (now_us - c->serving_since_us >= SINGLETON_STABLE_US) {
        c->failures = 0;
    }
}

const char *crash_loop_text(const struct crash_loop *c)
{
    return c->failures >= FAILURES_MIN ? c->text : NULL;
}
