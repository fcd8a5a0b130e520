#include "hosting/companion/related.h"

#include <string.h>

#include "hosting/systemd/properties.h"

void related_search(struct word_set *seen, struct systemctl *s,
                    const char *unit)
{
    (void)word_set_add(seen, unit);
    systemctl_add(s, STEP_SHOW_STARTED, unit);
}

static void reach(struct word_set *seen, struct systemctl *s, const char *units)
{
    char name[UNIT_NAME_BYTES];

    while (properties_next_word(&units, name, sizeof name)) {
        if (word_set_add(seen, name)) {
            systemctl_add(s, STEP_SHOW_RELATED, name);
        }
    }
}

/* A generator such as Quadlet enables its units without marking them so. */
static bool should_run(const struct application *a, const struct unit *u)
{
    const struct application_unit *member = application_find_unit(a, u->id);

    if (member != NULL) {
        return !member->on_demand;
    }
    return strncmp(u->file_state, "enabled", strlen("enabled")) == 0 ||
           (strcmp(u->file_state, "generated") == 0 &&
            strstr(u->wanted_by, ".target") != NULL);
}

void related_take(struct word_set *seen, struct systemctl *s,
                  const struct application *a, char *text)
{
    struct unit u;

    while (properties_parse(&text, &u)) {
        if (s->step == STEP_SHOW_STARTED) {
            reach(seen, s, u.triggered_by);
        } else if (should_run(a, &u)) {
            systemctl_add(s, STEP_RESET, u.id);
            systemctl_add(s, STEP_START, u.id);
        }
        reach(seen, s, u.required_by);
        reach(seen, s, u.requisite_of);
        reach(seen, s, u.bound_by);
        reach(seen, s, u.consists_of);
        reach(seen, s, u.propagates_stop_to);
    }
}
