#include "vfs/client/guest_sidecars.h"

#include <limits.h>
#include <string.h>
#include <sys/stat.h>

#include "base/sidecar.h"

static uint64_t inode_of(const char *marker, const char *suffix)
{
    size_t len = strlen(marker) - strlen(SIDECAR_SOCKET);
    char path[PATH_MAX + 8];
    struct stat st;

    if (len + strlen(suffix) >= sizeof path) {
        return 0;
    }
    memcpy(mempcpy(path, marker, len), suffix, strlen(suffix) + 1);
    return stat(path, &st) == 0 ? st.st_ino : 0;
}

struct guest_sidecars guest_sidecars_find(const char *marker)
{
    return (struct guest_sidecars){inode_of(marker, SIDECAR_WAL),
                                   inode_of(marker, SIDECAR_SHM)};
}

bool guest_sidecars_moved(const struct guest_sidecars *open, const char *marker)
{
    return (open->wal != 0 && open->wal != inode_of(marker, SIDECAR_WAL)) ||
           (open->shm != 0 && open->shm != inode_of(marker, SIDECAR_SHM));
}

bool guest_sidecars_split(const struct guest_sidecars *open, const char *marker)
{
    return open->wal != 0 && open->wal == inode_of(marker, SIDECAR_WAL) &&
           guest_sidecars_moved(open, marker);
}
