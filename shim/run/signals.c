#include "shim/run/signals.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/process_facts.h"
#include "base/signal_relay.h"

#define DELAY_MS_MIN 50
#define DELAY_MS_MAX 1000
#define ASK_MS 10

enum { START_DONE = 1, START_FAILED };

/* ---- queues -------------------------------------------------------------- */

static void push(struct signal_queue *q, const struct queued_signal *signal)
{
    if (q->count < SENTINEL_SIGNALS_MAX) {
        q->list[q->count++] = *signal;
    }
}

static void remove_at(struct signal_queue *q, unsigned i)
{
    q->count--;
    memmove(&q->list[i], &q->list[i + 1], (q->count - i) * sizeof *q->list);
}

/* Removes the oldest signal with the same number, sender and route. Returns
 * false if there is none. */
static bool take_same(struct signal_queue *q, const struct queued_signal *as)
{
    for (unsigned i = 0; i < q->count; i++) {
        const struct queued_signal *other = &q->list[i];

        if (other->info.ssi_signo == as->info.ssi_signo &&
            other->info.ssi_pid == as->info.ssi_pid &&
            other->is_copy == as->is_copy) {
            remove_at(q, i);
            return true;
        }
    }
    return false;
}

static void expire(struct signal_queue *q)
{
    while (q->count > 0 && clock_ms() - q->list[0].arrived_ms > DELAY_MS_MAX) {
        remove_at(q, 0);
    }
}

/* ---- receiving ----------------------------------------------------------- */

/* The kernel sends these because of the receiver's own children and writes. */
static bool is_private(const struct signalfd_siginfo *info)
{
    if (info->ssi_signo == SIGPIPE || info->ssi_signo == SIGXFSZ) {
        return (pid_t)info->ssi_pid == getpid();
    }
    return info->ssi_signo == SIGCHLD && info->ssi_code > 0;
}

static bool stops(uint32_t number)
{
    return number == SIGTSTP || number == SIGTTIN || number == SIGTTOU;
}

/* SIGCONT and the stop signals discard each other while they are pending, so a
 * sentinel no longer has the earlier one. */
static void discard_opposites(struct signal_queue *q, uint32_t number)
{
    for (unsigned i = q->count; i-- > 0;) {
        uint32_t other = q->list[i].info.ssi_signo;

        if ((number == SIGCONT && stops(other)) ||
            (other == SIGCONT && stops(number))) {
            remove_at(q, i);
        }
    }
}

static struct signal_queue *seen_by_sentinel(struct signals *s, bool is_copy)
{
    return is_copy ? &s->copies : &s->originals;
}

static void receive(struct signals *s)
{
    struct queued_signal next = {.arrived_ms = clock_ms()};

    expire(&s->originals);
    expire(&s->copies);
    while (s->undecided.count < SENTINEL_SIGNALS_MAX &&
           read(s->source, &next.info, sizeof next.info) ==
               (ssize_t)sizeof next.info) {
        next.is_copy = signal_relay_unwrap(&next.info);
        discard_opposites(&s->undecided, next.info.ssi_signo);
        if (!is_private(&next.info) &&
            !take_same(seen_by_sentinel(s, next.is_copy), &next)) {
            push(&s->undecided, &next);
        }
    }
}

/* The program has received this signal directly. */
static void cancel(struct signals *s, const struct signalfd_siginfo *info,
                   bool is_copy)
{
    struct queued_signal signal = {*info, clock_ms(), is_copy};

    if (!take_same(&s->undecided, &signal)) {
        push(seen_by_sentinel(s, is_copy), &signal);
    }
}

int signals_sentinel_for(pid_t pid)
{
    return getpgid(pid) == getpgrp() ? SENTINEL_IN_GROUP : SENTINEL_OUTSIDE;
}

/* Both sentinels are asked, so that neither keeps an old signal. */
static void ask_sentinels(struct signals *s)
{
    struct signalfd_siginfo seen[SENTINEL_SIGNALS_MAX];
    int like_program = signals_sentinel_for(s->program);

    for (int w = 0; w < SENTINELS; w++) {
        unsigned count = sentinel_ask(&s->sentinels[w], seen);

        for (unsigned i = 0; i < count; i++) {
            if (s->link != NULL && seen[i].ssi_signo == SIGTERM) {
                s->link->terminated[w] = true;
            }
            if (w == like_program) {
                cancel(s, &seen[i], false);
                cancel(s, &seen[i], true);
            }
        }
    }
}

/* ---- forwarding ---------------------------------------------------------- */

/* Returns false only if the process is known to sleep, or to have exited. */
static bool may_be_running(pid_t pid)
{
    struct process_stat p;

    return process_stat_get(pid, &p) ? p.state == 'R' || p.state == 'D'
                                     : kill(pid, 0) == 0 || errno != ESRCH;
}

/* Returns true if the sender has had its chance to signal the sentinels. A
 * negative code stands for a call such as sigqueue(), which has one target. The
 * kernel, and a sender outside our pid namespace, have the pid 0. */
static bool is_due(const struct queued_signal *q)
{
    uint64_t waited_ms = clock_ms() - q->arrived_ms;
    pid_t sender = (pid_t)q->info.ssi_pid;

    return q->info.ssi_code < 0 || waited_ms >= DELAY_MS_MAX ||
           (waited_ms >= DELAY_MS_MIN &&
            (sender == 0 || !may_be_running(sender)));
}

static void deliver(pid_t program, const struct signalfd_siginfo *info)
{
    union sigval value = {.sival_ptr = (void *)(uintptr_t)info->ssi_ptr};

    if (info->ssi_code == SI_QUEUE) {
        sigqueue(program, (int)info->ssi_signo, value);
    } else {
        (void)sentinel_send_signal(program, (int)info->ssi_signo);
    }
}

/* The sentinels are asked after a signal has become due, and never before. */
int signals_forward(struct signals *s)
{
    struct signal_queue *q = &s->undecided;
    bool due = true;

    receive(s);
    while (due && q->count > 0) {
        unsigned before = q->count;

        due = is_due(&q->list[0]);
        ask_sentinels(s);
        if (due && q->count == before) {
            deliver(s->program, &q->list[0].info);
            remove_at(q, 0);
        }
    }
    return q->count > 0 ? ASK_MS : -1;
}

/* ---- life cycle ---------------------------------------------------------- */

int signals_open(struct signals *s, struct signal_link *link,
                 char *const argv[])
{
    sigset_t all;

    sigfillset(&all);
    *s = (struct signals){.link = link, .argv = argv};
    s->source = link != NULL ? link->pipe[0]
                             : signalfd(-1, &all, SFD_CLOEXEC | SFD_NONBLOCK);
    s->started = s->source < 0 ? -1 : eventfd(0, EFD_CLOEXEC);
    return s->started < 0 ? -errno : 0;
}

void signals_start(struct signals *s, pid_t program)
{
    bool started = program > 0;

    s->program = program;
    for (int w = 0; started && w < SENTINELS; w++) {
        started = sentinel_start(&s->sentinels[w], s->argv);
    }
    if (started) {
        (void)setpgid(s->sentinels[SENTINEL_OUTSIDE].pid, 0);
    }
    (void)eventfd_write(s->started, started ? START_DONE : START_FAILED);
}

bool signals_await_start(const struct signals *s)
{
    eventfd_t result = START_FAILED;

    return eventfd_read(s->started, &result) == 0 && result == START_DONE;
}

/* A program may exit before the sender has reached the sentinels. */
static void complete_link(struct signals *s)
{
    const struct signal_queue *q = &s->undecided;
    bool due = false;

    receive(s);
    while (!due) {
        due = q->count == 0 || is_due(&q->list[q->count - 1]);
        ask_sentinels(s);
        (void)poll(NULL, 0, due || q->count == 0 ? 0 : ASK_MS);
    }
}

void signals_close(struct signals *s)
{
    if (s->link != NULL) {
        complete_link(s);
    }
    for (int w = 0; w < SENTINELS; w++) {
        sentinel_stop(&s->sentinels[w]);
    }
    close(s->source);
    close(s->started);
}

/* ---- the link ------------------------------------------------------------ */

struct signal_link *signal_link_new(void)
{
    struct signal_link *link = mmap(NULL, sizeof *link, PROT_READ | PROT_WRITE,
                                    MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    if (link == MAP_FAILED) {
        return NULL;
    }
    if (pipe2(link->pipe, O_CLOEXEC | O_NONBLOCK) != 0) {
        munmap(link, sizeof *link);
        return NULL;
    }
    return link;
}

void signal_link_free(struct signal_link *link)
{
    if (link != NULL) {
        close(link->pipe[0]);
        close(link->pipe[1]);
        munmap(link, sizeof *link);
    }
}

void signal_link_pass(const struct signal_link *link,
                      const struct signalfd_siginfo *info)
{
    if (!is_private(info)) {
        (void)!write(link->pipe[1], info, sizeof *info);
    }
}

void signal_link_send(const struct signal_link *link, int number)
{
    const struct signalfd_siginfo own = {.ssi_signo = (uint32_t)number,
                                         .ssi_code = SI_TKILL};

    signal_link_pass(link, &own);
}
