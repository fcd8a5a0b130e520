#include "node/process.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/environment.h"
#include "base/log.h"
#include "base/output.h"
#include "base/unsupervised.h"

#define HIDDEN_PRELOAD "MARMOT_RUN_LD_PRELOAD"
#define LIBRARY "libmarmot-preload.so"

/* Into a pipe that nobody has to read: its first 64 KiB can be, as
 * /proc/PID/fd/2. */
static int keep_first_lines(void)
{
    int ends[2];

    if (pipe2(ends, O_NONBLOCK) != 0 || dup2(ends[1], STDERR_FILENO) < 0) {
        return -1;
    }
    return close(ends[1]);
}

/* What is closed would be taken by the next file that is opened, and get the
 * log's lines. */
static int open_standard_descriptors(void)
{
    bool mute = fcntl(STDERR_FILENO, F_GETFD) < 0;
    int fd;

    do {
        fd = open("/dev/null", O_RDWR);
    } while (fd >= 0 && fd <= STDERR_FILENO);
    if (fd < 0) {
        fprintf(stderr, "marmot: /dev/null: %s\n", strerror(errno));
        return -1;
    }
    close(fd);
    return mute ? keep_first_lines() : 0;
}

static int is_ours(const char *library)
{
    const char *slash = strrchr(library, '/');

    return strcmp(slash == NULL ? library : slash + 1, LIBRARY) == 0;
}

/* LD_PRELOAD without our library goes to `rest`, of `size` bytes, which is room
 * for all of it. Returns whether it was there. */
static int take_out(const char *preload, char *rest, size_t size)
{
    char *copy = strdup(preload), *left = copy, *one;
    int found = 0, at = 0;

    *rest = '\0';
    while (copy != NULL && (one = strsep(&left, ": ")) != NULL) {
        if (is_ours(one)) {
            found = 1;
        } else if (*one != '\0') {
            at += snprintf(rest + at, size - (size_t)at, "%s%s",
                           at > 0 ? ":" : "", one);
        }
    }
    free(copy);
    return found;
}

/* The node's own files must not go through the library: its log would be a
 * database that no node manages, and its databases would wait for itself. */
static int start_without_library(char **argv)
{
    const char *preload = getenv("LD_PRELOAD");
    size_t size = preload == NULL ? 0 : strlen(preload) + 1;
    char *rest = size == 0 ? NULL : malloc(size);

    if (rest == NULL || !take_out(preload, rest, size)) {
        free(rest);
        return 0;
    }
    if (argv[1] != NULL &&
        (strcmp(argv[1], "doctor") == 0 || strcmp(argv[1], "connect") == 0)) {
        setenv(ENVIRONMENT_FORMER_PRELOAD, preload, 1);
    }
    if (*rest == '\0') {
        unsetenv("LD_PRELOAD");
    } else {
        setenv("LD_PRELOAD", rest, 1);
    }
    free(rest);
    execv("/proc/self/exe", argv);
    fprintf(stderr,
            "marmot: LD_PRELOAD names " LIBRARY
            ", which is for applications: unset it for this program (%s)\n",
            strerror(errno));
    return -1;
}

/* A start through /proc/self/exe names the process "exe". Users and
 * process_facts.c recognize it by its name. */
static void restore_name(void)
{
    char name[16] = "";

    if (prctl(PR_GET_NAME, name) == 0 && strcmp(name, "exe") == 0) {
        prctl(PR_SET_NAME, "marmot");
    }
}

int process_prepare(char **argv)
{
    restore_name();
    output_escape_streams();
    return open_standard_descriptors() != 0 ? -1 : start_without_library(argv);
}

int process_prepare_run(char **argv)
{
    const char *hidden = getenv(HIDDEN_PRELOAD),
               *preload = getenv("LD_PRELOAD");
    int rv = 0;

    restore_name();
    output_escape_streams();
    if (hidden != NULL) {
        setenv("LD_PRELOAD", hidden, 1);
    } else if (preload != NULL) {
        setenv(HIDDEN_PRELOAD, preload, 1);
        rv = start_without_library(argv);
    }
    unsetenv(HIDDEN_PRELOAD);
    return rv;
}

void process_allow_plain_files(void)
{
    unsetenv("MARMOT_REQUIRE");
}

static int open_unsupervised(const char *path, int flags, int mode)
{
    return open(path, flags | OPEN_UNSUPERVISED, (mode_t)mode);
}

void process_open_unsupervised(void)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find("unix");

    if (vfs != NULL) {
        (void)vfs->xSetSystemCall(vfs, "open",
                                  (sqlite3_syscall_ptr)open_unsupervised);
    }
}

int process_again(char **argv)
{
    execv("/proc/self/exe", argv);
    fprintf(stderr, "marmot: cannot restart itself: %s\n", strerror(errno));
    return 1;
}

int process_check_rights(const char *folder, char *why, size_t size)
{
    static const char *const files[] = {
        ".",          "store.db",   "store.db-wal", "store.db-shm",
        "store.ring", "store.mark", "members"};
    char path[PATH_MAX + 16];

    for (unsigned i = 0; i < sizeof files / sizeof files[0]; i++) {
        snprintf(path, sizeof path, "%s/%s", folder, files[i]);
        if (access(path, R_OK | W_OK) != 0 && errno == EACCES) {
            snprintf(why, size,
                     "this user may not write %s, because another user has run "
                     "the node before. Run chown -R USER %s",
                     path, folder);
            return -EACCES;
        }
    }
    return 0;
}

void process_raise_descriptors(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

/* ---- signals ------------------------------------------------------------- */

/* A process has one set of them. */
static struct {
    struct caught {
        uv_signal_t handle;
        int number;
    } caught[3];
    unsigned n;
    void (*stop)(void *arg);
    void *arg;
} signals;

static void on_signal(uv_signal_t *h, int number)
{
    (void)h;
    log_info("signal", "why=\"%s\"", strsignal(number));
    signals.stop(signals.arg);
}

static void catch_signal(uv_loop_t *loop, int number)
{
    struct caught *c = &signals.caught[signals.n++];

    c->number = number;
    uv_signal_init(loop, &c->handle);
}

void process_on_signals(uv_loop_t *loop, void (*stop)(void *arg), void *arg)
{
    struct sigaction hangup;

    signals.stop = stop;
    signals.arg = arg;
    catch_signal(loop, SIGTERM);
    catch_signal(loop, SIGINT);
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN) {
        catch_signal(loop, SIGHUP);
    }
    process_resume_signals();
}

void process_pause_signals(void)
{
    for (unsigned i = 0; i < signals.n; i++) {
        uv_signal_stop(&signals.caught[i].handle);
    }
}

void process_resume_signals(void)
{
    for (unsigned i = 0; i < signals.n; i++) {
        struct caught *c = &signals.caught[i];
        uv_signal_start(&c->handle, on_signal, c->number);
    }
}

void process_close_signals(void)
{
    for (unsigned i = 0; i < signals.n; i++) {
        uv_close((uv_handle_t *)&signals.caught[i].handle, NULL);
    }
}
