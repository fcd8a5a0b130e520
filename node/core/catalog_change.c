/* The catalog says which databases and shards exist. A change to it is a log
 * entry with a token, which identifies the attempt, and a base, which names the
 * state that the proposer saw. Every node's state machine accepts or rejects
 * the entry, and the shard remembers that verdict under the token.
 *
 * A request follows one command. It is proposed again every second with the
 * same token until the shard has a verdict. A rename that starts a move stays
 * pending until the new shard has adopted or refused the database. The outcome
 * is unknown if 20 s pass, the node stops, or the shard has decided so many
 * other changes that it may have forgotten the verdict. */
#include "node/core/catalog_change.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/invariant.h"
#include "base/out_of_memory.h"
#include "node/core/catalog.h"
#include "node/core/features.h"
#include "node/core/members.h"
#include "node/node.h"

#define REQUEST_US 20000000u

struct catalog_request {
    struct catalog_request *next; /* The node lists the pending requests. */
    struct node *node;
    unsigned group;
    struct entry_change change;
    uint64_t deadline_us;
    uint64_t move; /* The rename has begun the move of this number; or 0. */
    bool decided;  /* Its token has a verdict, and is not sent again. */
    bool watched;  /* A caller holds the request and will close it. */
    int result;
    char why[3 * DB_NAME_MAX + 256];
    void (*wake)(void *arg);
    void *arg;
};

/* ---- proposing ----------------------------------------------------------- */

struct entry_change catalog_change_of(enum change_action action,
                                      const struct machine_db *db)
{
    struct entry_change e = {.action = action,
                             .db = db->uuid,
                             .position = db->position,
                             .base = action == CHANGE_CHMOD ? db->chmods : 0};

    memcpy(e.name, db->name, sizeof e.name);
    return e;
}

static void encode_change(const struct entry_change *e, struct buf *out)
{
    struct buf plain;

    if (e->stamp == 0) {
        (void)entry_encode_change(e, out);
        return;
    }
    buf_init(&plain, PACKET_BYTES_MAX);
    out->err = entry_encode_change(e, &plain);
    (void)entry_encode_stamped(plain.data, plain.len, e->stamp, out);
    buf_close(&plain);
}

int catalog_propose(struct node *n, unsigned group, struct entry_change *e)
{
    const struct machine *m = &n->group[group].machine;
    struct buf out;

    ASSERT(group < n->options->shards);
    if (uuid_is_none(&e->token) && uuid_random(&e->token) != 0) {
        node_fatal(n, "the kernel provides no random numbers");
        return ERR_BUSY;
    }
    e->node = n->env.node_id;
    if (change_is_based_on_name(e)) {
        e->base = m->catalog.releases[catalog_bucket(e->name)];
    } else if (e->action != CHANGE_CHMOD) {
        e->base = m->catalog.decided;
    }
    if (!features_have_base(n)) {
        return ERR_BUSY;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    encode_change(e, &out);
    return propose_entry(&n->env, group, &out);
}

/* ---- verdicts ------------------------------------------------------------ */

static void unlink_request(const struct catalog_request *r)
{
    struct catalog_request **at = &r->node->catalog_requests;

    while (*at != r) {
        at = &(*at)->next;
    }
    *at = r->next;
}

static void finish(struct catalog_request *r, int result, const char *reason)
{
    const struct entry_change *e = &r->change;

    ASSERT(r->result == CATALOG_PENDING && result != CATALOG_PENDING);
    if (e->action == CHANGE_SHARDS) {
        snprintf(r->why, sizeof r->why, "change to %u shards: %s", e->to,
                 reason);
    } else {
        snprintf(r->why, sizeof r->why, "%s %s: %s",
                 e->action == CHANGE_DROP ? "drop" : "rename", e->name, reason);
    }
    r->result = result;
    unlink_request(r);
    if (!r->watched) {
        free(r);
    } else if (r->wake != NULL) {
        r->wake(r->arg);
    }
}

static void finish_unknown(struct catalog_request *r)
{
    finish(r, ERR_NO_LEADER,
           "the outcome is unknown, because this node received no verdict. "
           "Check marmot status on a node that has a majority before you "
           "repeat the command");
}

static const char *reason_for(const struct entry_change *e,
                              enum change_verdict verdict)
{
    switch (verdict) {
    case CHANGE_STALE:
        return e->action == CHANGE_SHARDS
                   ? "rejected, because another command changed the number of "
                     "shards first. See marmot shards"
                   : "rejected, because the database was renamed, moved or "
                     "dropped first. See marmot list";
    case CHANGE_NAME_TAKEN:
        return "rejected, because the new name is not available. Choose "
               "another name";
    case CHANGE_BUSY:
        return "rejected, because the shard is moving a database. Try again";
    default:
        return "the database keeps its name, because the new name was taken "
               "or too few nodes were reachable. See marmot status";
    }
}

static void finish_rejected(struct catalog_request *r,
                            enum change_verdict verdict)
{
    const struct entry_change *e = &r->change;
    const struct machine_db *db =
        machine_find_uuid(&r->node->group[r->group].machine, &e->db);
    const char *reason = reason_for(e, verdict);
    char text[NODE_LABEL_BYTES + 192], label[NODE_LABEL_BYTES];

    if (verdict == CHANGE_NOT_ADOPTED && db != NULL &&
        machine_only_importer_holds(db) &&
        db->enrolled_by != r->node->env.node_id &&
        catalog_lookup(r->node, e->new_name) == NULL) {
        snprintf(text, sizeof text,
                 "the database keeps its name, because %s imported it, and no "
                 "other node has a copy. Check that the "
                 "node is running, and try again",
                 member_label(r->node, db->enrolled_by, label));
        reason = text;
    }
    finish(r, verdict == CHANGE_BUSY ? ERR_BUSY : ERR_MISMATCH, reason);
}

static bool has_new_name(const struct catalog_request *r)
{
    const struct entry_change *e = &r->change;
    const struct machine_db *db =
        machine_find(&r->node->group[e->to].machine, e->new_name);

    return db != NULL && uuid_equal(&db->uuid, &e->db);
}

/* Later commands can displace the verdict while the move lasts. */
static enum change_verdict verdict_of(const struct catalog_request *r)
{
    struct machine *m = &r->node->group[r->group].machine;
    enum change_verdict verdict =
        catalog_verdict_of(&m->catalog, &r->change.token);
    const struct machine_db *db = machine_find_uuid(m, &r->change.db);

    if (verdict != 0 || r->move == 0) {
        return verdict;
    }
    if (db == NULL) {
        return has_new_name(r) ? CHANGE_ACCEPTED : CHANGE_MOVING;
    }
    return !db->frozen && m->moves.number == r->move ? CHANGE_NOT_ADOPTED
                                                     : CHANGE_MOVING;
}

static void check(struct catalog_request *r)
{
    const struct entry_change *e = &r->change;
    const struct machine *m = &r->node->group[r->group].machine;
    const struct catalog_state *c = &m->catalog;
    enum change_verdict verdict = verdict_of(r);

    r->decided = r->decided || verdict != 0;
    if (verdict == CHANGE_MOVING && r->move == 0) {
        r->move = m->moves.number;
    }
    if (verdict == CHANGE_ACCEPTED) {
        finish(r, 0, "accepted");
    } else if (verdict == 0 && c->decided - e->base > CATALOG_VERDICTS) {
        finish_unknown(r); /* A snapshot has skipped the verdict. */
    } else if (!r->decided && machine_is_stale(m, e->stamp)) {
        finish(r, ERR_BUSY,
               "rejected, because a singleton has started or a database has "
               "moved meanwhile. Try again");
    } else if (verdict == 0) {
        r->change.base = c->decided;
    } else if (verdict != CHANGE_MOVING) {
        finish_rejected(r, verdict);
    }
}

void catalog_request_begin(struct node *n, unsigned group,
                           const struct entry_change *e,
                           struct catalog_request **out)
{
    struct catalog_request *r = must_alloc(sizeof *r);

    *r = (struct catalog_request){
        .next = n->catalog_requests,
        .node = n,
        .group = group,
        .change = *e,
        .deadline_us = n->env.now_us(n->env.data) + REQUEST_US,
        .watched = out != NULL,
        .result = CATALOG_PENDING};
    n->catalog_requests = r;
    if (out != NULL) {
        *out = r;
    }
    (void)catalog_propose(n, r->group, &r->change);
}

int catalog_request_result(struct catalog_request *r, void (*wake)(void *arg),
                           void *arg, char *why, size_t size)
{
    r->wake = wake;
    r->arg = arg;
    snprintf(why, size, "%s", r->why);
    return r->result;
}

void catalog_request_close(struct catalog_request *r)
{
    if (r->result == CATALOG_PENDING) {
        unlink_request(r);
    }
    free(r);
}

void catalog_requests_check(struct node *n)
{
    struct catalog_request *next;

    for (struct catalog_request *r = n->catalog_requests; r != NULL; r = next) {
        next = r->next;
        check(r);
    }
}

void catalog_requests_tick(struct node *n)
{
    struct catalog_request *next;

    for (struct catalog_request *r = n->catalog_requests; r != NULL; r = next) {
        next = r->next;
        if (n->groups == NULL || n->stopping ||
            n->env.now_us(n->env.data) >= r->deadline_us) {
            finish_unknown(r);
        } else if (!r->decided) {
            (void)catalog_propose(n, r->group, &r->change);
        }
    }
}

void catalog_requests_close(struct node *n)
{
    struct catalog_request *next;

    for (struct catalog_request *r = n->catalog_requests; r != NULL; r = next) {
        next = r->next;
        finish_unknown(r);
    }
}
