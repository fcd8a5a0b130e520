/* The part of a companion that runs as root: it starts, stops and watches the
 * units as its supervisor asks (hosting/contract/companion_control.h).
 *
 * A *run* lasts from the start of the singleton units until their last process
 * is dead. controller.c has the table of its phases. */
#ifndef HOSTING_COMPANION_CONTROLLER_H
#define HOSTING_COMPANION_CONTROLLER_H

#include "hosting/companion/inspection.h"
#include "hosting/companion/systemctl.h"
#include "hosting/companion/unit_events.h"
#include "hosting/companion/unit_watch.h"

enum run_phase {
    RUN_IDLE,
    RUN_RUNNING,
    RUN_STOPPING, /* systemd stops the units in its ordinary way. */
    RUN_PAUSING,  /* Their processes are paused until the stop is queued. */
    RUN_KILLING,  /* Only their ExecStopPost= may still run. */
    RUN_SWEEPING, /* Every process that is left is killed. */
    RUN_PHASES
};

struct controller {
    const struct application *application;
    int runtime, state; /* These are RUNTIME and STATE of application.h. */
    struct systemctl systemctl;
    struct unit_events events;
    struct unit_watch watch;
    struct inspection inspection;
    enum run_phase phase;
    struct companion_request request; /* The caller stores the newest here. */
    struct companion_report report;   /* The caller sends this. */
    bool maintenance;                 /* The file COMPANION_STOPPED exists. */
    struct word_set related;          /* The units that related.h has seen. */
    uint64_t unit_restarts; /* The last value of the request's counter. */
    uint64_t sweep_at_us;   /* The deadline of PAUSING and KILLING. */
    bool stop_queued;       /* systemd will restart no singleton unit. */
    /* A command that systemd has started since then may be ExecStopPost=. */
    uint64_t unseen_us;
    uint64_t foreign_generation; /* As in the last request. */
    uint64_t elsewhere_us; /* Another host has run the units since then. */
    uint64_t show_at_us;   /* The time of the next or the running STEP_SHOW. */
    uint64_t awaited_us;   /* systemd's next answer is due from then on. */
    bool has_news;         /* An event has followed the last STEP_SHOW. */
    uint64_t news_at_us;   /* An event causes no STEP_SHOW before then. */
    uint64_t changed_us;   /* Units were last started or stopped then. */
    char state_line[SINGLETON_PROBLEM_BYTES + 16]; /* See COMPANION_STATE. */
};

/* *c must be zeroed. Keeps `a`, and borrows the descriptors of the two
 * directories. */
void controller_init(struct controller *c, const struct application *a,
                     inspector_fn *inspector, int runtime, int state,
                     uint64_t now_us);
void controller_close(struct controller *c);

/* Acts on c->request, and updates c->report. Call it when the request changes,
 * when c->systemctl.output or c->events.fd is readable, and at the time that it
 * returns. */
uint64_t controller_step(struct controller *c, uint64_t now_us);

/* Returns true if the units must be killed at c->request.kill_at_us. */
bool controller_has_deadline(const struct controller *c);

#endif
