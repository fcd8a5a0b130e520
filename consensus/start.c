/* Startup: opens the store, loads the shards, and starts the transport. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/file_system.h"
#include "base/out_of_memory.h"
#include "consensus/groups_internal.h"
#include "consensus/unanimous.h"

static void on_fatal(void *data, const char *why)
{
    groups_fatal(data, why);
}

static int open_store(struct groups *g, char *why, size_t why_size)
{
    struct store_options o = {.loop = g->options.loop,
                              .folder = g->options.path,
                              .node_id = g->options.node_id,
                              .shards = g->options.shards,
                              .members = g->members_text,
                              .registered = g->registered,
                              .joined = g->options.joined,
                              .new_store = g->options.new_store,
                              .cluster = g->options.cluster,
                              .log_bytes = g->options.log_bytes_keep,
                              .data = g,
                              .fatal = on_fatal};
    struct raft_buffer conf;
    int rv = members_conf(g, &conf);

    if (rv != 0) {
        return rv;
    }
    o.conf = conf.base;
    o.conf_len = conf.len;
    rv = store_open(&o, &g->store, why, why_size);
    raft_free(conf.base);
    if (rv != 0) {
        file_system_blame(g->options.path, why, why_size);
        return rv;
    }
    g->identity = *store_identity(g->store);
    if (g->identity.repair_term == STORE_UNREPAIRABLE) {
        snprintf(why, why_size,
                 "the Raft log in %s is corrupt (%s), and its peers cannot "
                 "repair it; " STORE_REPLACE_NODE
                 ". If no majority is left, run marmot recover",
                 g->options.path, g->identity.corruption);
        store_discard(g->store);
        return ERR_CORRUPT;
    }
    members_load(g);
    rv = duplicates_init(g, why, why_size);
    if (rv != 0) {
        store_discard(g->store);
    }
    return rv;
}

static int load_groups(struct groups *g, char *why, size_t why_size)
{
    struct core_host_options host = {.loop = g->options.loop,
                                     .store = g->store,
                                     .node_id = g->options.node_id,
                                     .heartbeat_ms = g->options.heartbeat_ms,
                                     .election_ms = g->options.election_ms,
                                     .data = g,
                                     .send = packets_send_raft,
                                     .fatal = on_fatal};
    int rv = unanimous_init(g, why, why_size);

    g->host = core_host_new(&host);
    g->groups = must_alloc(SHARDS_MAX * sizeof(struct group *));
    for (unsigned i = 0; i < g->options.shards; i++) {
        g->groups[i] = group_new(g, i);
        g->open_groups++;
    }
    for (unsigned i = 0; i < g->options.shards && rv == 0; i++) {
        rv = core_load(g->groups[i]->core, why, why_size);
    }
    return rv;
}

static bool on_join(void *data, const struct member_info *who, struct buf *out,
                    char *why, size_t size)
{
    struct groups *g = data;

    if (g->state != GROUPS_RUNNING || !g->booted) {
        snprintf(why, size, "this node is stopping; ask another one");
        return false;
    }
    return g->options.join(g->options.node, who, out, why, size);
}

static uint8_t on_meet(void *data, const struct meet *who, struct buf *out,
                       char *why, size_t size)
{
    struct groups *g = data;

    if (g->state != GROUPS_RUNNING || !g->booted) {
        return PACKET_JOINED; /* The peer should retry shortly. */
    }
    return g->options.meet(g->options.node, who, out, why, size);
}

static void on_identified(void *data, const char *address,
                          const struct meet *who, const struct uuid *wanted)
{
    struct groups *g = data;

    if (g->state == GROUPS_RUNNING && g->booted) {
        g->options.identified(g->options.node, address, who, wanted);
    }
}

static int open_secrets(struct groups *g, char *why, size_t why_size)
{
    const struct secrets_options *o = &g->options.secrets;
    bool any = o->secret_file != NULL || o->tls_dir != NULL;

    return any ? secrets_open(o, &g->secrets, why, why_size) : 0;
}

static int start_transport(struct groups *g, char *why, size_t why_size)
{
    struct transport_options o = {
        .loop = g->options.loop,
        .bind = g->options.bind,
        .node_id = g->options.node_id,
        .secrets = g->secrets,
        .insecure = g->options.secrets.plain,
        .data = g,
        .hello = members_hello,
        .accept = members_accept,
        .stranger = members_stranger,
        .join = g->options.join == NULL ? NULL : on_join,
        .meet = g->options.meet == NULL ? NULL : on_meet,
        .identified = on_identified,
        .say = unanimous_say,
        .told = unanimous_told,
        .refused = members_refused,
        .up = members_up,
        .down = members_down,
        .packet = packets_take};
    struct transport_peer peers[NODES_MAX];
    unsigned n = 0;
    int rv;

    memset(peers, 0, sizeof peers);
    for (unsigned i = 0; i < g->options.n_members; i++) {
        const struct groups_member *m = &g->options.members[i];
        if (m->id != g->options.node_id) {
            peers[n].id = m->id;
            peers[n].withheld = m->withheld;
            memcpy(peers[n].address, m->address, sizeof peers[n].address);
            memcpy(peers[n].other, m->other, sizeof peers[n].other);
            n++;
        }
    }
    rv = transport_start(&o, peers, n, &g->transport);
    if (rv != 0) {
        snprintf(why, why_size,
                 "cannot listen on %s: %s; choose another -bind, or check the "
                 "addresses in -bootstrap",
                 g->options.bind, err_str(rv));
    }
    return rv;
}

static int check_options(struct groups *g, char *why, size_t why_size)
{
    struct groups_options *o = &g->options;

    if (o->shards == 0 || o->shards > SHARDS_MAX) {
        snprintf(why, why_size, "-shards must be 1 to %d", SHARDS_MAX);
        return -EINVAL;
    }
    if (o->heartbeat_ms == 0) {
        o->heartbeat_ms = HEARTBEAT_MS;
    }
    if (o->election_ms == 0) {
        o->election_ms = ELECTION_MS;
    }
    if (o->election_ms < 10 || o->heartbeat_ms >= o->election_ms) {
        snprintf(why, why_size,
                 "the election timeout must be above the heartbeat");
        return -EINVAL;
    }
    return members_init(g, why, why_size);
}

int groups_start(const struct groups_options *options, struct groups **out,
                 char *why, size_t why_size)
{
    struct groups *g = must_alloc(sizeof *g);
    int rv;

    g->options = *options;
    list_init(&g->intake.waiting);
    rv = check_options(g, why, why_size);
    if (rv == 0) {
        rv = open_secrets(g, why, why_size);
    }
    if (rv != 0) {
        goto err;
    }
    rv = open_store(g, why, why_size);
    if (rv != 0) {
        secrets_close(g->secrets);
        goto err;
    }
    rv = load_groups(g, why, why_size);
    if (rv == 0) {
        rv = start_transport(g, why, why_size);
    }
    if (rv != 0) {
        goto err_store;
    }
    rv = store_start(g->store);
    if (rv != 0) {
        snprintf(why, why_size, "cannot start a thread: %s", err_str(rv));
        transport_stop(g->transport, 0, NULL, NULL);
        goto err_store;
    }
    groups_start_turns(g);
    /* Borrowed from the caller until here. */
    g->options.members = NULL;
    g->options.bind = NULL;
    *out = g;
    return 0;
err_store:
    groups_free_all(g);
    store_discard(g->store);
err:
    free(g);
    return rv;
}
