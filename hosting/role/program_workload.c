/* The workload of `marmot run -singleton`: one program with its descendants. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "hosting/contract/supervisor.h"
#include "hosting/role/host_check.h"
#include "hosting/role/instance.h"
#include "hosting/role/workload.h"
#include "shim/run/run.h"
#include "vfs/client/guest_settings.h"

#define WATCHDOG_US 500000u

struct program_workload {
    struct workload base; /* It must be the first member. */
    const struct mirror_link *mirror;
    struct instance_options options;
    struct instance instance;
    struct bystanders bystanders;
    struct service service;
    struct host_program file;
    bool running;
    bool replaced; /* See struct workload_news. */
    bool ready;    /* The service manager has got READY=1. */
    uint64_t watchdog_at_us;
    char status[sizeof "STATUS=" + 512]; /* The manager got this last. */
};

static struct program_workload *program_of(struct workload *w)
{
    return (struct program_workload *)w;
}

static int program_open(struct workload *w, const struct workload_setup *setup)
{
    struct program_workload *p = program_of(w);

    p->mirror = setup->mirror;
    p->options.path = setup->path;
    p->options.messages = setup->messages;
    p->options.signals = setup->signals;
    p->options.service = &p->service;
    (void)getrlimit(RLIMIT_NOFILE, &p->options.files);
    p->bystanders.mirror = &setup->mirror->pid;
    bystanders_find(&p->bystanders);
    return service_open(&p->service);
}

static int program_start(struct workload *w,
                         const struct singleton_instance *instance)
{
    struct program_workload *p = program_of(w);
    int rv;

    p->options.db = instance->db;
    p->options.generation = instance->generation;
    p->options.gate = p->mirror->gate;
    p->options.program = p->mirror->program;
    rv = instance_start(&p->instance, &p->options);
    p->running = rv == 0;
    p->replaced = false;
    return rv;
}

static void program_poll(struct workload *w)
{
    struct program_workload *p = program_of(w);

    if (p->replaced) {
        service_discard(&p->service); /* STOPPING=1 would stop the service */
    } else {
        service_forward(&p->service, p->instance.pid);
    }
    if (p->running) {
        w->ended = instance_reap(&p->instance, &p->bystanders);
        w->started = instance_has_started(&p->instance);
        w->pid = p->instance.pid;
        p->running = !w->ended;
        if (w->pid == 0 && !w->exited) {
            w->exited = true;
            w->status = p->instance.status;
            instance_end_leftovers(&p->instance, &p->bystanders);
        }
    }
    w->descriptors[0] = p->service.relay;
    w->descriptors[1] = p->running ? p->instance.preparing : -1;
}

static void program_tell(struct workload *w, const struct workload_news *news)
{
    struct program_workload *p = program_of(w);
    char status[sizeof p->status];
    uint64_t now = clock_boot_us();

    p->replaced = news->replaced;
    /* A standby may never start its program, and systemd must not wait. */
    p->ready = p->ready || service_notify(&p->service, "READY=1");
    snprintf(status, sizeof status, "STATUS=%s", news->text);
    if (news->text[0] != '\0' && strcmp(status, p->status) != 0 &&
        service_notify(&p->service, status)) {
        memcpy(p->status, status, sizeof status);
    }
    /* The program feeds the service manager's watchdog only while it runs. */
    if (!news->active && now >= p->watchdog_at_us &&
        getenv("WATCHDOG_USEC") != NULL &&
        service_notify(&p->service, "WATCHDOG=1")) {
        p->watchdog_at_us = now + WATCHDOG_US;
    }
}

static const char *program_obstacle(struct workload *w)
{
    struct program_workload *p = program_of(w);

    return host_check_program(&p->file, p->options.argv[0]) ? NULL
                                                            : p->file.problem;
}

/* A standby ignores signals such as SIGHUP, which ask a program to reload. */
static void program_signal(struct workload *w,
                           const struct signalfd_siginfo *info, bool ends)
{
    struct instance *i = &program_of(w)->instance;

    if (i->pid != 0 && (ends || instance_has_started(i))) {
        instance_forward(i, info);
    }
}

static void program_terminate(struct workload *w)
{
    instance_terminate(&program_of(w)->instance);
}

static void program_kill(struct workload *w)
{
    descendants_signal(SIGKILL, &program_of(w)->bystanders);
}

static void program_close(struct workload *w)
{
    service_close(&program_of(w)->service);
}

static int supervise_program(const struct singleton_options *options,
                             char *const argv[])
{
    struct program_workload p = {.base = {.open = program_open,
                                          .start = program_start,
                                          .poll = program_poll,
                                          .tell = program_tell,
                                          .obstacle = program_obstacle,
                                          .signal = program_signal,
                                          .terminate = program_terminate,
                                          .kill = program_kill,
                                          .close = program_close},
                                 .options.argv = argv};

    return singleton_supervise(options, &p.base);
}

int supervisor_main(const struct singleton_options *singleton,
                    char *const argv[])
{
    guest_settings_load(); /* `marmot doctor -run` has set MARMOT_LOG. */
    if (singleton == NULL) {
        return run_program(argv, 0, NULL, NULL);
    }
    return argv != NULL ? supervise_program(singleton, argv)
                        : unit_workload_supervise(singleton);
}
