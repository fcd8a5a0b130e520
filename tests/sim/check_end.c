/* What must hold when the faults are over: every node has every database, as
 * the model has it. */
#include <string.h>

#include "replication/commit/slot_kept.h"
#include "replication/copy/health.h"
#include "tests/sim/check.h"

static const char *what_is_unhealthy(struct database *db)
{
    static struct diagnosis d;

    health_look(db, &d);
    return d.trouble == TROUBLE_NONE ? NULL : d.why;
}

/* Nobody has made the database anew yet, or is in the way of it. */
static const char *what_is_left(struct sim_node *n, unsigned i)
{
    return node_db(n, i)->m != NULL ? "another one than the cluster has"
           : file_now(&n->files[i])->pages == 0
               ? what_is_unhealthy(node_db(n, i))
           : exempt(n->sim, EXEMPT_OTHER_FILE, n->node.env.replica)
               ? NULL
               : "a file that the cluster does not know";
}

/* A database that nobody has written to yet is where it should be. */
static const char *what_is_missing(struct sim_node *n, unsigned i)
{
    const struct model_db *m = model_at(n->sim->check, i);
    const struct database *db = node_db(n, i);

    if (n->out || (n->witness && n->alive)) {
        return NULL;
    }
    if (!n->alive || db == NULL || copy_is_leaving(db)) {
        return !n->alive    ? "the node is down"
               : db == NULL ? "it is not kept there"
                            : "it is on its way out";
    }
    if (m == NULL) {
        return what_is_left(n, i);
    }
    if (db->m != NULL && !uuid_equal(&db->m->uuid, &m->uuid)) {
        return "another one than the cluster has";
    }
    if (db->copy.state != DB_READY && m->position.txid == 0 &&
        m->now.pages == 0) {
        return NULL; /* there is no copy to be fetched, or compared with */
    }
    return db->m == NULL   ? "not known to this node"
           : db->m->frozen ? "on its way to another group"
           : strcmp(db->name, check_name(n->sim, i)) != 0
               ? "called by another name"
           : db->copy.state != DB_READY     ? "not ready"
           : db->proposal != NULL           ? "an undecided proposal"
           : !slot_is_free(db)              ? "a session has the slot"
           : !list_empty(&db->copy.pending) ? "transactions to apply"
           : db->copy.stale                 ? "to be read again"
           : !position_equal(&db->m->position, &m->position)
               ? "the log is not read to its end"
           : !position_equal(&db->copy.at.position, &m->position)
               ? "the file is behind"
           : file_now(&n->files[i])->sum !=
                   model_state(m, m->position.txid)->sum
               ? "the file differs"
           : db->import != NULL ? "an import is pending"
                                : what_is_unhealthy(node_db(n, i));
}

bool check_drained(struct sim *s)
{
    if (s->plan.members && (s->wiped != 0 || !check_followed(s))) {
        return false;
    }
    for (unsigned i = 0; i < SIM_DBS; i++) {
        for (unsigned k = 0; k < s->n_nodes; k++) {
            if (what_is_missing(&s->nodes[k], i) != NULL) {
                return false;
            }
        }
    }
    return true;
}

void check_explain(struct sim *s)
{
    for (unsigned k = 0; k < s->n_nodes; k++) {
        for (unsigned i = 0; i < SIM_DBS; i++) {
            const char *what = what_is_missing(&s->nodes[k], i);
            if (what != NULL) {
                violation(s, "node %u db %u at the end: %s", k + 1, i, what);
            }
        }
    }
    violation(s, "the groups do not have the members that they should");
}
