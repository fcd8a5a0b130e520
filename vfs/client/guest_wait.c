#include "vfs/client/guest_wait.h"

#include <errno.h>
#include <poll.h>
#include <stdbool.h>

#include "base/clock.h"

static _Thread_local int refused_fd = -1;
static _Thread_local int slept_fd = -1;
static _Thread_local bool skip;
static _Thread_local uint64_t *counter_us; /* See guest_wait_count(). */

/* The attempts and sleeps of one busy timeout follow each other at once. */
#define PAUSE_US 100000u
/* The first sleep in the queue, unless the turn comes: SQLite's attempts after
 * 1, 3 and 8 ms would take the processors from those who write. */
#define FIRST_US 8000

static _Thread_local struct {
    uint64_t began_us; /* 0: none */
    uint64_t ended_us; /* the last sleep */
    uint64_t counted_us;
} wait;

void guest_wait_refused(uint64_t began_us)
{
    if (wait.began_us == 0 || began_us - wait.ended_us > PAUSE_US) {
        wait.began_us = began_us;
        wait.counted_us = 0;
    }
}

bool guest_wait_goes_on(void)
{
    return wait.began_us != 0 && clock_us() - wait.ended_us <= PAUSE_US;
}

void guest_wait_end(void)
{
    wait.began_us = 0;
}

/* How long to sleep, so that what SQLite has counted since the first attempt
 * has passed; not much longer or shorter than it asked. */
static int balance(int microseconds)
{
    uint64_t now = clock_us(), until;

    if (wait.began_us == 0) {
        return microseconds;
    }
    wait.counted_us += (uint64_t)microseconds;
    until = wait.began_us + wait.counted_us;
    if (until < now + (uint64_t)microseconds / 2) {
        return microseconds / 2;
    }
    return until - now < 2 * (uint64_t)microseconds ? (int)(until - now)
                                                    : 2 * microseconds;
}

void guest_wait_for(int fd)
{
    refused_fd = fd;
    slept_fd = -1;
    skip = false;
}

void guest_wait_skip(void)
{
    skip = true;
}

bool guest_wait_was_for(int fd)
{
    bool was = fd >= 0 && slept_fd == fd;

    slept_fd = -1;
    return was;
}

/* Returns how many microseconds are left: 0 when the time is over or `fd`
 * became readable. */
static int poll_for(int fd, int microseconds)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};
    uint64_t end = clock_us() + (uint64_t)microseconds;
    struct timespec t;
    uint64_t now;
    int n;

    for (now = clock_us(); now < end; now = clock_us()) {
        t.tv_sec = (time_t)((end - now) / 1000000u);
        t.tv_nsec = (long)((end - now) % 1000000u) * 1000;
        n = ppoll(&p, 1, &t, NULL);
        if (n > 0) {
            refused_fd = -1;
            return (p.revents & POLLNVAL) != 0 ? (int)(end - now) : 0;
        }
        if (n < 0 && errno != EINTR) {
            return (int)(end - now);
        }
    }
    return 0;
}

bool guest_wait_count(const struct guest_busy *busy, uint64_t *asked_us)
{
    bool goes_on;

    counter_us = asked_us;
    goes_on = busy->sleep(busy->arg) != 0;
    counter_us = NULL;
    return goes_on;
}

int guest_wait_sleep(sqlite3_vfs *base, int microseconds)
{
    bool first = wait.began_us != 0 && wait.counted_us == 0;
    int left;

    if (counter_us != NULL) {
        *counter_us += (uint64_t)microseconds;
        return microseconds;
    }
    left = balance(microseconds);
    slept_fd = refused_fd;
    if (skip) {
        refused_fd = -1;
        skip = false;
        left = 0;
    } else if (refused_fd >= 0) {
        left = poll_for(refused_fd, first && left < FIRST_US ? FIRST_US : left);
    }
    if (left > 0) {
        base->xSleep(base, left);
    }
    wait.ended_us = clock_us();
    return microseconds;
}
