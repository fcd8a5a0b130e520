/* Makes one pread() of the process, or one allocation of SQLite, fail. Header
 * only; include it in one file of a test. */
#ifndef TESTS_UNIT_FAILING_CALLS_H
#define TESTS_UNIT_FAILING_CALLS_H

#include <errno.h>
#include <sqlite3.h>
#include <stdbool.h>
#include <sys/syscall.h>
#include <unistd.h>

/* The call that takes its counter to 0 fails. */
static unsigned reads_until_failure, allocations_until_failure;
static sqlite3_mem_methods real_memory;

static bool fails_now(unsigned *countdown, int error)
{
    if (*countdown == 0 || --*countdown > 0) {
        return false;
    }
    errno = error;
    return true;
}

ssize_t failing_pread(int fd, void *out, size_t len, off_t at) __asm__("pread");
ssize_t failing_pread(int fd, void *out, size_t len, off_t at)
{
    return fails_now(&reads_until_failure, EIO)
               ? -1
               : syscall(SYS_pread64, fd, out, len, at);
}

static ssize_t failing_read(int fd, void *out, size_t len)
{
    return fails_now(&reads_until_failure, EIO) ? -1 : read(fd, out, len);
}

static void *failing_malloc(int size)
{
    return fails_now(&allocations_until_failure, ENOMEM)
               ? NULL
               : real_memory.xMalloc(size);
}

/* Call this before the first use of SQLite. */
static void failing_calls_install(void)
{
    sqlite3_mem_methods memory;
    sqlite3_vfs *vfs;

    sqlite3_config(SQLITE_CONFIG_GETMALLOC, &real_memory);
    memory = real_memory;
    memory.xMalloc = failing_malloc;
    sqlite3_config(SQLITE_CONFIG_MALLOC, &memory);
    vfs = sqlite3_vfs_find("unix");
    vfs->xSetSystemCall(vfs, "read", (sqlite3_syscall_ptr)failing_read);
    vfs->xSetSystemCall(vfs, "pread", (sqlite3_syscall_ptr)failing_pread);
    vfs->xSetSystemCall(vfs, "pread64", (sqlite3_syscall_ptr)failing_pread);
}

#endif
