#include "base/interception.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file_io.h"

#define OTHER_BUILD "use a build that calls SQLite through a shared glibc"
#define NEEDS_KERNEL                                                     \
    "Such a program needs Linux 5.19 or newer, and does not work under " \
    "gVisor"

static enum interception known;
static bool is_denied; /* The kernel has the filter, but forbids ptrace. */

/* The kernel checks the flags before it tries to read the filter. */
static enum interception ask_kernel(void)
{
    (void)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, INTERCEPTION_FLAGS,
                  NULL);
    if (errno == EINVAL || errno == ENOSYS) {
        return INTERCEPTION_MISSING;
    }
    return errno == EFAULT ? INTERCEPTION_AVAILABLE : INTERCEPTION_UNKNOWN;
}

/* The filter of a systemd unit may kill a process that calls seccomp(). */
static enum interception ask_in_child(void)
{
    enum interception result = INTERCEPTION_UNKNOWN;
    enum interception *shared =
        mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE,
             MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pid_t child;

    if (shared == MAP_FAILED) {
        return result;
    }
    *shared = result;
    child = fork();
    if (child == 0) {
        prctl(PR_SET_DUMPABLE, 0);
        *shared = ask_kernel();
        _exit(0);
    }
    while (child > 0 && waitpid(child, NULL, 0) < 0 && errno == EINTR) {
    }
    result = *shared;
    munmap(shared, sizeof *shared);
    return result;
}

/* The supervisor can use either way (shim/run/program.c). */
static bool refuses_memory_of(pid_t child)
{
    char path[32], byte;
    struct iovec both = {&byte, 1};
    int fd;

    snprintf(path, sizeof path, "/proc/%d/mem", (int)child);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    close_if_open(fd);
    return fd < 0 && errno == EACCES &&
           process_vm_readv(child, &both, 1, &both, 1, 0) < 0 && errno == EPERM;
}

/* Signals may be forbidden too, so the child exits when its pipe closes. */
static bool forbids_ptrace(void)
{
    int ends[2];
    pid_t child;
    bool forbids;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return false;
    }
    child = fork();
    if (child == 0) {
        close(ends[1]);
        _exit(read(ends[0], &(char){0}, 1) != 0);
    }
    forbids = child > 0 && refuses_memory_of(child);
    close(ends[0]);
    close(ends[1]);
    while (child > 0 && waitpid(child, NULL, 0) < 0 && errno == EINTR) {
    }
    return forbids;
}

enum interception interception_probe(void)
{
    if (known == 0) {
        known = prctl(PR_GET_SECCOMP) > 0 ? ask_in_child() : ask_kernel();
        is_denied = known == INTERCEPTION_AVAILABLE && forbids_ptrace();
        known = is_denied ? INTERCEPTION_MISSING : known;
    }
    return known;
}

static bool yama_forbids_ptrace(void)
{
    char scope[2];

    return file_read_text("/proc/sys/kernel/yama/ptrace_scope", scope,
                          sizeof scope) > 0 &&
           scope[0] >= '2';
}

/* Within a program, the library has made no probe. */
const char *interception_remedy(void)
{
    if (known != 0 && !is_denied) {
        return NEEDS_KERNEL ". Upgrade the kernel, or " OTHER_BUILD;
    }
    if (yama_forbids_ptrace()) {
        return "Such a program needs ptrace, which kernel.yama.ptrace_scope "
               "forbids. Set that to 1, or at 2 give the service "
               "AmbientCapabilities=CAP_SYS_PTRACE, or " OTHER_BUILD;
    }
    return is_denied ? "Such a program needs ptrace, which AppArmor or SELinux "
                       "forbids here, as with Podman's NoNewPrivileges=. Allow "
                       "ptrace, or " OTHER_BUILD
                     : NEEDS_KERNEL
               " or without ptrace. To see the cause, run "
               "marmot doctor with that program";
}
