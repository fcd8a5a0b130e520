#include "shim/syscall/unlocked.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/sidecar.h"
#include "vfs/client/guest_db.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"

static bool has_content(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && st.st_size > 0;
}

bool unlocked_has_pages(const struct stat *st)
{
    return S_ISREG(st->st_mode) && st->st_size > 0 &&
           st->st_size % UNLOCKED_PAGE_BYTES_MIN == 0;
}

bool unlocked_is_sqlite(const char *path)
{
    uint8_t header[DB_HEADER_BYTES];
    struct stat st;

    return lstat(path, &st) == 0 && unlocked_has_pages(&st) &&
           file_read_start(path, O_NOFOLLOW, header, sizeof header) ==
               sizeof header &&
           db_header_is_plain(header);
}

/* A node's stream socket answers EPROTOTYPE, and the node notices nothing. */
static bool is_unbound_socket(const char *marker)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    int file = open(marker, O_PATH | O_CLOEXEC), fd;
    bool unbound = false;
    struct stat st;

    if (file < 0) {
        return false;
    }
    snprintf(to.sun_path, sizeof to.sun_path, "/proc/self/fd/%d", file);
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd >= 0) {
        unbound = fstat(file, &st) == 0 && S_ISSOCK(st.st_mode) &&
                  connect(fd, (struct sockaddr *)&to, sizeof to) != 0 &&
                  errno == ECONNREFUSED;
        close(fd);
    }
    close(file);
    return unbound;
}

bool unlocked_has_node(const char *path)
{
    char marker[PATH_MAX + 16];

    sidecar_path(marker, sizeof marker, path, SIDECAR_SOCKET);
    return guest_path_managed(marker) &&
           !(managed_lacks_own_mark(path) > 0 && is_unbound_socket(marker));
}

bool unlocked_has_running_node(const char *path)
{
    char marker[PATH_MAX + 16], buffer[PATH_MAX];
    const char *target;

    sidecar_path(marker, sizeof marker, path, SIDECAR_SOCKET);
    target = marker_socket(marker, buffer);
    return guest_path_managed(target) && !is_unbound_socket(target);
}

bool unlocked_is_hosted(const char *path)
{
    return unlocked_has_node(path) && has_content(path);
}

/* A copy may use a buffer of one page, but it appends and has no journal. */
bool unlocked_is_commit(int fd, const char *path, bool positional)
{
    char journal[PATH_MAX + 16];
    struct stat st;

    if (fstat(fd, &st) == 0 && st.st_nlink == 0) {
        return false;
    }
    sidecar_path(journal, sizeof journal, path, SIDECAR_JOURNAL);
    return (positional || has_content(path) || access(journal, F_OK) == 0) &&
           managed_confirm_absence(path) != 0;
}
