/* The flags of `marmot run -singleton` or a companion. The commands read them,
 * and pass them to the supervisor (supervisor.h). */
#ifndef HOSTING_CONTRACT_SINGLETON_OPTIONS_H
#define HOSTING_CONTRACT_SINGLETON_OPTIONS_H

#include <stddef.h>

#include "base/forward_ports.h"
#include "hosting/contract/check_target.h"

#define SINGLETON_GRACE_S 600u
#define SINGLETON_GRACE_USAGE \
    "-grace needs a singleton, and a duration from 1s to 7d, such as 30m"

struct singleton_options {
    const char *database;    /* This is the path of the role's database. */
    unsigned stop_timeout_s; /* The time from SIGTERM to SIGKILL. */
    unsigned grace_s;        /* The value of -grace, or 0 for the default. */
    struct forward_ports forward;
    /* The mirror process gets these arguments. It is NULL without -files. */
    char *const *mirror_argv;
    struct check_target check;
    /* Only a companion sets this (hosting/contract/companion_control.h). */
    struct {
        const char *application;
        int controller;
        int tools; /* This is the listener of tool_control.h, or -1. */
        uint32_t placement, units; /* See struct application_report. */
        bool has_several;          /* More than one unit needs the role. */
        bool on_all_hosts;         /* Some units run without the role. */
        bool needs_no_role;        /* All of them do. */
        bool has_containers;
    } companion;
};

/* Parses the value of -grace. */
bool singleton_grace_parse(const char *text, unsigned *seconds);

#endif
