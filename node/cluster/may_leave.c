/* May a group let a member go, and may it let one vote?
 *
 * Of a member that goes, a majority of the others has the log, but what the log
 * has forgotten is in files only, and those may be behind: one that came
 * lately, or was away, still fetches them. So the leader lets nobody go before
 * its own files, with its log, are the whole of the group's databases. Of one
 * that it does not keep, somebody else has to have as much.
 *
 * And who is let go in the middle of a transaction never learns what became of
 * it. So a member first gives back the right to write.
 *
 * Nobody is granted a write lock before a majority of the voters holds the
 * content. So a node that still fetches it does not vote yet: a cluster of one
 * that gets a second node would not write for as long as that takes. */
#include "node/cluster/may_leave.h"
#include "node/cluster/leases.h"
#include "node/core/group_state.h"
#include "node/core/members.h"
#include "node/node.h"
#include "node/peers/reports.h"
#include "node/transfer/copies.h"
#include "replication/copy/file_position.h"

/* A node that keeps a database says so within a second. */
#define SILENCE_US 3000000u

static bool has_content(const struct machine_db *m)
{
    return !m->born_empty || m->position.txid > 0;
}

enum has_copy { HAS_COPY_NO, HAS_COPY_YES, HAS_COPY_UNKNOWN };

/* Finds out whether another node can give its copy now, and how far that is.
 *
 * The log lists every node that has ever held the database, so only a report
 * proves that the copy still exists. */
static enum has_copy can_give(struct node *n, unsigned group,
                              const struct machine_db *m, uint64_t id,
                              uint64_t *txid)
{
    struct copy_told told;
    bool reported = copies_told(n, group, id, &m->uuid, &told);
    bool ready = reported && told.copy.state == COPY_READY;

    *txid = reported ? told.copy.position.txid : m->position.txid;
    if (id == n->env.node_id || !machine_holds(m, id) ||
        (reported && !told.kept)) {
        return HAS_COPY_NO;
    }
    return ready && member_reached(n, id) ? HAS_COPY_YES : HAS_COPY_UNKNOWN;
}

/* A holder that was away may lack what only `id` can give it. */
static bool held_by_another(struct node *n, unsigned group,
                            const struct machine_db *m, uint64_t id)
{
    uint64_t its, others;
    bool needed = can_give(n, group, m, id, &its) != HAS_COPY_NO;

    for (unsigned i = 0; i < n->n_members; i++) {
        const struct groups_member *other = &n->members[i];
        if (other->id != id && !other->leaving && machine_holds(m, other->id) &&
            (!needed ||
             (can_give(n, group, m, other->id, &others) == HAS_COPY_YES &&
              others >= its))) {
            return true;
        }
    }
    return false;
}

static bool is_elsewhere(struct node *n, unsigned group, uint64_t id)
{
    const struct list *all = &n->group[group].machine.dbs;

    for (const struct list *l = all->next; l != all; l = l->next) {
        const struct machine_db *m = LIST_ENTRY(l, struct machine_db, link);
        const struct database *db = m->local;
        bool safe = db == NULL ? held_by_another(n, group, m, id)
                               : db->copy.state == DB_READY &&
                                     !file_position_behind(db);
        if (has_content(m) && !safe) {
            return false;
        }
    }
    return true;
}

bool member_may_leave(struct node *n, unsigned group, uint64_t id)
{
    /* In this order: until its content is elsewhere may take long. */
    return is_elsewhere(n, group, id) && leases_take_back(&n->group[group], id);
}

/* Is it going to hold the content? */
static bool is_fetching(struct node *n, unsigned group, uint64_t id,
                        const struct machine_db *m)
{
    struct copy_told told;

    return copies_told(n, group, id, &m->uuid, &told) && told.kept &&
           told.copy.state != COPY_REFUSED;
}

/* A node that has just joined has not reported its databases yet. */
bool member_may_vote(struct node *n, unsigned group, uint64_t id)
{
    const struct list *all = &n->group[group].machine.dbs;
    bool may_report = reports_awaited_us(n, group, id) < SILENCE_US;

    for (const struct list *l = all->next; l != all; l = l->next) {
        const struct machine_db *m = LIST_ENTRY(l, struct machine_db, link);
        if (has_content(m) && !machine_holds(m, id) &&
            (may_report || is_fetching(n, group, id, m))) {
            return false;
        }
    }
    return true;
}
