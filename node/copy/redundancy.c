/* A voter is assumed to host a database until it reports otherwise, so the log
 * waits for a voter that was down when the database was created.
 *
 * Hosts wait too, although their own files are complete. Otherwise a returning
 * host would be sent a snapshot, and could no longer use the log of a third
 * voter if the first host were lost during the transfer. */
#include "node/copy/redundancy.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/log.h"
#include "node/copy/durable_reports.h"
#include "node/core/group_state.h"
#include "node/core/members.h"
#include "node/peers/reports.h"
#include "replication/copy/file_position.h"
#include "wire/report_list.h"

/* The voters' files, compared with one transaction. */
struct census {
    unsigned voters;
    unsigned hosts;   /* These host the database, or may. */
    unsigned present; /* These hosts are connected. */
    unsigned have;    /* These have synced the transaction. */
    unsigned reached; /* These have it, and are connected. */
    unsigned cut_off; /* These are connected, and need a copy, not the log. */
    unsigned unknown; /* These have not reported a position. */
    uint64_t holder;  /* This is one of those that have it, or 0. */
};

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static struct census count(const struct node *n, unsigned group,
                           const struct machine_db *m, uint64_t txid)
{
    uint64_t ids[NODES_MAX];
    struct census c = {.voters = groups_voters(n->groups, group, ids)};

    for (unsigned i = 0; i < c.voters; i++) {
        struct durable d = durable_of(n, group, m, ids[i]);
        c.hosts += d.state != DURABLE_NOT_HOSTED;
        c.present += d.state != DURABLE_NOT_HOSTED && member_reached(n, ids[i]);
        c.unknown += d.state == DURABLE_UNKNOWN;
        if (d.state == DURABLE_SYNCED && d.synced >= txid) {
            c.have++;
            c.reached += member_reached(n, ids[i]);
            c.holder = ids[i];
        } else if (d.state == DURABLE_NO_FILE ||
                   (d.state == DURABLE_SYNCED && d.synced < d.compacted)) {
            c.cut_off += member_reached(n, ids[i]);
        }
    }
    return c;
}

/* Returns the highest txid that some voter's log has dropped. */
static uint64_t horizon(const struct node *n, unsigned group,
                        const struct machine_db *m)
{
    uint64_t ids[NODES_MAX], txid = 0;
    unsigned voters = groups_voters(n->groups, group, ids);

    for (unsigned i = 0; i < voters; i++) {
        txid = larger(txid, durable_of(n, group, m, ids[i]).compacted);
    }
    return txid;
}

/* A database that began empty can be rebuilt from a complete log. */
static bool needs_a_file(const struct machine_db *m, uint64_t compacted)
{
    return compacted > 0 || (!m->born_empty && m->position.txid > 0);
}

bool redundancy_is_enough(const struct node *n, unsigned group,
                          const struct machine_db *m, uint64_t txid)
{
    struct census c = count(n, group, m, txid);

    /* If the database is on one disk already, a longer log cannot give a second
     * copy to a host that is waiting for pages. */
    if (m->filed.single_copy && c.have > 0 && c.cut_off > 0 &&
        c.have + c.cut_off == c.hosts) {
        return true;
    }
    /* With "refuse", a second copy is required even if no voter offers one. */
    if (n->options->refuse_single_copy && c.voters > 1 && c.have < 2) {
        return false;
    }
    return c.have > c.voters / 2 || (c.have > 0 && c.have == c.hosts);
}

bool redundancy_awaits_absent_host(const struct node *n, unsigned group,
                                   const struct machine_db *m, uint64_t txid)
{
    struct census c = count(n, group, m, txid);

    return c.reached > 0 && c.reached == c.present &&
           !redundancy_is_enough(n, group, m, txid);
}

/* The log completes a second copy only if two files reach its start, or may. A
 * node that misses reports follows the first voter that compacts, because the
 * writers on other nodes would not stop for it. */
bool redundancy_pins_log(const struct node *n, unsigned group,
                         const struct machine_db *m)
{
    uint64_t txid = m->filed.wanted;
    struct census at_start;

    if (!n->options->refuse_single_copy || txid <= m->filed.txid) {
        return false;
    }
    at_start = count(n, group, m, m->filed.txid);
    return at_start.have + at_start.unknown >= 2 &&
           count(n, group, m, txid).have < 2 && horizon(n, group, m) < txid;
}

/* Counts the other voters whose files have synced transaction `txid`. */
static unsigned count_others(const struct node *n, unsigned group,
                             const struct machine_db *m, uint64_t txid)
{
    uint64_t ids[NODES_MAX];
    unsigned voters = groups_voters(n->groups, group, ids), have = 0;

    for (unsigned i = 0; i < voters; i++) {
        struct durable d = durable_of(n, group, m, ids[i]);

        have += ids[i] != n->env.node_id && d.state == DURABLE_SYNCED &&
                d.synced >= txid;
    }
    return have;
}

bool redundancy_suffices_elsewhere(const struct node *n, unsigned group,
                                   const struct machine_db *m, uint64_t txid)
{
    unsigned have = count_others(n, group, m, txid);

    return have > count(n, group, m, txid).voters / 2 ||
           (have >= (n->options->refuse_single_copy ? 2u : 1u) &&
            groups_log_bytes(n->groups) >= TXN_BYTES_MAX);
}

/* Such a file and the log together are no copy of the database. */
static bool is_cut_off(const struct database *db)
{
    return db->copy.located ? db->copy.at.position.txid < db->m->filed.txid &&
                                  file_position_behind(db)
                            : db->copy.state == DB_FETCHING;
}

bool redundancy_can_spare_file(const struct node *n, const struct database *db,
                               uint64_t txid)
{
    const struct machine_db *m = db->m;
    unsigned group = db->group;

    if (m->position.txid <= m->filed.txid) {
        return true; /* The log has no transaction of this database. */
    }
    return count_others(n, group, m, txid) > 0 &&
           (redundancy_is_enough(n, group, m, txid) ||
            redundancy_suffices_elsewhere(n, group, m, txid) ||
            (is_cut_off(db) && redundancy_bound_passed(n)));
}

/* With "refuse", writers stop just below the bound. The log then has room for
 * the transactions that were already open, and for other databases. */
bool redundancy_bound_passed(const struct node *n)
{
    const struct options *o = n->options;
    uint64_t extra = o->absent_log_bytes * (o->refuse_single_copy ? 2 : 1);
    uint64_t bytes = groups_log_bytes(n->groups);

    return bytes >= o->max_log_bytes + extra || bytes >= TXN_BYTES_MAX;
}

uint64_t redundancy_sync_target(const struct node *n, unsigned group,
                                const struct machine_db *m)
{
    uint64_t txid = m->filed.large; /* Its parts files wait for that. */

    for (unsigned i = 0; i < n->n_members; i++) {
        struct durable d = durable_of(n, group, m, n->members[i].id);
        txid = larger(txid, larger(d.wanted, d.compacted));
    }
    return txid;
}

static void describe(const struct node *n, unsigned group,
                     const struct machine_db *m, char *why, size_t size)
{
    uint64_t txid = horizon(n, group, m);
    struct census c = count(n, group, m, txid);
    char who[NODE_LABEL_BYTES + 8] = "no voter", label[NODE_LABEL_BYTES];

    if (c.holder != 0) {
        snprintf(who, sizeof who, "only %s", member_label(n, c.holder, label));
    }
    snprintf(
        why, size,
        "database %s is on one disk at most: the log alone cannot rebuild it, "
        "and %s is known to have a file that reaches transaction %" PRIu64
        ". %s",
        m->name, who, txid,
        c.hosts > 1 || c.voters < n->env.voters
            ? "Start the other nodes that host the database, and "
              "let them catch up"
            : "Host it on a second voter with marmot attach");
}

static void set_single_copy(struct node *n, unsigned group,
                            struct machine_db *m, bool single)
{
    struct report_list *set = &n->group[group].reports->single_copy;
    char why[512];

    if (m->filed.single_copy == single) {
        return;
    }
    m->filed.single_copy = single;
    if (single) {
        (void)report_list_put(set, &m->uuid, sizeof m->uuid);
    } else {
        (void)report_list_remove(set, &m->uuid);
    }
    if (n->env.voters < 2) {
        return; /* A cluster of one voter has its own warning. */
    }
    if (single) {
        describe(n, group, m, why, sizeof why);
        log_warn("single_copy", "db=%s why=\"%s\"", m->name, why);
    } else {
        log_info("single_copy_ended", "db=%s", m->name);
    }
}

void redundancy_forget(struct node *n, unsigned group, struct machine_db *m,
                       uint64_t txid)
{
    if (txid > m->filed.txid) {
        m->filed.txid = txid;
        reports_mark(n, group, &m->uuid);
        if (count(n, group, m, txid).have < 2) {
            m->filed.overflowed = true;
            set_single_copy(n, group, m, true);
        }
    }
}

void redundancy_large_accepted(struct machine_db *m)
{
    m->filed.large = m->position.txid;
}

void redundancy_adopted(struct node *n, unsigned group, struct machine_db *m)
{
    if (m->position.txid > 0 && m->n_holders < 2 && n->groups != NULL &&
        n->group[group].caught_up) {
        set_single_copy(n, group, m, true);
    }
}

/* Reports take a moment to arrive after a start or a received snapshot, so a
 * missing second copy counts only after HEALTH_PATIENCE_US. */
void redundancy_update(struct node *n, unsigned group, struct machine_db *m)
{
    uint64_t txid = horizon(n, group, m), now = n->env.now_us(n->env.data);

    if (!needs_a_file(m, txid) || count(n, group, m, txid).have >= 2) {
        m->filed.unconfirmed_us = 0;
        m->filed.overflowed = false;
        set_single_copy(n, group, m, false);
    } else if (m->filed.unconfirmed_us == 0 || !n->group[group].caught_up) {
        m->filed.unconfirmed_us = now;
    } else if (now - m->filed.unconfirmed_us >= HEALTH_PATIENCE_US) {
        set_single_copy(n, group, m, true);
    }
}

/* Returns true if the shard's log is beyond its bound and cannot be compacted.
 * A large transaction passes the bound at once, so the other databases may add
 * -max-log-bytes while a second file takes that transaction. */
static bool is_shard_full(const struct node *n, unsigned group)
{
    const struct list *all = &n->group[group].machine.dbs;

    if (!redundancy_bound_passed(n) ||
        groups_log_bytes(n->groups) <
            n->group[group].compaction.log_bytes + n->options->max_log_bytes) {
        return false;
    }
    for (const struct list *l = all->next; l != all; l = l->next) {
        if (redundancy_pins_log(n, group,
                                LIST_ENTRY(l, struct machine_db, link))) {
            return true;
        }
    }
    return false;
}

bool redundancy_refuses_writes(const struct node *n, const struct database *db)
{
    const struct options *o = n->options;
    const struct machine_db *m = db->m;
    uint64_t ids[NODES_MAX];

    /* A host that joins a sole voter has no vote until it has its copies. */
    if (!o->refuse_single_copy || m == NULL || n->groups == NULL ||
        n->env.voters < 2 || groups_voters(n->groups, db->group, ids) < 2) {
        return false;
    }
    if (groups_log_bytes(n->groups) + n->absent_parts_bytes >=
            o->max_log_bytes + o->absent_log_bytes / 8 * 7 &&
        (count(n, db->group, m, m->filed.wanted).reached < 2 ||
         (m->filed.large > m->filed.txid &&
          redundancy_awaits_absent_host(n, db->group, m, m->filed.large)))) {
        return true;
    }
    if (is_shard_full(n, db->group)) {
        return true;
    }
    /* A restart while a host is down must not stop writers by itself. */
    return m->filed.single_copy &&
           count(n, db->group, m, horizon(n, db->group, m)).have < 2 &&
           (m->filed.overflowed ||
            count(n, db->group, m, m->filed.txid).unknown == 0);
}

unsigned redundancy_single_copies(const struct node *n, char *why, size_t size)
{
    unsigned found = 0;

    for (unsigned i = 0; n->groups != NULL && i < n->options->shards; i++) {
        const struct report_list *set = &n->group[i].reports->single_copy;
        for (unsigned k = 0; k < set->count; k++) {
            const struct machine_db *m =
                machine_find_uuid(&n->group[i].machine, &set->reports[k].db);
            if (m != NULL && m->filed.single_copy && found++ == 0 &&
                why != NULL) {
                describe(n, i, m, why, size);
            }
        }
    }
    return found;
}

/* Returns true if no member but `id` is known to have what the log lacks.
 * `*first` is then the first transaction that the others lack. */
static bool is_only_on(const struct node *n, unsigned group,
                       const struct machine_db *m, uint64_t id, uint64_t *first)
{
    uint64_t txid = larger(horizon(n, group, m), m->filed.large), best = 0;

    if (!needs_a_file(m, txid) ||
        durable_of(n, group, m, id).state == DURABLE_NOT_HOSTED) {
        return false;
    }
    for (unsigned i = 0; i < n->n_members; i++) {
        struct durable d = durable_of(n, group, m, n->members[i].id);
        if (n->members[i].id == id || n->members[i].leaving ||
            d.state != DURABLE_SYNCED) {
            continue;
        }
        if (d.synced >= txid) {
            return false;
        }
        best = larger(best, d.synced);
    }
    *first = best + 1;
    return true;
}

#define LOSS_BYTES (DB_NAME_MAX + 80)

/* The content of an imported file is not in the log. */
static bool is_only_holder(const struct node *n, const struct machine_db *m,
                           uint64_t id)
{
    for (unsigned i = 0; i < n->n_members; i++) {
        const struct groups_member *other = &n->members[i];

        if (other->id != id && !other->leaving && machine_holds(m, other->id)) {
            return false;
        }
    }
    return !m->born_empty && (m->enrolled_by == id || machine_holds(m, id));
}

/* Returns false if the database loses nothing with member `id`. */
static bool describe_loss(const struct node *n, unsigned group,
                          const struct machine_db *m, uint64_t id,
                          char out[LOSS_BYTES])
{
    uint64_t first;

    if (is_only_on(n, group, m, id, &first)) {
        snprintf(out, LOSS_BYTES,
                 "transactions %" PRIu64 " to %" PRIu64 " of %s", first,
                 m->position.txid, m->name);
        return true;
    }
    snprintf(out, LOSS_BYTES, "the imported file of %s", m->name);
    return is_only_holder(n, m, id);
}

bool redundancy_only_on(const struct node *n, uint64_t id, char *why,
                        size_t size)
{
    char list[640] = "";
    size_t used = 0;
    unsigned found = 0;
    char loss[LOSS_BYTES];

    for (unsigned i = 0; i < n->options->shards; i++) {
        const struct list *all = &n->group[i].machine.dbs;
        for (struct list *l = all->next; l != all; l = l->next) {
            const struct machine_db *m = LIST_ENTRY(l, struct machine_db, link);
            if (describe_loss(n, i, m, id, loss) && found++ < 3 &&
                used < sizeof list) {
                used += (size_t)snprintf(list + used, sizeof list - used,
                                         "%s%s", used > 0 ? ", " : "", loss);
            }
        }
    }
    if (found > 0) {
        snprintf(why, size,
                 "no other node is known to have %s%s. Keep the node running "
                 "until another host has caught up. To accept the loss, run "
                 "marmot remove %" PRIu64 " -yes",
                 list, found > 3 ? ", and more" : "", id);
    }
    return found > 0;
}
