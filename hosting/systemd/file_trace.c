/* A child process, the *tracer*, starts the program under ptrace. All threads
 * and children of the program stop before and after each system call. The
 * tracer reads the call from /proc, which works alike on all architectures and
 * on Linux 4.18. When the tracer exits, the kernel kills them.
 *
 * The tracer knows the calls that Go and the C library use to open a file or to
 * look it up. It is no sandbox: the program is trusted, but its input is not.
 */
#include "hosting/systemd/file_trace.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/out_of_memory.h"
#include "hosting/systemd/system.h"

#define OPTIONS                                                         \
    (PTRACE_O_TRACESYSGOOD | PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK | \
     PTRACE_O_TRACEVFORK | PTRACE_O_TRACEEXEC | PTRACE_O_EXITKILL)
#define SYSCALL_STOP (SIGTRAP | 0x80)

/* The tracer shares this with its parent. */
struct tracer {
    struct file_trace trace;
    const char *const *argv;
};

/* Returns the number of bytes, which a 0 follows, or -1 with errno. */
static ssize_t read_proc(pid_t thread, const char *name, off_t at, char *out,
                         size_t size)
{
    char path[64];
    ssize_t len;
    int fd;

    snprintf(path, sizeof path, "/proc/%d/%s", (int)thread, name);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return -1;
    }
    len = pread(fd, out, size - 1, at);
    out[len > 0 ? len : 0] = '\0';
    close(fd);
    return len;
}

/* Reads the path at `address`, which is relative to the descriptor `directory`.
 * The result is "" for a call about the descriptor itself. */
static bool read_path(pid_t thread, int directory, off_t address,
                      char out[PATH_MAX])
{
    char name[PATH_MAX], link[64];
    ssize_t len = 0;

    if (read_proc(thread, "mem", address, name, sizeof name) < 0) {
        return false;
    }
    if (name[0] != '/' && name[0] != '\0') {
        snprintf(link, sizeof link,
                 directory == AT_FDCWD ? "/proc/%d/cwd" : "/proc/%d/fd/%d",
                 (int)thread, directory);
        len = readlink(link, out, PATH_MAX - 1);
        if (len < 0) {
            return false;
        }
        out[len++] = '/';
    }
    if ((size_t)len + strlen(name) >= PATH_MAX) {
        errno = ENAMETOOLONG;
        return false;
    }
    memcpy(out + len, name, strlen(name) + 1);
    return true;
}

/* A thread can be killed while it is stopped, as when its process exits. */
static bool fail_unless_gone(struct file_trace *t, pid_t thread)
{
    int error = errno;
    siginfo_t ignored;

    if (ptrace(PTRACE_GETSIGINFO, thread, 0L, &ignored) == 0) {
        t->error = error;
    }
    return t->error == 0;
}

/* Returns true if the stopped thread may continue. A file that the program
 * creates is no input. */
static bool examine_call(struct file_trace *t, pid_t thread)
{
    unsigned long long directory, address, flags;
    char text[256], path[PATH_MAX];
    long number;

    if (read_proc(thread, "syscall", 0, text, sizeof text) < 0) {
        return fail_unless_gone(t, thread);
    }
    if (sscanf(text, "%ld %llx %llx %llx", &number, &directory, &address,
               &flags) != 4 ||
        (number == SYS_openat
             ? (flags & O_CREAT) != 0
             : number != SYS_newfstatat && number != SYS_statx) ||
        address == 0) {
        return true;
    }
    if (!read_path(thread, (int)directory, (off_t)address, path)) {
        return fail_unless_gone(t, thread);
    }
    if (path[0] == '\0' ||
        t->allows(t->arg, path,
                  number == SYS_openat ? FILE_OPENED : FILE_LOOKED_UP)) {
        return true;
    }
    memcpy(t->refused, path, strlen(path) + 1);
    return false;
}

/* Returns true if the program exits with status 0. */
static bool follow(struct file_trace *t, pid_t program)
{
    pid_t thread;
    int status;

    while ((thread = waitpid(-1, &status, __WALL)) > 0) {
        long signal_number = WSTOPSIG(status);

        if (!WIFSTOPPED(status)) {
            if (thread == program) {
                return status == 0;
            }
            continue;
        }
        if (signal_number == SYSCALL_STOP && !examine_call(t, thread)) {
            return false;
        }
        if (signal_number == SYSCALL_STOP || status >> 16 != 0) {
            signal_number = 0; /* The tracing has caused this stop. */
        }
        (void)ptrace(PTRACE_SYSCALL, thread, 0L, signal_number);
    }
    return false;
}

/* The program starts only after the tracer has sent a byte. */
static bool run_tracer(void *arg)
{
    struct tracer *t = arg;
    int ends[2];
    pid_t program = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    char byte;

    if (program == 0) {
        close(ends[1]);
        if (read(ends[0], &byte, 1) == 1) {
            system_execute(t->argv);
        }
        _exit(EXIT_FAILURE);
    }
    if (program < 0 || ptrace(PTRACE_SEIZE, program, 0L, (long)OPTIONS) != 0 ||
        ptrace(PTRACE_INTERRUPT, program, 0L, 0L) != 0 ||
        write(ends[1], "", 1) != 1) {
        t->trace.error = errno;
        return false;
    }
    return follow(&t->trace, program);
}

char *file_trace_ask(struct file_trace *t, const char *const argv[])
{
    struct tracer *shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE,
                                 MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    char *text;

    if (shared == MAP_FAILED) {
        out_of_memory(sizeof *shared);
    }
    *shared = (struct tracer){{.allows = t->allows, .arg = t->arg}, argv};
    text = system_ask_function(run_tracer, shared);
    *t = shared->trace;
    munmap(shared, sizeof *shared);
    return text;
}
