#include "cli/hosting/units/members.h"

#include <string.h>

#include "base/match.h"
#include "cli/hosting/units/container.h"
#include "hosting/companion/application.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/unit.h"

#define DAY_S 86400u

static bool is_marmot(const char *unit)
{
    return strcmp(unit, "marmot.service") == 0 ||
           starts_with(unit, "marmot@") || starts_with(unit, COMPANION_PREFIX);
}

bool members_check(const char *unit)
{
    const struct unit *u;
    const char *text;

    if (unit[0] == '-' || unit[0] == '.' || strpbrk(unit, "/*?[ \t\n")) {
        return system_fail("%s is not the name of a systemd unit", unit);
    }
    if (is_marmot(unit)) {
        return system_fail("name the application's service, not Marmot's");
    }
    u = unit_read(unit);
    if (u == NULL) {
        return false;
    }
    if (strcmp(u->load, "loaded") != 0) {
        return system_fail(
            "systemd cannot load %s. Check the name, and install the "
            "application on this host first%s",
            unit, container_advice());
    }
    if (unit_is(unit, ".socket") && strcmp(u->accept, "yes") == 0) {
        return system_fail(
            "%s starts a service for each connection, which marmot connect "
            "does not support. Start that program with marmot run instead",
            unit);
    }
    text = kept(system_read_text(kept_format(UNIT_DROP_IN_FORMAT, unit)));
    return text == NULL || starts_with(text, DROP_IN_MARK) ||
           system_fail("marmot connect did not write " UNIT_DROP_IN_FORMAT
                       ". Move it away",
                       unit);
}

/* Adds the services that `unit` starts, unless it is a service itself. */
static bool add_started(struct strings *services, const char *unit)
{
    const struct unit *u;
    struct strings started;

    if (unit_is(unit, ".service")) {
        return true;
    }
    u = unit_read(unit);
    if (u == NULL) {
        return false;
    }
    started = unit_words(u->triggers);
    for (unsigned i = 0; i < started.count; i++) {
        if (unit_is(started.items[i], ".service")) {
            strings_add(services, started.items[i]);
        }
    }
    return true;
}

bool members_add_services(struct strings *units)
{
    bool done = true;

    for (unsigned i = 0; done && i < units->count; i++) {
        done = add_started(units, units->items[i]);
    }
    return done;
}

/* TriggeredBy= lacks the units that systemd has had no reason to load. */
static bool find_triggers(const struct unit *service,
                          const struct strings *known, struct strings *out)
{
    struct strings others = *known;

    if (!unit_is(service->name, ".service")) {
        return true;
    }
    *out = unit_words(service->triggered_by);
    strings_add(&others, kept_format("%s.timer", unit_stem(service->name)));
    strings_add(&others, kept_format("%s.socket", unit_stem(service->name)));
    strings_add(&others, kept_format("%s.path", unit_stem(service->name)));
    for (unsigned i = 0; i < others.count; i++) {
        struct strings started = {0};

        if (!add_started(&started, others.items[i])) {
            return false;
        }
        if (strings_has(&started, service->name)) {
            strings_add(out, others.items[i]);
        }
    }
    return true;
}

bool members_add_triggers(struct strings *units, const struct strings *known)
{
    for (unsigned i = 0; i < units->count; i++) {
        const struct unit *member = unit_read(units->items[i]);
        struct strings triggers = {0};

        if (member == NULL || !find_triggers(member, known, &triggers)) {
            return false;
        }
        for (unsigned k = 0; k < triggers.count; k++) {
            const struct unit *u = unit_read(triggers.items[k]);

            if (u == NULL) {
                return false;
            }
            if (strings_has(known, u->name) || unit_is_enabled(u) ||
                unit_is_active(u)) {
                strings_add(units, u->name);
            }
        }
    }
    return true;
}

/* A socket that is not in use leaves its service an ordinary one. */
bool members_find_on_demand(const char *unit, const struct strings *units,
                            bool *out)
{
    const struct unit *u = unit_read(unit);
    bool is_oneshot, is_triggered = false;
    struct strings triggers = {0};

    if (u == NULL || !find_triggers(u, units, &triggers)) {
        return false;
    }
    is_oneshot = strcmp(u->type, "oneshot") == 0;
    for (unsigned i = 0; i < triggers.count; i++) {
        is_triggered = is_triggered || strings_has(units, triggers.items[i]) ||
                       !unit_is(triggers.items[i], ".socket");
    }
    *out = is_triggered
               ? is_oneshot || !unit_is_enabled(u)
               : is_oneshot && strcmp(u->remain_after_exit, "yes") != 0;
    return true;
}

unsigned members_stop_timeout_s(const struct unit *service, const char *lines)
{
    uint64_t seconds = properties_seconds(service->stop_timeout);

    if (strstr(lines, "TimeoutStopSec=") == NULL &&
        strstr(lines, "TimeoutSec=") == NULL) {
        return 0;
    }
    return seconds < DAY_S ? (unsigned)seconds : DAY_S;
}
