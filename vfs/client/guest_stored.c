/* Most calls only hash the name. In each period, a process examines a name
 * once, and at most a few names of each directory. Directories share a fixed
 * number of counters, which bounds the cost for a program that creates a
 * directory for each file. */
#include "vfs/client/guest_stored.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/connected_paths.h"
#include "base/linux_calls.h"
#include "base/local_files.h"
#include "base/path.h"
#include "base/stored_record.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/guest_settings.h"
#include "vfs/client/guest_singleton.h"

#define PERIOD_MS 60000u
#define RECENT 256u
#define COUNTERS 32u
#define SAMPLES_MAX 8u /* For each counter and period. */

/* The numbered subdirectories of a busy cache share one counter, so that they
 * leave the others to the uploads. */
static unsigned counter_of(int directory, const char *name, const char *last)
{
    unsigned hash = (unsigned)directory;

    for (; name < last; name++) {
        if (strchr("0123456789abcdefABCDEF", *name) == NULL) {
            hash = hash * 33 + (uint8_t)*name;
        }
    }
    return hash % COUNTERS;
}

static bool is_due(int directory, const char *name, const char *last)
{
    static _Atomic uint64_t recent[RECENT], counters[COUNTERS];
    uint64_t period = clock_ms() / PERIOD_MS, first = period * SAMPLES_MAX;
    uint64_t parent = XXH64(name, (size_t)(last - name), (uint64_t)directory);
    uint64_t hash = XXH64(last, strlen(last), parent);
    unsigned counter = counter_of(directory, name, last);
    uint64_t count = counters[counter];

    if (count >= first + SAMPLES_MAX ||
        atomic_exchange(&recent[hash % RECENT], hash + period) ==
            hash + period ||
        local_files_is_disposable(name)) {
        return false;
    }
    counters[counter] = (count > first ? count : first) + 1;
    return true;
}

/* Resolves the path's links, as this program sees them. Unless it leads to a
 * regular file, only those in its directory count. */
static bool resolve(int directory, const char *name, const char *last,
                    char out[STORED_SLOT_BYTES])
{
    struct linux_statx st;
    bool is_file = linux_statx(directory, name, 0, LINUX_STATX_INO, &st) == 0 &&
                   S_ISREG(st.stx_mode);
    ssize_t len;
    int fd;

    if (snprintf(out, STORED_SLOT_BYTES, "%.*s.", (int)(last - name), name) >=
            STORED_SLOT_BYTES ||
        (fd = (int)syscall(SYS_openat, directory, is_file ? name : out,
                           O_PATH | O_CLOEXEC)) < 0) {
        return false;
    }
    len = readlink(path_of_fd(fd).text, out, STORED_SLOT_BYTES);
    (void)syscall(SYS_close, fd);
    if (len <= 0 || (size_t)len + strlen(last) + 3 > STORED_SLOT_BYTES) {
        return false;
    }
    out[len] = '\0';
    if (!is_file) {
        snprintf(len > 1 ? out + len : out, strlen(last) + 2, "/%s", last);
    }
    return true;
}

/* Any connected path leads to the application's node. */
__attribute__((noinline)) static void send_sample(int directory,
                                                  const char *name,
                                                  const char *last)
{
    char text[sizeof STORED_ROLE_REPORT + STORED_SLOT_BYTES];
    char *path = stpcpy(text, guest_singleton_is_set() ? STORED_ROLE_REPORT
                                                       : STORED_REPORT),
         entry[PATH_MAX];
    const char *list = guest_settings_paths();

    if (resolve(directory, name, last, path) &&
        !local_files_is_disposable(path) && !local_files_is_exempt(path)) {
        while (connected_paths_next(&list, entry) &&
               !guest_report_send(entry, text)) {
        }
    }
}

/* The files of marmot exec are the administrator's. A signal handler may open a
 * file on a small stack. */
void guest_stored_note(int directory, const char *name)
{
    int error = errno;
    const char *last;
    stack_t stack;

    if (name == NULL || guest_settings_paths() == NULL ||
        guest_settings_shows_local()) {
        return;
    }
    last = path_name(name);
    if (is_due(directory, name, last) && sigaltstack(NULL, &stack) == 0 &&
        (stack.ss_flags & SS_ONSTACK) == 0) {
        send_sample(directory, name, last);
    }
    errno = error;
}
