#include "node/hosting/files_barrier.h"

#include <stdio.h>
#include <sys/param.h>

#include "base/invariant.h"
#include "node/core/catalog.h"
#include "node/hosting/mirror_watch.h"
#include "node/hosting/roles.h"
#include "node/sessions/read_index.h"
#include "replication/lease/lease.h"

/* A majority answers well within this time. */
#define ROUND_TRIP_US 500000u
/* Status names a lane that has been behind for this long. */
#define BEHIND_S 30u

static uint64_t now(const struct node *n)
{
    return n->env.now_us(n->env.data);
}

static uint64_t wait_us(const struct files_barrier *b)
{
    return b->is_registered ? b->wait_us : FILES_WAIT_MS * UINT64_C(1000);
}

/* ---- tickets ------------------------------------------------------------- */

static struct session *find_mirror(const struct node *n, const struct role *r)
{
    const struct database *db = catalog_find(n, r->name);

    if (db == NULL) {
        return NULL;
    }
    for (struct list *l = db->sessions.next; l != &db->sessions; l = l->next) {
        struct session *s = LIST_ENTRY(l, struct session, link);

        if (s->takes_tickets) {
            return s;
        }
    }
    return NULL;
}

/* Sends a ticket, unless the last one is on its way and not overdue. */
static void ask(struct node *n, struct role *r)
{
    struct files_barrier *b = &r->files;
    struct session_message m = {.kind = SESSION_TICKET};
    struct session *mirror;

    if (now(n) <= b->asked_us + (b->asked_us > b->lanes[LANE_SMALL].stored_us
                                     ? wait_us(b)
                                     : 0) ||
        (mirror = find_mirror(n, r)) == NULL) {
        return;
    }
    m.ticket = b->asked_us = now(n);
    n->env.session_send(n, mirror, &m);
}

/* Returns true if only a newer ticket can show that the lane has caught up. */
static bool take_progress(const struct node *n, struct files_barrier *b,
                          struct files_progress *lane, uint64_t ticket)
{
    if (ticket > lane->stored_us && ticket <= b->asked_us) {
        lane->stored_us = ticket;
        if (now(n) <= ticket + wait_us(b) / 2) {
            lane->behind_us = 0;
        }
    }
    return lane->behind_us != 0 && lane->stored_us == b->asked_us;
}

static void wake_held(const struct node *n, struct files_barrier *b)
{
    while (b->n_held > 0) {
        struct database *db = catalog_find_uuid(n, &b->held[--b->n_held]);

        if (db != NULL) {
            db_wake(db);
        }
    }
}

void files_barrier_request(struct session *s, const struct session_mirror *m)
{
    struct node *n = s->db->env->data;
    struct role *r =
        role_get(n, s->db->m != NULL ? s->db->m->name : s->db->name);
    struct files_barrier *b = &r->files;
    bool asks = false;

    b->is_registered = true;
    b->wait_us = m->wait_ms * UINT64_C(1000);
    if (!s->takes_tickets) {
        /* The last ticket may have been lost with the former connection. */
        s->takes_tickets = true;
        asks = b->asked_us != 0 || b->lanes[LANE_SMALL].behind_us != 0;
        b->asked_us = b->lanes[LANE_SMALL].stored_us;
    }
    for (int i = 0; i < FILES_LANES; i++) {
        asks |= take_progress(n, b, &b->lanes[i], m->stored[i]);
    }
    wake_held(n, b);
    if (asks && b->wait_us != 0) {
        ask(n, r);
    }
}

void files_barrier_note_supervisor(struct role *r,
                                   const struct singleton_details *details)
{
    struct files_barrier *b = &r->files;

    if (b->generation != r->supervisor.generation) {
        b->lanes[LANE_SMALL].behind_us = b->lanes[LANE_LARGE].behind_us = 0;
    }
    b->generation = details->directories > 0 ? r->supervisor.generation : 0;
}

/* ---- transactions -------------------------------------------------------- */

static bool is_active_here(const struct node *n, const struct role *r)
{
    return r->state.generation == r->files.generation &&
           r->state.phase != SINGLETON_VACANT &&
           r->state.node == n->env.node_id;
}

/* Returns the role whose mirror the transaction waits for, or NULL. */
static struct role *find_role(const struct node *n, const struct database *db,
                              const struct singleton_instance *writer)
{
    struct role *found = NULL;

    for_each_role (r, n) {
        bool matches =
            writer->generation != 0
                ? writer->generation == r->files.generation &&
                      uuid_equal(&writer->db, &r->supervisor.origin)
                : is_active_here(n, r) && role_is_held(n, r) &&
                      (uuid_equal(&db->m->uuid, &r->db) ||
                       uuid_equal(&db->instance_origin, &r->supervisor.origin));

        /* After a rename, the record of the former name lingers. */
        if (matches && (found == NULL || r->supervisor.reported_us >
                                             found->supervisor.reported_us)) {
            found = r;
        }
    }
    return found != NULL && wait_us(&found->files) != 0 ? found : NULL;
}

/* Returns true if the wait is over. If a majority does not confirm that soon,
 * the mirror is not the cause, and the wait begins again. */
static bool has_timed_out(struct node *n, struct files_barrier *b,
                          struct database *db, uint64_t until_us)
{
    uint64_t t = now(n);

    if (t < until_us) {
        return false;
    }
    if (read_index_confirm(&n->group[db->group],
                           lease_clock_us(&n->env) - (t - until_us), db)) {
        return true;
    }
    if (t >= until_us + ROUND_TRIP_US) {
        b->outage_us = t;
    }
    return false;
}

/* A database that does not fit is woken by its timer. */
static void hold(struct files_barrier *b, const struct uuid *db)
{
    for (unsigned i = 0; i < b->n_held; i++) {
        if (uuid_equal(&b->held[i], db)) {
            return;
        }
    }
    if (b->n_held < FILES_HELD_MAX) {
        b->held[b->n_held++] = *db;
    }
}

/* `lacks` says that the transaction's ticket has not returned. */
static enum stamp_result let_pass(struct files_barrier *b,
                                  struct session *mirror, bool lacks)
{
    b->overtaken +=
        lacks || (mirror != NULL && mirror_watch_lacks_exempt(mirror));
    return STAMP_VALID;
}

enum stamp_result files_barrier_await(void *data, struct database *db,
                                      const struct proposal *p,
                                      uint64_t *until_us)
{
    struct node *n = data;
    struct role *r = find_role(n, db, &p->writer);
    struct session *mirror = r != NULL ? find_mirror(n, r) : NULL;
    bool lacks = false, waits = false;
    struct files_barrier *b;

    if (r == NULL) {
        return STAMP_VALID;
    }
    b = &r->files;
    if (mirror != NULL && mirror_watch_is_idle(mirror)) {
        return let_pass(b, mirror, false);
    }
    /* Unless it was in line behind a held transaction of the same database, the
     * cluster has delayed this one, and the mirror has not had its time yet. */
    if (now(n) >= MAX(p->since_us, db->files_held_us) + ROUND_TRIP_US) {
        b->outage_us = now(n);
    }
    *until_us = MAX(p->since_us, b->outage_us) + wait_us(b);
    for (struct files_progress *l = b->lanes; l < b->lanes + FILES_LANES; l++) {
        if (l->stored_us <= p->since_us) {
            lacks = true;
            if (l->behind_us == 0 && has_timed_out(n, b, db, *until_us)) {
                l->behind_us = now(n);
            }
            waits |= l->behind_us == 0;
        }
    }
    if (lacks && !is_active_here(n, r)) {
        ASSERT(p->writer.generation != 0);
        return STAMP_DEPOSED;
    }
    if (waits) {
        db->files_held_us = now(n);
        hold(b, &db->m->uuid);
    }
    if (waits && now(n) <= p->since_us) {
        db_wake_after(db, 1); /* A ticket must be later than the transaction. */
    } else if (lacks && b->asked_us <= p->since_us) {
        ask(n, r);
    }
    return waits ? STAMP_PENDING : let_pass(b, mirror, lacks);
}

bool files_barrier_holds(const struct node *n)
{
    for_each_role (r, n) {
        if (r->files.n_held > 0) {
            return true;
        }
    }
    return false;
}

/* ---- status -------------------------------------------------------------- */

static bool is_long_behind(const struct node *n, const struct role *r,
                           enum files_lane lane)
{
    uint64_t since_us = r->files.lanes[lane].behind_us;

    return since_us != 0 && now(n) >= since_us + BEHIND_S * UINT64_C(1000000);
}

void files_barrier_explain(const struct node *n, const struct role *r,
                           struct singleton_details *details)
{
    char *text = details->problems[SINGLETON_PROBLEM_FILES_LAGGING];
    char cause[SINGLETON_PROBLEM_BYTES];
    bool small = is_long_behind(n, r, LANE_SMALL);

    if (!is_active_here(n, r) || !(small || is_long_behind(n, r, LANE_LARGE))) {
        return;
    }
    snprintf(cause, sizeof cause, "%s",
             text[0] != '\0' ? text
             : details->problems[SINGLETON_PROBLEM_FILES_FAILED][0] != '\0'
                 ? "the mirror has failed"
             : find_mirror(n, r) == NULL
                 ? "the process marmot-mirror is not connected. See the output "
                   "of the companion or of marmot run"
                 : "they arrive faster than the mirror stores them. Wait, or "
                   "check the disks and the network");
    snprintf(text, SINGLETON_PROBLEM_BYTES,
             "commits have not waited for %s files for more than %u s: %.300s",
             small ? "their" : "large", BEHIND_S, cause);
}
