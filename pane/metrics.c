/* One family of metrics after the other, as the format wants it: what has a
 * label is collected first. */
#include "pane/metrics.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/buf.h"
#include "base/version.h"
#include "pane/answer.h"
#include "pane/application.h"
#include "pane/archive.h"
#include "pane/conditions.h"
#include "pane/health.h"
#include "pane/metrics_text.h"
#include "pane/singleton.h"

#define TEXT_BYTES_MAX (256u << 20)

#define PEER(field) offsetof(struct peer_status, field)
static const struct column peer_columns[] = {
    {"marmot_peer_connected", "gauge", "1 if this peer is connected.",
     PEER(connected), BOOL},
    {"marmot_peer_sent_bytes_total", "counter", "Bytes sent to this node.",
     PEER(sent_bytes), U64},
    {"marmot_peer_received_bytes_total", "counter",
     "Bytes received from this node.", PEER(received_bytes), U64},
};

#define GROUP(field) offsetof(struct group_status, field)
static const struct column group_columns[] = {
    {"marmot_group_leader", "gauge",
     "The id of the shard's leader, or 0 if none is known.", GROUP(leader),
     U64},
    {"marmot_group_quorum", "gauge",
     "1 if the shard can commit, as seen from this node.", GROUP(quorum), BOOL},
    {"marmot_group_term", "gauge", "Raft term that this node is in.",
     GROUP(term), U64},
    {"marmot_group_commit_index", "gauge", "Last committed log index.",
     GROUP(commit), U64},
    {"marmot_group_applied_index", "gauge", "Last applied log index.",
     GROUP(applied), U64},
    {"marmot_group_log_entries", "gauge", "Entries of the log held here.",
     GROUP(log_entries), U64},
    {"marmot_group_log_bytes", "gauge", "Bytes of the log held here.",
     GROUP(log_bytes), U64},
    {"marmot_group_leader_changes_total", "counter",
     "Leader changes of the shard that this node has seen.",
     GROUP(leader_changes), U64},
    {"marmot_group_lease_handovers_total", "counter",
     "Write leases that went from one node to another, counted by the leader.",
     GROUP(lease_handovers), U64},
};

/* ---- what has a label, collected ----------------------------------------- */

struct rows {
    struct peer_status peers[NODES_MAX];
    unsigned n_peers;
    struct group_status groups[SHARDS_MAX];
    unsigned n_groups;
};

static void keep_peer(void *arg, const struct peer_status *p)
{
    struct rows *r = arg;

    if (!p->self && r->n_peers < NODES_MAX) {
        r->peers[r->n_peers++] = *p;
    }
}

static void keep_group(void *arg, const struct group_status *g)
{
    struct rows *r = arg;

    if (r->n_groups < SHARDS_MAX) {
        r->groups[r->n_groups++] = *g;
    }
}

static void put_peers(const struct rows *r, struct buf *out)
{
    for (size_t i = 0; i < sizeof peer_columns / sizeof *peer_columns; i++) {
        const struct column *c = &peer_columns[i];
        head(out, c->name, c->type, c->help);
        for (unsigned k = 0; k < r->n_peers; k++) {
            put(out, "%s{peer=\"%" PRIu64 "\"} %" PRIu64 "\n", c->name,
                r->peers[k].id, value(&r->peers[k], c));
        }
    }
}

static void put_groups(const struct rows *r, struct buf *out)
{
    for (size_t i = 0; i < sizeof group_columns / sizeof *group_columns; i++) {
        const struct column *c = &group_columns[i];
        head(out, c->name, c->type, c->help);
        for (unsigned k = 0; k < r->n_groups; k++) {
            put(out, "%s{shard=\"%u\"} %" PRIu64 "\n", c->name,
                r->groups[k].number, value(&r->groups[k], c));
        }
    }
}

/* ---- the node ------------------------------------------------------------ */

static void put_health(const struct pane_source *s, struct buf *out)
{
    struct conditions found = {0};

    health_metrics(s, &found, s->conditions(s->of, &found), out);
    conditions_close(&found);
}

static void put_expires(struct buf *out, const char *use, int64_t expires)
{
    if (expires != 0) {
        put(out, "marmot_tls_expires_seconds{use=\"%s\"} %" PRId64 "\n", use,
            expires - (int64_t)time(NULL));
    }
}

static void put_node(const struct pane_node *n, struct buf *out)
{
    head(out, "marmot_info", "gauge", "The identity of this node; always 1.");
    put(out,
        "marmot_info{node=\"%" PRIu64
        "\",role=\"%s\",version=\"%s\",cluster=\"%s\"} 1\n",
        n->id, n->replica ? "replica" : "voter", version_text, n->cluster);
    head(out, "marmot_uptime_seconds", "gauge",
         "Seconds since the node started.");
    put(out, "marmot_uptime_seconds %.3f\n", (double)n->uptime_us / 1e6);
    head(out, "marmot_loop_longest_turn_seconds", "gauge",
         "Processor time of the longest turn of the event loop so far.");
    put(out, "marmot_loop_longest_turn_seconds %.6f\n",
        (double)n->longest_turn_us / 1e6);
    head(out, "marmot_sessions", "gauge", "Connections of applications.");
    put(out, "marmot_sessions %u\n", n->sessions);
    head(out, "marmot_followers", "gauge", "Followers that this node serves.");
    put(out, "marmot_followers %u\n", n->followers);
    head(out, "marmot_log_bytes", "gauge", "Bytes of all logs held here.");
    put(out, "marmot_log_bytes %" PRIu64 "\n", n->log_bytes);
    head(out, "marmot_log_max_bytes", "gauge", "Bound of marmot_log_bytes.");
    put(out, "marmot_log_max_bytes %" PRIu64 "\n", n->log_bytes_max);
    if (n->peers_expire != 0 || n->pane_expires != 0) {
        head(out, "marmot_tls_expires_seconds", "gauge",
             "Seconds until a certificate of this node or one of its CAs "
             "expires.");
    }
    put_expires(out, "peers", n->peers_expire);
    put_expires(out, "pane", n->pane_expires);
}

static void put_histogram(struct buf *out, const char *name, const char *help,
                          const struct histogram *h)
{
    uint64_t count = 0;

    head(out, name, "histogram", help);
    for (unsigned i = 0; i < HISTOGRAM_BUCKETS - 1; i++) {
        count += h->counts[i];
        put(out, "%s_bucket{le=\"%g\"} %" PRIu64 "\n", name,
            (double)histogram_bounds_us[i] / 1e6, count);
    }
    count += h->counts[HISTOGRAM_BUCKETS - 1];
    put(out, "%s_bucket{le=\"+Inf\"} %" PRIu64 "\n", name, count);
    put(out, "%s_sum %.6f\n%s_count %" PRIu64 "\n", name,
        (double)h->sum_us / 1e6, name, count);
}

static void metrics_write(const struct pane_options *o, struct buf *out)
{
    const struct pane_source *s = o->source;
    struct pane_counters counters = {.commits.sum_us = 0};
    struct rows *rows = calloc(1, sizeof *rows);
    struct pane_node n = {.id = 0};

    s->node(s->of, &n);
    s->counters(s->of, &counters);
    put_node(&n, out);
    put_health(s, out);
    put_histogram(out, "marmot_commit_seconds",
                  "The duration of commits on this node.", &counters.commits);
    put_histogram(out, "marmot_lock_wait_seconds",
                  "How long requests on this node waited for the write lock.",
                  &counters.waits.lock);
    put_histogram(out, "marmot_majority_wait_seconds",
                  "How long commits waited for a majority to sync them.",
                  &counters.waits.majority);
    put_histogram(out, "marmot_visibility_wait_seconds",
                  "How long commits then waited for other hosts to show them.",
                  &counters.waits.visibility);
    put_histogram(out, "marmot_store_sync_seconds",
                  "The duration of synced writes to the Raft log.",
                  &counters.store_syncs);
    if (rows == NULL) {
        out->err = -ENOMEM;
        return;
    }
    s->peers(s->of, keep_peer, rows);
    s->groups(s->of, keep_group, rows);
    put_peers(rows, out);
    put_groups(rows, out);
    archive_metrics(s, out);
    singleton_metrics(s, out);
    application_metrics(s, out);
    metrics_put_databases(o, n.single_copies, out);
    free(rows);
}

enum MHD_Result metrics_answer(const struct pane_options *o,
                               struct MHD_Connection *c)
{
    struct buf out;

    buf_init(&out, TEXT_BYTES_MAX);
    metrics_write(o, &out);
    return answer_text(c, MHD_HTTP_OK,
                       "text/plain; version=0.0.4; charset=utf-8", &out);
}
