#include "cli/setup/setup.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/environment.h"
#include "base/flags.h"
#include "base/limits.h"
#include "cli/commands.h"
#include "cli/internal.h"
#include "cli/setup/commands.h"
#include "cli/setup/node_service.h"
#include "cli/setup/proof.h"
#include "cli/setup/system.h"

#define LOCK_PATH "/run/marmot-setup.lock"
#define TIMEOUT_S_MAX 86400u

static const struct option known[] = {
    {"user", required_argument, NULL, 'u'},
    {"archive", required_argument, NULL, 'a'},
    {"archive-keys", required_argument, NULL, 'k'},
    {"advertise", required_argument, NULL, 'v'},
    {"keep", required_argument, NULL, 'e'},
    {"singleton", no_argument, NULL, 's'},
    {"add", no_argument, NULL, 'd'},
    {"forward", required_argument, NULL, 'f'},
    {"files", required_argument, NULL, 'm'},
    {"files-exclude", required_argument, NULL, 'x'},
    {"yes", no_argument, NULL, 'y'},
    {"timeout", required_argument, NULL, 't'},
    {"dry-run", no_argument, NULL, 'n'},
    {"help", no_argument, NULL, 'h'},
    {"h", no_argument, NULL, 'h'},
    {NULL, 0, NULL, 0}};

static const struct setup_command {
    const char *name;
    const char *flags; /* These are the letters of `known` that apply. */
    int least, most;   /* It takes this many other words. */
    bool (*run)(const struct setup_call *c);
} setup_commands[] = {{"init", "uakvtn", 1, NODES_MAX, setup_init},
                      {"join", "vtn", 0, 1, setup_join},
                      {"token", "", 0, 0, setup_token},
                      {"connect", "desfmxtn", 2, 2, setup_connect},
                      {"disconnect", "tn", 1, 1, setup_disconnect},
                      {"upgrade", "ytn", 0, 0, setup_upgrade},
                      {"uninstall", "tn", 0, 0, setup_uninstall},
                      {NULL, NULL, 0, 0, NULL}};

static const struct setup_command *find(const char *name)
{
    const struct setup_command *s = setup_commands;

    while (s->name != NULL && strcmp(s->name, name) != 0) {
        s++;
    }
    return s->name != NULL ? s : NULL;
}

bool setup_is_command(const char *word)
{
    return find(word) != NULL;
}

static bool take_flag(struct setup_call *c, int flag)
{
    const char **text = flag == 'u'   ? &c->user
                        : flag == 'a' ? &c->archive
                        : flag == 'k' ? &c->archive_keys
                        : flag == 'v' ? &c->advertise
                        : flag == 'e' ? &c->keep
                        : flag == 'f' ? &c->forward
                                      : NULL;
    uint64_t seconds;

    if (text != NULL) {
        *text = optarg;
    }
    c->singleton |= flag == 's';
    c->add |= flag == 'd';
    c->yes |= flag == 'y';
    if (flag == 'm' || flag == 'x') {
        mirror_flags_add(&c->files,
                         flag == 'm' ? MIRROR_FLAG_FILES : MIRROR_FLAG_EXCLUDE,
                         optarg);
    } else if (flag == 'n') {
        system_begin_dry_run();
    } else if (flag == 't') {
        if (!flags_duration(optarg, 1000, 1, TIMEOUT_S_MAX, &seconds)) {
            return system_fail("-timeout %s: must be a duration from 1s to 1d",
                               optarg);
        }
        node_service_set_timeout((unsigned)seconds);
    }
    return true;
}

/* Returns 0, -1 after printing the help, or an exit status. */
static int parse(const struct setup_command *s, int argc, char **argv,
                 struct setup_call *c)
{
    const struct command *about = command_find(s->name);
    static const int repeatable[] = {'m', 'x', 0};
    struct flags flags = {.known = known, .repeatable = repeatable};
    bool fits = true;
    char why[512];
    int flag;

    while (fits &&
           (flag = flags_next(&flags, argc, argv, why, sizeof why)) != -1) {
        if (flag == 'h') {
            help_print_command(about);
            return -1;
        }
        if (flag == FLAG_WRONG) {
            cli_fail("%s", why);
            return 2;
        }
        fits = strchr(s->flags, flag) != NULL;
        if (fits && !take_flag(c, flag)) {
            return 2;
        }
    }
    c->argc = argc - optind;
    c->argv = argv + optind;
    if (!fits || c->argc < s->least || c->argc > s->most) {
        cli_fail("usage: marmot %s %s", s->name, about->arguments);
        return 2;
    }
    return 0;
}

/* The descriptor stays open until the process exits. */
static bool is_alone(void)
{
    FILE *lock = fopen(LOCK_PATH, "ae");

    return lock == NULL || flock(fileno(lock), LOCK_EX | LOCK_NB) == 0 ||
           system_fail(
               "another marmot command is changing this host. Wait for it, "
               "and try again");
}

int setup_run(int argc, char **argv)
{
    char variable[ENVIRONMENT_NAME_BYTES];
    const struct setup_command *s = find(argv[0]);
    struct setup_call c = {0};
    int status;

    if (argc == 4 && strcmp(argv[1], PROOF_FLAG) == 0) {
        return proof_commit(argv[2], argv[3]);
    }
    status = parse(s, argc, argv, &c);
    if (status != 0) {
        return status < 0 ? 0 : status;
    }
    if (geteuid() != 0) {
        return cli_fail("marmot %s needs root. Run it with sudo", s->name);
    }
    /* A lost SSH connection must not leave the node or a service stopped. */
    signal(SIGHUP, SIG_IGN);
    signal(SIGPIPE, SIG_IGN);
    umask(022);
    setvbuf(stdout, NULL, _IOLBF, 0);
    /* They would send the commands that we start to another node. */
    unsetenv("MARMOT_PANE");
    environment_name("config", variable);
    unsetenv(variable);
    unsetenv("MARMOT_REQUIRE");
    return (s->run == setup_token || is_alone()) && s->run(&c) ? 0 : 1;
}
