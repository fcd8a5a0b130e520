#include "cli/status_health.h"

#include <stdio.h>
#include <string.h>

#include "cli/internal.h"

/* An older node reports only these lists. */
static void print_warnings(const json_t *health)
{
    json_t *one;
    size_t i;

    json_array_foreach(json_object_get(health, "warnings"), i, one)
    {
        printf("warning: %s\n", json_string_value(one));
    }
    json_array_foreach(json_object_get(health, "notices"), i, one)
    {
        printf("notice: %s\n", json_string_value(one));
    }
}

/* A healthy node's status only repeats its role, and the reason for no-quorum
 * begins with that status. The verdict reports a lost majority at once, but
 * /health only after 5 s, so this line follows the verdict in the meantime. */
void status_print_health(const json_t *health, const json_t *verdict)
{
    const json_t *worst =
        json_array_get(json_object_get(health, "conditions"), 0);
    char room[32], state[32];
    const char *status = show_text(health, "status", room);
    const char *why = json_string_value(json_object_get(health, "why"));

    if (why != NULL && worst != NULL) {
        why = show_text(worst, "text", state);
    }
    if (strcmp(status, "leader") == 0 || strcmp(status, "replica") == 0) {
        status = "ok";
    }
    if (why == NULL &&
        strcmp(show_text(worst, "name", state), "application-down") == 0) {
        printf("health: not-serving: %s\n", show_text(worst, "text", state));
    } else if (why == NULL &&
               strcmp(show_text(verdict, "state", state), "unhealthy") == 0) {
        printf("health: no quorum; /health reports it after 5 s\n");
    } else if (why == NULL || strcmp(status, "no-quorum") == 0) {
        printf("health: %s\n", why == NULL ? status : why);
    } else {
        printf("health: %s: %s\n", status, why);
    }
}

/* The health line has shown the first message of an unhealthy node. */
static void print_condition(const json_t *condition, bool first, bool all)
{
    char room[32];
    const char *severity = show_text(condition, "severity", room);
    bool unhealthy = strcmp(severity, "unhealthy") == 0;
    const char *prefix = unhealthy                         ? "error"
                         : strcmp(severity, "notice") == 0 ? "notice"
                                                           : "warning";
    size_t shown = first && unhealthy, i;
    const json_t *message;

    json_array_foreach(json_object_get(condition, "messages"), i, message)
    {
        if (all && i >= shown) {
            printf("%s: %s\n", prefix, json_string_value(message));
        }
    }
    if (!all && shown == 0) {
        printf("%s: %s\n", prefix, show_text(condition, "text", room));
    }
}

void status_print_conditions(const json_t *health, bool all)
{
    const json_t *conditions = json_object_get(health, "conditions"), *one;
    bool grouped = false;
    size_t i;

    if (conditions == NULL) {
        print_warnings(health);
    }
    json_array_foreach(conditions, i, one)
    {
        print_condition(one, i == 0, all);
        grouped = grouped || show_number(one, "count") > 1;
    }
    if (grouped && !all) {
        puts("Similar messages share a line. Add -all to list them.");
    }
}
