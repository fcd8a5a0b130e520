#include "shim/run/handlers.h"

#include <signal.h>
#include <stdatomic.h>

#include "shim/run/program.h"
#include "shim/run/reply.h"
#include "shim/run/tracer.h"
#include "shim/syscall/syscall_db.h"

#define BIT(number) (UINT64_C(1) << ((number)-1))
/* A thread causes these itself, so they do not arrive during a stopped call. */
#define SYNCHRONOUS                                                         \
    (BIT(SIGSEGV) | BIT(SIGBUS) | BIT(SIGILL) | BIT(SIGFPE) | BIT(SIGSYS) | \
     BIT(SIGTRAP) | BIT(SIGABRT))
/* libc uses these for its threads, with SA_RESTART. */
#define OF_LIBC (BIT(32) | BIT(33))
/* Go's runtime handles even these, and always sets SA_RESTART. */
#define OF_GO (BIT(SIGURG) | BIT(SIGPWR) | BIT(SIGTRAP) | BIT(64))
#define DECIDED 1024

/* The threads whose locks need no further check, indexed by their ids. */
static _Atomic uint32_t decided[DECIDED];

void handlers_answer(const struct seccomp_notif *call)
{
    int number = (int)call->data.args[0];
    struct {
        uint64_t handler, flags;
    } action = {0};

    if (number >= 1 && number <= 64 && (BIT(number) & SYNCHRONOUS) == 0 &&
        program_read((pid_t)call->pid, call->data.args[1], &action,
                     sizeof action) &&
        action.handler > (uintptr_t)SIG_IGN &&
        (action.flags & SA_RESTART) == 0 && reply_is_awaited(call)) {
        tracer_request((pid_t)call->pid);
    }
    reply_with(call, SYSCALL_PASS, 0);
}

static bool is_position_independent(const struct seccomp_notif *call)
{
    return call->data.instruction_pointer > UINT32_MAX;
}

void handlers_check_at_lock(const struct seccomp_notif *call)
{
    uint64_t caught;

    if (!is_position_independent(call) ||
        decided[call->pid % DECIDED] == call->pid) {
        return;
    }
    caught = program_caught_signals((pid_t)call->pid);
    if ((caught & ~(SYNCHRONOUS | OF_LIBC)) == 0) {
        return;
    }
    if ((caught & OF_GO) != OF_GO && reply_is_awaited(call)) {
        tracer_request((pid_t)call->pid);
    }
    decided[call->pid % DECIDED] = call->pid;
}

void handlers_check_at_path(const struct seccomp_notif *call)
{
    /* The thread may have executed another program since its last call. */
    decided[call->pid % DECIDED] = 0;
    if (is_position_independent(call) && program_is_static((pid_t)call->pid)) {
        handlers_check_at_lock(call);
    }
}
