#include "shim/run/notices.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <syslog.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/clock.h"

#define PERIOD_MS 10000u

static char errors_path[32];

void notices_setup(int errors)
{
    snprintf(errors_path, sizeof errors_path, "/proc/self/fd/%d", errors);
}

static bool is_due(const char *text)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    static uint64_t printed[NOTICES_MAX], period_end_ms;
    static unsigned count;
    uint64_t hash = XXH3_64bits(text, strlen(text));
    bool due;

    pthread_mutex_lock(&mutex);
    if (clock_ms() >= period_end_ms) {
        period_end_ms = clock_ms() + PERIOD_MS;
        count = 0;
    }
    due = count < NOTICES_MAX;
    for (unsigned i = 0; i < count; i++) {
        due = due && printed[i] != hash;
    }
    if (due) {
        printed[count++] = hash;
    }
    pthread_mutex_unlock(&mutex);
    return due;
}

/* A socket, as systemd provides, cannot be reopened. */
void notices_print(const char *text)
{
    int fd;

    if (!is_due(text)) {
        return;
    }
    fd = open(errors_path,
              O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0) {
        syslog(LOG_ERR, "marmot: %s", text);
        return;
    }
    dprintf(fd, "marmot: %s\n", text);
    close(fd);
}
