#include "shim/run/late_claim.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/sidecar.h"
#include "shim/syscall/syscall_db_file.h"
#include "shim/syscall/unlocked.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/path.h"

#define RECENT 256u
#define LOCK_TRIES 20
#define LOCK_WAIT_US 500

/* The first transaction of an empty database uses a journal, also with a node.
 */
static bool is_claimed_with_content(const char *journal, char path[PATH_MAX])
{
    char *resolved;
    bool is;

    snprintf(path, PATH_MAX, "%.*s", (int)(strrchr(journal, '-') - journal),
             journal);
    resolved = path_resolve(path);
    is = resolved != NULL && managed_is_protected(resolved) &&
         unlocked_is_sqlite(resolved);
    if (is) {
        snprintf(path, PATH_MAX, "%s", resolved);
    }
    free(resolved);
    return is;
}

/* A journal that was allowed is not checked again in the same interval. */
bool late_claim_refuses_journal(const char *journal, char path[PATH_MAX])
{
    static _Atomic uint64_t allowed[RECENT];
    uint64_t hash = XXH3_64bits(journal, strlen(journal));
    uint64_t mark = hash + clock_ms() / LATE_CLAIM_INTERVAL_MS;

    if (allowed[hash % RECENT] == mark) {
        return false;
    }
    if (is_claimed_with_content(journal, path)) {
        return true;
    }
    allowed[hash % RECENT] = mark;
    return false;
}

/* Returns the descriptor, or -1 if a transaction has not ended in time. */
static int take_lock(const char *path)
{
    struct flock lock = {
        .l_type = F_RDLCK, .l_start = SYSCALL_SHM_LOCKS, .l_len = 1};
    char shm[PATH_MAX + 8];
    int fd = open(sidecar_path(shm, sizeof shm, path, SIDECAR_SHM),
                  O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);

    if (fd < 0) {
        return -1;
    }
    for (int i = 0; i < LOCK_TRIES; i++) {
        if (fcntl(fd, F_OFD_SETLK, &lock) == 0) {
            return fd;
        }
        usleep(LOCK_WAIT_US);
    }
    close(fd);
    return -1;
}

/* A node cannot open the database beside this lock, and then holds its own. */
void late_claim_update_lock(const char *path, int *lock)
{
    bool needed =
        managed_is_protected(path) && !unlocked_has_running_node(path);

    if (needed && *lock < 0) {
        *lock = take_lock(path);
    } else if (!needed && *lock >= 0) {
        close(*lock);
        *lock = -1;
    }
}
