/* marmot run: checks the flags, and starts the supervisor (shim/run/run.h). */
#include <limits.h>

#include "cli/internal.h"
#include "cli/library.h"
#include "hosting/contract/supervisor.h"
#include "hosting/mirror/options.h"

static bool check_files(const struct call *c)
{
    struct mirror_options options;
    struct failure failure = {0};

    return mirror_options_parse(&options, call_value(c, "singleton"), c->files,
                                &failure) ||
           cli_fail("%s", failure.why) == 0;
}

int run_command(const struct call *c)
{
    const char *forward = call_value(c, "forward");
    const char *check = call_value(c, "check");
    const char *grace = call_value(c, "grace");
    char database[PATH_MAX];
    struct singleton_options options = {.database = database,
                                        .stop_timeout_s = c->timeout_s};
    const char *mirror_argv[MIRROR_ARGV_MAX];
    int status;

    if (forward != NULL && (!call_has(c, "singleton") ||
                            !forward_ports_parse(forward, &options.forward))) {
        cli_fail(FORWARD_PORTS_USAGE);
        return 2;
    }
    if (check != NULL && (!call_has(c, "singleton") ||
                          !check_target_parse(check, &options.check))) {
        cli_fail(call_has(c, "singleton") ? CHECK_TARGET_USAGE
                                          : "-check needs -singleton");
        return 2;
    }
    if (grace != NULL &&
        (check == NULL || !singleton_grace_parse(grace, &options.grace_s))) {
        cli_fail(check != NULL ? SINGLETON_GRACE_USAGE : "-grace needs -check");
        return 2;
    }
    if (!check_files(c)) {
        return 2;
    }
    if (library_preload() != 0) {
        return cli_fail("cannot set LD_PRELOAD: out of memory");
    }
    if (!call_has(c, "singleton")) {
        return supervisor_main(NULL, c->argv);
    }
    status = singleton_path(c, database, sizeof database);
    options.mirror_argv = mirror_flags_argv(c->files, database, mirror_argv);
    return status != 0 ? status : supervisor_main(&options, c->argv);
}
