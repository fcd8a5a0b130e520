#include "node/leftovers.h"

#include <dirent.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/process_facts.h"
#include "vfs/file/lock_keeper.h"

#define ANCESTORS_MAX 256

static bool is_spared(const struct leftovers *l, pid_t pid)
{
    bool spared = l->n_spared > LEFTOVERS_SPARED_MAX;

    for (size_t i = 0; !spared && i < l->n_spared; i++) {
        spared = l->spared[i] == pid;
    }
    return spared;
}

/* The node can start its keeper at any time, and does not stay its parent. */
static bool is_keeper(pid_t pid)
{
    struct process_facts facts;

    return process_facts_get(pid, &facts) &&
           strcmp(facts.name, LOCK_KEEPER_NAME) == 0;
}

static bool is_leftover(const struct leftovers *l, pid_t pid)
{
    for (int i = 0; i < ANCESTORS_MAX && pid > 1 && !is_spared(l, pid); i++) {
        pid = process_stat_parent(pid);
        if (pid == getpid()) {
            return true;
        }
    }
    return false;
}

/* The ids in the /proc of another namespace would name the wrong processes. */
static DIR *open_processes(void)
{
    char self[16] = "";

    return readlink("/proc/self", self, sizeof self - 1) > 0 &&
                   strtol(self, NULL, 10) == getpid()
               ? opendir("/proc")
               : NULL;
}

/* At the end, this closes `processes` and returns 0. */
static pid_t next_leftover(const struct leftovers *l, DIR *processes)
{
    const struct dirent *entry;

    if (processes == NULL) {
        return 0;
    }
    while ((entry = readdir(processes)) != NULL) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);

        if (is_leftover(l, pid) && !is_keeper(pid)) {
            return pid;
        }
    }
    closedir(processes);
    return 0;
}

void leftovers_init(struct leftovers *l)
{
    static const struct leftovers none = {0};
    DIR *processes = open_processes();
    pid_t pid;

    l->n_spared = 0;
    while ((pid = next_leftover(&none, processes)) != 0) {
        if (l->n_spared < LEFTOVERS_SPARED_MAX) {
            l->spared[l->n_spared] = pid;
        }
        l->n_spared++;
    }
}

unsigned leftovers_signal(const struct leftovers *l, int number)
{
    DIR *processes = open_processes();
    unsigned count = 0;
    pid_t pid;

    while ((pid = next_leftover(l, processes)) != 0) {
        count += kill(pid, number) == 0;
    }
    return count;
}
