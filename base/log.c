/* Lines go to stderr. Once log_never_wait() was called, a line that stderr does
 * not take at once is held, and a thread waits in the place of whoever logs:
 *
 *   log_line() --nothing held, room--> stderr
 *        |                               ^
 *        +--------> held --thread--------+
 *        +-- held is full: counted, and said where the lines are missing
 *
 * A pipe that is full, a terminal after Ctrl-S and a stopped log collector so
 * cost lines, and no more than that. */
#include "base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include "base/escape.h"

#define LINE_MAX_BYTES 1024
#define HELD_MAX_BYTES 65536

static enum log_level minimum = LOG_INFO;
static void (*also)(enum log_level level, const char *what, const char *text);

static struct {
    pthread_mutex_t lock;
    pthread_cond_t idle; /* the thread has ended */
    bool thread;
    bool thread_only; /* nobody else may write: it could block */
    char held[HELD_MAX_BYTES];
    size_t len;
    unsigned long lost; /* lines, since the last one that was taken */
} out = {.lock = PTHREAD_MUTEX_INITIALIZER, .idle = PTHREAD_COND_INITIALIZER};

void log_set_level(enum log_level level)
{
    minimum = level;
}

void log_listen(void (*listener)(enum log_level level, const char *what,
                                 const char *text))
{
    also = listener;
}

bool log_enabled(enum log_level level)
{
    return level >= minimum;
}

/* ---- stderr -------------------------------------------------------------- */

/* Returns how many bytes were taken, or -errno. */
static ssize_t write_some(const char *bytes, size_t len)
{
    ssize_t n = send(STDERR_FILENO, bytes, len, MSG_DONTWAIT | MSG_NOSIGNAL);

    if (n < 0 && errno == ENOTSOCK) {
        n = write(STDERR_FILENO, bytes, len);
    }
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return 0;
    }
    return n < 0 ? -errno : n;
}

/* For the thread: waits as long as it takes. */
static int write_all(const char *bytes, size_t len)
{
    struct pollfd p = {.fd = STDERR_FILENO, .events = POLLOUT};

    while (len > 0) {
        ssize_t n = write_some(bytes, len);
        if (n < 0) {
            return (int)n;
        }
        if (n == 0) {
            (void)poll(&p, 1, -1);
        }
        bytes += n;
        len -= (size_t)n;
    }
    return 0;
}

/* ---- what is held (under the lock) --------------------------------------- */

static void say(const char *line, size_t len);

static void count_lost(void)
{
    for (size_t i = 0; i < out.len; i++) {
        out.lost += out.held[i] == '\n';
    }
    out.len = 0;
}

/* Whole lines, so that those of other processes do not come in between. */
static size_t first_lines(char *chunk)
{
    size_t len = out.len < PIPE_BUF ? out.len : PIPE_BUF;
    const char *end = memrchr(out.held, '\n', len);

    len = (size_t)(end - out.held) + 1;
    memcpy(chunk, out.held, len);
    return len;
}

static void *write_held(void *arg)
{
    char chunk[PIPE_BUF];
    int rv = 0;

    pthread_mutex_lock(&out.lock);
    while (rv == 0 && out.len > 0) {
        size_t len = first_lines(chunk);
        pthread_mutex_unlock(&out.lock);
        rv = write_all(chunk, len);
        pthread_mutex_lock(&out.lock);
        if (rv == 0) {
            out.len -= len;
            memmove(out.held, out.held + len, out.len);
            say(NULL, 0);
        }
    }
    count_lost(); /* those that stderr will never take */
    out.thread = false;
    pthread_cond_broadcast(&out.idle);
    pthread_mutex_unlock(&out.lock);
    return arg;
}

static bool start_thread(void)
{
    pthread_t thread;

    if (!out.thread && pthread_create(&thread, NULL, write_held, NULL) == 0) {
        pthread_detach(thread);
        out.thread = true;
    }
    return out.thread;
}

static bool put(const char *line, size_t len)
{
    ssize_t n = 0;

    if (out.len == 0 && !out.thread && !out.thread_only) {
        n = write_some(line, len);
    }
    if (n < 0 || (size_t)n == len) {
        return n >= 0;
    }
    len -= (size_t)n;
    if (len > sizeof out.held - out.len) {
        return false;
    }
    memcpy(out.held + out.len, line + n, len);
    out.len += len;
    if (!start_thread()) {
        out.len -= len;
        return false;
    }
    return true;
}

/* ---- lines --------------------------------------------------------------- */

/* The variable alone says little: whatever a desktop starts has it. */
static bool is_journal(void)
{
    const char *stream = getenv("JOURNAL_STREAM");
    unsigned long long dev, ino;
    struct stat st;

    return stream != NULL && sscanf(stream, "%llu:%llu", &dev, &ino) == 2 &&
           fstat(STDERR_FILENO, &st) == 0 && st.st_dev == dev &&
           st.st_ino == ino;
}

/* "12:34:56.789 " or, for journald (which adds its own time), "<6>". */
static int prefix(char *line, size_t size, enum log_level level)
{
    static const int priority[] = {7, 6, 4, 3};
    static const char letter[] = "DIWE";
    struct timeval now;
    struct tm parts;

    if (is_journal()) {
        return snprintf(line, size, "<%d>", priority[level]);
    }
    gettimeofday(&now, NULL);
    localtime_r(&now.tv_sec, &parts);
    return snprintf(line, size, "%02d:%02d:%02d.%03d %c ", parts.tm_hour,
                    parts.tm_min, parts.tm_sec, (int)(now.tv_usec / 1000),
                    letter[level]);
}

/* First how many lines are missing here, if any; then the line, if any. After a
 * loss there has to be room for many, or each second line would be such a
 * note. */
static void say(const char *line, size_t len)
{
    char note[128];
    int n;

    if (out.lost > 0 && out.len > sizeof out.held / 2) {
        out.lost += len > 0;
        return;
    }
    if (out.lost > 0) {
        n = prefix(note, sizeof note, LOG_WARN);
        n += snprintf(
            note + n, sizeof note - (size_t)n,
            "log_lost lines=%lu why=\"the reader of the log was too slow\"\n",
            out.lost);
        if (!put(note, (size_t)n)) {
            out.lost += len > 0;
            return;
        }
        out.lost = 0;
    }
    if (len > 0 && !put(line, len)) {
        out.lost++;
    }
}

void log_line(enum log_level level, const char *what, const char *format, ...)
{
    char line[LINE_MAX_BYTES];
    int at;
    char *text;
    va_list args;

    if (!log_enabled(level)) {
        return;
    }
    at = prefix(line, sizeof line, level);
    at += snprintf(line + at, sizeof line - (size_t)at, "%s ", what);
    text = line + at;
    va_start(args, format);
    vsnprintf(text, sizeof line - (size_t)at, format, args);
    va_end(args);
    escape_text(text, sizeof line - (size_t)at);
    if (also != NULL) {
        also(level, what, text);
    }
    at += (int)strlen(text);
    line[at] = '\n';
    pthread_mutex_lock(&out.lock);
    say(line, (size_t)at + 1);
    pthread_mutex_unlock(&out.lock);
}

/* ---- start and end ------------------------------------------------------- */

/* A description of our own: O_NONBLOCK on the shared one would surprise the
 * shell and whoever else writes there. */
void log_never_wait(void)
{
    struct stat st;
    int fd;

    if (fstat(STDERR_FILENO, &st) != 0 || S_ISREG(st.st_mode) ||
        S_ISSOCK(st.st_mode)) {
        return;
    }
    fd = open("/proc/self/fd/2",
              O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    /* Another user's terminal, say; ENXIO: nobody reads the pipe any more. */
    out.thread_only = fd < 0 && errno != ENXIO;
    if (fd >= 0) {
        dup2(fd, STDERR_FILENO);
        close(fd);
    }
}

void log_finish(unsigned wait_ms)
{
    struct timespec until;
    int rv = 0;

    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += wait_ms / 1000;
    until.tv_nsec += wait_ms % 1000 * 1000000L;
    until.tv_sec += until.tv_nsec / 1000000000L;
    until.tv_nsec %= 1000000000L;
    pthread_mutex_lock(&out.lock);
    while (out.thread && rv == 0) {
        rv = pthread_cond_clockwait(&out.idle, &out.lock, CLOCK_MONOTONIC,
                                    &until);
    }
    pthread_mutex_unlock(&out.lock);
}
