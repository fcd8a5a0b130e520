#include "cli/hosting/units/reservation.h"

#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/hosting/host/install.h"
#include "cli/hosting/host/node_service.h"
#include "cli/internal.h"
#include "hosting/companion/application.h"
#include "hosting/systemd/strings.h"

#define STEP_US 100000u
#define COMPANION_MS 30000u
/* The companion's report reaches the other hosts within this time. */
#define REPORT_US 700000u

static const char *path_of(const char *application)
{
    return kept_format("/run/marmot.reserved-%s", application);
}

/* Returns "" if the node does not answer. */
static const char *generation_of(const char *role)
{
    json_t *status = node_service_status();
    const json_t *all = json_object_get(status, "singletons");
    const char *generation = "";
    char room[32];

    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *one = json_array_get(all, i);

        if (strcmp(show_text(one, "name", room), role) == 0) {
            generation = kept_format("%s", show_text(one, "generation", room));
        }
    }
    json_decref(status);
    return generation;
}

bool reservation_find(const char *application, const char *role)
{
    const char *reserved = kept(system_read_text(path_of(application)));
    const char *current = reserved != NULL ? generation_of(role) : "";

    if (current[0] == '\0') {
        return false;
    }
    if (strcmp(current, reserved) != 0 && !system_is_dry_run()) {
        (void)unlink(path_of(application));
    }
    return strcmp(current, reserved) == 0;
}

static bool run(const char *command, const char *application)
{
    return system_ask(NULL, WORDS(install_program(), command, "-config",
                                  node_service_node()->config, application)) !=
           NULL;
}

/* A killed command may have stopped the companion already. */
static bool is_stopped(const char *application)
{
    char text[512];
    enum application_state state =
        application_read_state(application, text, sizeof text);

    return state == APPLICATION_UNKNOWN || state == APPLICATION_STOPPED;
}

bool reservation_begin(const char *application, const char *role)
{
    system_report("Stopping", "stop",
                  kept_format("%s on all hosts, so that it stays on this one",
                              application));
    return system_is_dry_run() ||
           (system_write_quietly(path_of(application), generation_of(role)) &&
            (is_stopped(application) || run("stop", application)));
}

/* The caller finds out itself whether the application then works. */
bool reservation_end(const char *application)
{
    uint64_t end_ms = clock_ms() + COMPANION_MS;
    char text[512];

    if (!system_exists(path_of(application)) || system_is_dry_run()) {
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
