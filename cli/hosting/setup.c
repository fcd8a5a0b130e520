#include "cli/hosting/setup.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/environment.h"
#include "cli/commands.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/selection.h"
#include "cli/hosting/units/compose_group.h"
#include "cli/hosting/units/proof.h"
#include "hosting/systemd/system.h"

#define LOCK_PATH "/run/marmot-setup.lock"

/* The descriptor stays open until the process exits. A user who could open the
 * file could also hold its lock. */
static bool is_alone(void)
{
    int lock = open(LOCK_PATH, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

    (void)chmod(LOCK_PATH, 0600);
    return lock < 0 || flock(lock, LOCK_EX | LOCK_NB) == 0 ||
           system_fail(
               "another marmot command is changing this host. Wait for it, "
               "and try again");
}

static bool changes_nothing(const struct call *c)
{
    return c->command->setup == setup_token || c->command->setup == setup_exec;
}

/* These commands create a node, or cover all nodes. */
static bool selects_itself(const struct call *c)
{
    return c->command->setup == setup_init || c->command->setup == setup_join ||
           (c->command->setup == setup_upgrade && !call_has(c, "name"));
}

int setup_compose_unit(const struct call *c)
{
    return compose_group_main(c->argc, c->argv);
}

int setup_run(const struct call *c)
{
    const struct command *s = c->command;
    char variable[ENVIRONMENT_NAME_BYTES];

    if (call_has(c, PROOF_FLAG)) {
        return proof_commit(c->argv[0], c->argv[1]);
    }
    if (geteuid() != 0) {
        return cli_fail("marmot %s needs root. Run it with sudo", s->name);
    }
    if (call_has(c, "dry-run")) {
        system_begin_dry_run();
    }
    node_service_set_timeout(c->timeout_s);
    /* A lost SSH connection must not leave the node or a service stopped. */
    signal(SIGHUP, SIG_IGN);
    signal(SIGPIPE, SIG_IGN);
    umask(022);
    /* The caller may have activated the application's virtual environment. */
    setenv("PATH", SYSTEM_PATH, 1);
    setvbuf(stdout, NULL, _IOLBF, 0);
    /* They would send the commands that we start to another node. */
    unsetenv("MARMOT_PANE");
    environment_name("config", variable);
    unsetenv(variable);
    unsetenv("MARMOT_REQUIRE");
    return (changes_nothing(c) || is_alone()) &&
                   (selects_itself(c) || selection_make(c)) && s->setup(c)
               ? 0
               : 1;
}
