#include "hosting/role/messages.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/escape.h"

#define LINE_BYTES (PATH_MAX + 1024)
#define CLOSE_WAIT_MS 1000

/* A process has one supervisor. */
static char subject[PATH_MAX + 32];

/* The process forks while this thread runs, so it must take no lock of libc. */
static void *write_lines(void *arg)
{
    int queue = (int)(intptr_t)arg;
    char line[LINE_BYTES];
    ssize_t len;

    while ((len = recv(queue, line, sizeof line, 0)) > 0) {
        (void)!write(STDERR_FILENO, line, (size_t)len);
    }
    shutdown(queue, SHUT_RDWR);
    return NULL;
}

int messages_open(const char *kind, const char *name)
{
    pthread_t thread;
    int ends[2], rv;

    snprintf(subject, sizeof subject, "%s %s", kind, name);
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        return -errno;
    }
    if (ends[0] == STDERR_FILENO || ends[1] == STDERR_FILENO) {
        shutdown(ends[0], SHUT_RDWR); /* The process has no stderr. */
        return ends[1];
    }
    rv = pthread_create(&thread, NULL, write_lines, (void *)(intptr_t)ends[0]);
    if (rv != 0) {
        close(ends[0]);
        close(ends[1]);
        return -rv;
    }
    pthread_detach(thread);
    return ends[1];
}

void messages_print(int queue, const char *text)
{
    char line[LINE_BYTES];
    size_t len;

    snprintf(line, sizeof line, "marmot: %s: %s", subject, text);
    len = strlen(escape_text(line, sizeof line));
    line[len] = '\n';
    (void)send(queue, line, len + 1, MSG_DONTWAIT | MSG_NOSIGNAL);
}

void messages_close(int queue)
{
    struct pollfd finished = {.fd = queue, .events = POLLIN};

    shutdown(queue, SHUT_WR);
    (void)poll(&finished, 1, CLOSE_WAIT_MS);
    close(queue);
}
