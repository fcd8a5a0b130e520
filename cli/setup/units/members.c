#include "cli/setup/units/members.h"

#include <stdlib.h>
#include <string.h>

#include "cli/setup/units/container.h"
#include "hosting/companion/application.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/unit.h"

#define DAY_S 86400u

static bool is_marmot(const char *unit)
{
    return strcmp(unit, "marmot.service") == 0 ||
           strncmp(unit, "marmot@", strlen("marmot@")) == 0 ||
           strncmp(unit, COMPANION_PREFIX, strlen(COMPANION_PREFIX)) == 0;
}

bool members_check(const char *unit)
{
    const char *text;

    if (unit[0] == '-' || unit[0] == '.' || strpbrk(unit, "/*?[ \t\n")) {
        return system_fail("%s is not the name of a systemd unit", unit);
    }
    if (is_marmot(unit)) {
        return system_fail("name the application's service, not Marmot's");
    }
    if (!unit_property_is(unit, "LoadState", "loaded")) {
        return system_fail(
            "systemd cannot load %s. Check the name, and install the "
            "application on this host first%s",
            unit, container_advice());
    }
    if (unit_is(unit, ".socket") && unit_property_is(unit, "Accept", "yes")) {
        return system_fail(
            "%s starts a service for each connection, which marmot connect "
            "does not support. Start that program with marmot run instead",
            unit);
    }
    text = kept(system_read_text(kept_format(UNIT_DROP_IN_FORMAT, unit)));
    return text == NULL ||
           strncmp(text, DROP_IN_MARK, strlen(DROP_IN_MARK)) == 0 ||
           system_fail("marmot connect did not write " UNIT_DROP_IN_FORMAT
                       ". Move it away",
                       unit);
}

void members_add_services(struct list *units)
{
    for (unsigned i = 0; i < units->count; i++) {
        struct list started = {0};

        if (!unit_is(units->items[i], ".service")) {
            started = unit_words(units->items[i], "Triggers");
        }
        for (unsigned k = 0; k < started.count; k++) {
            if (unit_is(started.items[k], ".service")) {
                list_add(units, started.items[k]);
            }
        }
    }
}

/* TriggeredBy= lacks the units that systemd has had no reason to load. */
static struct list triggers_of(const char *service, const struct list *known)
{
    struct list triggers = unit_words(service, "TriggeredBy"), others = *known;

    list_add(&others, kept_format("%s.timer", unit_stem(service)));
    list_add(&others, kept_format("%s.socket", unit_stem(service)));
    for (unsigned i = 0; i < others.count; i++) {
        struct list started = {0};

        if (!unit_is(others.items[i], ".service")) {
            started = unit_words(others.items[i], "Triggers");
        }
        if (list_has(&started, service)) {
            list_add(&triggers, others.items[i]);
        }
    }
    return triggers;
}

void members_add_triggers(struct list *units, const struct list *known)
{
    for (unsigned i = 0; i < units->count; i++) {
        struct list triggers = {0};

        if (unit_is(units->items[i], ".service")) {
            triggers = triggers_of(units->items[i], known);
        }
        for (unsigned k = 0; k < triggers.count; k++) {
            const char *unit = triggers.items[k];

            if (!unit_is(unit, ".path") &&
                (list_has(known, unit) || unit_is_enabled(unit) ||
                 unit_is_active(unit))) {
                list_add(units, unit);
            }
        }
    }
}

/* A socket that is not in use leaves its service an ordinary one. */
bool members_is_on_demand(const char *unit, const struct list *units)
{
    bool is_oneshot, is_triggered = false;
    struct list triggers;

    if (!unit_is(unit, ".service")) {
        return false;
    }
    is_oneshot = unit_property_is(unit, "Type", "oneshot");
    triggers = triggers_of(unit, units);
    for (unsigned i = 0; i < triggers.count; i++) {
        is_triggered = is_triggered || list_has(units, triggers.items[i]) ||
                       !unit_is(triggers.items[i], ".socket");
    }
    return is_triggered ? is_oneshot || !unit_is_enabled(unit)
                        : is_oneshot &&
                              !unit_property_is(unit, "RemainAfterExit", "yes");
}

/* systemctl shows a time as "infinity", or in parts such as "1min 30s". */
unsigned members_stop_timeout_s(const char *service, const char *lines)
{
    struct list parts = unit_words(service, "TimeoutStopUSec");
    double seconds = 0;

    if (strstr(lines, "TimeoutStopSec=") == NULL &&
        strstr(lines, "TimeoutSec=") == NULL) {
        return 0;
    }
    for (unsigned i = 0; i < parts.count; i++) {
        char *unit;
        double number = strtod(parts.items[i], &unit);

        seconds += strcmp(unit, "s") == 0              ? number
                   : strcmp(unit, "min") == 0          ? number * 60
                   : strcmp(unit, "h") == 0            ? number * 3600
                   : unit[0] != '\0' && unit[1] == 's' ? 1
                                                       : DAY_S;
    }
    return seconds < DAY_S ? (unsigned)seconds : DAY_S;
}
