#include "shim/syscall/unlocked.h"

#include <limits.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/sidecar.h"
#include "vfs/client/guest_db.h"
#include "vfs/shared/managed.h"

static bool has_content(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && st.st_size > 0;
}

bool unlocked_is_hosted(const char *path)
{
    char marker[PATH_MAX + 16];

    sidecar_path(marker, sizeof marker, path, SIDECAR_SOCKET);
    return guest_path_managed(marker) && has_content(path);
}

/* A copy may use a buffer of one page, but it appends and has no journal. */
bool unlocked_is_commit(const char *path, bool positional)
{
    char journal[PATH_MAX + 16];

    sidecar_path(journal, sizeof journal, path, SIDECAR_JOURNAL);
    return (positional || has_content(path) || access(journal, F_OK) == 0) &&
           managed_confirm_absence(path) != 0;
}
