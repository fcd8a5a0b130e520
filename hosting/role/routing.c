#include "hosting/role/routing.h"

#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#include "base/clock.h"

/* A fault is reported after this time. */
#define PATIENCE_US 10000000u
#define DRAIN_US 10000000u

static bool is_enabled(const struct routing *r)
{
    return r->ports.listen.port != 0;
}

int routing_open(struct routing *r, const struct forward_ports *ports)
{
    struct rlimit files;

    *r = (struct routing){.ports = *ports, .working_us = clock_boot_us()};
    if (!is_enabled(r)) {
        return 0;
    }
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
    }
    return forwarder_start(&r->forwarder, &ports->listen);
}

void routing_close(struct routing *r)
{
    if (is_enabled(r)) {
        forwarder_stop(&r->forwarder);
    }
}

/* This happens if all hosts listen on a loopback address. */
static bool remote_is_self(const struct routing *r)
{
    return r->remote.port == r->ports.listen.port &&
           strcmp(r->remote.ip, r->ports.listen.ip) == 0;
}

static void describe_fault(const struct routing *r, bool active,
                           const struct forwarder_status *status, char *out)
{
    const size_t size = SINGLETON_PROBLEM_BYTES;

    if (status->error == 0) {
        snprintf(out, size,
                 "-forward has reached its limit of %u connections. Raise the "
                 "hard limit of open files (LimitNOFILE) to 65536",
                 status->open + status->waiting);
    } else if (active) {
        snprintf(out, size,
                 "the program does not listen on localhost:%u. If it has "
                 "finished starting, correct the last port of -forward (port "
                 "in the chart). If it listens only on ::1, use 127.0.0.1, "
                 "because clients then need a host with an IPv6 address",
                 (unsigned)r->ports.program);
    } else if (r->remote.port == 0 || remote_is_self(r)) {
        snprintf(out, size,
                 "the active host has no port to forward to. Use -forward on "
                 "every host, with an address that the others can reach");
    } else {
        snprintf(out, size,
                 "cannot forward to port %u of %s: %s. Check the network, and "
                 "open that port between the hosts",
                 (unsigned)r->remote.port, r->remote.ip,
                 strerror(-status->error));
    }
}

void routing_update(struct routing *r, const struct candidate *c, bool active,
                    struct singleton_details *report)
{
    char *problem = report->problems[SINGLETON_PROBLEM_FORWARD];
    struct endpoint target = {.port = active ? r->ports.program : 0};
    uint64_t now = clock_boot_us();
    /* The active host's reports have ended: its node or the link is down. */
    bool is_unconfirmed = !active && !c->seen.served && r->remote.port != 0;
    struct forwarder_status status;

    if (!is_enabled(r)) {
        report->starting = false;
        return;
    }
    forwarder_direct(
        &r->forwarder, active || remote_is_self(r) ? &target : &r->remote,
        r->drain_until_us != 0 ? FORWARDER_DRAINING : FORWARDER_ACCEPTING);
    forwarder_monitor(&r->forwarder, is_unconfirmed);
    status = forwarder_status(&r->forwarder);
    report->forward = r->ports.listen;
    report->starting = active && status.error != 0;
    problem[0] = '\0';
    /* The node itself reports a program that runs nowhere. */
    if ((status.error == 0 && !status.full) ||
        (!c->seen.served && !is_unconfirmed) ||
        (!active && candidate_holds(c))) {
        r->working_us = now;
    } else if (now - r->working_us >= PATIENCE_US) {
        describe_fault(r, active, &status, problem);
    }
}

bool routing_drain(struct routing *r, const struct candidate *c,
                   uint64_t now_us)
{
    bool has_successor =
        c->seen.has_standby || c->seen.role.instance != c->instance;
    struct forwarder_status status;

    if (!is_enabled(r)) {
        return true;
    }
    if (r->drain_until_us == 0) {
        r->drain_until_us = now_us + DRAIN_US;
    }
    status = forwarder_status(&r->forwarder);
    return now_us >= r->drain_until_us ||
           (status.mode == FORWARDER_DRAINING && status.open == 0 &&
            (status.waiting == 0 || !has_successor));
}
