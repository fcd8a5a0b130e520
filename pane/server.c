/* Requests, start and stop. Nothing here blocks, and there is no thread. We
 * accept connections ourselves, since a name may stand for several addresses,
 * and the library listens at one only. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/addresses.h"
#include "base/err.h"
#include "base/peer_user.h"
#include "pane/answer.h"
#include "pane/archive.h"
#include "pane/document.h"
#include "pane/download.h"
#include "pane/follow.h"
#include "pane/follow_tokens.h"
#include "pane/health_age.h"
#include "pane/metrics.h"
#include "pane/route.h"
#include "pane/server_internal.h"
#include "pane/singleton.h"
#include "pane/verify.h"
#include "pane/waiting.h"

#define BODY_BYTES_MAX 65536u /* nothing we take needs one */
#define BODY_DRAINED_MAX 1048576u

static const unsigned char page_html[] = {
#embed "page.html"
};

/* ---- requests ------------------------------------------------------------ */

struct request {
    size_t body;
    struct download *download;
    struct following *following;
    struct verifying *verifying;
    struct changing *changing;
    struct age_check *age_check;
    struct token_call *token_call;
};

static const char *header(struct MHD_Connection *c, const char *name)
{
    return MHD_lookup_connection_value(c, MHD_HEADER_KIND, name);
}

static enum MHD_Result page(struct MHD_Connection *c)
{
    struct MHD_Response *r = MHD_create_response_from_buffer(
        sizeof page_html, (void *)page_html, MHD_RESPMEM_PERSISTENT);

    if (r != NULL) {
        MHD_add_response_header(r, "Content-Type", "text/html; charset=utf-8");
    }
    return answer_response(c, MHD_HTTP_OK, r);
}

static enum MHD_Result health(struct pane *p, struct MHD_Connection *c,
                              struct request *request)
{
    const char *check =
        MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "check");
    const char *singleton =
        MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "singleton");
    bool of_reads = check != NULL && strcmp(check, "reads") == 0;
    unsigned status;
    json_t *json, *refusal;

    if (singleton != NULL) {
        return singleton_answer_health(&p->options, c, singleton);
    }
    if (check != NULL && !of_reads && strcmp(check, "node") != 0) {
        return answer_error(
            c, MHD_HTTP_BAD_REQUEST,
            "unknown check: use /health?check=reads or /health?check=node");
    }
    json = of_reads ? document_reads(p->options.source, &status)
                    : document_health(p->options.source, &status);
    refusal = json_object_get(json, "refusal");
    if (check == NULL && json_is_string(refusal)) {
        status = MHD_HTTP_SERVICE_UNAVAILABLE;
        json_object_set(json, "status", refusal);
    }
    return health_age_serve(p, c, status, json, &request->age_check);
}

/* Returns the user id of a local client, or (uid_t)-1. */
static uid_t user_of(struct MHD_Connection *c)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(c, MHD_CONNECTION_INFO_CONNECTION_FD);
    uid_t user;

    return info != NULL && peer_user(info->connect_fd, &user) == 0 ? user
                                                                   : (uid_t)-1;
}

/* The caller adds what depends on the route and the method. */
static struct access_request request_of(struct MHD_Connection *c)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(c, MHD_CONNECTION_INFO_CLIENT_ADDRESS);

    return (struct access_request){
        .client = info == NULL ? NULL : info->client_addr,
        .authorization = header(c, MHD_HTTP_HEADER_AUTHORIZATION),
        .host = header(c, MHD_HTTP_HEADER_HOST),
        .origin = header(c, MHD_HTTP_HEADER_ORIGIN),
        .fetch_site = header(c, "Sec-Fetch-Site"),
        .key = header(c, KEY_HEADER)};
}

/* /proc can hide the processes of other users, and always hides their
 * libraries. */
static uint32_t whose_programs(const struct pane *p, struct MHD_Connection *c)
{
    struct access_request r = request_of(c);
    uid_t user = access_has_key(&p->access, &r) ? 0 : user_of(c);

    return user == 0 || user == geteuid() ? SELECTION_EVERY_USER : user;
}

static enum MHD_Result serve_status(struct pane *p, struct MHD_Connection *c,
                                    bool stream)
{
    struct selection selection;
    const char *why = selection_parse(c, &selection);
    struct access_request r = request_of(c);
    json_t *document;

    if (why != NULL) {
        return answer_error(c, MHD_HTTP_BAD_REQUEST, why);
    }
    selection.user = whose_programs(p, c);
    if (stream) {
        return stream_open(p, c, &selection);
    }
    document = document_status(p->options.source, &selection);
    if (selection.with_rows) {
        json_object_set_new(document, "has_key",
                            json_boolean(access_has_key(&p->access, &r)));
    }
    return answer_json(c, MHD_HTTP_OK, document);
}

static enum MHD_Result move(struct pane *p, struct MHD_Connection *c,
                            const struct route *r)
{
    const struct pane_source *s = p->options.source;
    char why[256] = "";
    uint64_t from = 0;
    int rv = s->move(s->of, r->shard, r->node, &from, why, sizeof why);

    if (rv != 0) {
        return changes_refused(c, rv, why);
    }
    return answer_json(
        c, MHD_HTTP_ACCEPTED,
        json_pack("{s:I, s:I, s:I}", "shard", (json_int_t)r->shard, "from",
                  (json_int_t)from, "to", (json_int_t)r->node));
}

static enum MHD_Result shuffle(struct pane *p, struct MHD_Connection *c)
{
    const struct pane_source *s = p->options.source;
    unsigned moved = s->shuffle(s->of);

    return answer_json(c, MHD_HTTP_ACCEPTED,
                       json_pack("{s:i}", "moving", (int)moved));
}

static enum MHD_Result remove_node(struct pane *p, struct MHD_Connection *c,
                                   uint64_t node)
{
    const struct pane_source *s = p->options.source;
    const char *yes =
        MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "yes");
    char why[TEXT_MAX] = "";
    int rv = s->remove(s->of, node, yes != NULL && strcmp(yes, "1") == 0, why,
                       sizeof why);

    if (rv != 0) {
        return changes_refused(c, rv, why);
    }
    return answer_json(c, MHD_HTTP_ACCEPTED,
                       json_pack("{s:I}", "removing", (json_int_t)node));
}

static enum MHD_Result serve(struct pane *p, struct MHD_Connection *c,
                             const struct route *r, struct request *request)
{
    const struct pane_source *s = p->options.source;
    struct pane_waiting waiting;

    if (r->kind != ROUTE_ACCESS && s->waiting(s->of, &waiting)) {
        return waiting_serve(&p->options, c, r, &waiting);
    }
    switch (r->kind) {
    case ROUTE_PAGE:
        return page(c);
    case ROUTE_HEALTH:
        return health(p, c, request);
    case ROUTE_INFO:
        return answer_json(c, MHD_HTTP_OK, document_info(s));
    case ROUTE_STATUS:
    case ROUTE_EVENTS:
        return serve_status(p, c, r->kind == ROUTE_EVENTS);
    case ROUTE_METRICS:
        return metrics_answer(&p->options, c);
    case ROUTE_ACCESS:
        return answer_json(c, MHD_HTTP_OK, json_object());
    case ROUTE_BACKUP:
        return download_serve(p, c, r->name, &request->download);
    case ROUTE_LINES:
        return pane_follow(p, c, r->name, &request->following);
    case ROUTE_VERIFY:
        return verify_serve(p, c, r->name, &request->verifying);
    case ROUTE_MOVE:
        return move(p, c, r);
    case ROUTE_SWITCHOVER:
    case ROUTE_PAUSE:
    case ROUTE_RESUME:
    case ROUTE_RETIRE:
    case ROUTE_STOP:
    case ROUTE_START:
    case ROUTE_DRILL:
        return singleton_answer_change(s, c, r);
    case ROUTE_SHUFFLE:
        return shuffle(p, c);
    case ROUTE_SHARDS:
    case ROUTE_DROP:
    case ROUTE_RENAME:
        return changes_catalog(p, c, r, &request->changing);
    case ROUTE_REMOVE:
        return remove_node(p, c, r->node);
    case ROUTE_PROMOTE:
    case ROUTE_DEMOTE:
        return changes_role(p, c, r);
    case ROUTE_TOKENS:
    case ROUTE_TOKEN_CREATE:
    case ROUTE_TOKEN_REVOKE:
        return follow_tokens_serve(p, c, r, &request->token_call);
    case ROUTE_ARCHIVE:
        return archive_request(p->options.source, c, r->name);
    case ROUTE_ATTACH:
    case ROUTE_DETACH:
    case ROUTE_RESTORE:
    case ROUTE_RESTORED:
        return changes_database(p, c, r);
    default:
        return answer_error(c, MHD_HTTP_NOT_FOUND, "no such path");
    }
}

static bool is_read(const char *method)
{
    return strcmp(method, MHD_HTTP_METHOD_GET) == 0 ||
           strcmp(method, MHD_HTTP_METHOD_HEAD) == 0;
}

/* Any method but a read counts as a change. */
static enum access_verdict verdict(struct pane *p, struct MHD_Connection *c,
                                   const struct route *route,
                                   const char *method)
{
    struct access_request r;

    if (p->options.monitor) {
        return route->access == ROUTE_MONITORS ? ACCESS_SERVED
                                               : ACCESS_MONITOR_ONLY;
    }
    r = request_of(c);
    r.by_get = is_read(method);
    r.changes = route->access == ROUTE_WRITES || !r.by_get;
    r.guarded = route_needs_key(route) || !r.by_get;
    return access_check(&p->access, &r);
}

static enum MHD_Result refuse(struct pane *p, struct MHD_Connection *c,
                              enum access_verdict v)
{
    switch (v) {
    case ACCESS_NO_KEY:
        return answer_no_key(c, access_text(v));
    case ACCESS_NO_FILE_KEY:
        (void)key_file_save(&p->key_file); /* The disk may have been full. */
        return answer_key_file(c, access_text(v), &p->key_file);
    default:
        return answer_error(c, MHD_HTTP_FORBIDDEN, access_text(v));
    }
}

static const char *allowed(const struct pane *p, const struct route *r)
{
    return r->access != ROUTE_WRITES ? "GET, HEAD"
           : p->options.compat       ? "POST, GET"
                                     : "POST";
}

static bool is_allowed(const struct pane *p, const struct route *r,
                       const char *method)
{
    if (r->access == ROUTE_WRITES) {
        return strcmp(method, MHD_HTTP_METHOD_POST) == 0 ||
               (p->options.compat && strcmp(method, MHD_HTTP_METHOD_GET) == 0);
    }
    return is_read(method);
}

/* Access is checked first, so a client that may not read the state learns
 * nothing of the paths. `request` is NULL while a body may follow. */
static enum MHD_Result decide(struct pane *p, struct MHD_Connection *c,
                              const char *path, const char *method,
                              struct request *request)
{
    struct route r = {.access = ROUTE_READS_STATE}; /* for an invalid path */
    char why[ROUTE_WHY_BYTES] = "";
    int rv = route_parse(path, &r, why, sizeof why);
    enum access_verdict v = verdict(p, c, &r, method);

    clients_answered(p, c, true);
    if (v != ACCESS_SERVED) {
        return refuse(p, c, v);
    }
    if (rv != 0) {
        return answer_error(
            c, rv == ERR_NOT_FOUND ? MHD_HTTP_NOT_FOUND : MHD_HTTP_BAD_REQUEST,
            why);
    }
    if (!is_allowed(p, &r, method)) {
        return answer_not_allowed(c, allowed(p, &r));
    }
    return request != NULL ? serve(p, c, &r, request) : MHD_YES;
}

static bool announces_too_much(struct MHD_Connection *c)
{
    const char *length = header(c, MHD_HTTP_HEADER_CONTENT_LENGTH);

    return length != NULL && strtoull(length, NULL, 10) > BODY_BYTES_MAX;
}

static const char too_much[] = "the request body is too large";

/* Called with the header, with each piece of a body, and once more. The
 * parameters are the library's. NOLINTNEXTLINE(readability-function-size) */
static enum MHD_Result on_request(void *cls, struct MHD_Connection *c,
                                  const char *path, const char *method,
                                  const char *version, const char *body,
                                  size_t *body_len, void **state)
{
    struct pane *p = cls;
    struct request *request = *state;

    (void)version;
    (void)body;
    if (request == NULL) {
        *state = request = calloc(1, sizeof *request);
        if (request == NULL) {
            return MHD_NO;
        }
        if (announces_too_much(c)) {
            return answer_error(c, MHD_HTTP_CONTENT_TOO_LARGE, too_much);
        }
        /* An answer ahead of the body closes the connection. */
        return is_read(method) ? MHD_YES : decide(p, c, path, method, NULL);
    }
    if (*body_len > 0) {
        request->body += *body_len;
        *body_len = 0;
        return request->body > BODY_DRAINED_MAX ? MHD_NO : MHD_YES;
    }
    if (request->body > BODY_BYTES_MAX) {
        return answer_error(c, MHD_HTTP_CONTENT_TOO_LARGE, too_much);
    }
    return decide(p, c, path, method, request);
}

static void on_completed(void *cls, struct MHD_Connection *c, void **state,
                         enum MHD_RequestTerminationCode code)
{
    struct request *request = *state;

    (void)code;
    clients_answered(cls, c, false);
    if (request != NULL && request->download != NULL) {
        download_free(request->download);
    }
    if (request != NULL && request->following != NULL) {
        pane_follow_free(request->following);
    }
    if (request != NULL && request->changing != NULL) {
        changes_free(request->changing);
    }
    if (request != NULL && request->verifying != NULL) {
        verify_free(request->verifying);
    }
    if (request != NULL) {
        health_age_free(request->age_check);
        follow_tokens_free(request->token_call);
    }
    free(request);
    *state = NULL;
}

static void on_connection(uv_poll_t *poll, int status, int events)
{
    struct pane *p = poll->data;
    struct sockaddr_storage from;
    socklen_t len = sizeof from;
    uv_os_fd_t fd;
    int client;

    (void)status;
    (void)events;
    if (uv_fileno((uv_handle_t *)poll, &fd) != 0) {
        return;
    }
    client = accept4(fd, (struct sockaddr *)&from, &len,
                     SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (client >= 0) {
        clients_make_room(p);
        daemons_take(p, client, (struct sockaddr *)&from, len);
    }
}

/* ---- start and stop ------------------------------------------------------ */

static void on_closed(uv_handle_t *handle)
{
    server_handle_closed(handle->data);
}

static void close_handle(struct pane *p, void *handle)
{
    uv_handle_t *h = handle;

    h->data = p;
    uv_close(h, on_closed);
}

static void start_listeners(struct pane *p, const int *fds, int n)
{
    for (int i = 0; i < n; i++) {
        uv_poll_t *poll = &p->listeners[i].poll;
        p->listeners[i].fd = fds[i];
        uv_poll_init(p->options.loop, poll, fds[i]);
        poll->data = p;
        uv_poll_start(poll, UV_READABLE, on_connection);
        p->handles++;
    }
    p->n_listeners = (unsigned)n;
}

/* -bind-monitor serves nothing that needs a key. */
static int set_access(struct pane *p, char *why, size_t size)
{
    const struct pane_options *o = &p->options;
    int rv;

    (void)address_split(o->bind, p->bind_host);
    p->access.bind_host = p->bind_host;
    p->access.is_auth_key = o->auth_key != NULL;
    p->access.key = o->auth_key != NULL ? o->auth_key : p->key_file.key;
    if (o->auth_key != NULL || o->monitor) {
        return 0;
    }
    rv = key_file_init(&p->key_file, o->key_directory);
    if (rv != 0) {
        snprintf(why, size, "cannot create a key for the control pane: %s",
                 err_str(rv));
    }
    return rv;
}

static int start_daemon(struct pane *p, char *why, size_t size)
{
    const struct pane_options *o = &p->options;
    int rv = daemons_add(p, o->certificate, o->key);

    if (rv != 0) {
        snprintf(why, size, "-bind-pane %s: the HTTP library does not start%s",
                 o->bind,
                 o->key == NULL ? "" : ", or not with this certificate");
    }
    return rv;
}

int pane_start(const struct pane_options *options, struct pane **out, char *why,
               size_t size)
{
    struct pane *p = calloc(1, sizeof *p);
    int fds[LISTEN_MAX];
    int n;

    if (p == NULL) {
        snprintf(why, size, "out of memory");
        return -ENOMEM;
    }
    p->options = *options;
    p->on_request = on_request;
    p->on_completed = on_completed;
    n = listen_open(options->monitor ? "bind-monitor" : "bind-pane",
                    options->bind, fds, why, size);
    if (n < 0) {
        free(p);
        return n;
    }
    list_init(&p->clients);
    list_init(&p->servings);
    if (set_access(p, why, size) != 0 || start_daemon(p, why, size) != 0) {
        while (n > 0) {
            close(fds[--n]);
        }
        free(p);
        return ERR_IO;
    }
    p->options.bind = NULL; /* borrowed until here */
    p->options.certificate = p->options.key = NULL;
    start_listeners(p, fds, n);
    uv_timer_init(p->options.loop, &p->timer);
    p->timer.data = p;
    p->handles++;
    stream_init(p);
    list_init(&p->waiters);
    *out = p;
    return 0;
}

int pane_renew(struct pane *p, const char *certificate, const char *key)
{
    int rv = daemons_add(p, certificate, key);

    server_run_soon(p);
    return rv == 0 ? 0 : ERR_MISMATCH;
}

void pane_stop(struct pane *p)
{
    p->stopping = true;
    for (unsigned i = 0; i < p->n_listeners; i++) {
        uv_poll_stop(&p->listeners[i].poll);
        close(p->listeners[i].fd);
        close_handle(p, &p->listeners[i].poll);
    }
    stream_stop(p);
    waiter_wake_all(p);
    daemons_stop(p);
    close_handle(p, &p->timer);
    close_handle(p, &p->tick);
}
