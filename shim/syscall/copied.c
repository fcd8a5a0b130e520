/* cp and tar set a file's mode before they close it. install closes the file
 * with mode 600 and sets the mode afterwards. So each copy is examined again
 * when the program closes its next copy, or exits. */
#include "shim/syscall/copied.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "shim/syscall/delivered.h"
#include "shim/syscall/files.h"
#include "shim/syscall/unlocked.h"
#include "vfs/client/guest_private.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/uploads.h"

#define DESCRIPTORS_MAX (1 << 16)

static atomic_bool created[DESCRIPTORS_MAX];
static char *_Atomic latest;

/* Takes `path`, which may be NULL. */
static void replace_latest(char *path)
{
    char *previous = atomic_exchange(&latest, path);

    if (previous != NULL && managed_lacks_own_mark(previous) != 0) {
        guest_private_share(previous);
        guest_private_admit_node(previous);
    }
    free(previous);
}

__attribute__((destructor)) static void finish_latest(void)
{
    replace_latest(NULL);
}

/* A signal handler may close a file on a small stack. */
__attribute__((noinline)) static void share(int fd)
{
    char path[PATH_MAX];

    if (files_path(fd, path) && managed_confirm_absence(path) > 0 &&
        unlocked_is_sqlite(path) && !uploads_include(path)) {
        guest_private_share(path);
        delivered_record(path, DELIVERY_COPY);
        replace_latest(strdup(path));
    }
}

void copied_opened(int fd, int flags)
{
    if ((unsigned)fd < DESCRIPTORS_MAX) {
        created[fd] = (flags & O_CREAT) != 0 &&
                      (flags & (O_WRONLY | O_TRUNC | O_EXCL)) != 0;
    }
}

void copied_closing(int fd)
{
    struct stat st;
    int error = errno;

    if ((unsigned)fd >= DESCRIPTORS_MAX || !created[fd]) {
        return;
    }
    created[fd] = false;
    if (fstat(fd, &st) == 0 && unlocked_has_pages(&st)) {
        share(fd);
    }
    errno = error;
}
