/* The commit count covers all transactions that the shards have accepted, from
 * any node. The latency covers only this host's applications. Disks are
 * examined on the pool, so that a hung disk cannot block the loop.
 *
 * The node sends its version to each peer whose version it does not know yet,
 * and periodically to all peers in case a message was lost. */
#include "node/admin/recent.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/admin/db_state.h"
#include "node/admin/node_health.h"
#include "node/core/catalog.h"
#include "node/core/disks.h"
#include "node/core/members.h"
#include "node/core/send.h"
#include "node/node.h"

#define SLICE_S 5u
#define TELL_US 10000000u

/* ---- commits ------------------------------------------------------------- */

static uint64_t total(const struct histogram *h)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < HISTOGRAM_BUCKETS; i++) {
        sum += h->counts[i];
    }
    return sum;
}

/* Adds what has happened since the last call to the present slice. */
static void count_commits(struct node *n)
{
    struct recent_sums *sums = &n->watch->recent.sums;

    for_each_active (db, n) {
        uint64_t next = db->m == NULL ? 0 : db->m->position.txid + 1;
        uint64_t counted = db->admin->uncounted_txid;
        struct histogram *times = &db->stats.commit_times;
        sums->commits += counted != 0 && next > counted ? next - counted : 0;
        sums->local += total(times);
        sums->local_us += times->sum_us;
        db->admin->uncounted_txid = next;
        histogram_merge(&n->watch->recent.commit_times, times);
        *times = (struct histogram){.sum_us = 0};
        write_waits_merge(&n->watch->recent.waits, &db->stats.waits);
        db->stats.waits = (struct write_waits){0};
    }
}

static void end_slice(struct node *n)
{
    struct pane_recent *r = &n->watch->recent.shown;
    struct recent_sums *sums = &n->watch->recent.sums;
    struct pane_slice slice = {
        .commits = sums->commits,
        .latency_us = sums->local == 0 ? 0 : sums->local_us / sums->local};

    *sums = (struct recent_sums){0};
    if (r->n_slices == PANE_SLICES_MAX) {
        memmove(&r->slices[0], &r->slices[1],
                (PANE_SLICES_MAX - 1) * sizeof slice);
        r->n_slices--;
    }
    r->slices[r->n_slices++] = slice;
    r->slice_seconds = SLICE_S;
}

/* ---- versions ------------------------------------------------------------ */

static void send_version(struct node *n, bool all)
{
    struct buf text;

    buf_init(&text, VERSION_MAX);
    (void)buf_append(&text, version_text, strlen(version_text));
    for (unsigned i = 0; text.err == 0 && i < n->n_members; i++) {
        uint64_t id = n->members[i].id;
        if (id != n->env.node_id &&
            ((all &&
              member_is_due(n, id, n->watch->recent.tellings, TELL_US)) ||
             recent_version(n, id)[0] == '\0')) {
            send_to_node(n, id, MESSAGE_VERSION, 0, &text);
        }
    }
    buf_close(&text);
}

void recent_heard_version(struct node *n, uint64_t peer, const void *text,
                          size_t len)
{
    struct recent *r = &n->watch->recent;
    unsigned at = NODES_MAX;

    for (unsigned i = 0; i < len; i++) {
        unsigned char c = ((const unsigned char *)text)[i];
        if (len > VERSION_MAX || c <= ' ' || c > '~') {
            return;
        }
    }
    /* Use the peer's existing entry, or else a free entry. */
    for (unsigned i = NODES_MAX; i > 0; i--) {
        uint64_t id = r->versions[i - 1].node;
        if (id == peer) {
            at = i - 1;
            break;
        }
        at = member_find(n, id) == NULL ? i - 1 : at;
    }
    if (at < NODES_MAX) {
        r->versions[at].node = peer;
        memcpy(r->versions[at].version, text, len);
        r->versions[at].version[len] = '\0';
    }
}

const char *recent_version(const struct node *n, uint64_t id)
{
    if (id == n->env.node_id) {
        return version_text;
    }
    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (n->watch->recent.versions[i].node == id) {
            return n->watch->recent.versions[i].version;
        }
    }
    return "";
}

/* ---- once a second ------------------------------------------------------- */

void recent_look(struct node *n)
{
    struct recent *r = &n->watch->recent;
    uint64_t now = n->env.now_us(n);

    if (n->groups == NULL || n->stopping) {
        return;
    }
    count_commits(n);
    if (r->slice_us == 0) {
        r->sums = (struct recent_sums){0};
        r->slice_us = now;
    } else if (now - r->slice_us >= SLICE_S * 1000000ull) {
        end_slice(n);
        r->slice_us = now;
    }
    disks_tick(n);
    send_version(n, r->told_us == 0 || now - r->told_us >= TELL_US);
    if (now - r->told_us >= TELL_US) {
        r->told_us = now;
        r->tellings++;
    }
}
