#include "hosting/companion/cgroup.h"

#include <fts.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* A process can fork between the listing and its signal. */
#define PASSES 3
/* In /proc/PID/stat, this many spaces lie between the name and the start. */
#define SPACES_BEFORE_START 20

/* Returns the latest time at which the process can have started, or 0. */
static uint64_t start_us(pid_t pid)
{
    uint64_t tick_us = 1000000u / (uint64_t)sysconf(_SC_CLK_TCK);
    char path[32], text[1024] = "";
    const char *at;
    FILE *file;

    snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    file = fopen(path, "re");
    if (file == NULL) {
        return 0;
    }
    (void)!fread(text, 1, sizeof text - 1, file);
    fclose(file);
    at = strrchr(text, ')');
    for (int i = 0; at != NULL && i < SPACES_BEFORE_START; i++) {
        at = strchr(at + 1, ' ');
    }
    return at != NULL ? (strtoull(at, NULL, 10) + 1) * tick_us : 0;
}

static bool kill_listed(const char *path, pid_t spared, uint64_t since_us)
{
    FILE *file = fopen(path, "re");
    char line[32];

    if (file == NULL) {
        return false;
    }
    while (fgets(line, sizeof line, file) != NULL) {
        pid_t pid = (pid_t)strtol(line, NULL, 10), session = getsid(pid);
        /* A new command is in systemd's session for a moment. */
        pid_t leader = session > 1 ? session : pid;

        if (pid > 1 && leader != spared && start_us(leader) < since_us) {
            kill(pid, SIGKILL);
        }
    }
    fclose(file);
    return true;
}

static bool kill_tree(char *root, pid_t spared, uint64_t since_us)
{
    FTS *tree = fts_open((char *[]){root, NULL},
                         FTS_PHYSICAL | FTS_NOCHDIR | FTS_NOSTAT, NULL);
    bool listed = false;

    if (tree == NULL) {
        return false;
    }
    for (const FTSENT *entry; (entry = fts_read(tree)) != NULL;) {
        if (strcmp(entry->fts_name, "cgroup.procs") == 0) {
            listed |= kill_listed(entry->fts_path, spared, since_us);
        }
    }
    fts_close(tree);
    return listed;
}

bool cgroup_kill(const char *cgroup, pid_t spared, uint64_t spared_since_us)
{
    char root[PATH_MAX];
    int passes = 0;

    snprintf(root, sizeof root, "/sys/fs/cgroup%s", cgroup);
    while (cgroup[0] != '\0' && passes < PASSES &&
           kill_tree(root, spared, spared_since_us)) {
        passes++;
    }
    return passes > 0;
}
