#include "vfs/client/guest_claim.h"

#include <time.h>

#include "vfs/shared/managed.h"

#define CHECK_INTERVAL_MS 100u

/* Reading this clock is no system call, whatever the host's clock source is. */
static uint64_t coarse_ms(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC_COARSE, &t);
    return (uint64_t)t.tv_sec * 1000u + (uint64_t)t.tv_nsec / 1000000u;
}

int guest_claim_check(struct guest_claim *c, const char *path)
{
    int rv = managed_confirm_absence(path);

    c->found = rv > 0;
    c->next_check_ms = coarse_ms() + CHECK_INTERVAL_MS;
    return rv;
}

bool guest_claim_exists(struct guest_claim *c, const char *path)
{
    return coarse_ms() < c->next_check_ms ? c->found
                                          : guest_claim_check(c, path) > 0;
}
