/* System calls that glibc 2.28 or musl 1.2 do not wrap. The client libraries
 * run with both. Each function returns 0, or -1 with errno. */
#ifndef BASE_LINUX_CALLS_H
#define BASE_LINUX_CALLS_H

#include <dirent.h>
#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef RENAME_NOREPLACE
#define RENAME_NOREPLACE (1 << 0)
#define RENAME_EXCHANGE (1 << 1)
#endif

#ifndef TEMP_FAILURE_RETRY
#define TEMP_FAILURE_RETRY(call)                   \
    __extension__({                                \
        long result_;                              \
        do {                                       \
            result_ = (long)(call);                \
        } while (result_ == -1 && errno == EINTR); \
        result_;                                   \
    })
#endif

enum {
    LINUX_STATX_INO = 0x100,
    LINUX_STATX_BTIME = 0x800,
    LINUX_STATX_MNT_ID = 0x1000,
    LINUX_STATX_ATTR_MOUNT_ROOT = 0x2000
};

/* The fields of statx(2) that Marmot reads. */
struct linux_statx {
    uint64_t unused_0, stx_attributes;
    uint16_t unused_16[6], stx_mode, unused_30;
    uint64_t stx_ino, stx_size, unused_48, stx_attributes_mask, unused_64[2];
    int64_t stx_btime_sec;
    uint32_t stx_btime_nsec, unused_92[5];
    int64_t stx_mtime_sec;
    uint32_t stx_mtime_nsec, unused_124[3], stx_dev_major, stx_dev_minor;
    uint64_t stx_mnt_id, unused_152[13];
};
_Static_assert(sizeof(struct linux_statx) == 256, "the kernel's size");

static inline int linux_statx(int directory, const char *path, int flags,
                              unsigned mask, struct linux_statx *out)
{
    return (int)syscall(SYS_statx, directory, path, flags, mask, out);
}

/* Linux before 5.9 lacks the call, so the descriptors are listed there. */
static inline int linux_close_range(unsigned first, unsigned last)
{
    DIR *list;

    if (syscall(SYS_close_range, first, last, 0) == 0) {
        return 0;
    }
    list = opendir("/proc/self/fd");
    if (list == NULL) {
        return -1;
    }
    for (const struct dirent *e; (e = readdir(list)) != NULL;) {
        long fd = e->d_name[0] == '.' ? -1 : strtol(e->d_name, NULL, 10);

        if (fd >= first && fd <= last && fd != dirfd(list)) {
            (void)syscall(SYS_close, fd);
        }
    }
    return closedir(list);
}

#endif
