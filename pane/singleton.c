#include "pane/singleton.h"

#include "base/flags.h"
#include "pane/answer.h"
#include "pane/server_internal.h"

static json_t *describe(const struct pane_singleton *role)
{
    return json_pack(
        "{s:s, s:o, s:I, s:s?}", "state", role->state, "node",
        role->node == 0 ? json_null() : json_integer((json_int_t)role->node),
        "generation", (json_int_t)role->generation, "here",
        role->active_here    ? "active"
        : role->standby_here ? "standby"
                             : NULL);
}

json_t *singleton_json(const struct pane_singleton *role)
{
    return role->generation == 0 ? json_null() : describe(role);
}

enum MHD_Result singleton_answer_health(const struct pane_options *o,
                                        struct MHD_Connection *c,
                                        const char *name)
{
    const struct pane_source *s = o->source;
    struct pane_singleton role;

    if (s->singleton(s->of, name, &role) != 0) {
        return answer_error(c, MHD_HTTP_NOT_FOUND,
                            "this node has no such database. See marmot list");
    }
    return answer_json(
        c, role.active_here ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE,
        json_pack("{s:s, s:o, s:o}", "status",
                  role.active_here ? "active" : "standby", "path",
                  answer_string(o->monitor ? NULL : role.path), "singleton",
                  describe(&role)));
}

/* Leaves *out unchanged if the request lacks the argument. */
static bool read_number(struct MHD_Connection *c, const char *name,
                        uint64_t *out)
{
    const char *text =
        MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, name);

    return text == NULL || flags_number(text, 1, INT64_MAX, out);
}

enum MHD_Result singleton_answer_switchover(const struct pane_source *s,
                                            struct MHD_Connection *c,
                                            const char *name)
{
    struct pane_switchover request = {.db = name};
    char why[TEXT_MAX] = "";
    int rv;

    if (!read_number(c, "to", &request.to) ||
        !read_number(c, "generation", &request.generation)) {
        return answer_error(c, MHD_HTTP_BAD_REQUEST,
                            "/switchover/NAME?to=NODE&generation=N: NODE and N "
                            "must be positive numbers");
    }
    rv = s->switchover(s->of, &request, why, sizeof why);
    return rv != 0 ? changes_refused(c, rv, why)
                   : answer_json(c, MHD_HTTP_ACCEPTED,
                                 json_pack("{s:s}", "database", name));
}
