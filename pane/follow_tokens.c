#include "pane/follow_tokens.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/err.h"
#include "pane/answer.h"
#include "pane/server_internal.h"

#define PATIENCE_MS 5000u
#define POLL_MS 5u

struct token_call {
    struct waiter waiter;
    uv_timer_t timer;
    uint64_t until_ms;
    struct pane_token_request request;
    int rv;
    char label[DB_NAME_MAX + 1], why[TEXT_MAX];
};

/* Returns true once the request can be answered. */
static bool step(struct token_call *t)
{
    const struct pane_source *s = t->waiter.pane->options.source;

    t->rv = s->token_step(s->of, &t->request, t->why, sizeof t->why);
    return t->rv != ERR_BUSY || clock_ms() >= t->until_ms;
}

static void on_timer(uv_timer_t *timer)
{
    struct token_call *t = timer->data;

    if (step(t)) {
        uv_timer_stop(timer);
        waiter_wake(&t->waiter);
    }
}

static struct token_call *begin(struct pane *p, struct MHD_Connection *c,
                                const struct route *r)
{
    struct token_call *t = calloc(1, sizeof *t);

    if (t == NULL) {
        return NULL;
    }
    waiter_init(&t->waiter, p, c);
    uv_timer_init(p->options.loop, &t->timer);
    t->timer.data = t;
    t->until_ms = clock_ms() + PATIENCE_MS;
    t->request.action = r->kind == ROUTE_TOKEN_CREATE   ? PANE_TOKEN_CREATE
                        : r->kind == ROUTE_TOKEN_REVOKE ? PANE_TOKEN_REVOKE
                                                        : PANE_TOKEN_LIST;
    t->request.label = memcpy(t->label, r->name, sizeof t->label);
    /* It takes the place of `database`, so that an older node refuses it. */
    t->request.names =
        MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "by_name");
    t->request.by_name = t->request.names != NULL;
    if (!t->request.by_name) {
        t->request.names =
            MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "database");
    }
    t->request.from =
        MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "from");
    return t;
}

static void add_token(void *array, const struct pane_token *t)
{
    json_array_append_new(
        array, json_pack("{s:s, s:s, s:s}", "label", t->label, "database",
                         t->database, "state", t->state));
}

static json_t *result_of(const struct pane_source *s,
                         const struct pane_token_request *r)
{
    json_t *tokens;

    if (r->action == PANE_TOKEN_CREATE) {
        return json_pack("{s:s, s:s, s:s}", "label", r->label, "database",
                         r->names, "token", r->text);
    }
    if (r->action == PANE_TOKEN_REVOKE) {
        return json_pack("{s:s}", "revoked", r->label);
    }
    tokens = json_array();
    s->tokens(s->of, add_token, tokens);
    return json_pack("{s:o}", "tokens", tokens);
}

enum MHD_Result follow_tokens_serve(struct pane *p, struct MHD_Connection *c,
                                    const struct route *r,
                                    struct token_call **state)
{
    struct token_call *t = *state;

    if (t == NULL) {
        *state = t = begin(p, c, r);
        if (t == NULL) {
            return MHD_NO;
        }
        if (!step(t) && !p->stopping) {
            uv_timer_start(&t->timer, on_timer, POLL_MS, POLL_MS);
            waiter_sleep(&t->waiter);
            return MHD_YES;
        }
    }
    if (t->rv == 0) {
        return answer_json(c, MHD_HTTP_OK,
                           result_of(p->options.source, &t->request));
    }
    /* The outcome may be unknown, so the client must not simply repeat it. */
    return changes_refused(c, t->rv == ERR_BUSY ? ERR_NO_LEADER : t->rv,
                           t->why);
}

static void on_closed(uv_handle_t *timer)
{
    free(timer->data);
}

void follow_tokens_free(struct token_call *state)
{
    if (state != NULL) {
        list_remove(&state->waiter.link);
        uv_close((uv_handle_t *)&state->timer, on_closed);
    }
}
