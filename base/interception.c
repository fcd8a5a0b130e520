#include "base/interception.h"

#include <errno.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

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

enum interception interception_probe(void)
{
    static enum interception known;

    if (known == 0) {
        known = prctl(PR_GET_SECCOMP) > 0 ? ask_in_child() : ask_kernel();
    }
    return known;
}
