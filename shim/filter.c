/* Builds and installs the seccomp filter, a BPF program. To *stop* a call is to
 * suspend it until the supervisor answers (SECCOMP_RET_USER_NOTIF).
 *
 * A filter sees the registers of a call, but neither paths nor the files behind
 * descriptors. The descriptor's number therefore tells what kind of file it is.
 * A *band* is the last quarter of the numbers below a limit, and has four
 * *regions*, in this order:
 *
 *   MAIN   database files; locks, writes, syncs and truncations are stopped
 *   SHM    -shm files; locks are stopped
 *   WAL    -wal files; writes, syncs and truncations are stopped
 *   LIFE   descriptors that show the node that a session is alive
 *
 * The preloaded library marks the calls that it has already decided, with
 * OPEN_UNSUPERVISED or NAMES_OWN_CALL, so that the filter can let them pass. */
#include "shim/filter.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/interception.h"
#include "base/unsupervised.h"

#if defined(__x86_64__)
#define ARCH AUDIT_ARCH_X86_64
#elif defined(__aarch64__)
#define ARCH AUDIT_ARCH_AARCH64
#else
#define ARCH 0
#endif

/* Newer processors have only the "at" forms. */
#ifdef SYS_open
#define OLD_OPEN SYS_open
#define OLD_UNLINK SYS_unlink
#define OLD_RMDIR SYS_rmdir
#define OLD_RENAME SYS_rename
#define OLD_LINK SYS_link
#else
#define OLD_OPEN SYS_openat
#define OLD_UNLINK SYS_unlinkat
#define OLD_RMDIR SYS_unlinkat
#define OLD_RENAME SYS_renameat
#define OLD_LINK SYS_linkat
#endif

#define DESCRIPTORS_MIN 64
#define LOW_NUMBERS_MAX 8192

/* The kernel makes a process's table as large as its highest number. */
static void divide(int first[REGIONS + 1], rlim_t limit, int max)
{
    int end = limit > (rlim_t)max ? max : (int)limit;
    int size = end / 4;

    first[REGION_MAIN] = end - size;
    first[REGION_SHM] = end - size * 3 / 4;
    first[REGION_WAL] = end - size / 2;
    first[REGION_LIFE] = end - size / 8;
    first[REGIONS] = end;
}

bool filter_regions(struct regions *r)
{
    int *high = r->first[BAND_HIGH], *low = r->first[BAND_LOW];
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 ||
        limit.rlim_cur < DESCRIPTORS_MIN) {
        return false;
    }
    divide(high, limit.rlim_max, NUMBERS_MAX);
    divide(low, limit.rlim_cur, LOW_NUMBERS_MAX);
    if (low[REGIONS] > high[0]) {
        divide(high, limit.rlim_cur, NUMBERS_MAX);
        divide(low, limit.rlim_cur, NUMBERS_MAX);
    }
    return true;
}

/* ---- the filter ---------------------------------------------------------- */

/* The filter's instructions, in order, because jumps can only go forward. Calls
 * that the first instructions do not name cost nothing, because the kernel
 * detects that they always pass. */
enum {
    GET_ARCH,
    IS_ARCH,
    GET_CALL,
    IS_OPENAT,
    IS_OPEN,
    IS_FCNTL,
    IS_PWRITE,
    IS_WRITE,
    IS_WRITEV,
    IS_PWRITEV,
    IS_PWRITEV2,
    IS_FSYNC,
    IS_FDATASYNC,
    IS_FTRUNCATE,
    IS_SLEEP,
    IS_CLOCK_SLEEP,
    IS_SIGACTION,
    IS_UNLINKAT,
    IS_RENAMEAT2,
    IS_UNLINK,
    IS_RMDIR,
    IS_RENAME,
    IS_RENAMEAT,
    IS_LINK,
    IS_LINKAT,
    ACTION_NEW,
    ACTION_IS_QUERY,
    SLEEP_REST,
    SLEEP_HAS_NO_REST,
    REST_SAVE,
    REST_REQUEST,
    REST_DISTANCE,
    REST_SHIFT,
    REST_IS_FAR,
    GO_CALLER,
    GO_OFFSET,
    GO_IS_SYSCALL,
    CLOCK_REST,
    CLOCK_HAS_NO_REST,
    GET_CALLER,
    CALLER_IS_STATIC,
    NAME_MARK,
    NAME_IS_OWN,
    OPENAT_FLAGS,
    OPENAT_GO,
    OPEN_FLAGS,
    OPEN_LIBC,
    OPEN_ALWAYS,
    OPEN_WRITES,
    OPEN_ADDS,
    LOCK_COMMAND,
    LOCK_SETS,
    LOCK_WAITS,
    LOCK_OFD,
    LOCK_OFD_WAITS,
    LOCK_FILE,
    LOCK_HIGH_END,
    LOCK_HIGH,
    LOCK_LOW_END,
    LOCK_LOW,
    LOCK_OTHER,
    LOCK_OTHER_PASSES,
    LOCK_MARK,
    LOCK_IS_OWN,
    WRITE_FILE,
    WRITE_ANY,
    HIGH_LIFE,
    HIGH_WAL,
    HIGH_SHM,
    HIGH_MAIN,
    LOW_LIFE,
    LOW_WAL,
    LOW_SHM,
    STOP,
    PASS,
    INSTRUCTIONS
};

#define GET(here, field)                        \
    [here] = BPF_STMT(BPF_LD | BPF_W | BPF_ABS, \
                      (unsigned)offsetof(struct seccomp_data, field))
#define GET_HIGH(here, field)                   \
    [here] = BPF_STMT(BPF_LD | BPF_W | BPF_ABS, \
                      (unsigned)offsetof(struct seccomp_data, field) + 4)
#define IF(here, how, value, yes, no)                             \
    [here] = BPF_JUMP(BPF_JMP | (how) | BPF_K, (unsigned)(value), \
                      (unsigned char)((yes) - (here)-1),          \
                      (unsigned char)((no) - (here)-1))
#define RETURN(here, action) [here] = BPF_STMT(BPF_RET | BPF_K, (action))

static int install(struct sock_fprog program)
{
    int fd;

    /* A privileged process does not need no_new_privs. Try without it first, so
     * that set-user-id programs keep working. */
    fd = (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, INTERCEPTION_FLAGS,
                      &program);
    if (fd < 0 && errno == EACCES &&
        prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0) {
        fd = (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                          INTERCEPTION_FLAGS, &program);
    }
    return fd < 0 ? -errno : fd;
}

#define FRAME_BYTES 512
#define GO_ALIGNMENT 32
#define GO_SYSCALL_OFFSET 14

/* A filter cannot read memory, so it recognizes a sleep that may be a busy
 * handler's by its registers. The call comes
 * from below 4 GiB, where no shared libc is, and has one of these forms:
 *
 * - clock_nanosleep() without a remainder, as in a static glibc.
 * - nanosleep() with a remainder in a separate allocation, as in recent
 *   versions of modernc.org/libc. A C program has both times in one stack
 *   frame. Its call must pass, because a signal that interrupts a stopped call
 *   leaves the remainder unset.
 * - nanosleep() without a remainder from Go's Syscall6 on x86-64, as in earlier
 *   versions. Go's scheduler makes the same call thousands of times a second,
 *   from another offset in another function. */
static void add_sleep_rules(struct sock_filter code[INSTRUCTIONS])
{
    const struct sock_filter rules[] = {
        GET(SLEEP_REST, args[1]),
        IF(SLEEP_HAS_NO_REST, BPF_JEQ, 0, GO_CALLER, REST_SAVE),
        [REST_SAVE] = BPF_STMT(BPF_MISC | BPF_TAX, 0),
        GET(REST_REQUEST, args[0]),
        [REST_DISTANCE] = BPF_STMT(BPF_ALU | BPF_SUB | BPF_X, 0),
        [REST_SHIFT] = BPF_STMT(BPF_ALU | BPF_ADD | BPF_K, FRAME_BYTES),
        IF(REST_IS_FAR, BPF_JGT, 2 * FRAME_BYTES, GET_CALLER, PASS),
        GET(GO_CALLER, instruction_pointer),
        [GO_OFFSET] = BPF_STMT(BPF_ALU | BPF_AND | BPF_K, GO_ALIGNMENT - 1),
        IF(GO_IS_SYSCALL, BPF_JEQ, GO_SYSCALL_OFFSET, GET_CALLER, PASS),
        GET(CLOCK_REST, args[3]),
        IF(CLOCK_HAS_NO_REST, BPF_JEQ, 0, GET_CALLER, PASS),
        GET_HIGH(GET_CALLER, instruction_pointer),
        IF(CALLER_IS_STATIC, BPF_JEQ, 0, STOP, PASS),
    };

    for (int i = SLEEP_REST; i <= CALLER_IS_STATIC; i++) {
        code[i] = rules[i];
    }
}

/* Calls that need no decision go to `noted`, which is PASS or STOP. */
static void add_file_rules(struct sock_filter code[INSTRUCTIONS], int noted)
{
    const struct sock_filter rules[] = {
        GET(NAME_MARK, args[5]),
        IF(NAME_IS_OWN, BPF_JEQ, NAMES_OWN_CALL, noted, STOP),

        GET(OPENAT_FLAGS, args[2]),
        [OPENAT_GO] = BPF_STMT(BPF_JMP | BPF_JA, OPEN_LIBC - OPENAT_GO - 1),
        GET(OPEN_FLAGS, args[1]),
        IF(OPEN_LIBC, BPF_JSET, OPEN_UNSUPERVISED, noted, OPEN_ALWAYS),
        IF(OPEN_ALWAYS, BPF_JSET, O_RDWR | O_EXCL, STOP, OPEN_WRITES),
        IF(OPEN_WRITES, BPF_JSET, O_WRONLY, OPEN_ADDS, PASS),
        IF(OPEN_ADDS, BPF_JSET, O_APPEND, noted, STOP),
    };

    for (int i = OPENAT_FLAGS; i <= OPEN_ADDS; i++) {
        code[i] = rules[i];
    }
    code[NAME_MARK] = rules[NAME_MARK];
    code[NAME_IS_OWN] = rules[NAME_IS_OWN];
}

int filter_install(const struct regions *r, bool all_locks, bool all_files)
{
    const int *high = r->first[BAND_HIGH], *low = r->first[BAND_LOW];
    struct sock_filter code[INSTRUCTIONS] = {
        GET(GET_ARCH, arch),
        IF(IS_ARCH, BPF_JEQ, ARCH, GET_CALL, PASS),
        GET(GET_CALL, nr),
        IF(IS_OPENAT, BPF_JEQ, SYS_openat, OPENAT_FLAGS, IS_OPEN),
        IF(IS_OPEN, BPF_JEQ, OLD_OPEN, OPEN_FLAGS, IS_FCNTL),
        IF(IS_FCNTL, BPF_JEQ, SYS_fcntl, LOCK_COMMAND, IS_PWRITE),
        IF(IS_PWRITE, BPF_JEQ, SYS_pwrite64, WRITE_FILE, IS_WRITE),
        IF(IS_WRITE, BPF_JEQ, SYS_write, WRITE_FILE, IS_WRITEV),
        IF(IS_WRITEV, BPF_JEQ, SYS_writev, WRITE_FILE, IS_PWRITEV),
        IF(IS_PWRITEV, BPF_JEQ, SYS_pwritev, WRITE_FILE, IS_PWRITEV2),
        IF(IS_PWRITEV2, BPF_JEQ, SYS_pwritev2, WRITE_FILE, IS_FSYNC),
        IF(IS_FSYNC, BPF_JEQ, SYS_fsync, WRITE_FILE, IS_FDATASYNC),
        IF(IS_FDATASYNC, BPF_JEQ, SYS_fdatasync, WRITE_FILE, IS_FTRUNCATE),
        IF(IS_FTRUNCATE, BPF_JEQ, SYS_ftruncate, WRITE_FILE, IS_SLEEP),
        IF(IS_SLEEP, BPF_JEQ, SYS_nanosleep, SLEEP_REST, IS_CLOCK_SLEEP),
        IF(IS_CLOCK_SLEEP, BPF_JEQ, SYS_clock_nanosleep, CLOCK_REST,
           IS_SIGACTION),
        IF(IS_SIGACTION, BPF_JEQ, SYS_rt_sigaction, ACTION_NEW, IS_UNLINKAT),
        IF(IS_UNLINKAT, BPF_JEQ, SYS_unlinkat, NAME_MARK, IS_RENAMEAT2),
        IF(IS_RENAMEAT2, BPF_JEQ, SYS_renameat2, NAME_MARK, IS_UNLINK),
        IF(IS_UNLINK, BPF_JEQ, OLD_UNLINK, NAME_MARK, IS_RMDIR),
        IF(IS_RMDIR, BPF_JEQ, OLD_RMDIR, NAME_MARK, IS_RENAME),
        IF(IS_RENAME, BPF_JEQ, OLD_RENAME, NAME_MARK, IS_RENAMEAT),
        IF(IS_RENAMEAT, BPF_JEQ, SYS_renameat, NAME_MARK, IS_LINK),
        IF(IS_LINK, BPF_JEQ, OLD_LINK, NAME_MARK, IS_LINKAT),
        IF(IS_LINKAT, BPF_JEQ, SYS_linkat, NAME_MARK, PASS),

        GET(ACTION_NEW, args[1]),
        IF(ACTION_IS_QUERY, BPF_JEQ, 0, PASS, GET_CALLER),

        GET(LOCK_COMMAND, args[1]),
        IF(LOCK_SETS, BPF_JEQ, F_SETLK, LOCK_FILE, LOCK_WAITS),
        IF(LOCK_WAITS, BPF_JEQ, F_SETLKW, LOCK_FILE, LOCK_OFD),
        IF(LOCK_OFD, BPF_JEQ, F_OFD_SETLK, LOCK_FILE, LOCK_OFD_WAITS),
        IF(LOCK_OFD_WAITS, BPF_JEQ, F_OFD_SETLKW, LOCK_FILE, PASS),
        GET(LOCK_FILE, args[0]),
        IF(LOCK_HIGH_END, BPF_JGE, high[REGION_WAL], LOCK_OTHER, LOCK_HIGH),
        IF(LOCK_HIGH, BPF_JGE, high[REGION_MAIN], STOP, LOCK_LOW_END),
        IF(LOCK_LOW_END, BPF_JGE, low[REGION_WAL], LOCK_OTHER, LOCK_LOW),
        IF(LOCK_LOW, BPF_JGE, low[REGION_MAIN], STOP, LOCK_OTHER),
        [LOCK_OTHER] = BPF_STMT(BPF_LD | BPF_IMM, all_locks),
        IF(LOCK_OTHER_PASSES, BPF_JEQ, 0, PASS, LOCK_MARK),
        GET(LOCK_MARK, args[5]),
        IF(LOCK_IS_OWN, BPF_JEQ, NAMES_OWN_CALL, PASS, STOP),

        GET(WRITE_FILE, args[0]),
        IF(WRITE_ANY, BPF_JGE, low[REGION_MAIN], HIGH_LIFE, PASS),
        IF(HIGH_LIFE, BPF_JGE, high[REGION_LIFE], PASS, HIGH_WAL),
        IF(HIGH_WAL, BPF_JGE, high[REGION_WAL], STOP, HIGH_SHM),
        IF(HIGH_SHM, BPF_JGE, high[REGION_SHM], PASS, HIGH_MAIN),
        IF(HIGH_MAIN, BPF_JGE, high[REGION_MAIN], STOP, LOW_LIFE),
        IF(LOW_LIFE, BPF_JGE, low[REGION_LIFE], PASS, LOW_WAL),
        IF(LOW_WAL, BPF_JGE, low[REGION_WAL], STOP, LOW_SHM),
        IF(LOW_SHM, BPF_JGE, low[REGION_SHM], PASS, STOP),

        RETURN(STOP, SECCOMP_RET_USER_NOTIF),
        RETURN(PASS, SECCOMP_RET_ALLOW),
    };

    add_file_rules(code, all_files ? STOP : PASS);
    add_sleep_rules(code);
    return install((struct sock_fprog){.len = INSTRUCTIONS, .filter = code});
}
