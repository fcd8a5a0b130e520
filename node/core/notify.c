#include "node/core/notify.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/service_manager.h"

static void notify_manager(const char *state)
{
    (void)service_manager_notify(getenv("NOTIFY_SOCKET"), state);
}

void notify_ready(void)
{
    static bool sent;

    if (!sent) {
        sent = true;
        service_manager_ready(getenv("NOTIFY_SOCKET"));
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
