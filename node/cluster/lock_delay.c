#include "node/cluster/lock_delay.h"

#include <string.h>

#include "node/core/catalog.h"
#include "node/core/send.h"
#include "wire/extension.h"

#define CHECK_US 100000u
/* Shorter transactions are not announced, because their commit ends the wait.
 */
#define OPEN_US 2000u
/* Announcements repeat at this interval, which also applies to a slow commit.
 */
#define ANNOUNCE_US 8000u
/* An announced reservation counts for this long, unless it is repeated. */
#define RESERVED_US 250000u
/* A new leader grants no lease until those of its predecessor have expired. */
#define NEW_LEADER_LEASES 3u
/* A lease takes a request, a proof of leadership and perhaps a recall. */
#define LEASE_ROUND_TRIPS 4u

/* The leader grants no lease that a connected but silent voter may hold. */
static bool is_voter_silent(struct node *n, unsigned group)
{
    uint64_t voters[NODES_MAX];
    unsigned count = groups_voters(n->groups, group, voters);

    for (unsigned i = 0; i < count; i++) {
        if (groups_silent_ms(n->groups, voters[i]) >=
            n->env.times.lease_us / 1000) {
            return true;
        }
    }
    return false;
}

static bool is_cluster_the_cause(struct node *n, const struct database *db,
                                 uint64_t waited_us)
{
    uint64_t leader = n->env.leader(n, db->group);

    if (n->stopping || db->copy.state != DB_READY || db->m == NULL ||
        db->m->frozen || db->lease.held || !n->env.quorum_fresh(n, db->group)) {
        return true;
    }
    return db_now(db) - n->group[db->group].leader_changed_us <
               NEW_LEADER_LEASES * n->env.times.lease_us ||
           waited_us <
               LEASE_ROUND_TRIPS * groups_round_trip_us(n->groups, leader) ||
           is_voter_silent(n, db->group);
}

static void send_writing(struct node *n, const struct database *db,
                         bool only_reserved)
{
    const uint8_t reserved = only_reserved;
    uint64_t voters[NODES_MAX];
    unsigned count = groups_voters(n->groups, db->group, voters);
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    (void)extension_begin(EXTENSION_WRITING, &out);
    buf_append(&out, &db->m->uuid, sizeof db->m->uuid);
    buf_append(&out, &reserved, sizeof reserved);
    for (unsigned i = 0; i < count && out.err == 0; i++) {
        if (voters[i] != n->env.node_id) {
            send_to_node(n, voters[i], MESSAGE_EXTENSION, db->group, &out);
        }
    }
    buf_close(&out);
}

/* A lock that is only offered to a waiting program is no transaction. That
 * program may have given up, and plain SQLite would refuse nobody. */
static void announce_transaction(struct node *n, const struct database *db)
{
    enum slot_state state = db->chain.writer != NULL
                                ? SLOT_OWNED
                                : slot_state_of_others(db->slot, 0);

    if (state == SLOT_OWNED || state == SLOT_RESERVED) {
        send_writing(n, db, state == SLOT_RESERVED);
    }
}

static void announce_writer(struct node *n, struct database *db)
{
    uint64_t *due_us = &db->reads.announce_us, now;
    const struct session *s = session_writing(db);

    if (!db->lease.recalled || s == NULL || db->m == NULL) {
        *due_us = 0;
        return;
    }
    now = db_now(db);
    if (*due_us == 0) {
        *due_us =
            s->turn == TURN_OWNED ? s->since_us + OPEN_US : now + ANNOUNCE_US;
    }
    if (now >= *due_us) {
        announce_transaction(n, db);
        *due_us = now + ANNOUNCE_US;
    }
    db_wake_after(db, *due_us - now);
}

void lock_delay_receive(struct node *n, uint64_t peer, const void *body,
                        size_t len)
{
    struct database *db;
    struct uuid uuid;

    (void)peer;
    if (len < sizeof uuid) {
        return;
    }
    memcpy(&uuid, body, sizeof uuid);
    db = catalog_find_uuid(n, &uuid);
    if (db == NULL || list_empty(&db->waiters) || db->lease.held) {
        return;
    }
    if (len > sizeof uuid && ((const uint8_t *)body)[sizeof uuid] == 1) {
        slot_set_remote_reserved(db->slot, db_now(db) + RESERVED_US);
    } else {
        slot_set_remote_reserved(db->slot, 0);
        slot_set_remote_write(db->slot, db_now(db));
    }
}

void lock_delay_step(struct node *n, struct database *db)
{
    uint64_t *since_us = &db->reads.lock_wait_us, now;

    announce_writer(n, db);
    if (list_empty(&db->waiters) || session_writing(db) != NULL) {
        *since_us = 0;
        return;
    }
    now = db_now(db);
    *since_us = *since_us != 0 ? *since_us : now;
    if (is_cluster_the_cause(n, db, now - *since_us)) {
        slot_set_delayed(db->slot, now + 2 * (uint64_t)CHECK_US);
    }
    db_wake_after(db, CHECK_US);
}
