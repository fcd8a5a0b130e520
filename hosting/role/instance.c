#include "hosting/role/instance.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/process_tree.h"
#include "base/subprocess.h"
#include "hosting/role/messages.h"
#include "shim/run/run.h"
#include "vfs/client/guest_singleton.h"

#define RETRY_MS 50

/* A granted write lock shows every acknowledged commit, and excludes every
 * transaction that it does not show (replication/lease/handover.h). A node that
 * grants a later lock has read the new generation from the log. A database
 * without content has no file to lock, and the program must be the one that
 * creates it. */
void instance_await_turn(const char *path, int messages, int gate)
{
    struct pollfd opened = {.fd = gate, .events = POLLIN};
    struct role_link link;
    bool reported = false;
    int rv;

    role_link_init(&link, path);
    while ((rv = role_link_pass_lock(&link)) != 0 && rv != -ENOENT) {
        if (!reported) {
            char text[sizeof link.why + 16];

            snprintf(text, sizeof text, "waiting: %s", link.why);
            messages_print(messages, text);
        }
        reported = true;
        (void)poll(NULL, 0, RETRY_MS);
    }
    role_link_close(&link);
    while (gate >= 0 && poll(&opened, 1, -1) != 1) {
    }
}

static int run_child(const struct instance_options *o, pid_t parent,
                     int preparing, struct signal_link *link)
{
    char db[UUID_TEXT_BYTES], value[UUID_TEXT_BYTES + 24];

    service_adopt(o->service);
    (void)setrlimit(RLIMIT_NOFILE, &o->files);
    sigprocmask(SIG_SETMASK, o->signals, NULL);
    instance_await_turn(o->path, o->messages, o->gate);
    close(preparing);
    uuid_text(&o->db, db);
    snprintf(value, sizeof value, "%" PRIu64 ":%s", o->generation, db);
    if (setenv(SINGLETON_VARIABLE, value, 1) != 0) {
        return EXIT_FAILURE;
    }
    guest_singleton_read();
    return run_program(o->argv, parent, link, o->program);
}

int instance_start(struct instance *i, const struct instance_options *options)
{
    pid_t parent = getpid(), child;
    struct signal_link *link;
    int ends[2], rv;

    /* Orphaned processes of the program become children of this process. */
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0 ||
        pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) {
        return -errno;
    }
    link = signal_link_new();
    child = link != NULL ? subprocess_fork(SIGKILL, NULL) : -1;
    if (child == 0) {
        _exit(run_child(options, parent, ends[1], link));
    }
    rv = -errno;
    close(ends[1]);
    if (child < 0) {
        close(ends[0]);
        signal_link_free(link);
        return rv;
    }
    *i = (struct instance){.pid = child, .preparing = ends[0], .link = link};
    return 0;
}

/* The child reads the link only after its start, and only while it is not
 * stopped. From its start on, it ignores the signals that it gets directly. */
static void interrupt_child(struct instance *i, int number)
{
    if (number == SIGCONT || !instance_has_started(i)) {
        kill(i->pid, number);
    }
}

void instance_forward(struct instance *i, const struct signalfd_siginfo *info)
{
    signal_link_pass(i->link, info);
    interrupt_child(i, (int)info->ssi_signo);
}

void instance_terminate(struct instance *i)
{
    signal_link_send(i->link, SIGTERM);
    interrupt_child(i, SIGTERM);
}

bool instance_has_started(struct instance *i)
{
    char byte;

    if (i->preparing >= 0 && read(i->preparing, &byte, 1) == 0) {
        close(i->preparing);
        i->preparing = -1;
    }
    return i->preparing < 0;
}

/* Every descendant is below a child, and a child stays in /proc until it is
 * collected, so the listing cannot miss all of them. */
static bool has_only_bystanders(const struct bystanders *b)
{
    int error = 0;

    if (b->count == 0) {
        return false;
    }
    for_each_descendant (p, getpid(), &error) {
        if (!bystanders_include(b, p.pid)) {
            return false;
        }
    }
    return error == 0;
}

bool instance_reap(struct instance *i, struct bystanders *b)
{
    int status;
    pid_t pid;

    while ((pid = waitpid(-1, &status, WNOHANG | __WNOTHREAD)) > 0) {
        if (pid == i->pid) {
            i->pid = 0;
            i->status = status;
            (void)instance_has_started(i); /* closes the pipe */
        }
        for (unsigned k = 0; k < b->count; k++) {
            b->inherited[k] = b->inherited[k] == pid ? 0 : b->inherited[k];
        }
    }
    return pid < 0 ? errno == ECHILD : i->pid == 0 && has_only_bystanders(b);
}

void instance_end_leftovers(struct instance *i, const struct bystanders *b)
{
    for_each_descendant (p, getpid(), NULL) {
        if (!bystanders_include(b, p.pid) &&
            !i->link->terminated[signals_sentinel_for(p.pid)]) {
            kill(p.pid, SIGTERM);
        }
    }
    signal_link_free(i->link);
    i->link = NULL;
}
