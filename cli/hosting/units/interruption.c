#include "cli/hosting/units/interruption.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "hosting/companion/application.h"
#include "hosting/systemd/unit.h"

void interruption_init(struct interruption *i, const char *name)
{
    const char *text;

    *i = (struct interruption){
        .path = kept_format("/run/marmot.interrupted-%s", name)};
    text = kept(system_read_text(i->path));
    strings_add_split(&i->active, text != NULL ? text : "", "\n");
}

static bool save(const char *path, const struct strings *units)
{
    return system_write_quietly(path,
                                kept_format("%s\n", strings_join(units, "\n")));
}

static bool add_triggers(struct strings *units)
{
    for (unsigned k = 0, count = units->count; k < count; k++) {
        const struct unit *u = unit_read(units->items[k]);
        struct strings triggers;

        if (u == NULL) {
            return false;
        }
        triggers = unit_words(u->triggered_by);
        strings_add_all(units, &triggers);
    }
    return true;
}

bool interruption_note(struct interruption *i, const struct strings *units)
{
    struct strings all = *units;

    if (!add_triggers(&all)) {
        return false;
    }
    for (unsigned k = 0; k < all.count; k++) {
        const struct unit *u = unit_read(all.items[k]);
        struct strings dependents;

        if (u == NULL) {
            return false;
        }
        dependents = unit_words(
            kept_format("%s %s %s %s %s", u->required_by, u->requisite_of,
                        u->bound_by, u->consists_of, u->propagates_stop_to));
        strings_add_all(&all, &dependents);
        if (unit_is_active(u)) {
            strings_add(&i->active, u->name);
        }
    }
    return save(i->path, &i->active);
}

bool interruption_exempt(const struct interruption *i,
                         const struct strings *units)
{
    struct strings rest = strings_without(&i->active, units);

    return save(i->path, &rest);
}

static bool is_companion(const char *unit)
{
    return strncmp(unit, COMPANION_PREFIX, strlen(COMPANION_PREFIX)) == 0;
}

/* A companion goes first, because it would restart its units. */
bool interruption_stop(const struct strings *units)
{
    struct strings all = *units, companions = {0}, others = {0};

    if (!add_triggers(&all)) {
        return false;
    }
    for (unsigned k = 0; k < all.count; k++) {
        const struct unit *u = unit_read(all.items[k]);

        if (u == NULL) {
            return false;
        }
        if (strcmp(u->load, "not-found") == 0) {
            continue;
        }
        if (!system_is_dry_run() && unit_is_active(u)) {
            printf("Stopping %s.\n", u->name);
        }
        strings_add(is_companion(u->name) ? &companions : &others, u->name);
    }
    return unit_command("-q stop", &companions) &&
           unit_command("-q stop", &others);
}

/* A job that was running starts again, but may take hours. A unit with
 * BindsTo= cannot start if this host has become a standby. */
static bool should_wait_for(const struct unit *u)
{
    struct strings needed =
        unit_words(kept_format("%s %s", u->binds_to, u->requisite));
    struct strings active = {0};

    return strcmp(u->type, "oneshot") != 0 &&
           unit_select(&needed, unit_is_active, &active) &&
           active.count == needed.count;
}

static bool start(const char *unit)
{
    const struct unit *u = unit_read(unit);

    if (u == NULL) {
        return false;
    }
    if (strcmp(u->load, "not-found") == 0 || strcmp(u->active, "active") == 0) {
        return true;
    }
    return unit_command(should_wait_for(u) ? "start" : "start --no-block",
                        &(struct strings){&unit, 1});
}

/* A socket refuses to start while its service runs. */
static unsigned turn_of(const char *unit)
{
    return is_companion(unit) ? 0 : unit_is(unit, ".socket") ? 1 : 2;
}

bool interruption_end(const struct interruption *i,
                      const struct strings *exempt)
{
    struct strings units = strings_without(&i->active, exempt);
    bool done = true;

    if (system_is_dry_run()) {
        return true;
    }
    unit_reset_failed(&units);
    for (unsigned turn = 0; turn < 3; turn++) {
        for (unsigned k = 0; k < units.count; k++) {
            if (turn_of(units.items[k]) == turn && !start(units.items[k])) {
                done = false;
            }
        }
    }
    (void)unlink(i->path);
    return done;
}
