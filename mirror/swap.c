/* A program may restore its directory by moving every entry into a
 * subdirectory, and then moving in the entries of a backup. Both sets include
 * MIRROR_STATE. If the mirror recreated its state or any file in between, the
 * program's renames would fail and leave it without its data. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/linux_calls.h"
#include "mirror/state.h"

/* After this time, the directory counts as replaced. */
#define SWAP_MS 30000

/* Returns true if the open state is now at `path`, elsewhere in the tree. */
static bool find_moved_state(const struct tree *t, char path[PATH_MAX])
{
    char link[32], root[PATH_MAX];
    size_t len;

    snprintf(link, sizeof link, "/proc/self/fd/%d", t->state_fd);
    if (realpath(link, path) == NULL || realpath(t->path, root) == NULL) {
        return false;
    }
    len = strlen(root);
    return strncmp(path, root, len) == 0 && path[len] == '/' &&
           strcmp(path + len + 1, MIRROR_STATE) != 0;
}

bool swap_is_unfinished(struct mirror *m)
{
    char moved[PATH_MAX];

    if (m->request.phase != MIRROR_RUNNING ||
        !find_moved_state(&m->tree, moved)) {
        return false;
    }
    if (faccessat(m->tree.fd, MIRROR_STATE, F_OK, 0) != 0) {
        return m->now_ms - m->intact_ms < SWAP_MS;
    }
    /* The backup's index would make the mirror undo the restore. */
    (void)syscall(SYS_renameat2, AT_FDCWD, moved, m->tree.fd, MIRROR_STATE,
                  RENAME_EXCHANGE);
    m->watcher.needs_scan = true;
    return false;
}
