#include "cli/status_health.h"

#include <stdio.h>
#include <string.h>

#include "base/json_fields.h"
#include "cli/internal.h"
#include "hosting/mirror/owners.h"
#include "pane/health_words.h"

static const json_t *worst_of(const json_t *health)
{
    return json_array_get(json_object_get(health, "conditions"), 0);
}

static bool has(const json_t *object, const char *key, const char *value)
{
    char room[32];

    return strcmp(show_text(object, key, room), value) == 0;
}

/* Returns true if the health line has the first message of the worst condition.
 */
static bool explains_worst(const json_t *health)
{
    return has(worst_of(health), "severity", "unhealthy") &&
           (json_is_string(json_object_get(health, "why")) ||
            json_is_string(json_object_get(health, "refusal")) ||
            has(worst_of(health), "name", "majority-down"));
}

/* The verdict reports a lost majority at once, but /health only after 5 s, so
 * the line follows the verdict meanwhile. */
void status_print_health(const json_t *health, const json_t *verdict, bool all)
{
    const char *refusal = field_string(health, "refusal");
    const char *why = field_string(health, "why");
    char room[32], other[32];
    const char *status =
        refusal != NULL ? refusal : show_text(health, "status", room);

    if (explains_worst(health)) {
        why = show_text(worst_of(health), "text", other);
    } else if (why == NULL && worst_of(health) == NULL &&
               has(verdict, "state", "unhealthy")) {
        puts("health: no quorum; /health reports it after 5 s");
        return;
    }
    if (why == NULL) {
        if (refusal != NULL && (all || strcmp(refusal, HEALTH_STANDBY) != 0)) {
            printf("health: %s, so load balancers skip this host\n", refusal);
        }
    } else if (strcmp(status, "no-quorum") == 0 ||
               has(worst_of(health), "name", "majority-down")) {
        printf("health: %s\n", why); /* It begins with the status. */
    } else {
        printf("health: %s: %s\n", status, why);
    }
}

/* `begun` is true if the health line has shown the first message. */
static void print_condition(const json_t *condition, bool begun, bool all)
{
    char room[32];
    const char *severity = show_text(condition, "severity", room);
    bool unhealthy = strcmp(severity, "unhealthy") == 0;
    const char *prefix = unhealthy                         ? "error"
                         : strcmp(severity, "notice") == 0 ? "notice"
                                                           : "warning";
    size_t shown = begun, i;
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

    json_array_foreach(conditions, i, one)
    {
        print_condition(one, i == 0 && explains_worst(health), all);
        grouped = grouped || show_number(one, "count") > 1;
    }
    if (grouped && !all) {
        puts("Similar messages share a line. Add -all to list them.");
    }
}

static bool names_volume(const json_t *object, const char *key)
{
    char room[32];

    return strstr(show_text(object, key, room), OWNERS_VOLUMES) != NULL;
}

/* If the node could not attach the database, only a condition has its path. */
void status_print_volume_advice(const json_t *document)
{
    const json_t *health = json_object_get(document, "health"), *one;
    bool applies = false;
    size_t i;

    json_array_foreach(json_object_get(document, "databases"), i, one)
    {
        applies |= names_volume(one, "path") &&
                   has(json_object_get(one, "health"), "status", "locked");
    }
    json_array_foreach(json_object_get(health, "conditions"), i, one)
    {
        applies |=
            names_volume(one, "text") && has(one, "severity", "unhealthy");
    }
    if (applies) {
        puts(
            "If a container's volume was deleted on this host, repeat marmot "
            "connect here.");
    }
}
