#include "pane/health.h"

#include <string.h>

#include "base/json_fields.h"
#include "pane/answer.h"
#include "pane/application.h"
#include "pane/conditions.h"
#include "pane/metrics_text.h"

const char *health_word(enum pane_health status)
{
    static const char *const words[] = {[PANE_LEADER] = "leader",
                                        [PANE_OK] = "ok",
                                        [PANE_REPLICA] = "replica",
                                        [PANE_STARTING] = "starting",
                                        [PANE_LAGGING] = "lagging",
                                        [PANE_LOCKED] = "locked",
                                        [PANE_NO_QUORUM] = "no-quorum",
                                        [PANE_DISK_FULL] = "disk-full",
                                        [PANE_DISK_HANGS] = "disk-hangs",
                                        [PANE_LOG_CORRUPT] = "log-corrupt",
                                        [PANE_SPLIT] = "split",
                                        [PANE_NOT_CONNECTED] = "not-connected",
                                        [PANE_NO_ROUTE] = "no-route",
                                        [PANE_REMOVED] = "removed",
                                        [PANE_STOPPING] = "stopping"};

    return words[status];
}

/* Decides whether this host serves, for /health, /status and /metrics. Returns
 * NULL if it does, and otherwise the status word of /health. */
static const char *refusal_of(const struct pane_source *s,
                              enum pane_health status)
{
    return status >= PANE_STARTING ? health_word(status)
                                   : applications_refusal(s);
}

static json_t *messages_of(const struct conditions *found, enum condition c)
{
    const struct occurrences *o = &found->of[c];
    char text[CONDITION_TEXT_BYTES];
    json_t *messages = json_array();

    for (unsigned i = 0; i < o->n_messages; i++) {
        conditions_message(found, c, i, text, sizeof text);
        json_array_append_new(messages, answer_string(text));
    }
    if (o->count > o->n_messages) {
        json_array_append_new(
            messages,
            json_sprintf("%u more of this kind: %s. %s",
                         o->count - o->n_messages, condition_info(c)->cause,
                         condition_info(c)->remedy));
    }
    return messages;
}

static json_t *describe(const struct conditions *found, enum condition c)
{
    const struct condition_info *info = condition_info(c);
    char text[CONDITION_TEXT_BYTES];

    conditions_line(found, c, text, sizeof text);
    return json_pack("{s:s, s:s, s:s, s:s, s:I, s:o, s:o}", "name", info->name,
                     "severity", severity_name(info->severity), "cause",
                     info->cause, "remedy", info->remedy, "count",
                     (json_int_t)found->of[c].count, "text",
                     answer_string(text), "messages", messages_of(found, c));
}

static json_t *why_of(const struct conditions *found)
{
    enum condition c = conditions_failing(found);
    char text[CONDITION_TEXT_BYTES];

    if (c == CONDITIONS) {
        return json_null();
    }
    conditions_reason(found, c, text, sizeof text);
    return answer_string(text);
}

json_t *health_document(const struct pane_source *s,
                        const struct conditions *found, enum pane_health status)
{
    json_t *all = json_array(), *warnings = json_array();
    json_t *notices = json_array();

    for (enum condition c = 0; c < CONDITIONS; c++) {
        enum severity severity = condition_info(c)->severity;
        json_t *one;

        if (!conditions_has(found, c)) {
            continue;
        }
        one = describe(found, c);
        if (severity != SEVERITY_UNHEALTHY) {
            json_array_extend(severity == SEVERITY_NOTICE ? notices : warnings,
                              json_object_get(one, "messages"));
        }
        json_array_append_new(all, one);
    }
    return json_pack(
        "{s:s, s:o, s:s?, s:s, s:o, s:o, s:o}", "status", health_word(status),
        "why", why_of(found), "refusal", refusal_of(s, status), "verdict",
        grade_name(conditions_verdict(found, NULL, 0)), "conditions", all,
        "warnings", warnings, "notices", notices);
}

static void replace_messages(json_t *health)
{
    json_t *warnings = json_object_get(health, "warnings");
    json_t *notices = json_object_get(health, "notices"), *one;
    size_t i;

    if (json_is_string(json_object_get(health, "why"))) {
        json_object_set_new(health, "why", json_string(HEALTH_PRIVATE_REASON));
    }
    json_array_clear(warnings);
    json_array_clear(notices);
    json_array_foreach(json_object_get(health, "conditions"), i, one)
    {
        const char *severity = field_string(one, "severity");
        json_t *cause = json_object_get(one, "cause");

        json_object_set(one, "text", cause);
        json_object_set_new(one, "messages", json_pack("[O]", cause));
        if (strcmp(severity, severity_name(SEVERITY_NOTICE)) == 0) {
            json_array_append(notices, cause);
        } else if (strcmp(severity, severity_name(SEVERITY_UNHEALTHY)) != 0) {
            json_array_append(warnings, cause);
        }
    }
}

enum MHD_Result health_answer(const struct pane_options *o,
                              struct MHD_Connection *c, unsigned status,
                              json_t *health)
{
    if (o->monitor) {
        replace_messages(health);
    }
    return answer_json(c, status, health);
}

void health_metrics(const struct pane_source *s, const struct conditions *found,
                    enum pane_health status, struct buf *out)
{
    enum grade verdict = conditions_verdict(found, NULL, 0);

    head(out, "marmot_health", "gauge",
         "1 for the state that /health reports, 0 for the others.");
    for (enum pane_health h = PANE_LEADER; h <= PANE_STOPPING; h++) {
        put(out, "marmot_health{state=\"%s\"} %d\n", health_word(h),
            h == status);
    }
    head(out, "marmot_serving", "gauge", "1 if /health answers with 200.");
    put(out, "marmot_serving %d\n", refusal_of(s, status) == NULL);
    head(out, "marmot_verdict", "gauge",
         "1 for the verdict of marmot status, 0 for the others.");
    for (enum grade g = 0; g < GRADES; g++) {
        put(out, "marmot_verdict{state=\"%s\"} %d\n", grade_name(g),
            g == verdict);
    }
    head(out, "marmot_condition", "gauge",
         "The occurrences of a condition, or 0 if it does not hold.");
    for (enum condition c = 0; c < CONDITIONS; c++) {
        put(out, "marmot_condition{condition=\"%s\",severity=\"%s\"} %u\n",
            condition_info(c)->name, severity_name(condition_info(c)->severity),
            found->of[c].count);
    }
}
