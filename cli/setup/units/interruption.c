#include "cli/setup/units/interruption.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "hosting/companion/application.h"
#include "hosting/systemd/unit.h"

#define DEPENDENTS "RequiredBy,RequisiteOf,BoundBy,ConsistsOf,PropagatesStopTo"

void interruption_init(struct interruption *i, const char *name)
{
    const char *text;

    *i = (struct interruption){
        .path = kept_format("/run/marmot.interrupted-%s", name)};
    text = kept(system_read_text(i->path));
    list_add_split(&i->active, text != NULL ? text : "", "\n");
}

static bool save(const char *path, const struct list *units)
{
    return system_write_quietly(path,
                                kept_format("%s\n", list_join(units, "\n")));
}

static struct list with_triggers(const struct list *units)
{
    struct list all = *units;

    for (unsigned k = 0; k < units->count; k++) {
        struct list triggers = unit_words(units->items[k], "TriggeredBy");

        list_add_all(&all, &triggers);
    }
    return all;
}

bool interruption_note(struct interruption *i, const struct list *units)
{
    struct list all = with_triggers(units);

    for (unsigned k = 0; k < all.count; k++) {
        struct list dependents = unit_words(all.items[k], DEPENDENTS);

        list_add_all(&all, &dependents);
        if (unit_is_active(all.items[k])) {
            list_add(&i->active, all.items[k]);
        }
    }
    return save(i->path, &i->active);
}

bool interruption_exempt(const struct interruption *i, const struct list *units)
{
    struct list rest = list_without(&i->active, units);

    return save(i->path, &rest);
}

static bool is_companion(const char *unit)
{
    return strncmp(unit, COMPANION_PREFIX, strlen(COMPANION_PREFIX)) == 0;
}

/* A companion goes first, because it would restart its units. */
bool interruption_stop(const struct list *units)
{
    struct list all = with_triggers(units), companions = {0}, others = {0};

    for (unsigned k = 0; k < all.count; k++) {
        const char *unit = all.items[k];

        if (unit_property_is(unit, "LoadState", "not-found")) {
            continue;
        }
        if (!system_is_dry_run() && unit_is_active(unit)) {
            printf("Stopping %s.\n", unit);
        }
        list_add(is_companion(unit) ? &companions : &others, unit);
    }
    return unit_command("-q stop", &companions) &&
           unit_command("-q stop", &others);
}

/* A job that was running starts again, but may take hours. A unit with
 * BindsTo= cannot start if this host has become a standby. */
static bool should_wait_for(const char *unit)
{
    struct list needed = unit_words(unit, "BindsTo,Requisite");
    bool waits = !unit_property_is(unit, "Type", "oneshot");

    for (unsigned k = 0; waits && k < needed.count; k++) {
        waits = unit_is_active(needed.items[k]);
    }
    return waits;
}

static bool start(const char *unit)
{
    if (unit_property_is(unit, "LoadState", "not-found") ||
        unit_property_is(unit, "ActiveState", "active")) {
        return true;
    }
    return unit_command(should_wait_for(unit) ? "start" : "start --no-block",
                        &(struct list){&unit, 1});
}

/* A socket refuses to start while its service runs. */
static unsigned turn_of(const char *unit)
{
    return is_companion(unit) ? 0 : unit_is(unit, ".socket") ? 1 : 2;
}

bool interruption_end(const struct interruption *i, const struct list *exempt)
{
    struct list units = list_without(&i->active, exempt);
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
