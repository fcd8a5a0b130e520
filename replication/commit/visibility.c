#include "replication/commit/visibility.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/backoff.h"
#include "base/log.h"
#include "replication/database.h"
#include "replication/fsm/state_machine.h"
#include "replication/lease/lease_table.h"
#include "wire/visible.h"

/* A copy keeps up if no transaction waits for its file for longer than this. */
#define PROMPT_US 100000u
#define PAUSE_US_MIN 1000000u
#define PAUSE_US_MAX 60000000u
/* If this node was stalled, its timers fire before it reads its sockets. It
 * therefore polls once more before it blames a peer. */
#define GRACE_US 1000u

uint64_t visibility_limit_us(const struct db_env *env)
{
    return lease_outlived_us(env->times.lease_us);
}

static void send_record(struct database *db, uint64_t to,
                        enum visible_kind kind)
{
    struct visible record = {.db = db->reads.visibility.db,
                             .value = kind == VISIBLE_EXPELLED
                                          ? db->reads.visibility.awaited_txid
                                          : db->copy.at.position.txid,
                             .kind = kind};

    db->env->send_visible(db->env->data, to, &record);
}

void visibility_close(struct visibility *v)
{
    free(v->peers);
    *v = (struct visibility){.timeouts = v->timeouts};
}

/* The file may come to follow another database, after a drop for example. Peers
 * may also have joined before this node knew the database. */
static void follow_database(struct database *db)
{
    struct visibility *v = &db->reads.visibility;

    if (db->m == NULL || uuid_equal(&v->db, &db->m->uuid)) {
        return;
    }
    if (v->state == STEP_IN) {
        send_record(db, VISIBLE_TO_ALL, VISIBLE_LEAVE);
    }
    visibility_close(v);
    v->db = db->m->uuid;
    send_record(db, VISIBLE_TO_ALL, VISIBLE_QUERY);
}

/* ---- as a reader --------------------------------------------------------- */

void visibility_accepted(struct database *db, uint64_t txid, uint64_t writer)
{
    struct visibility *v = &db->reads.visibility;

    if (txid == v->reported_txid + 1) {
        v->writer = writer;
    } else if (txid != v->accepted_txid + 1 || writer != v->writer) {
        v->writer = VISIBLE_TO_ALL;
    }
    v->accepted_txid = txid;
}

static void report_progress(struct database *db)
{
    struct visibility *v = &db->reads.visibility;
    uint64_t txid = db->copy.at.position.txid;
    uint64_t to = txid > v->accepted_txid ? VISIBLE_TO_ALL : v->writer;

    if (db->copy.located && txid > v->reported_txid) {
        v->reported_txid = txid;
        if (to != db->env->node_id) {
            send_record(db, to, VISIBLE_PROGRESS);
        }
    }
}

/* Returns true if the file has just caught up with what it lacked, in good
 * time. Any delay restarts `prompt_us`. */
static bool keeps_up(struct database *db, uint64_t now)
{
    struct visibility *v = &db->reads.visibility;
    uint64_t txid = db->copy.at.position.txid, newest = db->m->position.txid;
    bool late = v->lag_us != 0 && now - v->lag_us > PROMPT_US;
    bool reached = v->lag_us != 0 ? txid >= v->lag_txid : txid >= newest;

    if (reached || v->lag_us == 0) {
        v->lag_txid = newest;
        v->lag_us = txid >= newest ? 0 : now;
    }
    if (late || txid < v->missed_txid || db->copy.state != DB_READY ||
        !db->caught_up || !db->env->quorum_fresh(db->env->data, db->group)) {
        v->prompt_us = now;
        return false;
    }
    return reached;
}

static void try_to_join(struct database *db)
{
    struct visibility *v = &db->reads.visibility;
    uint64_t now = db_now(db);

    if (!keeps_up(db, now) ||
        (v->state == STEP_OUT && now - v->prompt_us < v->pause_us)) {
        db_wake_after(db, PROMPT_US);
        return;
    }
    if (v->state == STEP_OUT) {
        log_info("in_step", "db=%s", db->name);
    }
    v->state = STEP_IN;
    v->joined_us = now;
    v->lag_us = 0;
    v->reported_txid = db->copy.at.position.txid;
    send_record(db, VISIBLE_TO_ALL, VISIBLE_JOIN);
}

void visibility_step(struct database *db, bool wanted)
{
    struct visibility *v = &db->reads.visibility;

    follow_database(db);
    if (v->awaited_txid != 0 &&
        visibility_reached(db, v->awaited_txid, v->awaited_us, 0)) {
        v->awaited_txid = 0;
    }
    if (!wanted || db->m == NULL) {
        if (v->state == STEP_IN) {
            send_record(db, VISIBLE_TO_ALL, VISIBLE_LEAVE);
        }
        v->state = STEP_NOT_WAITED_FOR;
    } else if (v->state == STEP_IN) {
        report_progress(db);
    } else {
        try_to_join(db);
    }
}

/* The other writers need not find out by themselves, so the copy leaves. */
static void on_expelled(struct database *db, uint64_t node, uint64_t txid)
{
    struct visibility *v = &db->reads.visibility;
    uint64_t now = db_now(db);
    bool again = v->pause_us != 0 && now - v->joined_us < PAUSE_US_MAX;

    if (v->state != STEP_IN) {
        return;
    }
    v->state = STEP_OUT;
    v->missed_txid = txid;
    v->prompt_us = now;
    v->pause_us =
        again ? backoff_delay(1, v->pause_us, PAUSE_US_MAX) : PAUSE_US_MIN;
    send_record(db, VISIBLE_TO_ALL, VISIBLE_LEAVE);
    log_info("out_of_step",
             "db=%s node=%" PRIu64
             " why=\"a commit of that node reached this copy too late. Reads "
             "here may miss the newest commits until the copy has kept up for "
             "%" PRIu64 " s\"",
             db->name, node, v->pause_us / 1000000u);
}

/* ---- as a writer --------------------------------------------------------- */

static struct visibility_peer *find_peer(const struct visibility *v,
                                         uint64_t node)
{
    for (unsigned i = 0; i < v->n_peers; i++) {
        if (v->peers[i].node == node) {
            return &v->peers[i];
        }
    }
    return NULL;
}

static void on_join(struct database *db, uint64_t node, uint64_t txid)
{
    struct visibility *v = &db->reads.visibility;
    struct visibility_peer *peer = find_peer(v, node);

    if (peer == NULL) {
        peer = realloc(v->peers, (v->n_peers + 1) * sizeof *peer);
        if (peer == NULL) {
            send_record(db, node, VISIBLE_EXPELLED);
            return;
        }
        v->peers = peer;
        peer += v->n_peers++;
    }
    *peer = (struct visibility_peer){node, txid};
}

void visibility_forget(struct database *db, uint64_t node, bool expel)
{
    struct visibility *v = &db->reads.visibility;
    struct visibility_peer *peer = find_peer(v, node);

    if (peer == NULL) {
        return;
    }
    *peer = v->peers[--v->n_peers];
    if (expel) {
        send_record(db, node, VISIBLE_EXPELLED);
    }
    db_wake(db);
}

bool visibility_in_step(const struct database *db, uint64_t node)
{
    const struct visibility *v = &db->reads.visibility;

    return node == db->env->node_id ? v->state == STEP_IN
                                    : find_peer(v, node) != NULL;
}

static const struct visibility_peer *find_lacking(const struct visibility *v,
                                                  uint64_t txid)
{
    for (unsigned i = 0; i < v->n_peers; i++) {
        if (v->peers[i].txid < txid) {
            return &v->peers[i];
        }
    }
    return NULL;
}

/* Returns the time at which the wait for transaction `txid` ends. */
static uint64_t wait_end_us(struct database *db, uint64_t txid,
                            uint64_t since_us, uint64_t bytes)
{
    struct visibility *v = &db->reads.visibility;
    uint64_t limit_us = visibility_limit_us(db->env);
    uint64_t extra_us = (bytes >> 20) * VISIBLE_US_PER_MIB;

    if (v->large_txid != 0 && find_lacking(v, v->large_txid) == NULL) {
        v->large_txid = 0;
        v->large_until_us = db_now(db) + limit_us;
    }
    if (extra_us > 0 && txid > v->large_txid) {
        v->large_txid = txid;
        v->large_until_us =
            MAX(v->large_until_us, since_us + limit_us) + extra_us;
    }
    return MAX(v->large_until_us, since_us + limit_us);
}

bool visibility_reached(struct database *db, uint64_t txid, uint64_t since_us,
                        uint64_t bytes)
{
    struct visibility *v = &db->reads.visibility;
    const struct visibility_peer *peer = find_lacking(v, txid);
    uint64_t now, end = wait_end_us(db, txid, since_us, peer ? bytes : 0);

    if (peer == NULL) {
        return true;
    }
    if (v->awaited_txid == 0 || find_lacking(v, v->awaited_txid) == NULL) {
        v->awaited_txid = txid;
        v->awaited_us = since_us;
    }
    now = db_now(db);
    if (now >= end) {
        v->overdue_us = v->overdue_us < end ? now : v->overdue_us;
        end = v->overdue_us + GRACE_US;
    }
    if (now < end) {
        db_wake_after(db, end - now);
        return false;
    }
    v->timeouts++;
    for (; peer != NULL; peer = find_lacking(v, txid)) {
        visibility_forget(db, peer->node, true);
    }
    return true;
}

void visibility_receive(struct database *db, uint64_t node,
                        const struct visible *record)
{
    struct visibility *v = &db->reads.visibility;
    struct visibility_peer *peer;

    follow_database(db);
    switch (record->kind) {
    case VISIBLE_PROGRESS:
        peer = find_peer(v, node);
        if (peer != NULL && record->value > peer->txid) {
            peer->txid = record->value;
        }
        break;
    case VISIBLE_JOIN:
        on_join(db, node, record->value);
        break;
    case VISIBLE_LEAVE:
        visibility_forget(db, node, false);
        break;
    case VISIBLE_EXPELLED:
        on_expelled(db, node, record->value);
        break;
    case VISIBLE_QUERY:
        if (v->state == STEP_IN) {
            send_record(db, node, VISIBLE_JOIN);
        }
        return;
    default:
        return;
    }
    db_wake(db);
}
