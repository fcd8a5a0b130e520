#include "vfs/file/wal_owner.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/log.h"
#include "base/saved_file.h"
#include "base/sidecar.h"

#define ATTRIBUTE "user.marmot-owner"
#define IDENTITY_BYTES 16

struct record {
    uint8_t wal[IDENTITY_BYTES], database[IDENTITY_BYTES];
};

/* Inode numbers are reused, and device numbers can change at a reboot. */
static int identify(const char *path, uint8_t out[IDENTITY_BYTES])
{
    struct statx st;

    if (statx(AT_FDCWD, path, 0, STATX_INO | STATX_BTIME, &st) != 0) {
        return -errno;
    }
    put_le64(out, st.stx_ino);
    put_le64(out + 8, (st.stx_mask & STATX_BTIME) == 0
                          ? 0
                          : (uint64_t)st.stx_btime.tv_sec * 1000000000u +
                                st.stx_btime.tv_nsec);
    return 0;
}

static int describe(const char *database, const char *wal, struct record *out)
{
    int rv = identify(database, out->database);

    return rv != 0 ? rv : identify(wal, out->wal);
}

void wal_owner_record(const char *database)
{
    char wal[PATH_MAX + 8];
    struct record now;

    sidecar_path(wal, sizeof wal, database, SIDECAR_WAL);
    if (describe(database, wal, &now) == 0) {
        (void)setxattr(wal, ATTRIBUTE, &now, sizeof now, 0);
    }
}

static int save(const char *wal)
{
    char saved[PATH_MAX];
    struct stat st;
    int rv;

    if (stat(wal, &st) == 0 && st.st_size == 0) {
        return unlink(wal) == 0 ? 0 : -errno;
    }
    rv = saved_file_make(wal, wal, SAVED_REPLACED, SAVED_BY_RENAME, saved);
    if (rv == 0) {
        log_warn("kept_aside",
                 "path=%s why=\"this -wal belongs to the file that was at the "
                 "database's path before, so it is not applied. If you kept "
                 "that file, rename this one to FILE-wal\"",
                 saved);
    }
    return rv;
}

int wal_owner_separate(const char *database)
{
    char wal[PATH_MAX + 8], shm[PATH_MAX + 8];
    struct record was, now = {0};
    int rv;

    sidecar_path(wal, sizeof wal, database, SIDECAR_WAL);
    if (getxattr(wal, ATTRIBUTE, &was, sizeof was) != (ssize_t)sizeof was) {
        return 0;
    }
    rv = describe(database, wal, &now);
    if (rv != 0 || memcmp(was.wal, now.wal, IDENTITY_BYTES) != 0 ||
        memcmp(was.database, now.database, IDENTITY_BYTES) == 0) {
        return rv == -ENOENT ? 0 : rv;
    }
    (void)unlink(sidecar_path(shm, sizeof shm, database, SIDECAR_SHM));
    return save(wal);
}
