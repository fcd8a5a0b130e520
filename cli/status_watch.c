#include "cli/status_watch.h"

#include <poll.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "cli/internal.h"

#define CLEAR_SCREEN "\033[H\033[J"
#define INTERVAL_MS 1000
#define USAGE_STATUS 2

/* If the node hangs, the screen shows this time and no outdated status. */
static void print_time(bool is_first)
{
    char text[16];
    struct tm local;

    strftime(text, sizeof text, "%T",
             localtime_r(&(time_t){time(NULL)}, &local));
    if (isatty(STDOUT_FILENO)) {
        dprintf(STDOUT_FILENO, CLEAR_SCREEN); /* stdout would escape it. */
    } else if (!is_first) {
        putchar('\n');
    }
    printf("==== %s ====\n", text);
    fflush(stdout);
}

int status_watch(const struct call *c, int (*show)(const struct call *c))
{
    for (bool is_first = true;; is_first = false) {
        if (!c->json) {
            print_time(is_first);
        }
        if (show(c) == USAGE_STATUS) {
            return USAGE_STATUS;
        }
        /* The wait ends early if the reader of a pipe has gone. */
        if (fflush(stdout) != 0 || ferror(stdout) ||
            poll(&(struct pollfd){.fd = STDOUT_FILENO}, 1, INTERVAL_MS) > 0) {
            return 0;
        }
    }
}
