/* Reads the connected services of an application for an inspection. */
#include <string.h>

#include "cli/hosting/companion/inspector.h"
#include "cli/hosting/units/compose.h"
#include "cli/hosting/units/confined.h"
#include "cli/hosting/units/quadlet.h"
#include "hosting/systemd/drop_in.h"

#define SECTION "[Service]\n"

bool inspector_is_container(const struct unit *u)
{
    return compose_is_unit(u->name) || quadlet_is_unit(u);
}

/* Returns the [Service] section that marmot connect has planned, which is the
 * last one of the drop-in. */
static const char *settings_of(const char *drop_in)
{
    const char *last = "";

    for (const char *at = drop_in; (at = strstr(at, SECTION)) != NULL; at++) {
        last = at;
    }
    return last;
}

static bool read_service(const struct unit *u, struct compose **project,
                         struct service *s, bool is_drill)
{
    const char *drop_in =
        kept(system_read_text(kept_format(UNIT_DROP_IN_FORMAT, u->name)));
    struct container *c = NULL;

    if (drop_in == NULL || !service_read(s, u) ||
        (inspector_is_container(u) && !container_find(u, project, &c))) {
        return false;
    }
    s->container = c;
    s->label = is_drill ? confined_label(s) : NULL;
    s->settings = settings_of(drop_in);
    s->is_wrapped = c != NULL || drop_in_is_wrapping(drop_in);
    return true;
}

/* A service that cannot be read has been reported as a problem. */
const struct service *inspector_read_services(const struct inspector *i,
                                              unsigned *count)
{
    const struct application *a = i->application;
    struct service *services = kept_alloc(a->n_units * sizeof *services);
    struct compose *project = NULL;

    *count = 0;
    for (unsigned k = 0; k < a->n_units; k++) {
        *count += unit_is(a->units[k].name, ".service") &&
                  !unit_is_template(a->units[k].name) &&
                  i->units[k].fragment[0] != '\0' &&
                  read_service(&i->units[k], &project, &services[*count],
                               i->order->is_drill);
    }
    return services;
}
