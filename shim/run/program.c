/* Reads the state of another process from /proc, and its memory with
 * process_vm_readv(), or from /proc/TID/mem if that call is forbidden.
 *
 * Without CAP_SYS_PTRACE, even root can inspect only processes with its own
 * user and group. If an access fails with EACCES, the calling thread therefore
 * takes the file system ids of the process, repeats the access, and changes
 * back.
 *
 * The process can exit or reuse a descriptor at any time. A function that
 * returns true "only if" something is certain returns false when in doubt. */
#include "shim/run/program.h"

#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/linux_calls.h"
#include "base/path.h"

#define NAME_BYTES 64
/* The size of the cache that maps threads to processes. */
#define KNOWN 64

/* Without CAP_SYS_PTRACE, which containers lack, even root can inspect a
 * process only with that process's user and group. Call this after an access
 * has failed. If it returns true, repeat the access and call drop_owner().
 * A unit's filter may forbid the change, so it is made only if the ids differ.
 */
static bool become_owner(pid_t tid)
{
    char name[NAME_BYTES];
    struct stat st;

    if (errno != EACCES) {
        return false;
    }
    snprintf(name, sizeof name, "/proc/%d", tid);
    if (stat(name, &st) != 0 ||
        (st.st_uid == geteuid() && st.st_gid == getegid())) {
        return false;
    }
    (void)setfsgid(st.st_gid);
    (void)setfsuid(st.st_uid);
    return true;
}

/* These calls affect only the current thread, and do not set errno. */
static void drop_owner(void)
{
    (void)setfsuid(geteuid());
    (void)setfsgid(getegid());
}

static int open_entry(pid_t tid, const char *name, int flags)
{
    int fd = open(name, flags | O_CLOEXEC);

    if (fd < 0 && become_owner(tid)) {
        fd = open(name, flags | O_CLOEXEC);
        drop_owner();
    }
    return fd;
}

int program_open(pid_t tid, const char *entry, int flags)
{
    char name[NAME_BYTES];

    snprintf(name, sizeof name, "/proc/%d/%s", tid, entry);
    return open_entry(tid, name, flags);
}

bool program_is_hidden(pid_t tid)
{
    int fd = program_open(tid, "mem", O_RDONLY);

    close_if_open(fd);
    return fd < 0 && (errno == EACCES || errno == EPERM);
}

static FILE *open_text(pid_t tid, const char *name)
{
    FILE *f = fopen(name, "re");

    if (f == NULL && become_owner(tid)) {
        f = fopen(name, "re");
        drop_owner();
    }
    return f;
}

/* Returns the number after `key` in a file of /proc, or -1 if it is missing. */
static int64_t number_in(pid_t tid, const char *file, const char *key, int base)
{
    size_t len = strlen(key);
    int64_t number = -1;
    char line[256];
    FILE *f = open_text(tid, file);

    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        if (strncmp(line, key, len) == 0) {
            number = (int64_t)strtoull(line + len, NULL, base);
            break;
        }
    }
    if (f != NULL) {
        fclose(f);
    }
    return number;
}

static int64_t status_of(pid_t tid, const char *key, int base)
{
    char name[NAME_BYTES];

    snprintf(name, sizeof name, "/proc/%d/status", tid);
    return number_in(tid, name, key, base);
}

bool program_is_untraced(pid_t tid)
{
    return status_of(tid, "TracerPid:", 10) == 0;
}

uint64_t program_caught_signals(pid_t tid)
{
    int64_t mask = status_of(tid, "SigCgt:", 16);

    return mask == -1 ? 0 : (uint64_t)mask;
}

bool program_is_static(pid_t tid)
{
    Elf64_auxv_t vector[32] = {0};

    (void)file_read_and_close(program_open(tid, "auxv", O_RDONLY), vector,
                              sizeof vector);
    for (size_t i = 0; i < sizeof vector / sizeof *vector; i++) {
        if (vector[i].a_type == AT_BASE) {
            return vector[i].a_un.a_val == 0;
        }
    }
    return false;
}

/* A cached result is valid as long as the process still has that thread. */
pid_t program_of(pid_t tid)
{
    static _Thread_local struct {
        pid_t tid, pid;
    } known[KNOWN];
    unsigned i = (unsigned)tid % KNOWN;
    int64_t pid;

    if (known[i].tid == tid && syscall(SYS_tgkill, known[i].pid, tid, 0) == 0) {
        return known[i].pid;
    }
    pid = status_of(tid, "Tgid:", 10);
    known[i].tid = tid;
    known[i].pid = pid > 0 ? (pid_t)pid : 0;
    return known[i].pid;
}

bool program_read(pid_t tid, uint64_t at, void *to, size_t len)
{
    struct iovec here = {to, len}, there = {(void *)(uintptr_t)at, len};
    ssize_t n = process_vm_readv(tid, &here, 1, &there, 1, 0);
    int fd = n < 0 && errno == EPERM ? program_open(tid, "mem", O_RDONLY) : -1;

    if (fd >= 0) {
        n = pread(fd, to, len, (off_t)at);
        close(fd);
    }
    return n == (ssize_t)len;
}

/* Reads page by page, because the memory after the string may be unmapped. */
bool program_read_text(pid_t tid, uint64_t at, char *to, size_t size)
{
    const size_t page = 4096;
    size_t done = 0;

    while (done < size) {
        size_t piece = page - (size_t)((at + done) % page);
        piece = piece > size - done ? size - done : piece;
        if (!program_read(tid, at + done, to + done, piece)) {
            return false;
        }
        if (memchr(to + done, '\0', piece) != NULL) {
            return true;
        }
        done += piece;
    }
    return false;
}

static bool read_link(pid_t tid, const char *name, char to[PATH_MAX])
{
    if (!path_read_link(name, to) && become_owner(tid)) {
        (void)path_read_link(name, to);
        drop_owner();
    }
    return to[0] == '/';
}

/* The thread's directory `folder` as seen from its root, or NULL. */
static const char *directory_of(pid_t tid, int folder, char path[PATH_MAX])
{
    char name[NAME_BYTES], root[PATH_MAX];
    size_t len;

    snprintf(name, sizeof name, "/proc/%d/root", tid);
    if (!read_link(tid, name, root)) {
        return NULL;
    }
    if (folder == AT_FDCWD) {
        snprintf(name, sizeof name, "/proc/%d/cwd", tid);
    } else {
        snprintf(name, sizeof name, "/proc/%d/fd/%d", tid, folder);
    }
    len = root[1] == '\0' ? 0 : strlen(root);
    return read_link(tid, name, path) && path_is_within(path, root) ? path + len
                                                                    : NULL;
}

bool program_name(pid_t tid, int folder, const char *name, char *to,
                  size_t size)
{
    bool absolute = name[0] == '/';
    char path[PATH_MAX];
    const char *directory = absolute ? "" : directory_of(tid, folder, path);
    int n = directory == NULL
                ? -1
                : snprintf(to, size, "%s/%s", directory, name + absolute);

    return n > 0 && (size_t)n < size;
}

static void name_of(pid_t tid, const char *what, int fd, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, "/proc/%d/%s/%d", tid, what, fd);
}

bool program_path(pid_t tid, int fd, char path[PATH_MAX])
{
    char name[NAME_BYTES];

    name_of(tid, "fd", fd, name);
    return read_link(tid, name, path);
}

/* stat() would read the file's times. Linux 6.13 and later then give the next
 * write a new time, which costs an update of the file system's journal. */
bool program_file(pid_t tid, int fd, struct file_id *file)
{
    char name[NAME_BYTES];
    struct linux_statx st;
    int rv;

    name_of(tid, "fd", fd, name);
    rv = linux_statx(AT_FDCWD, name, 0, LINUX_STATX_INO, &st);
    if (rv != 0 && become_owner(tid)) {
        rv = linux_statx(AT_FDCWD, name, 0, LINUX_STATX_INO, &st);
        drop_owner();
    }
    if (rv == 0) {
        *file = (struct file_id){makedev(st.stx_dev_major, st.stx_dev_minor),
                                 st.stx_ino};
    }
    return rv == 0;
}

bool program_file_is_regular(pid_t tid, int fd)
{
    char name[NAME_BYTES];
    struct stat st;
    bool regular;
    int file;

    name_of(tid, "fd", fd, name);
    file = open_entry(tid, name, O_PATH);
    if (file < 0) {
        return false;
    }
    regular = fstat(file, &st) == 0 && S_ISREG(st.st_mode);
    close(file);
    return regular;
}

/* After its first thread has exited, /proc/PID shows neither the descriptors
 * nor the executable of a process that is still running. */
bool program_has_closed(pid_t pid, int fd, struct file_id file)
{
    struct file_id now;
    int executable;

    if (program_file(pid, fd, &now)) {
        return !file_id_equal(now, file);
    }
    if (errno != ENOENT) {
        return false;
    }
    executable = program_open(pid, "exe", O_PATH);
    close_if_open(executable);
    return executable >= 0 || (kill(pid, 0) != 0 && errno == ESRCH);
}

struct description {
    unsigned flags, mount;
    uint64_t inode;
};

/* One read of fdinfo, so that all three fields describe the same file. */
static bool describe(pid_t tid, int fd, struct description *d)
{
    char name[NAME_BYTES];
    FILE *f;
    int n;

    name_of(tid, "fdinfo", fd, name);
    f = open_text(tid, name);
    if (f == NULL) {
        return false;
    }
    n = fscanf(f, "pos: %*d flags: %o mnt_id: %u ino: %" SCNu64, &d->flags,
               &d->mount, &d->inode);
    fclose(f);
    return n == 3;
}

int program_reopen(pid_t tid, int fd)
{
    struct description theirs, ours;
    char name[NAME_BYTES];
    int copy;

    name_of(tid, "fd", fd, name);
    copy = open_entry(tid, name, O_RDWR);
    if (copy >= 0 &&
        !(describe(tid, fd, &theirs) && describe(getpid(), copy, &ours) &&
          (theirs.flags & O_ACCMODE) == O_RDWR && theirs.mount == ours.mount &&
          theirs.inode == ours.inode)) {
        close(copy);
        return -1;
    }
    return copy;
}

int64_t program_place(pid_t tid, int fd)
{
    char name[NAME_BYTES];

    name_of(tid, "fdinfo", fd, name);
    return number_in(tid, name, "pos:", 10);
}
