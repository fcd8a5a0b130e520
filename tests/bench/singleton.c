#include "tests/bench/singleton.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "tests/bench/process.h"

#define START_MS 30000
#define STOP_MS 10000
/* A node checks once a second whether it is a standby. */
#define SETTLE_US 1500000

#define PROGRAM "echo \"$MARMOT_SINGLETON\" >\"$0\"; exec sleep 86400"

static pid_t start_supervisor(const struct cluster *c, int node)
{
    char marmot[CLUSTER_PATH_MAX], role[CLUSTER_PATH_MAX];
    char output[CLUSTER_PATH_MAX], log[CLUSTER_PATH_MAX];
    const char *argv[] = {marmot, "run", "-singleton", role,   "--",
                          "sh",   "-c",  PROGRAM,      output, NULL};
    struct command command = {.argv = argv, .log = log, .keep_fd = -1};

    snprintf(marmot, sizeof marmot, "%s/marmot", c->build);
    cluster_path(c, node, 0, "", role);
    cluster_path(c, node, 0, ".generation", output);
    cluster_path(c, node, 0, ".log", log);
    return process_start(&command);
}

static bool read_variable(struct singleton_hosts *s, const struct cluster *c)
{
    char path[CLUSTER_PATH_MAX];
    FILE *f = fopen(cluster_path(c, s->active, 0, ".generation", path), "re");
    bool found = f != NULL && fgets(s->variable, sizeof s->variable, f) != NULL;

    if (f != NULL) {
        fclose(f);
    }
    s->variable[strcspn(s->variable, "\n")] = '\0';
    return found;
}

int singleton_hosts_start(struct singleton_hosts *s, const struct cluster *c,
                          int active, const char **why)
{
    uint64_t end = clock_ms() + START_MS;

    s->active = active;
    s->pid[active] = start_supervisor(c, active);
    while (!read_variable(s, c)) {
        if (clock_ms() > end) {
            *why = "the singleton does not start, see d0.db.log";
            return -EIO;
        }
        sleep_us(5000);
    }
    for (int i = 0; i < c->nodes; i++) {
        if (i != active) {
            s->pid[i] = start_supervisor(c, i);
        }
    }
    sleep_us(SETTLE_US);
    return 0;
}

/* The standbys stop first, so that none takes over. */
void singleton_hosts_stop(struct singleton_hosts *s)
{
    for (int i = 1; i <= CLUSTER_NODES_MAX; i++) {
        (void)process_end(&s->pid[(s->active + i) % CLUSTER_NODES_MAX], SIGTERM,
                          STOP_MS);
    }
}
