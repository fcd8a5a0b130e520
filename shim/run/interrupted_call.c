#include "shim/run/interrupted_call.h"

#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stddef.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <sys/user.h>
#include <ucontext.h>
#include <unistd.h>

#include "shim/run/program.h"

#define MEMORY_DEVICES 1 /* The major number of /dev/null and /dev/zero. */

/* ---- registers ----------------------------------------------------------- */

#if defined(__x86_64__) || defined(__aarch64__)
static bool read_registers(pid_t tid, struct user_regs_struct *r)
{
    struct iovec to = {r, sizeof *r};

    return ptrace(PTRACE_GETREGSET, tid, (long)NT_PRSTATUS, &to) == 0 &&
           to.iov_len == sizeof *r;
}
#endif

/* FRAME_RESULT and FRAME_ADDRESS are offsets from a handler's stack pointer. */
#if defined(__x86_64__)
#define SAVED(name) \
    (sizeof(void *) + offsetof(ucontext_t, uc_mcontext.gregs[name]))
enum {
    INSTRUCTION_BYTES = 2,
    FRAME_RESULT = SAVED(REG_RAX),
    FRAME_ADDRESS = SAVED(REG_RIP)
};

static bool read_call(pid_t tid, struct interrupted_call *out)
{
    struct user_regs_struct r = {0};
    bool done = read_registers(tid, &r);

    *out = (struct interrupted_call){.tid = tid,
                                     .number = (long)r.orig_rax,
                                     .args = {r.rdi, r.rsi, r.rdx},
                                     .stack = r.rsp,
                                     .address = r.rip - INSTRUCTION_BYTES,
                                     .input = r.orig_rax};
    return done;
}
#elif defined(__aarch64__)
#define SAVED(name) (sizeof(siginfo_t) + offsetof(ucontext_t, uc_mcontext.name))
enum {
    INSTRUCTION_BYTES = 4,
    FRAME_RESULT = SAVED(regs),
    FRAME_ADDRESS = SAVED(pc)
};

/* A tracer sees the registers as they were before the interrupted call. */
static bool read_call(pid_t tid, struct interrupted_call *out)
{
    struct user_regs_struct r = {0};
    bool done = read_registers(tid, &r);

    *out = (struct interrupted_call){.tid = tid,
                                     .number = (long)r.regs[8],
                                     .args = {r.regs[0], r.regs[1], r.regs[2]},
                                     .stack = r.sp,
                                     .address = r.pc,
                                     .input = r.regs[0]};
    return done;
}
#else /* The filter stops no call on other processors. */
enum { INSTRUCTION_BYTES, FRAME_RESULT, FRAME_ADDRESS };

static bool read_call(pid_t tid, struct interrupted_call *out)
{
    *out = (struct interrupted_call){.tid = tid};
    return false;
}
#endif

/* ---- calls that can be interrupted without the filter -------------------- */

/* Opening a FIFO or a device can wait for the other end. */
static bool open_may_wait(pid_t tid, int directory, const uint64_t args[2])
{
    char name[PATH_MAX], path[PATH_MAX];
    struct stat st;
    bool found;
    int root;

    if ((args[1] & O_NONBLOCK) != 0) {
        return false;
    }
    if (!program_read_text(tid, args[0], name, sizeof name) ||
        !program_name(tid, directory, name, path, sizeof path)) {
        return true;
    }
    root = program_open(tid, "root", O_PATH);
    if (root < 0) {
        return true;
    }
    found = fstatat(root, path + strspn(path, "/"), &st, 0) == 0;
    close(root);
    return found &&
           (S_ISFIFO(st.st_mode)
                ? (args[1] & O_RDWR) == 0
                : S_ISCHR(st.st_mode) && major(st.st_rdev) != MEMORY_DEVICES);
}

static bool fcntl_may_wait(const struct interrupted_call *c)
{
    int command = (int)c->args[1];
    struct flock l = {0};

    return (command == F_SETLKW || command == F_OFD_SETLKW) &&
           !(program_read(c->tid, c->args[2], &l, sizeof l) &&
             l.l_type == F_UNLCK);
}

/* The cases are the calls of shim/filter.c, except for the sleeps. */
static bool is_interruptible(const struct interrupted_call *c)
{
    switch (c->number) {
    case SYS_openat:
        return open_may_wait(c->tid, (int)c->args[0], c->args + 1);
    case SYS_fcntl:
        return fcntl_may_wait(c);
    case SYS_write:
    case SYS_writev:
    case SYS_pwrite64:
    case SYS_pwritev:
    case SYS_pwritev2:
        return !program_file_is_regular(c->tid, (int)c->args[0]);
#ifdef SYS_open
    case SYS_open:
        return open_may_wait(c->tid, AT_FDCWD, c->args);
    case SYS_unlink:
    case SYS_rmdir:
    case SYS_rename:
    case SYS_link:
#endif
    case SYS_unlinkat:
    case SYS_renameat:
    case SYS_renameat2:
    case SYS_linkat:
    case SYS_fsync:
    case SYS_fdatasync:
    case SYS_ftruncate:
    case SYS_rt_sigaction:
        return false;
    default:
        return true;
    }
}

/* ---- the restart --------------------------------------------------------- */

bool interrupted_call_find(pid_t tid, struct interrupted_call *out)
{
    return read_call(tid, out) && !is_interruptible(out);
}

static bool has_word(pid_t tid, uint64_t at, uint64_t expected)
{
    uint64_t word = 0;

    return program_read(tid, at, &word, sizeof word) && word == expected;
}

void interrupted_call_restart(const struct interrupted_call *call)
{
    struct interrupted_call handler;
    pid_t tid = call->tid;

    if (read_call(tid, &handler) && handler.stack != call->stack &&
        has_word(tid, handler.stack + FRAME_RESULT, (uint64_t)-EINTR) &&
        has_word(tid, handler.stack + FRAME_ADDRESS,
                 call->address + INSTRUCTION_BYTES)) {
        (void)ptrace(PTRACE_POKEDATA, tid, handler.stack + FRAME_RESULT,
                     call->input);
        (void)ptrace(PTRACE_POKEDATA, tid, handler.stack + FRAME_ADDRESS,
                     call->address);
    }
}
