/* Requests that change which databases there are, and where. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/probe.h"
#include "pane/answer.h"
#include "pane/server_internal.h"

static unsigned status_of(int rv)
{
    switch (rv) {
    case 0:
        return MHD_HTTP_ACCEPTED;
    case ERR_NOT_FOUND:
        return MHD_HTTP_NOT_FOUND;
    case ERR_READONLY:
    case ERR_MISMATCH:
        return MHD_HTTP_CONFLICT;
    case -EINVAL:
    case -ENOENT:
    case -ENAMETOOLONG:
        return MHD_HTTP_BAD_REQUEST;
    default:
        return MHD_HTTP_SERVICE_UNAVAILABLE;
    }
}

enum MHD_Result changes_refused(struct MHD_Connection *c, int rv,
                                const char *why)
{
    return rv == ERR_BUSY ? answer_again(c, why)
                          : answer_error(c, status_of(rv), why);
}

static const char *argument(struct MHD_Connection *c, const char *name)
{
    return MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, name);
}

enum MHD_Result changes_database(struct pane *p, struct MHD_Connection *c,
                                 const struct route *r)
{
    const struct pane_source *s = p->options.source;
    const char *path = argument(c, "path"), *cancel = argument(c, "cancel");
    const char *create = argument(c, "create");
    char why[TEXT_MAX] = "";
    uint64_t restore = 0;
    int rv;

    if (r->kind == ROUTE_ATTACH) {
        if (path == NULL) {
            return answer_error(c, MHD_HTTP_BAD_REQUEST,
                                "/attach/NAME?path=PATH: the path is missing");
        }
        if (create != NULL && strcmp(create, "0") == 0 && path[0] == '/' &&
            probe_path(path) == ERR_NOT_FOUND) {
            return answer_error(
                c, MHD_HTTP_PRECONDITION_FAILED,
                "the file does not exist. To create it, leave out create=0");
        }
        rv = s->attach(s->of, r->name, path, why, sizeof why);
    } else if (r->kind == ROUTE_RESTORE && cancel != NULL) {
        rv = s->cancel_restore(s->of, r->name, strtoull(cancel, NULL, 10), why,
                               sizeof why);
    } else if (r->kind == ROUTE_RESTORE) {
        rv = s->restore(s->of, r->name, path == NULL ? "" : path, &restore, why,
                        sizeof why);
    } else if (r->kind == ROUTE_RESTORED) {
        rv = s->restored(s->of, r->name, path == NULL ? "" : path, why,
                         sizeof why);
    } else {
        rv = s->detach(s->of, r->name, why, sizeof why);
    }
    if (rv != 0) {
        return changes_refused(c, rv, why);
    }
    return answer_json(c, MHD_HTTP_ACCEPTED,
                       restore == 0
                           ? json_pack("{s:s}", "database", r->name)
                           : json_pack("{s:s, s:I}", "database", r->name,
                                       "restore", (json_int_t)restore));
}

enum MHD_Result changes_role(struct pane *p, struct MHD_Connection *c,
                             const struct route *r)
{
    const struct pane_source *s = p->options.source;
    bool replica = r->kind == ROUTE_DEMOTE;
    char why[TEXT_MAX] = "";
    unsigned left = 0;
    int rv = s->role(s->of, r->node, replica, &left, why, sizeof why);

    if (rv != 0) {
        return changes_refused(c, rv, why);
    }
    return answer_json(
        c, MHD_HTTP_ACCEPTED,
        json_pack("{s:I, s:s, s:i}", "node", (json_int_t)r->node, "role",
                  replica ? "replica" : "voter", "shards_left", (int)left));
}

/* Decimal digits alone; 0: something else, or none. */
static uint64_t count_of(const char *text)
{
    size_t len = strlen(text);

    return len == 0 || len > 9 || strspn(text, "0123456789") != len
               ? 0
               : strtoull(text, NULL, 10);
}

struct changing {
    struct waiter waiter;
    struct catalog_request *request;
};

static int begin(const struct pane_source *s, const struct route *r,
                 struct MHD_Connection *c, struct catalog_request **out,
                 char why[TEXT_MAX])
{
    const char *to = argument(c, "to"), *online = argument(c, "online");

    if (r->kind == ROUTE_DROP) {
        return s->drop(s->of, r->name,
                       online != NULL && strcmp(online, "1") == 0, out, why,
                       TEXT_MAX);
    }
    if (r->kind == ROUTE_RENAME && to != NULL) {
        return s->rename(s->of, r->name, to, out, why, TEXT_MAX);
    }
    if (r->kind == ROUTE_SHARDS && to != NULL && count_of(to) > 0) {
        return s->shards(s->of, count_of(to), out, why, TEXT_MAX);
    }
    snprintf(why, TEXT_MAX, "%s",
             r->kind == ROUTE_RENAME
                 ? "/rename/NAME?to=NAME: the new name is missing"
                 : "/shards?to=N: N is a positive number");
    return -EINVAL;
}

enum MHD_Result changes_catalog(struct pane *p, struct MHD_Connection *c,
                                const struct route *r, struct changing **state)
{
    const struct pane_source *s = p->options.source;
    const char *to = argument(c, "to");
    char why[TEXT_MAX] = "";
    int rv = 0;

    if (*state == NULL) {
        *state = calloc(1, sizeof **state);
        if (*state == NULL) {
            return MHD_NO;
        }
        waiter_init(&(*state)->waiter, p, c);
        rv = begin(s, r, c, &(*state)->request, why);
    }
    if (rv == 0) {
        rv = s->request_result((*state)->request, waiter_wake,
                               &(*state)->waiter, why, sizeof why);
    }
    if (rv > 0 && p->stopping) {
        return answer_error(c, MHD_HTTP_SERVICE_UNAVAILABLE,
                            "the outcome is unknown, because this node is "
                            "stopping. Check marmot status on another node");
    }
    if (rv > 0) {
        waiter_sleep(&(*state)->waiter);
        return MHD_YES;
    }
    if (rv < 0) {
        return changes_refused(c, rv, why);
    }
    return answer_json(
        c, MHD_HTTP_ACCEPTED,
        r->kind == ROUTE_SHARDS
            ? json_pack("{s:I}", "shards", (json_int_t)count_of(to))
            : json_pack("{s:s}", "database", r->name));
}

void changes_free(struct changing *state)
{
    if (state->request != NULL) {
        state->waiter.pane->options.source->request_close(state->request);
    }
    list_remove(&state->waiter.link);
    free(state);
}
