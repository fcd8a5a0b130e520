/* One run of a singleton's program, with all of its descendants. */
#ifndef HOSTING_ROLE_INSTANCE_H
#define HOSTING_ROLE_INSTANCE_H

#include <signal.h>
#include <sys/resource.h>
#include <sys/types.h>

#include "hosting/role/role_link.h"
#include "shim/run/descendants.h"
#include "shim/run/service.h"
#include "shim/run/signals.h"

struct instance_options {
    char *const *argv;
    const char *path; /* The resolved path of the database. */
    struct uuid db;
    uint64_t generation;
    const sigset_t *signals; /* The program's signal mask. */
    struct rlimit files;     /* The program gets this limit of open files. */
    const struct service *service;
    int messages;           /* This is the queue of messages.h. */
    _Atomic pid_t *program; /* See run_program(). */
    int gate; /* Unless it is -1, the program waits until this is readable. */
};

struct instance {
    pid_t pid;     /* The child process, or 0 after it has exited. */
    int status;    /* The child's wait status, once it has exited. */
    int preparing; /* A pipe that the child closes when the program starts. */
    struct signal_link *link; /* Owned; NULL after instance_end_leftovers(). */
};

/* Blocks until a run may start: its predecessor has no transaction in the
 * database at `path`, and `gate` is readable or -1. */
void instance_await_turn(const char *path, int messages, int gate);

/* Starts a child that waits until the local copy is current, and then runs the
 * program as `marmot run` does. Returns 0 or -errno. */
int instance_start(struct instance *i, const struct instance_options *options);

/* Returns true once the child no longer waits for the local copy. */
bool instance_has_started(struct instance *i);

/* Passes on a signal that the caller has received, unless the program has
 * received it too. It also reaches a child that is still waiting. */
void instance_forward(struct instance *i, const struct signalfd_siginfo *info);
/* Sends SIGTERM to the program, or to a child that is still waiting. */
void instance_terminate(struct instance *i);

/* Collects the calling thread's exited children. Returns true if only
 * bystanders are left. */
bool instance_reap(struct instance *i, struct bystanders *b);

/* Call this once after the child has exited. Sends SIGTERM to the remaining
 * processes, unless it has reached them with their process group or cgroup. */
void instance_end_leftovers(struct instance *i, const struct bystanders *b);

#endif
