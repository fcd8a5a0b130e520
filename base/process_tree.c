#include "base/process_tree.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file_io.h"

#define ANCESTORS_MAX 256
#define PARENT_KEY "\nPPid:"

pid_t process_parent(pid_t pid)
{
    char path[32], status[512];
    const char *line;

    snprintf(path, sizeof path, "/proc/%d/status", pid);
    (void)file_read_text(path, status, sizeof status);
    line = strstr(status, PARENT_KEY);
    return line != NULL ? atoi(line + strlen(PARENT_KEY)) : 0;
}

bool process_is_within(pid_t pid, const pid_t *roots, size_t count)
{
    for (int i = 0; i < ANCESTORS_MAX && pid > 0 && count > 0; i++) {
        for (size_t k = 0; k < count; k++) {
            if (roots[k] == pid) {
                return true;
            }
        }
        pid = process_parent(pid);
    }
    return false;
}

bool process_descends_from(pid_t pid, pid_t ancestor)
{
    return process_is_within(process_parent(pid), &ancestor, 1);
}

struct process_list process_list_open(pid_t ancestor, int *error)
{
    struct process_list l = {.ancestor = ancestor};
    char self[16] = "";

    if (readlink("/proc/self", self, sizeof self - 1) > 0 &&
        atoi(self) == getpid()) {
        l.proc = listing_open("/proc", error);
    } else if (error != NULL) {
        *error = -ESRCH;
    }
    return l;
}

bool process_list_next(struct process_list *l)
{
    while (listing_next(&l->proc)) {
        l->pid = atoi(l->proc.name);
        if (l->pid > 0 &&
            (l->ancestor == 0 || process_descends_from(l->pid, l->ancestor))) {
            return true;
        }
    }
    return false;
}

void process_list_close(struct process_list *l)
{
    listing_close(&l->proc);
}
