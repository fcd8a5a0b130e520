#include "tests/bench/peer.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "tests/bench/process.h"

#define WAIT_MS 60000

int peer_start(struct peer *p, const struct options *o, const char *folder,
               int databases, bool same_promises)
{
    char numbers[2 + PEER_PORTS][16], ready[300];
    const char *argv[5 + PEER_PORTS] = {"scripts/bench-postgres", folder};
    struct command command = {
        .argv = argv,
        .env = {"SAME_PROMISES", same_promises ? "1" : ""},
        .keep_fd = -1};
    uint64_t end = clock_ms() + WAIT_MS;

    if (free_ports(p->port, PEER_PORTS) != 0) {
        return -EIO;
    }
    for (int i = 0; i < 2 + PEER_PORTS; i++) {
        snprintf(numbers[i], sizeof numbers[i], "%d",
                 i == 0   ? databases
                 : i == 1 ? o->rows
                          : (int)p->port[i - 2]);
        argv[2 + i] = numbers[i];
    }
    snprintf(ready, sizeof ready, "%s/ready", folder);
    p->pid = process_start(&command);
    while (access(ready, F_OK) != 0) {
        if (p->pid < 0 || waitpid(p->pid, NULL, WNOHANG) != 0) {
            p->pid = 0;
        }
        if (p->pid == 0 || clock_ms() > end) {
            return -EIO;
        }
        sleep_us(10000);
    }
    return 0;
}

void peer_stop(struct peer *p)
{
    (void)process_end(&p->pid, SIGTERM, WAIT_MS);
}
