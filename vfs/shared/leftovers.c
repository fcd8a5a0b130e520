#include "vfs/shared/leftovers.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/listing.h"
#include "base/match.h"
#include "base/own_mark.h"
#include "base/saved_file.h"
#include "base/sidecar.h"
#include "vfs/shared/marker.h"

#define PAGE_BYTES_MIN 512

size_t leftovers_sidecar_length(const char *name)
{
    static const char *const suffixes[] = {SIDECAR_WAL, SIDECAR_SHM,
                                           SIDECAR_SOCKET, SIDECAR_SLOT};

    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        if (ends_with(name, suffixes[i])) {
            return strlen(suffixes[i]);
        }
    }
    return 0;
}

/* Removes the suffix of a -wal, -shm or -journal. Returns false without one. */
static bool cut_sqlite_suffix(char *path)
{
    char *suffix = strrchr(path, '-');

    if (suffix == NULL ||
        (strcmp(suffix, SIDECAR_WAL) != 0 && strcmp(suffix, SIDECAR_SHM) != 0 &&
         strcmp(suffix, SIDECAR_JOURNAL) != 0)) {
        return false;
    }
    *suffix = '\0';
    return true;
}

/* The file is not opened, because closing it could drop this process's locks.
 */
enum saved_copy leftovers_classify_copy(const char *path)
{
    char copy[PATH_MAX], database[PATH_MAX];
    bool is_log;
    struct stat st;

    snprintf(copy, sizeof copy, "%s", path);
    is_log = cut_sqlite_suffix(copy);
    snprintf(database, sizeof database, "%.*s", (int)saved_file_origin(copy),
             copy);
    if (database[0] == '\0' || lstat(path, &st) != 0) {
        return SAVED_COPY_NO;
    }
    is_log = cut_sqlite_suffix(database) || is_log;
    if (own_mark_get(copy) == OWN_MARK_PRESENT || marker_is_beside(database)) {
        return SAVED_COPY_YES;
    }
    return S_ISREG(st.st_mode) && (is_log || (st.st_size > 0 &&
                                              st.st_size % PAGE_BYTES_MIN == 0))
               ? SAVED_COPY_PROBABLY
               : SAVED_COPY_NO;
}

/* Any file can end in -wal, so a sidecar counts only beside its socket. */
static bool is_leftover(const char *directory, const char *name)
{
    size_t suffix = leftovers_sidecar_length(name);
    char path[PATH_MAX + NAME_MAX + 1];

    snprintf(path, sizeof path, "%s/%s", directory, name);
    if (leftovers_classify_copy(path) != SAVED_COPY_NO) {
        return true;
    }
    path[strlen(path) - suffix] = '\0';
    return suffix > 0 && marker_is_beside(path);
}

static bool move_to_parent(int fd, const char *directory, const char *name)
{
    char to[PATH_MAX + NAME_MAX + 16];

    snprintf(to, sizeof to, "%s.%s", directory, name);
    for (unsigned i = 2; access(to, F_OK) == 0; i++) {
        snprintf(to, sizeof to, "%s.%u.%s", directory, i, name);
    }
    return renameat(fd, name, AT_FDCWD, to) == 0;
}

bool leftovers_clear(const char *directory)
{
    int error = 0;

    for_each_entry (e, directory, &error) {
        if (!is_leftover(directory, e.name)) {
            return false;
        }
    }
    if (error != 0) {
        return false;
    }
    for_each_entry (e, directory, &error) {
        bool is_cleared =
            saved_file_matches(e.name)
                ? move_to_parent(e.fd, directory, e.name)
                : leftovers_sidecar_length(e.name) > 0 &&
                      (unlinkat(e.fd, e.name, 0) == 0 || errno == ENOENT);

        if (!is_cleared) {
            return false;
        }
    }
    return error == 0;
}
