/* marmot-run: `marmot run` as a small static program, for application images.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/flags.h"
#include "base/typos.h"
#include "cli/library.h"
#include "hosting/contract/supervisor.h"
#include "hosting/contract/unit_lock.h"
#include "hosting/mirror/options.h"
#include "hosting/mirror/process.h"
#include "vfs/client/guest_singleton.h"

#define STOP_TIMEOUT_S 30
#define STOP_TIMEOUT_S_MAX 86400

static const char synopsis[] =
    "usage: marmot-run [-singleton PATH] [-forward PORT:PORT] [-timeout "
    "SECONDS]\n"
    "    [-check URL|PORT|PATH] [-grace DURATION] [-files DIR]\n"
    "    [-files-exclude PATTERN] [-files-db PATH] [-files-wait DURATION]\n"
    "    -- PROGRAM [ARGUMENT]...";

static int usage(const char *why)
{
    fprintf(stderr, "marmot-run: %s\n%s\n", why, synopsis);
    return 2;
}

static bool follow_unit(void)
{
    int rv = unit_lock_follow(SINGLETON_VARIABLE);

    if (rv == -ESRCH) {
        fputs(
            "marmot-run: this service is not started, because this host is a "
            "standby, or its unit is stopped. See marmot status. To run a tool "
            "here, use marmot exec\n",
            stderr);
    } else if (rv != 0) {
        fprintf(stderr, "marmot-run: cannot use " UNIT_LOCK_VARIABLE ": %s\n",
                strerror(-rv));
    }
    return rv == 0;
}

static int start(struct singleton_options options,
                 const struct mirror_flags *files, char **program)
{
    const char *mirror_argv[MIRROR_ARGV_MAX];
    struct mirror_options mirror;
    struct failure failure = {0};

    if (!mirror_options_parse(&mirror, options.database, files, &failure)) {
        return usage(failure.why);
    }
    if (!follow_unit()) {
        return 1;
    }
    if (library_preload() != 0) {
        perror("marmot-run: cannot set LD_PRELOAD");
        return 1;
    }
    options.mirror_argv =
        mirror_flags_argv(files, options.database, mirror_argv);
    return supervisor_main(options.database != NULL ? &options : NULL, program);
}

/* Returns NULL, or what is wrong. */
static const char *take_values(struct singleton_options *o, const char *forward,
                               const char *check, const char *grace)
{
    if (o->database != NULL && strchr(o->database, '/') == NULL) {
        return "-singleton needs the path of a database, with a slash";
    }
    if (forward != NULL &&
        (o->database == NULL || !forward_ports_parse(forward, &o->forward))) {
        return FORWARD_PORTS_USAGE;
    }
    if (check != NULL && o->database == NULL) {
        return "-check needs -singleton";
    }
    if (grace != NULL &&
        (check == NULL || !singleton_grace_parse(grace, &o->grace_s))) {
        return check != NULL ? SINGLETON_GRACE_USAGE : "-grace needs -check";
    }
    return check == NULL || check_target_parse(check, &o->check)
               ? NULL
               : CHECK_TARGET_USAGE;
}

static int launch(int argc, char **argv)
{
    static const struct option known[] = {
        {"singleton", required_argument, NULL, 's'},
        {"forward", required_argument, NULL, 'f'},
        {"check", required_argument, NULL, 'c'},
        {"grace", required_argument, NULL, 'g'},
        {"files", required_argument, NULL, 'm'},
        {"files-exclude", required_argument, NULL, 'x'},
        {"files-db", required_argument, NULL, 'd'},
        {"files-wait", required_argument, NULL, 'w'},
        {"timeout", required_argument, NULL, 't'},
        {"help", no_argument, NULL, 'h'},
        {NULL, 0, NULL, 0},
    };
    static const int repeatable[] = {'m', 'x', 0};
    struct mirror_flags files = {0};
    struct flags flags = {
        .known = known, .repeatable = repeatable, .in_order = true};
    struct singleton_options options = {0};
    const char *database = NULL, *forward = NULL, *check = NULL, *grace = NULL,
               *wrong;
    uint64_t stop_timeout_s = STOP_TIMEOUT_S;
    char why[512];
    int flag;

    while ((flag = flags_next(&flags, argc, argv, why, sizeof why)) != -1) {
        if (flag == FLAG_WRONG) {
            return usage(why);
        }
        if (flag == 'h') {
            return puts(synopsis) < 0;
        }
        wrong = flag == 'm'   ? typo_in(optarg, VALUE_NAMED_PATH)
                : flag == 'x' ? typo_in(optarg, VALUE_PATTERN)
                              : NULL;
        if (wrong != NULL) {
            snprintf(why, sizeof why, "%.200s: %s", optarg, wrong);
            return usage(why);
        }
        if (flag == 's') {
            database = optarg;
        } else if (flag == 'f') {
            forward = optarg;
        } else if (flag == 'c') {
            check = optarg;
        } else if (flag == 'g') {
            grace = optarg;
        } else if (flag != 't') {
            mirror_flags_add(&files,
                             flag == 'm'   ? MIRROR_FLAG_FILES
                             : flag == 'd' ? MIRROR_FLAG_DB
                             : flag == 'w' ? MIRROR_FLAG_WAIT
                                           : MIRROR_FLAG_EXCLUDE,
                             optarg);
        } else if (!flags_duration(optarg, 1000, 1, STOP_TIMEOUT_S_MAX,
                                   &stop_timeout_s)) {
            return usage("-timeout must be a duration from 1s to 1d");
        }
    }
    options.database = database;
    wrong = take_values(&options, forward, check, grace);
    if (wrong != NULL) {
        return usage(wrong);
    }
    if (optind == argc) {
        return usage("the program is missing");
    }
    options.stop_timeout_s = (unsigned)stop_timeout_s;
    return start(options, &files, argv + optind);
}

/* marmot connect mounts this program in place of Docker's init program, and the
 * whole release at its usual path. Only there does it find its libraries. */
static void move_to_release(char **argv)
{
    static char installed[] = "/opt/marmot/bin/marmot-run";

    if (strcmp(argv[0], "/sbin/docker-init") == 0) {
        argv[0] = installed;
        execv(installed, argv);
    }
}

int main(int argc, char **argv)
{
    move_to_release(argv);
    return mirror_is_process(argc, argv)
               ? mirror_process_run(argc, argv, library_load_vfs)
               : launch(argc, argv);
}
