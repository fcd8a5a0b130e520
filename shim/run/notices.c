#include "shim/run/notices.h"

#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/escape.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_restart.h"
#include "vfs/client/guest_settings.h"

#define PERIOD_MS 10000u
/* A wrapper exits within this time after its program. */
#define RESTART_MS 5000u

static _Atomic uint64_t restart_until_ms;

/* This mutex protects `kept`. */
static pthread_mutex_t writing = PTHREAD_MUTEX_INITIALIZER;
static char errors_path[32];
static int kept = -1;

static int reopen(const char *path)
{
    return open(path, O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
}

static bool is_regular(int fd)
{
    struct stat st;

    return fstat(fd, &st) == 0 && S_ISREG(st.st_mode);
}

/* A local database can be named just after the program's exit. A pipe without a
 * writer would already have lost its reader. */
int notices_open(void)
{
    int fd = is_regular(STDERR_FILENO) || guest_settings_shows_local()
                 ? -1
                 : reopen("/proc/self/fd/2");

    if (fd < 0) {
        return fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0);
    }
    close(fd);
    return open("/proc/self/fd/2", O_PATH | O_CLOEXEC);
}

void notices_setup(int errors)
{
    if ((fcntl(errors, F_GETFL) & O_PATH) == 0) {
        kept = errors;
    } else {
        snprintf(errors_path, sizeof errors_path, "/proc/self/fd/%d", errors);
    }
}

void notices_release(void)
{
    pthread_mutex_lock(&writing);
    if (kept >= 0 && !is_regular(kept)) {
        close(kept);
        kept = -1;
    }
    pthread_mutex_unlock(&writing);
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

/* `kept` is shared with the program, and so cannot be made non-blocking. */
static bool print_line(const char *text)
{
    struct pollfd p = {.events = POLLOUT};
    bool printed;

    pthread_mutex_lock(&writing);
    p.fd = kept >= 0 ? kept : reopen(errors_path);
    printed = poll(&p, 1, 0) == 1 && dprintf(p.fd, "marmot: %s\n", text) > 0;
    if (p.fd != kept) {
        close(p.fd);
    }
    pthread_mutex_unlock(&writing);
    return printed;
}

bool notices_has_restart(void)
{
    return clock_ms() < restart_until_ms;
}

void notices_print(const char *text)
{
    char line[PATH_MAX + GUEST_LOG_BYTES];

    if (strcmp(text, GUEST_RESTART_NOTICE) == 0) {
        restart_until_ms = clock_ms() + RESTART_MS;
        return;
    }
    snprintf(line, sizeof line, "%s", text);
    escape_text(line, sizeof line);
    if (is_due(line) && !print_line(line)) {
        syslog(LOG_ERR, "marmot: %s", line);
    }
}
