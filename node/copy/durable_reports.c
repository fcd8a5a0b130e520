/* The last report of a peer stays valid while the peer is down, because a
 * synced file does not move backwards. */
#include "node/copy/durable_reports.h"

#include "node/core/catalog.h"
#include "node/core/unattached.h"
#include "node/peers/reports.h"

static enum durable_state local_state(const struct node *n, unsigned group,
                                      const struct machine_db *m)
{
    const struct database *db = m->local;

    if (db == NULL) {
        return n->group[group].caught_up && catalog_find(n, m->name) == NULL &&
                       !unattached_may_include(n, m)
                   ? DURABLE_NOT_HOSTED
                   : DURABLE_UNKNOWN;
    }
    if (db->copy.state == DB_REFUSED || db->copy.state == DB_RESTORING ||
        (db->copy.state == DB_FETCHING && !db->copy.located)) {
        return DURABLE_NO_FILE;
    }
    /* After a start, the file is synced before its position is reported. */
    return !db->copy.located ||
                   (db->copy.durable.txid == 0 &&
                    db->copy.at.position.txid > 0 && m->filed.txid > 0)
               ? DURABLE_UNKNOWN
               : DURABLE_SYNCED;
}

static struct durable local_record(const struct node *n, unsigned group,
                                   const struct machine_db *m)
{
    const struct database *db = m->local;
    struct durable d = {.db = m->uuid,
                        .compacted = m->filed.txid,
                        .wanted = m->filed.wanted,
                        .state = local_state(n, group, m)};

    if (d.state == DURABLE_SYNCED &&
        db->copy.durable.txid <= db->copy.at.position.txid) {
        d.synced = db->copy.durable.txid;
    }
    return d;
}

struct durable durable_of(const struct node *n, unsigned group,
                          const struct machine_db *m, uint64_t id)
{
    const struct peer_reports *peer = reports_of(n, group, id);
    struct durable d = {.db = m->uuid, .state = DURABLE_UNKNOWN};
    const struct report *r;

    if (id == n->env.node_id) {
        return local_record(n, group, m);
    }
    if (peer == NULL) {
        return d;
    }
    r = report_list_find(&peer->lists[REPORT_DURABLE], &m->uuid);
    if (r != NULL) {
        durable_decode(r->bytes, 0, &d);
    }
    return d;
}

void durable_send(struct node *n, unsigned group, bool repeat)
{
    struct group_state *g = &n->group[group];
    struct buf record;

    buf_init(&record, PACKET_BYTES_MAX);
    for (unsigned i = 0; i < g->reports->marked.count; i++) {
        const struct uuid *uuid = &g->reports->marked.reports[i].db;
        const struct machine_db *m = machine_find_uuid(&g->machine, uuid);
        buf_reset(&record);
        if (m != NULL) {
            struct durable d = local_record(n, group, m);
            (void)durable_encode(&d, &record);
        }
        reports_set(n, group, REPORT_DURABLE, uuid, &record);
    }
    buf_close(&record);
    reports_send(n, group, REPORT_DURABLE, repeat);
}
