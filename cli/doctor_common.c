/* Records the findings of marmot doctor, and runs the programs that it asks. */
#include "base/escape.h"
#include "base/output.h"
#include "cli/doctor.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "import/acting.h"

#define RUN_MS 10000u

const char *const doctor_words[] = {
    [FINDING_WORKS] = "works",
    [FINDING_NOT] = "not replicated",
    [FINDING_UNKNOWN] = "cannot tell",
    [FINDING_NOTE] = "note",
};

void doctor_say(struct doctor *d, enum finding finding, const char *about,
                const char *todo, const char *format, ...)
{
    char text[1024], *subject = output_line(about);
    char *advice = todo != NULL ? output_line(todo) : NULL;
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    d->count[finding]++;
    json_array_append_new(
        d->findings, json_pack("{s:s, s:s, s:s, s:s?}", "finding",
                               doctor_words[finding], "about", subject, "what",
                               escape_text(text, sizeof text), "do", advice));
    free(advice);
    free(subject);
}

/* ---- asking other programs ----------------------------------------------- */

/* An interpreter runs code from its own directories, as in a virtual
 * environment, so root must not run one that another user can change. */
static bool become_owner(char *const argv[])
{
    for (size_t i = 0; argv[i] != NULL && geteuid() == 0; i++) {
        if ((i == 0 || argv[i][0] == '/') && !acting_is_closed(argv[i]) &&
            !acting_begin(acting_find_owner(argv[i], true))) {
            return false;
        }
    }
    return acting_make_permanent();
}

static int start(char *const argv[], pid_t *pid)
{
    int ends[2], null;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return -1;
    }
    *pid = fork();
    if (*pid == 0) {
        null = open("/dev/null", O_RDWR);
        dup2(null, 0);
        dup2(ends[1], 1);
        dup2(null, 2);
        unsetenv("LD_PRELOAD");
        if (become_owner(argv)) {
            execv(argv[0], argv);
        }
        _exit(127);
    }
    close(ends[1]);
    if (*pid < 0) {
        close(ends[0]);
        return -1;
    }
    return ends[0];
}

/* Reads until the output ends or the timeout expires. */
static void read_all(int fd, char *out, size_t size, uint64_t until_ms)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};
    char rest[4096];
    size_t len = 0;
    ssize_t n = 1;

    while (n > 0 && clock_ms() < until_ms) {
        int left = (int)(until_ms - clock_ms());
        if (poll(&p, 1, left > 0 ? left : 0) <= 0) {
            break;
        }
        n = len + 1 < size ? read(fd, out + len, size - 1 - len)
                           : read(fd, rest, sizeof rest);
        len += n > 0 && len + 1 < size ? (size_t)n : 0;
    }
    out[len] = '\0';
}

int doctor_run(char *const argv[], char *out, size_t size)
{
    uint64_t until = clock_ms() + RUN_MS;
    int fd, status = 0;
    pid_t pid;

    out[0] = '\0';
    signal(SIGCHLD, SIG_DFL); /* Ignoring it would discard the exit status. */
    fd = start(argv, &pid);
    if (fd < 0) {
        return -1;
    }
    read_all(fd, out, size, until);
    close(fd);
    while (waitpid(pid, &status, WNOHANG) == 0) {
        if (clock_ms() >= until) {
            /* A security module may forbid the signal. */
            waitpid(pid, NULL, kill(pid, SIGKILL) == 0 ? 0 : WNOHANG);
            return -1;
        }
        usleep(1000);
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}
