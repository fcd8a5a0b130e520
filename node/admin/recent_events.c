/* Any thread may log. If the same event occurs for many shards or databases at
 * about the same time, one entry holds the last line and a count. */
#include "node/admin/recent_events.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/log.h"
#include "base/match.h"

#define KEPT 24u
#define SAME_S 10

static struct news_line {
    int64_t time;
    enum log_level level;
    char what[32], text[400];
    unsigned more;
} kept[KEPT]; /* The newest entry is first. */
static unsigned n_kept;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* Returns true for warnings, errors and the listed informational events. */
static bool is_notable(enum log_level level, const char *what)
{
    static const char *const events[] = {
        "attached",   "detached",        "disk_answers",    "disk_has_room",
        "files_back", "founding",        "healthy",         "image_fetching",
        "joining",    "image_installed", "leader",          "member",
        "moved",      "member_gone",     "member_removing", "order_done",
        "peer_down",  "peer_up",         "ready",           "rename",
        "repaired",   "restored",        "secrets_read",    "shards",
        "started",    "switchover",      "lock_wait",       NULL};

    return level >= LOG_WARN || (level == LOG_INFO && is_one_of(what, events));
}

/* Returns the index of the entry that the new line replaces. */
static unsigned entry_to_replace(const char *what, int64_t now, unsigned *more)
{
    for (unsigned i = 0; i < n_kept && now - kept[i].time <= SAME_S; i++) {
        if (strcmp(kept[i].what, what) == 0) {
            *more = kept[i].more + 1;
            return i;
        }
    }
    *more = 0;
    return n_kept < KEPT ? n_kept++ : KEPT - 1;
}

static void on_line(enum log_level level, const char *what, const char *text)
{
    int64_t now = time(NULL);
    unsigned at, more;

    if (!is_notable(level, what)) {
        return;
    }
    pthread_mutex_lock(&lock);
    at = entry_to_replace(what, now, &more);
    memmove(&kept[1], &kept[0], at * sizeof kept[0]);
    kept[0] = (struct news_line){.time = now, .level = level, .more = more};
    snprintf(kept[0].what, sizeof kept[0].what, "%s", what);
    snprintf(kept[0].text, sizeof kept[0].text, "%s", text);
    pthread_mutex_unlock(&lock);
}

void recent_events_start(void)
{
    log_listen(on_line);
}

void recent_events_list(void (*each)(void *arg, const struct pane_event *event),
                        void *arg)
{
    static const char *const levels[] = {[LOG_DEBUG] = "debug",
                                         [LOG_INFO] = "info",
                                         [LOG_WARN] = "warning",
                                         [LOG_ERROR] = "error"};

    pthread_mutex_lock(&lock);
    for (unsigned i = 0; i < n_kept; i++) {
        each(arg, &(struct pane_event){.time = kept[i].time,
                                       .level = levels[kept[i].level],
                                       .what = kept[i].what,
                                       .text = kept[i].text,
                                       .more = kept[i].more});
    }
    pthread_mutex_unlock(&lock);
}
