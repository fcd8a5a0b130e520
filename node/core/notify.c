#include "node/core/notify.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/limits.h"

/* The name is a path, or "@name" outside the file system. */
static void notify_manager(const char *state)
{
    const char *name = getenv("NOTIFY_SOCKET");
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t len = name == NULL ? 0 : strlen(name);
    int fd;

    if (len == 0 || len >= sizeof to.sun_path ||
        (*name != '/' && *name != '@')) {
        return;
    }
    memcpy(to.sun_path, name, len);
    if (*name == '@') {
        to.sun_path[0] = '\0';
    }
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return;
    }
    (void)!sendto(fd, state, strlen(state), MSG_NOSIGNAL | MSG_DONTWAIT,
                  (const struct sockaddr *)&to,
                  (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len));
    close(fd);
}

void notify_ready(void)
{
    static bool sent;

    if (!sent) {
        sent = true;
        notify_manager("READY=1");
    }
}

void notify_status(const char *line)
{
    static char sent[TEXT_MAX];
    char state[sizeof sent];

    /* A line break would begin another assignment. */
    snprintf(state, sizeof state, "STATUS=%.*s", (int)strcspn(line, "\n"),
             line);
    if (strcmp(state, sent) != 0) {
        memcpy(sent, state, sizeof sent);
        notify_manager(state);
    }
}

void notify_init(void)
{
    const char *fd = getenv(NOTIFY_INIT_VARIABLE);

    if (fd != NULL) {
        (void)!write((int)strtol(fd, NULL, 10), "", 1);
    }
}

void notify_stopping(void)
{
    notify_manager("STOPPING=1");
}
