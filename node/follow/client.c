/* The process of `marmot follow`. It runs a node, and joins that node's feed
 * (feed.h) to a connection, a monitor and a marker. */
#include "node/follow/client.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/addresses.h"
#include "base/err.h"
#include "base/out_of_memory.h"
#include "cli/internal.h"
#include "node/catalog/detach.h"
#include "node/copy/socket_path.h"
#include "node/core/catalog.h"
#include "node/follow/followers.h"
#include "node/sessions/read_index.h"
#include "vfs/shared/path.h"

#define TICK_MS 500u
#define MONITOR_PORT "6011"

/* ---- the connection ------------------------------------------------------ */

static void send_message(void *data, const struct follower_message *m)
{
    follower_upstream_send(&((struct follower_client *)data)->upstream, m);
}

static void on_connected(void *data)
{
    struct follower_client *c = data;

    follower_feed_set_token(&c->feed, &c->upstream.token);
    follower_feed_connected(&c->feed);
}

/* If the follower has not reached its source at an announced address, it is
 * meant to use a proxy, a relay or another network. */
static void learn_sources(struct follower_client *c,
                          const struct follower_message *m)
{
    const struct follower_upstream *u = &c->upstream;
    struct follower_state_file *saved = &c->feed.saved;
    char text[FOLLOWER_SOURCES_TEXT_BYTES];
    struct follower_sources sources;

    snprintf(text, sizeof text, "%.*s", (int)m->len, (const char *)m->body);
    if (u->from == NULL && follower_sources_parse(text, &sources) &&
        follower_sources_have(&sources,
                              u->sources.address[follower_upstream_index(u)])) {
        saved->sources = sources;
        saved->token_id = u->token.id;
        saved->has_changed = true;
    }
}

static void on_message(void *data, const struct follower_message *m)
{
    struct follower_client *c = data;

    if (m->type == FOLLOWER_SOURCES) {
        learn_sources(c, m);
    } else if (!follower_feed_receive(&c->feed, m)) {
        follower_upstream_fail(&c->upstream,
                               "the source has sent an unexpected message",
                               FOLLOWER_SAME_VERSION);
    } else if (m->type == FOLLOWER_CONFIRMED) {
        follower_upstream_succeeded(&c->upstream);
    }
}

static void on_failed(void *data, const char *why)
{
    struct follower_client *c = data;

    follower_feed_disconnected(&c->feed);
    follower_report_failure(c, why);
    node_wake(c->feed.node, NULL);
}

static void on_revoked(void *data)
{
    follower_feed_set_token(&((struct follower_client *)data)->feed, NULL);
}

static void add_sources(void *data, uint64_t token_id,
                        struct follower_sources *out)
{
    const struct follower_state_file *saved =
        &((struct follower_client *)data)->feed.saved;

    for (unsigned i = 0;
         saved->token_id == token_id && i < saved->sources.count; i++) {
        follower_sources_add(out, saved->sources.address[i]);
    }
}

static void stop_dialing(struct follower_client *c)
{
    if (c->is_dialing) {
        c->is_dialing = false;
        follower_feed_disconnected(&c->feed);
        follower_upstream_stop(&c->upstream);
    }
}

/* ---- the loop ------------------------------------------------------------ */

void follower_client_step(struct node *n)
{
    struct follower_client *c = n->options->follower;

    if (c == NULL) {
        return;
    }
    if (n->stopping) {
        stop_dialing(c);
        return;
    }
    if (!c->is_dialing && follower_feed_is_prepared(&c->feed)) {
        const struct follower_upstream_events events = {
            c, on_connected, on_message, on_failed, on_revoked, add_sources};

        c->is_dialing = true;
        follower_upstream_start(&c->upstream, n->loop, &events);
    }
    if (c->monitor != NULL) {
        (void)read_index_confirm(&n->group[0],
                                 follower_monitor_wanted(c->monitor), NULL);
    }
    follower_report_step(c);
}

static void on_tick(uv_timer_t *timer)
{
    struct follower_client *c = timer->data;

    c->feed.saved.has_changed |= follower_marker_repair(&c->marker);
    follower_feed_tick(&c->feed);
    follower_report_tick(c);
    if (c->feed.state == FEED_LISTED && c->upstream.sources.count > 1 &&
        follower_is_refused_pages(c)) {
        follower_upstream_fail(&c->upstream,
                               "the source cannot read its copy now",
                               "Check marmot status there");
    }
    node_wake(c->feed.node, NULL);
}

static void on_hurry(uv_async_t *async)
{
    node_wake(async->data, NULL);
}

static void hurry(void *data)
{
    uv_async_send(&((struct follower_client *)data)->hurry);
}

/* ---- start and stop ------------------------------------------------------ */

int follower_client_start(struct node *n, char *why, size_t size)
{
    struct follower_client *c = n->options->follower;
    const struct follower_claim *released = &c->marker.released;

    follower_feed_init(&c->feed, n, send_message, c);
    if (released->lineage != 0) {
        c->feed.released_lineage = released->lineage;
        follower_state_add(&c->feed.saved, released->checksum != 0
                                               ? released->checksum
                                               : released->identity);
    }
    c->tick.data = c;
    c->hurry.data = n;
    uv_timer_init(n->loop, &c->report_timer);
    uv_timer_init(n->loop, &c->tick);
    uv_timer_start(&c->tick, on_tick, TICK_MS, TICK_MS);
    uv_async_init(n->loop, &c->hurry, on_hurry);
    strcpy(c->report.title, follower_upstream_title(&c->upstream));
    return n->options->monitor[0] == '\0'
               ? 0
               : follower_monitor_start(n->options->monitor, hurry, c,
                                        &c->monitor, why, size);
}

/* Tools that copy a directory refuse or skip sockets. A pointer in their place
 * still tells the client library that the file is replicated. */
static void leave_files(const struct follower_client *c, const struct node *n)
{
    const char *model = NULL;

    for_each_database (db, n) {
        socket_retire(db->path, model);
        model = model != NULL ? model : db->path;
    }
    if (n->options->n_dbs > 0 && access(n->options->dbs->path, F_OK) != 0 &&
        errno == ENOENT) {
        detach_remove_socket(n->options->dbs->path);
        follower_marker_remove(&c->marker);
    }
}

void follower_client_stop(struct node *n)
{
    struct follower_client *c = n->options->follower;

    if (!node_is_follower(n)) {
        return;
    }
    if (c->monitor != NULL) {
        follower_monitor_stop(c->monitor);
    }
    stop_dialing(c);
    uv_close((uv_handle_t *)&c->tick, NULL);
    uv_close((uv_handle_t *)&c->report_timer, NULL);
    uv_close((uv_handle_t *)&c->hurry, NULL);
    follower_feed_close(&c->feed);
    leave_files(c, n);
}

/* ---- the command line ---------------------------------------------------- */

static void take_address(const char *flag, const char *port,
                         char out[ADDRESS_MAX])
{
    if (flag != NULL && !address_with_port(flag, port, out)) {
        snprintf(out, ADDRESS_MAX, "%s", flag);
    }
}

static uint32_t mode_of(const struct call *call)
{
    const char *mode = call_value(call, "mode");

    return mode != NULL ? (uint32_t)strtoul(mode, NULL, 8) : 0;
}

/* The readers that -mode admits must be able to enter a new directory. */
static void widen_umask(uint32_t mode)
{
    mode_t readers = mode & 0444;

    umask(umask(0) & ~(readers | readers >> 2));
}

static void fill_options(struct follower_client *c, const struct call *call,
                         const char *target, struct options *o)
{
    follower_options_init(o);
    o->follower = c;
    o->copy_mode = mode_of(call);
    strcpy(o->raft_path, c->marker.state_directory);
    take_address(call_value(call, "bind-monitor"), MONITOR_PORT, o->monitor);
    take_address(call_value(call, "bind-follow"), FOLLOWER_PORT, o->follow);
    if (call_has(call, "dir")) {
        strcpy(o->db_dir, target);
    } else {
        o->dbs = must_alloc(sizeof *o->dbs);
        strcpy(o->dbs->name, c->upstream.database);
        strcpy(o->dbs->path, target);
        o->n_dbs = 1;
    }
}

int follower_prepare(const struct call *call, struct options *out)
{
    static struct follower_client c;
    bool is_directory = call_has(call, "dir");
    char why[PATH_MAX + FOLLOWER_PROBLEM_BYTES];
    char *target = path_resolve(call->argv[1]);
    int rv;

    if (target == NULL) {
        return cli_fail("%s: %s", call->argv[1], err_str(-errno));
    }
    rv = follower_upstream_open(&c.upstream, call->argv[0],
                                call_value(call, "from"), is_directory, why,
                                sizeof why);
    if (rv == 0) {
        widen_umask(mode_of(call));
        rv = follower_marker_open(&c.marker, target, is_directory, why,
                                  sizeof why);
    }
    if (rv == 0) {
        fill_options(&c, call, target, out);
    }
    free(target);
    return rv == 0 ? 0 : cli_fail("%s", why);
}
