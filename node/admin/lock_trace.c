#include "node/admin/lock_trace.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/log.h"
#include "node/admin/node_health.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/core/send.h"

/* A database with a writer has a step every 0.5 s (writer_step()), so the first
 * report leaves before a wait for that writer becomes long. */
#define REPORT_AFTER_US 250000u
#define REPORT_AGAIN_US 400000u
#define LOG_PERIOD_US 10000000u
#define LOG_LINES_MAX 5u

/* ---- the holder ---------------------------------------------------------- */

/* A transaction whose node has given up the lease blocks only its own host. */
static void report(struct node *n, const struct database *db)
{
    const struct long_transaction *h = &db->stats.lock_holder;
    struct lock_holder_message m = {
        .held_ms = (uint32_t)MIN((h->seen_us - h->since_us) / 1000, UINT32_MAX),
        .is_open = h->is_open && db->lease.held};
    struct buf out;

    if (db->m == NULL) {
        return;
    }
    m.db = db->m->uuid;
    memcpy(m.program, h->program, sizeof m.program);
    buf_init(&out, PACKET_BYTES_MAX);
    if (lock_holder_encode(&m, &out) == 0) {
        send_to_node(n, ALL_PEERS, MESSAGE_EXTENSION, db->group, &out);
    }
    buf_close(&out);
}

static bool is_open_at(const struct long_transaction *h, uint64_t node)
{
    return h->is_open && h->node == node;
}

void lock_trace_step(struct node *n, struct database *db)
{
    struct long_transaction *h = &db->stats.lock_holder;
    const struct session *s = session_writing(db);
    bool holds = s != NULL && s->turn != TURN_INVITED;
    bool was_open = is_open_at(h, n->env.node_id);

    if (!holds && !was_open) {
        return;
    }
    uint64_t now = db_now(db);

    if (was_open && (!holds || s->lock.taken_us != h->since_us)) {
        h->is_open = false;
        h->seen_us = now;
        report(n, db);
    } else if (was_open ? now - h->seen_us >= REPORT_AGAIN_US
                        : now - s->lock.taken_us >= REPORT_AFTER_US) {
        *h = (struct long_transaction){.node = n->env.node_id,
                                       .since_us = s->lock.taken_us,
                                       .seen_us = now,
                                       .is_open = true};
        health_session_program(s, h->program, sizeof h->program);
        report(n, db);
    }
}

/* An end counts only for a transaction that was last reported as open, because
 * another may have begun since. */
void lock_trace_receive(struct node *n, uint64_t peer, const void *body,
                        size_t len)
{
    struct lock_holder_message m;
    struct database *db = lock_holder_decode(body, len, &m) == 0
                              ? catalog_find_uuid(n, &m.db)
                              : NULL;

    if (db == NULL || is_open_at(&db->stats.lock_holder, n->env.node_id) ||
        !(m.is_open || is_open_at(&db->stats.lock_holder, peer))) {
        return;
    }
    struct long_transaction *h = &db->stats.lock_holder;
    uint64_t now = db_now(db);

    /* If this host has just booted, since_us wraps. Only differences count. */
    *h = (struct long_transaction){.node = peer,
                                   .since_us = now - m.held_ms * UINT64_C(1000),
                                   .seen_us = now,
                                   .is_open = m.is_open};
    memcpy(h->program, m.program, sizeof h->program);
    catalog_activate(n, db);
}

void lock_trace_see(struct node *n, struct pane_recent *out)
{
    out->n_transactions = 0;
    for_each_active (db, n) {
        const struct long_transaction *h = lock_wait_holder(db);
        uint64_t held_us = h != NULL ? db_now(db) - h->since_us : 0;
        struct pane_transaction *list = out->transactions;
        unsigned at = 0;

        while (at < out->n_transactions && list[at].held_us >= held_us) {
            at++;
        }
        if (h == NULL || held_us < LOCK_WAIT_LONG_US ||
            at == PANE_TRANSACTIONS_MAX) {
            continue;
        }
        out->n_transactions += out->n_transactions < PANE_TRANSACTIONS_MAX;
        memmove(&list[at + 1], &list[at],
                (out->n_transactions - at - 1) * sizeof *list);
        list[at] = (struct pane_transaction){.database = db->name,
                                             .program = h->program,
                                             .node = h->node,
                                             .held_us = held_us};
    }
}

/* ---- the log ------------------------------------------------------------- */

/* A program chooses its name, and a quote would end the value in the log. */
static const char *without_quotes(char *text)
{
    for (char *at = text; (at = strchr(at, '"')) != NULL;) {
        *at = '\'';
    }
    return text;
}

static void log_wait(struct node *n, struct database *db, unsigned others)
{
    struct long_waits *w = &db->stats.long_waits;
    char label[NODE_LABEL_BYTES], cause[NODE_LABEL_BYTES + 128];

    if (w->holder.node != 0) {
        snprintf(cause, sizeof cause,
                 "holder=\"%s\" host=\"%s\" held_seconds=%.1f",
                 without_quotes(w->holder.program),
                 member_label(n, w->holder.node, label),
                 (double)(w->holder.seen_us - w->holder.since_us) / 1e6);
    } else {
        snprintf(cause, sizeof cause,
                 "why=\"no node has reported a long transaction. Look for many "
                 "short ones, or for a failure at this time\"");
    }
    log_info("lock_wait", "db=%s program=\"%s\" seconds=%.1f %s others=%u",
             db->name, without_quotes(w->program), (double)w->waited_us / 1e6,
             cause, others);
}

void lock_trace_tick(struct node *n)
{
    struct lock_log *log = &n->watch->lock_log;

    if (log_once_per(&log->period, n->env.now_us(n), LOG_PERIOD_US)) {
        log->lines = 0;
    }
    for_each_active (db, n) {
        lock_wait_expire(db);
        if (db->stats.long_waits.count == 0) {
            continue;
        }
        log->unlogged += db->stats.long_waits.count;
        if (log->lines < LOG_LINES_MAX) {
            log_wait(n, db, log->unlogged - 1);
            log->lines++;
            log->unlogged = 0;
        }
        db->stats.long_waits = (struct long_waits){0};
    }
}
