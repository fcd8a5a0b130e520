#include "cli/setup/units/reservation.h"

#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/setup/host/install.h"
#include "cli/setup/host/node_service.h"
#include "hosting/companion/application.h"
#include "hosting/systemd/list.h"

#define STEP_US 100000u
#define COMPANION_MS 30000u
/* The companion's report reaches the other hosts within this time. */
#define REPORT_US 700000u

static const char *path_of(const char *application)
{
    return kept_format("/run/marmot.reserved-%s", application);
}

bool reservation_exists(const char *application)
{
    return system_exists(path_of(application));
}

static bool run(const char *command, const char *application)
{
    return system_ask(NULL, WORDS(install_program(), command, "-config",
                                  node_service_node()->config, application)) !=
           NULL;
}

bool reservation_begin(const char *application)
{
    if (reservation_exists(application)) {
        return true;
    }
    system_report("Stopping", "stop",
                  kept_format("%s on all hosts, so that it stays on this one",
                              application));
    return system_is_dry_run() ||
           (system_write_quietly(path_of(application), "") &&
            run("stop", application));
}

/* The caller finds out itself whether the application then works. */
bool reservation_end(const char *application)
{
    uint64_t end_ms = clock_ms() + COMPANION_MS;
    char text[512];

    if (!reservation_exists(application) || system_is_dry_run()) {
        return true;
    }
    while (application_read_state(application, text, sizeof text) <=
               APPLICATION_WAITING &&
           clock_ms() < end_ms) {
        usleep(STEP_US);
    }
    usleep(REPORT_US);
    if (!run("resume", application) &&
        application_read_state(application, text, sizeof text) ==
            APPLICATION_STOPPED) {
        return system_fail("%1$s is still stopped. Run marmot resume %1$s",
                           application);
    }
    return unlink(path_of(application)) == 0;
}
