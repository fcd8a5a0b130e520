#include "shim/run/s6_overlay.h"

#include <elf.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/user.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file_io.h"
#include "shim/run/notices.h"
#include "shim/run/program.h"

#define PACKAGE "/package/admin/s6-overlay"
/* The shutdown creates "haltcode" here before it kills all processes. */
#define RESULTS "/run/s6-linux-init-container-results/"
/* The kernel keeps this many characters of a program's name. */
#define NAME_CHARS 15

bool s6_overlay_prepare(void)
{
    if (getpid() != 1 || access(PACKAGE, F_OK) != 0) {
        return false;
    }
    (void)unlink(RESULTS "haltcode");
    return true;
}

/* Takes `fd`, which may be -1. Returns `text`, with the file's first line. */
static const char *read_line(int fd, char text[NAME_CHARS + 1])
{
    ssize_t len = file_read_and_close(fd, text, NAME_CHARS);

    text[len < 0 ? 0 : len] = '\0';
    text[strcspn(text, "\n")] = '\0';
    return text;
}

static bool is_named(pid_t pid, const char *name)
{
    char text[NAME_CHARS + 1];

    return strncmp(read_line(program_open(pid, "comm", O_RDONLY), text), name,
                   NAME_CHARS) == 0;
}

bool s6_overlay_is_starting(pid_t program)
{
    return !is_named(program, "s6-svscan");
}

static void check_run_directory(void)
{
    char text[256];
    struct stat run;

    if (geteuid() != 0 && stat("/run", &run) == 0 && run.st_uid != geteuid()) {
        snprintf(text, sizeof text,
                 "warning: s6-overlay needs a set-user-id program to give /run "
                 "to user %1$u, and that has no privileges under Marmot. Start "
                 "the container as root, or give it the tmpfs "
                 "/run:exec,mode=755,uid=%1$u",
                 (unsigned)geteuid());
        notices_print(text);
    }
}

bool s6_overlay_checks_pid(pid_t program)
{
    if (is_named(program, "s6-overlay-suexec")) {
        check_run_directory();
        return true;
    }
    return is_named(program, "s6-linux-init");
}

#if defined(__x86_64__) || defined(__aarch64__)
#if defined(__x86_64__)
#define CALL_NUMBER orig_rax
#define CALL_RESULT rax
#else
#define CALL_NUMBER regs[8]
#define CALL_RESULT regs[0]
#endif

/* A change at the entry of getpid(), which has no argument, does no harm. */
void s6_overlay_answer_call(pid_t program)
{
    struct user_regs_struct r = {0};
    struct iovec all = {&r, sizeof r};

    if (ptrace(PTRACE_GETREGSET, program, (long)NT_PRSTATUS, &all) == 0 &&
        all.iov_len == sizeof r && r.CALL_NUMBER == SYS_getpid &&
        r.CALL_RESULT == (unsigned)program) {
        r.CALL_RESULT = 1;
        (void)ptrace(PTRACE_SETREGSET, program, (long)NT_PRSTATUS, &all);
    }
}
#else /* The release has no programs for other processors. */
void s6_overlay_answer_call(pid_t program)
{
    (void)program;
}
#endif

int s6_overlay_status(int status)
{
    char text[NAME_CHARS + 1];

    if (!WIFSIGNALED(status) || WTERMSIG(status) != SIGKILL ||
        access(RESULTS "haltcode", F_OK) != 0) {
        return status;
    }
    read_line(open(RESULTS "exitcode", O_RDONLY | O_CLOEXEC), text);
    return (int)(strtoul(text, NULL, 10) & 0xff) << 8;
}
