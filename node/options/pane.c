/* The flags of the control pane and of the monitoring address. */
#include <string.h>

#include "base/addresses.h"
#include "base/flags.h"
#include "node/options/values.h"

static int parse_pane(struct parse *p, const char *text)
{
    p->o->pane_given = true;
    if (strcmp(text, "none") == 0) {
        p->o->pane[0] = '\0';
        return 0;
    }
    return options_copy_address(p, "bind-pane", text, PANE_PORT, p->o->pane);
}

static int parse_monitor(struct parse *p, const char *text)
{
    if (strcmp(text, "none") == 0) {
        p->o->monitor[0] = '\0';
        return 0;
    }
    return options_copy_address(p, "bind-monitor", text, "6011", p->o->monitor);
}

static int parse_database_metrics(struct parse *p, const char *text)
{
    uint64_t n = strcmp(text, "all") == 0 ? UINT32_MAX : 0;

    if (n == 0 && strcmp(text, "none") != 0 &&
        !flags_number(text, 0, UINT32_MAX, &n)) {
        return options_bad(
            p, "-database-metrics %s: must be all, none or a number", text);
    }
    p->o->database_metrics = (uint32_t)n;
    return 0;
}

/* A number without a unit means seconds, as for the other durations. */
static int parse_stop_delay(struct parse *p, const char *arg)
{
    uint64_t unit_ms = arg[strspn(arg, "0123456789")] == '\0' ? 1000 : 1;
    int rv = options_parse_duration(p, "stop-delay", arg, unit_ms, 0,
                                    60000 / unit_ms, &p->o->stop_delay_ms);

    p->o->stop_delay_ms *= unit_ms;
    return rv;
}

int options_take_pane(struct parse *p, enum node_flag flag, const char *arg)
{
    switch (flag) {
    case F_BIND_PANE:
        return parse_pane(p, arg);
    case F_BIND_MONITOR:
        return parse_monitor(p, arg);
    case F_STOP_DELAY:
        return parse_stop_delay(p, arg);
    case F_DATABASE_METRICS:
        return parse_database_metrics(p, arg);
    default:
        return options_parse_bool(p, "pane-compat", arg, &p->o->pane_compat);
    }
}
