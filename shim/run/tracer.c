#include "shim/run/tracer.h"

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/listing.h"
#include "shim/run/interrupted_call.h"
#include "shim/run/notices.h"
#include "shim/run/program.h"
#include "shim/run/s6_overlay.h"
#include "shim/run/served.h"
#include "shim/run/workers.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_report.h"

#define OPTIONS (PTRACE_O_TRACECLONE | PTRACE_O_TRACEFORK | PTRACE_O_TRACEEXEC)
#define EVENT_STOP 128 /* Older C libraries lack PTRACE_EVENT_STOP. */
#define CALL_STOP (SIGTRAP | 0x80)
#define RESTARTS_MAX 1024u

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t attached = PTHREAD_COND_INITIALIZER;
static pid_t requested; /* The thread that awaits the tracer, or 0. */

/* The threads that are between a signal and its handler. A thread can be killed
 * there, so a new entry overwrites the oldest one. Unused entries have tid 0.
 */
static struct interrupted_call restarts[RESTARTS_MAX];
static unsigned next_restart;

/* The process that may still become s6-overlay's scanner, or 0. */
static pid_t starting;
static bool stops_calls; /* Each system call of that process stops. */

/* ---- attaching ----------------------------------------------------------- */

/* A unit's SystemCallFilter= kills the caller, so a child tries the call first.
 * fork() would run the client library's fork handlers. */
static bool may_call_ptrace(void)
{
    static int status = -1;
    pid_t child;

    if (status == -1) {
        child = (pid_t)syscall(SYS_clone, (long)SIGCHLD, 0L, 0L, 0L, 0L);
        if (child == 0) {
            (void)prctl(PR_SET_DUMPABLE, 0L);
            (void)ptrace(PTRACE_CONT, 0, 0L, 0L);
            _exit(0);
        }
        if (child > 0) {
            (void)waitpid(child, &status, 0);
        }
    }
    return status == 0;
}

/* Unlike the functions of libc, this changes only the current thread. */
static void set_real_ids(uid_t uid, gid_t gid)
{
    (void)syscall(SYS_setresgid, (long)gid, -1L, -1L);
    (void)syscall(SYS_setresuid, (long)uid, -1L, -1L);
}

/* Returns true if any thread in `directory` was not traced before. */
static bool seize_threads(const char *directory)
{
    bool any = false;

    for_each_entry (e, directory, NULL) {
        pid_t tid = (pid_t)strtol(e.name, NULL, 10);

        any |= tid > 0 && ptrace(PTRACE_SEIZE, tid, 0L, (long)OPTIONS) == 0;
    }
    return any;
}

/* A thread that is not traced yet can start another one meanwhile. */
static bool seize_process(const char *directory)
{
    bool any = false;

    while (seize_threads(directory)) {
        any = true;
    }
    return any;
}

/* Without CAP_SYS_PTRACE, which containers lack, root can attach to a process
 * only with that process's user and group. */
static void attach(pid_t tid)
{
    uid_t uid = getuid();
    gid_t gid = getgid();
    char directory[32];
    struct stat st;

    snprintf(directory, sizeof directory, "/proc/%d/task", tid);
    if (may_call_ptrace() && !seize_process(directory) && geteuid() == 0 &&
        stat(directory, &st) == 0 && (st.st_uid != uid || st.st_gid != gid)) {
        set_real_ids(st.st_uid, st.st_gid);
        (void)seize_process(directory);
        set_real_ids(uid, gid);
    }
}

static void warn_once(pid_t tid)
{
    static atomic_bool warned;
    char text[GUEST_LOG_BYTES];
    struct guest_program program;

    if (atomic_exchange(&warned, true)) {
        return;
    }
    program = guest_report_program(program_of(tid));
    snprintf(text, sizeof text,
             "warning: cannot trace %s (pid %d), so a signal handler without "
             "SA_RESTART can make its commits fail. Allow the ptrace system "
             "call; in a systemd unit, add SystemCallFilter=ptrace",
             program.name, program.pid);
    notices_print(text);
}

void tracer_request(pid_t tid)
{
    if (!program_is_untraced(tid)) {
        return;
    }
    workers_may_wait();
    pthread_mutex_lock(&mutex);
    while (requested != 0) {
        pthread_cond_wait(&attached, &mutex);
    }
    requested = tid;
    served_changed();
    while (requested == tid) {
        pthread_cond_wait(&attached, &mutex);
    }
    pthread_mutex_unlock(&mutex);
    if (program_is_untraced(tid)) {
        warn_once(tid);
    }
}

void tracer_follow_start(pid_t program)
{
    if (may_call_ptrace() &&
        ptrace(PTRACE_SEIZE, program, 0L,
               (long)(OPTIONS | PTRACE_O_TRACESYSGOOD)) == 0) {
        starting = program;
    } else {
        fputs(
            "marmot: warning: s6-overlay cannot start, because the ptrace "
            "system call is forbidden. Allow it in the container's seccomp "
            "profile, and set kernel.yama.ptrace_scope to 0 or 1\n",
            stderr);
    }
}

void tracer_attach_requested(void)
{
    pthread_mutex_lock(&mutex);
    if (requested != 0) {
        attach(requested);
        requested = 0;
        pthread_cond_broadcast(&attached);
    }
    pthread_mutex_unlock(&mutex);
}

/* ---- traps --------------------------------------------------------------- */

/* PTRACE_INTERRUPT stops the thread again before its handler begins. */
static void begin_restart(pid_t tid)
{
    struct interrupted_call call;

    if (interrupted_call_find(tid, &call) &&
        ptrace(PTRACE_INTERRUPT, tid, 0L, 0L) == 0) {
        restarts[next_restart++ % RESTARTS_MAX] = call;
    }
}

static void finish_restart(pid_t tid)
{
    for (unsigned i = 0; i < RESTARTS_MAX; i++) {
        if (restarts[i].tid == tid) {
            interrupted_call_restart(&restarts[i]);
            restarts[i].tid = 0;
        }
    }
}

bool tracer_handle_trap(pid_t tid, int status)
{
    int event = status >> 8, number = status & 0xff;
    bool is_signal = event == 0 && status != CALL_STOP;

    finish_restart(tid);
    if (event == EVENT_STOP && number != SIGTRAP) {
        return ptrace(PTRACE_LISTEN, tid, 0L, 0L) == 0;
    }
    if (is_signal) {
        begin_restart(tid);
    } else if (status == CALL_STOP) {
        s6_overlay_answer_call(tid);
    } else if (event == PTRACE_EVENT_EXEC && tid == starting) {
        stops_calls = s6_overlay_checks_pid(tid);
        starting = s6_overlay_is_starting(tid) ? tid : 0;
    }
    if (event == PTRACE_EVENT_EXEC && tid != starting) {
        (void)ptrace(PTRACE_DETACH, tid, 0L, 0L);
    } else {
        (void)ptrace(
            tid == starting && stops_calls ? PTRACE_SYSCALL : PTRACE_CONT, tid,
            0L, is_signal ? (long)number : 0L);
    }
    return false;
}
