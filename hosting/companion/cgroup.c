#include "hosting/companion/cgroup.h"

#include <fts.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/listing.h"
#include "base/process_facts.h"

#define ROOT "/sys/fs/cgroup"
/* A process can fork between the listing and its signal. */
#define PASSES 2

/* Returns the latest time at which the process can have started, or 0. */
static uint64_t start_us(pid_t pid)
{
    uint64_t tick_us = 1000000u / (uint64_t)sysconf(_SC_CLK_TCK);
    struct process_stat p;

    return process_stat_get(pid, &p) ? p.started_us + tick_us : 0;
}

/* A new command is in systemd's session for a moment. Pausing it then could
 * block systemd. */
static void signal_process(pid_t pid, pid_t spared, uint64_t before_us)
{
    pid_t session = getsid(pid), leader = session > 1 ? session : pid;

    if (leader == spared) {
        kill(pid, SIGCONT);
    } else if (start_us(leader) < before_us) {
        kill(pid, SIGKILL);
    } else if (session > 1) {
        kill(pid, SIGSTOP);
    }
}

static void signal_listed(const char *path, pid_t spared, uint64_t before_us)
{
    for_each_line (l, path) {
        pid_t pid = (pid_t)strtol(l.text, NULL, 10);

        if (pid > 1) {
            signal_process(pid, spared, before_us);
        }
    }
}

static void signal_tree(const char *cgroup, pid_t spared, uint64_t before_us)
{
    char root[PATH_MAX];
    FTS *tree;

    /* The root has every process of the host. */
    if (strlen(cgroup) <= 1) {
        return;
    }
    snprintf(root, sizeof root, ROOT "%s", cgroup);
    tree = fts_open((char *[]){root, NULL},
                    FTS_PHYSICAL | FTS_NOCHDIR | FTS_NOSTAT, NULL);
    if (tree == NULL) {
        return;
    }
    for (const FTSENT *entry; (entry = fts_read(tree)) != NULL;) {
        if (strcmp(entry->fts_name, "cgroup.procs") == 0) {
            signal_listed(entry->fts_path, spared, before_us);
        }
    }
    fts_close(tree);
}

bool cgroup_is_supported(void)
{
    return access(ROOT "/cgroup.procs", F_OK) == 0;
}

void cgroup_signal(const char *cgroup, pid_t spared, uint64_t before_us)
{
    for (int i = 0; i < PASSES; i++) {
        signal_tree(cgroup, spared, before_us);
    }
}
