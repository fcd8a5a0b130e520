/* The state of `marmot follow`, which client.c and report.c share. */
#ifndef NODE_FOLLOW_CLIENT_H
#define NODE_FOLLOW_CLIENT_H

#include "node/follow/feed.h"
#include "node/follow/marker.h"
#include "node/follow/monitor.h"
#include "node/follow/upstream.h"

struct follower_client {
    struct follower_marker marker;
    struct follower_feed feed;
    struct follower_upstream upstream;
    bool is_dialing; /* The upstream has been started, and not stopped. */
    struct follower_monitor *monitor; /* It is NULL without -bind-monitor. */
    uv_timer_t tick, report_timer;
    uv_async_t hurry;

    /* report.c owns the rest. */
    struct follower_report report;
    char link_problem[FOLLOWER_PROBLEM_BYTES]; /* It is "" while connected. */
    uint64_t next_report_us;
    /* These only keep the log short. The last hash is that of the files. */
    uint32_t logged[FOLLOWER_SOURCES_MAX + 1];
    bool is_announced; /* The log says that it is following. */
    unsigned copying_ticks;
};

/* ---- report.c ---- */

/* Updates the monitor, and tells the log and systemd when all copies are
 * current. Call this at the end of each turn. */
void follower_report_step(struct follower_client *c);
/* Reports problems and progress. Call this twice a second. */
void follower_report_tick(struct follower_client *c);
/* The attempt or the connection has failed. */
void follower_report_failure(struct follower_client *c, const char *why);
/* Returns true if the source has refused to send pages for several seconds. */
bool follower_is_refused_pages(const struct follower_client *c);

#endif
