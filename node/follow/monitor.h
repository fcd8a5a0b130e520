/* A follower's /health and /metrics, for -bind-monitor.
 *
 * Requests are served on other threads, from the last report and the clock. The
 * age of the copy therefore keeps growing while the follower waits for its
 * disk. */
#ifndef NODE_FOLLOW_MONITOR_H
#define NODE_FOLLOW_MONITOR_H

#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"

#define FOLLOWER_PROBLEM_BYTES 1024

struct follower_monitor;

struct follower_report {
    char title[DB_NAME_MAX + 1]; /* See follower_upstream_title(). */
    /* The only copy, or the oldest one. It is "" if all are equally fresh. */
    char database[DB_NAME_MAX + 1];
    char source[ADDRESS_MAX];             /* It is "" without a connection. */
    char problem[FOLLOWER_PROBLEM_BYTES]; /* It is "" if there is none. */
    bool has_file;                        /* The first copies are complete. */
    uint64_t confirmed_us; /* See struct follower_age; clock_boot_us(). */
    unsigned databases;
    uint64_t txid, sweeps;
    uint64_t unchecked_pages; /* The current fetches have these left. */
    unsigned followers;       /* A relay serves these. */
};

/* `hurry` is called on any thread when follower_monitor_wanted() has risen.
 * Returns 0, or < 0 with a line in `why`. */
int follower_monitor_start(const char *bind, void (*hurry)(void *data),
                           void *data, struct follower_monitor **out, char *why,
                           size_t size);
void follower_monitor_stop(struct follower_monitor *m);

void follower_monitor_report(struct follower_monitor *m,
                             const struct follower_report *report);
/* Returns the latest time whose confirmation a request has waited for. */
uint64_t follower_monitor_wanted(struct follower_monitor *m);

#endif
