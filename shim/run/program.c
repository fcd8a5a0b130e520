#include "shim/run/program.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define NAME_BYTES 64
/* Threads whose process is remembered. */
#define KNOWN 64
#define ANCESTORS_MAX 256

/* The number after `key` in a file of /proc; -1: it is not there. */
static int64_t number_in(const char *file, const char *key)
{
    size_t len = strlen(key);
    int64_t number = -1;
    char line[256];
    FILE *f = fopen(file, "re");

    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        if (strncmp(line, key, len) == 0) {
            (void)sscanf(line + len, "%" SCNd64, &number);
            break;
        }
    }
    if (f != NULL) {
        fclose(f);
    }
    return number;
}

/* What is remembered is right as long as the process has such a thread. */
pid_t program_of(pid_t tid)
{
    static _Thread_local struct {
        pid_t tid, pid;
    } known[KNOWN];
    char name[NAME_BYTES];
    unsigned i = (unsigned)tid % KNOWN;
    int64_t pid;

    if (known[i].tid == tid && syscall(SYS_tgkill, known[i].pid, tid, 0) == 0) {
        return known[i].pid;
    }
    snprintf(name, sizeof name, "/proc/%d/status", tid);
    pid = number_in(name, "Tgid:");
    known[i].tid = tid;
    known[i].pid = pid > 0 ? (pid_t)pid : 0;
    return known[i].pid;
}

bool program_descends_from(pid_t pid, pid_t ancestor)
{
    char name[NAME_BYTES];

    for (int i = 0; i < ANCESTORS_MAX && pid > 1; i++) {
        snprintf(name, sizeof name, "/proc/%d/status", pid);
        pid = (pid_t)number_in(name, "PPid:");
        if (pid == ancestor) {
            return true;
        }
    }
    return false;
}

bool program_read(pid_t tid, uint64_t at, void *to, size_t len)
{
    struct iovec here = {to, len}, there = {(void *)(uintptr_t)at, len};

    return process_vm_readv(tid, &here, 1, &there, 1, 0) == (ssize_t)len;
}

/* Page by page: what follows the text may not be there. */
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

static bool read_link(const char *name, char to[PATH_MAX])
{
    ssize_t len = readlink(name, to, PATH_MAX - 1);

    to[len < 0 ? 0 : len] = '\0';
    return to[0] == '/';
}

/* The thread's directory `folder` as seen from its root, or NULL. */
static const char *directory_of(pid_t tid, int folder, char path[PATH_MAX])
{
    char name[NAME_BYTES], root[PATH_MAX];
    size_t len;

    snprintf(name, sizeof name, "/proc/%d/root", tid);
    if (!read_link(name, root)) {
        return NULL;
    }
    if (folder == AT_FDCWD) {
        snprintf(name, sizeof name, "/proc/%d/cwd", tid);
    } else {
        snprintf(name, sizeof name, "/proc/%d/fd/%d", tid, folder);
    }
    len = root[1] == '\0' ? 0 : strlen(root);
    return read_link(name, path) && strncmp(path, root, len) == 0 &&
                   (path[len] == '/' || path[len] == '\0')
               ? path + len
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

bool program_stat(pid_t tid, int fd, struct stat *st)
{
    char name[NAME_BYTES];

    name_of(tid, "fd", fd, name);
    return stat(name, st) == 0;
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
    f = fopen(name, "re");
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
    copy = open(name, O_RDWR | O_CLOEXEC);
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
    return number_in(name, "pos:");
}
