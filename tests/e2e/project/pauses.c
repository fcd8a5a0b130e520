/* Preloaded into nodes by `make pauses`. Each thread pauses now and then after
 * a system call, as on an overloaded host, so that narrow races become likely.
 * PAUSE_MS is the longest pause. */
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

/* Between two pauses, a thread runs for up to this many times PAUSE_MS. */
#define RUN_FACTOR 3

static double longest_s;
static _Thread_local double due_s;
static _Thread_local unsigned seed;

__attribute__((constructor)) static void start(void)
{
    const char *ms = getenv("PAUSE_MS");

    longest_s = ms == NULL ? 0 : strtod(ms, NULL) / 1000;
}

static double fraction(void)
{
    return rand_r(&seed) / (double)RAND_MAX;
}

static void sleep_for(double s)
{
    struct timespec t = {.tv_sec = (time_t)s};
    int error = errno;

    t.tv_nsec = (long)((s - (double)t.tv_sec) * 1e9);
    nanosleep(&t, NULL);
    errno = error;
}

/* A due pause skips some calls, or it would always follow the end of a wait. */
static void maybe_pause(void)
{
    struct timespec t;
    double now_s;

    clock_gettime(CLOCK_MONOTONIC, &t);
    now_s = (double)t.tv_sec + (double)t.tv_nsec / 1e9;
    if (due_s == 0) {
        seed = (unsigned)t.tv_nsec;
        due_s = now_s + RUN_FACTOR * longest_s * fraction();
    } else if (now_s > due_s && fraction() < 0.3) {
        double share = fraction(), pause_s = longest_s * share * share;

        sleep_for(pause_s);
        due_s = now_s + pause_s + RUN_FACTOR * longest_s * fraction();
    }
}

#define PAUSE_AFTER(type, name, parameters, arguments) \
    EXPORT type name parameters                        \
    {                                                  \
        static __typeof__(name) *_Atomic real;         \
        type result;                                   \
                                                       \
        if (real == NULL) {                            \
            real = dlsym(RTLD_NEXT, #name);            \
        }                                              \
        result = real arguments;                       \
        maybe_pause();                                 \
        return result;                                 \
    }

PAUSE_AFTER(int, epoll_wait, (int fd, struct epoll_event *out, int n, int ms),
            (fd, out, n, ms))
PAUSE_AFTER(ssize_t, read, (int fd, void *out, size_t len), (fd, out, len))
PAUSE_AFTER(ssize_t, write, (int fd, const void *bytes, size_t len),
            (fd, bytes, len))
PAUSE_AFTER(int, fsync, (int fd), (fd))
PAUSE_AFTER(int, fdatasync, (int fd), (fd))
PAUSE_AFTER(int, close, (int fd), (fd))
