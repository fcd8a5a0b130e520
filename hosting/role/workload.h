/* A workload is what the singleton role starts and stops: the program of
 * `marmot run -singleton` (program_workload.c), or the units of a companion
 * (unit_workload.c). singleton.c holds the role for both. No function may
 * block.
 *
 * A *run* lasts from start() until `ended`. Its processes must not start before
 * instance_await_turn() has returned. */
#ifndef HOSTING_ROLE_WORKLOAD_H
#define HOSTING_ROLE_WORKLOAD_H

#include <signal.h>
#include <sys/signalfd.h>

#include "hosting/contract/companion_control.h"
#include "hosting/contract/singleton_options.h"
#include "hosting/role/mirror_link.h"

#define WORKLOAD_DESCRIPTORS 2

/* The supervisor owns all of this, and keeps it until close(). */
struct workload_setup {
    const char *path; /* This is the resolved path of the role's database. */
    int messages;     /* This is the queue of messages.h. */
    const sigset_t *signals; /* The supervisor had this mask at its start. */
    const struct mirror_link *mirror; /* It is opened after the workload. */
};

/* What the supervisor tells its workload in each turn of its loop. */
struct workload_news {
    uint64_t kill_at_us; /* The lease allows the run until this time. */
    /* See struct companion_request. */
    uint64_t unit_restarts, elsewhere_s, foreign_generation, drill_token;
    bool active;    /* The run has started, and is not being stopped. */
    bool is_outage; /* See struct companion_request. */
    bool replaced;  /* The supervisor stops the run, and stays. */
    enum companion_maintenance maintenance;
    enum application_state state;
    const char *text; /* This is the supervisor's last message. */
};

struct workload {
    /* These two return 0 or -errno. */
    int (*open)(struct workload *w, const struct workload_setup *setup);
    int (*start)(struct workload *w, const struct singleton_instance *instance);
    /* Handles pending events, and brings the fields below up to date. */
    void (*poll)(struct workload *w);
    void (*tell)(struct workload *w, const struct workload_news *news);
    /* Returns why a start would fail on this host, or NULL. */
    const char *(*obstacle)(struct workload *w);
    /* Takes a signal of the supervisor. `ends` is set if that will exit. */
    void (*signal)(struct workload *w, const struct signalfd_siginfo *info,
                   bool ends);
    void (*terminate)(struct workload *w);
    void (*kill)(struct workload *w);
    void (*close)(struct workload *w);

    /* poll() is due if one of these is readable. Each may be -1. */
    int descriptors[WORKLOAD_DESCRIPTORS];
    pid_t pid;    /* This child runs the program; or 0. */
    bool started; /* The run no longer waits for its turn. */
    bool exited;  /* It is over, with the wait status `status`. */
    bool expired; /* The end of the lease was the cause of that. */
    bool ended;   /* No process of it is left. */
    int status;
    bool stopped; /* Units that run on all hosts are stopped for maintenance. */
    /* These are zero for a program. See struct companion_report. */
    struct units_health health;
    struct application_observations observed;
    const char *local_files;
};

/* Runs the supervisor until it gets a signal, or the workload exits by itself.
 * Returns the exit status. */
int singleton_supervise(const struct singleton_options *options,
                        struct workload *w);

/* Calls singleton_supervise() for a companion. */
int unit_workload_supervise(const struct singleton_options *options);

#endif
