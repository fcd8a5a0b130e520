#include "vfs/file/wal_owner.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/log.h"
#include "base/saved_file.h"
#include "base/sidecar.h"
#include "vfs/shared/wal_format.h"

#define ATTRIBUTE "user.marmot-owner"
#define IDENTITY_BYTES 16

struct record {
    uint8_t wal[IDENTITY_BYTES], database[IDENTITY_BYTES];
};

/* Identifies a file by inode number and birth time, because inode numbers are
 * reused. The device number is omitted, because it can change at a reboot. */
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

static bool read_record(const char *wal, struct record *out)
{
    return getxattr(wal, ATTRIBUTE, out, sizeof *out) == (ssize_t)sizeof *out;
}

static bool has_other_owner(const struct record *was, const struct record *now)
{
    return memcmp(was->wal, now->wal, IDENTITY_BYTES) == 0 &&
           memcmp(was->database, now->database, IDENTITY_BYTES) != 0;
}

int wal_owner_record(const char *database, uint64_t inode)
{
    char wal[PATH_MAX + 8];
    struct record was, now = {0};

    sidecar_path(wal, sizeof wal, database, SIDECAR_WAL);
    if (describe(database, wal, &now) != 0) {
        return 0;
    }
    if (get_le64(now.database) != inode ||
        (read_record(wal, &was) && has_other_owner(&was, &now))) {
        return ERR_BUSY;
    }
    (void)setxattr(wal, ATTRIBUTE, &now, sizeof now, 0);
    return 0;
}

int wal_owner_save(const char *wal)
{
    char saved[PATH_MAX];
    struct stat st;
    int rv;

    if (stat(wal, &st) == 0 && st.st_size <= (off_t)WAL_HEADER_BYTES) {
        return unlink(wal) == 0 ? 0 : -errno;
    }
    rv = saved_file_make(wal, wal, SAVED_REPLACED, SAVED_BY_RENAME, saved);
    if (rv == 0) {
        log_warn("kept_aside",
                 "path=%s why=\"this -wal belongs to another file than the one "
                 "at the database's path, so it is not applied. If you have "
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
    if (!read_record(wal, &was)) {
        return 0;
    }
    rv = describe(database, wal, &now);
    if (rv != 0 || !has_other_owner(&was, &now)) {
        return rv == -ENOENT ? 0 : rv;
    }
    (void)unlink(sidecar_path(shm, sizeof shm, database, SIDECAR_SHM));
    return wal_owner_save(wal);
}

int wal_owner_save_foreign(const char *database)
{
    uint8_t identity[IDENTITY_BYTES] = {0};
    char wal[PATH_MAX + 8];
    struct record was;
    int rv = identify(sidecar_path(wal, sizeof wal, database, SIDECAR_WAL),
                      identity);

    if (rv != 0) {
        return rv == -ENOENT ? 0 : rv;
    }
    if (read_record(wal, &was)) {
        return memcmp(was.wal, identity, IDENTITY_BYTES) == 0
                   ? 0
                   : wal_owner_save(wal);
    }
    return errno == ENOTSUP || errno == ENOENT ? 0 : wal_owner_save(wal);
}
