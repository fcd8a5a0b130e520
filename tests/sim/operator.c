/* Who runs the cluster: lets nodes join, removes some, loses a store, moves a
 * node to another address. All in the middle of faults.
 *
 * It knows what any operator has to know: that stores are lost one at a time,
 * and only where the rest has a majority and has met them all; that not
 * everybody moves at once, or nobody finds anybody (the first node stays where
 * it is); that a node that was removed is to be stopped, and comes back with an
 * empty folder. */
#include <string.h>

#include "node/catalog/commands.h"
#include "node/cluster/membership.h"
#include "node/cluster/move.h"
#include "node/cluster/role.h"
#include "node/copy/redundancy.h"
#include "node/core/features.h"
#include "node/core/group_state.h"
#include "replication/database.h"
#include "replication/fsm/registry.h"
#include "tests/sim/check.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/guest.h"
#include "wire/placement.h"

#define REMOVAL_US (15 * SECOND) /* a request may still be on its way */
#define DEMOTED 1u               /* This node's role changes. */

static const struct registered *registered(struct sim *s, unsigned k)
{
    const struct registry *r = check_registry(s);

    return r == NULL ? NULL : registry_find(r, k + 1);
}

static struct sim_node *any_node(struct sim *s)
{
    return &s->nodes[draw(s, s->n_nodes)];
}

static bool runs(const struct sim_node *n)
{
    return n->alive || n->asking;
}

/* The id of its store, as it would tell it. */
static const struct uuid *store_of(const struct sim_node *n)
{
    return n->disk.exists ? &n->disk.id.store : &n->disk.roster.store;
}

/* A wiped node has no store, and a registry may not know a founder's yet. */
static bool is_member(struct sim *s, const struct sim_node *n)
{
    const struct registered *m = registered(s, n->number);

    return m != NULL && !m->leaving && !uuid_is_none(store_of(n)) &&
           uuid_equal(&m->info.store, store_of(n));
}

/* ---- what is done -------------------------------------------------------- */

static void end(struct sim_node *n)
{
    n->out = true;
    if (n->asking) {
        members_give_up(n);
    } else if (n->alive && chance(n->sim, 1, 2)) {
        node_kill(n, false);
    } else {
        node_stop(n, 0);
    }
}

/* The folder of its log is emptied. */
static void empty(struct sim_node *n, bool files)
{
    if (n->asking) {
        members_give_up(n);
    } else if (n->alive) {
        node_kill(n, files);
    }
    disk_wipe(n);
    for (unsigned i = 0; i < guests_count(n->sim); i++) {
        if (files) {
            guest_kill(n->guests[i]);
        } else if (n->guests[i] != NULL) {
            n->guests[i]->orphaned = n->guests[i]->writing;
        }
    }
    for (unsigned i = 0; i < SIM_DBS; i++) {
        if (files) {
            reader_end(&n->files[i]);
            file_remove(&n->files[i]);
        } else { /* nobody knows any more where it comes from */
            file_is_brought(&n->files[i]);
        }
    }
    trace(n->sim, n->number + 1, "empty", files, 0, 0);
}

/* A node that has lost its store cannot serve its files until it has been
 * removed and has joined again, so the operator confirms that with -yes. */
static void ask_removal(struct sim *s, unsigned k)
{
    struct sim_node *via = any_node(s);
    bool yes = (s->wiped & 1u << k) != 0;
    char why[512];

    if (!via->alive || via->mute || via->node.groups == NULL ||
        via->number == k ||
        (!yes && redundancy_only_on(&via->node, k + 1, why, sizeof why))) {
        return;
    }
    if (membership_remove(&via->node, k + 1, why, sizeof why) == 0) {
        s->report.removals++;
        s->removal_us = s->now_us;
        trace(s, via->number + 1, "remove", k + 1, 0, 0);
    }
    node_turn_soon(via);
}

static void join(struct sim *s)
{
    struct sim_node *n = any_node(s);

    if (!n->out || runs(n)) {
        return;
    }
    empty(n, chance(s, 1, 2));
    n->joins = true;
    n->out = false;
    n->replica = chance(s, 1, 4);
    s->report.joins++;
    node_start(n);
}

static void removal(struct sim *s)
{
    struct sim_node *n = any_node(s);

    if (s->wiped == 0 && is_member(s, n) && files_are_intact(s) &&
        (n->number > 0 || s->report.moves == 0)) {
        ask_removal(s, n->number);
    }
}

static bool anybody_leaves(struct sim *s)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        const struct sim_node *n = &s->nodes[i];
        for (unsigned k = 0; n->alive && k < s->n_nodes; k++) {
            const struct registered *m =
                registry_find(&n->node.group[0].machine.registry, k + 1);
            if (m != NULL && m->leaving) {
                return true;
            }
        }
    }
    return s->removal_us != 0 && s->now_us - s->removal_us < REMOVAL_US;
}

bool operator_changes_members(struct sim *s)
{
    return s->wiped != 0 || anybody_leaves(s);
}

/* What only it has is lost with it: so nothing may be. */
static bool others_have_all(struct sim *s, const struct sim_node *n)
{
    for (unsigned k = 0; k < s->n_nodes; k++) {
        const struct sim_node *other = &s->nodes[k];
        for (unsigned i = 0; other != n && !other->out && i < SIM_DBS; i++) {
            if (!node_is_ready(other, i)) {
                return false;
            }
        }
    }
    return true;
}

static bool has_met(const struct sim_node *n, const struct sim_node *other)
{
    const struct disk *d = &n->disk;
    bool met = false;

    for (unsigned i = 0; i < d->n_peers; i++) {
        met = met || (d->peers[i].node_id == other->number + 1 &&
                      uuid_equal(&d->peers[i].store, store_of(other)));
    }
    for (unsigned i = 0; d->has_roster && i < d->roster.n; i++) {
        met = met || (d->roster.members[i].id == other->number + 1 &&
                      uuid_equal(&d->roster.members[i].store, store_of(other)));
    }
    return met;
}

/* Who has never heard of a store does not miss it. */
static bool all_have_met(struct sim *s, const struct sim_node *n)
{
    bool met = true;

    for (unsigned k = 0; k < s->n_nodes; k++) {
        met = met &&
              (k == n->number || s->nodes[k].out || has_met(&s->nodes[k], n));
    }
    return met;
}

/* With `files`, as a disk that is lost; without, as `marmot -cleanup` leaves a
 * host: plain databases, and no log. */
static void wipe(struct sim *s)
{
    struct sim_node *n = any_node(s);
    bool files = chance(s, 1, 2);

    if (s->wiped != 0 || n->out || !files_are_intact(s) || !is_member(s, n) ||
        anybody_leaves(s) || check_voters(s) < 3 || !check_followed(s) ||
        (n->number == 0 && s->report.moves > 0) || !all_have_met(s, n) ||
        (files && !others_have_all(s, n))) {
        return;
    }
    s->report.wipes++;
    s->wiped |= 1u << n->number;
    check_wiped(n);
    empty(n, files);
    n->joins = n->joins || chance(s, 2, 3); /* or the old flags, by mistake */
    node_start_after(n, draw_between(s, 10 * MS, 3 * SECOND));
}

/* All are where the registry says. */
static bool all_are_found(struct sim *s)
{
    char address[ADDRESS_MAX];
    bool found = true;

    for (unsigned k = 0; k < s->n_nodes; k++) {
        const struct registered *m = registered(s, k);
        members_address(&s->nodes[k], address);
        found = found && (s->nodes[k].out ||
                          (m != NULL && strcmp(m->info.address, address) == 0));
    }
    return found;
}

static void move(struct sim *s)
{
    struct sim_node *n = any_node(s);

    if (n->number == 0 || !runs(n) || !is_member(s, &s->nodes[0]) ||
        !all_are_found(s)) {
        return;
    }
    s->report.moves++;
    n->moves++;
    if (n->asking) {
        members_give_up(n);
    } else {
        node_kill(n, false);
    }
    node_start_after(n, draw_between(s, 10 * MS, 3 * SECOND));
}

/* ---- databases ----------------------------------------------------------- */

static bool can_be_asked(const struct sim_node *n)
{
    return node_listens(n) && !n->mute && n->node.groups != NULL;
}

static struct sim_node *any_that_listens(struct sim *s)
{
    struct sim_node *n = any_node(s);

    return can_be_asked(n) ? n : NULL;
}

/* As `marmot drop NAME`, which asks one node. */
static void drop(struct sim *s)
{
    struct sim_node *via = any_that_listens(s);
    const struct database *db =
        via == NULL ? NULL : node_db(via, (unsigned)draw(s, SIM_DBS));
    char why[TEXT_MAX];

    if (db != NULL && db->m != NULL &&
        commands_drop(&via->node, db->m->name, NULL, why, sizeof why) == 0) {
        trace(s, via->number + 1, "drop", place_of(db), 0, 0);
        node_turn_soon(via);
    }
}

/* Does the new name belong to the group that has the old one? */
static bool stays(const char *name, const char *to)
{
    return placement_group(name, SIM_SHARDS) == placement_group(to, SIM_SHARDS);
}

/* The first database rests for long, so that the others make its shard forget
 * that it has left. */
static void move_one(struct sim *s)
{
    struct sim_node *via = any_that_listens(s);
    unsigned place = chance(s, 1, 6) ? 0 : 1 + (unsigned)draw(s, SIM_DBS - 1);
    const char *name = check_name(s, place);
    char to[DB_NAME_MAX + 1], why[TEXT_MAX];

    if (via == NULL || name == NULL) {
        return;
    }
    do {
        snprintf(to, sizeof to, "%s-%u", sim_places[place],
                 (unsigned)draw(s, 8));
    } while (stays(name, to));
    if (move_rename(&via->node, name, to, NULL, why, sizeof why) == 0) {
        trace(s, via->number + 1, "rename", place, 0, 0);
        node_turn_soon(via);
    }
}

/* As `marmot rename`. The new name begins with the old one's place. */
static void rename_one(struct sim *s)
{
    struct sim_node *via = any_that_listens(s);
    unsigned place = (unsigned)draw(s, SIM_DBS);
    const char *name = check_name(s, place);
    char to[DB_NAME_MAX + 1], why[TEXT_MAX];

    snprintf(to, sizeof to, "%s-%u", sim_places[place], (unsigned)draw(s, 8));
    if (via != NULL && name != NULL && (s->plan.far_names || stays(name, to)) &&
        move_rename(&via->node, name, to, NULL, why, sizeof why) == 0) {
        trace(s, via->number + 1, "rename", place, 0, 0);
        node_turn_soon(via);
    }
}

struct late_change {
    unsigned group;
    struct entry_change change;
};

/* Gives the late change something to act on: frees the name that it enrolls,
 * or undoes the rename. */
static void provoke(struct sim *s, struct sim_node *via,
                    const struct late_change *late)
{
    struct entry_change e = late->change;

    if (e.action == CHANGE_ENROLL) {
        e.action = CHANGE_DROP;
    } else if (e.action == CHANGE_RENAME) {
        memcpy(e.name, late->change.new_name, sizeof e.name);
        memcpy(e.new_name, late->change.name, sizeof e.new_name);
    } else {
        return;
    }
    draw_bytes(s, &e.token, sizeof e.token);
    (void)catalog_propose(&via->node, late->group, &e);
}

static void on_late_change(struct sim *s, void *data)
{
    const struct late_change *late = data;
    struct sim_node *via = any_that_listens(s);
    struct buf out;

    if (via != NULL && s->faulty) {
        if (chance(s, 1, 3)) {
            provoke(s, via, late);
        }
        buf_init(&out, PACKET_BYTES_MAX);
        (void)entry_encode_change(&late->change, &out);
        (void)propose_entry(&via->node.env, late->group, &out);
        node_turn_soon(via);
    }
}

/* A change is based on what one node knows now. Copies of it reach the log
 * seconds later, as after a partition, and race with other changes. */
static void race(struct sim *s)
{
    static const enum change_action actions[] = {CHANGE_ENROLL, CHANGE_RECREATE,
                                                 CHANGE_DROP, CHANGE_RENAME,
                                                 CHANGE_RENAME};
    struct sim_node *via = any_that_listens(s);
    unsigned place = (unsigned)draw(s, SIM_DBS);
    const struct database *db = via == NULL ? NULL : node_db(via, place);
    const struct catalog_state *c;
    struct entry_change e;

    if (db == NULL || db->m == NULL || !features_have_base(&via->node)) {
        return;
    }
    c = &via->node.group[db->group].machine.catalog;
    e = catalog_change_of(actions[draw(s, sizeof actions / sizeof actions[0])],
                          db->m);
    draw_bytes(s, &e.token, sizeof e.token);
    e.node = via->number + 1;
    e.base = e.action == CHANGE_ENROLL ? c->releases[catalog_bucket(e.name)]
                                       : c->decided;
    e.from = e.action == CHANGE_RENAME ? RENAME_STORES_NAME : 0;
    /* In shard 1, this makes a drop DROP_FOR_IMPORT. */
    e.to = e.action == CHANGE_RECREATE ? 0 : db->group;
    snprintf(e.new_name, sizeof e.new_name, "%s-%u", sim_places[place],
             (unsigned)draw(s, 8));
    if (!c->active || db->limbo != NULL ||
        (e.action == CHANGE_RENAME && !stays(e.name, e.new_name))) {
        return;
    }
    for (unsigned i = 0; i < 3; i++) {
        struct late_change *late = sim_after(s, draw(s, (1 + 4 * i) * SECOND),
                                             on_late_change, sizeof *late);
        *late = (struct late_change){db->group, e};
    }
}

static bool all_have(struct sim *s, unsigned place)
{
    for (unsigned k = 0; k < s->n_nodes; k++) {
        if (!s->nodes[k].out && !node_has_copy(&s->nodes[k], place)) {
            return false;
        }
    }
    return true;
}

/* Never the last copy but one. */
static void detach(struct sim *s)
{
    struct sim_node *n = any_that_listens(s);
    unsigned place = (unsigned)draw(s, SIM_DBS);
    char why[TEXT_MAX];

    if (n != NULL && check_voters(s) > 2 && all_have(s, place) &&
        commands_detach(&n->node, node_db(n, place)->name, why, sizeof why) ==
            0) {
        s->report.detached++;
        trace(s, n->number + 1, "detach", place, 0, 0);
        node_turn_soon(n);
    }
}

/* A program makes a database, or somebody wants the dropped one back. */
static void bring(struct sim *s, struct file *f)
{
    if (f->aside.pages > 0 && chance(s, 1, 2)) {
        file_put(f, &f->aside);
    } else {
        struct file_state made;
        pages_fill(s, &made);
        file_put(f, &made);
    }
}

/* What is not kept at a place is attached there, under the name that it has in
 * the cluster. Who does that wants the file that is there. */
static void attach(struct sim *s, struct sim_node *n, unsigned place)
{
    const char *name = check_name(s, place);
    char path[64], why[TEXT_MAX];

    if (name != NULL && name[0] == '\0') {
        return; /* until it has arrived */
    }
    if (name == NULL && file_now(&n->files[place])->pages == 0 &&
        !n->node.env.replica && s->faulty && chance(s, 1, 3)) {
        bring(s, &n->files[place]);
    }
    if (name == NULL) {
        file_is_brought(&n->files[place]);
    }
    check_brought(s, file_now(&n->files[place]));
    if (s->now_us < n->data_full_until_us) {
        n->files[place].attached_when_full = file_now(&n->files[place])->sum;
    }
    path_of(n, place, path, sizeof path);
    if (commands_attach(&n->node, name == NULL ? sim_places[place] : name, path,
                        why, sizeof why) == 0) {
        for (unsigned i = 0; i < SIM_SHARDS; i++) {
            n->kept[i][place] = (struct uuid){{0}}; /* it was away */
        }
        s->report.attached++;
        trace(s, n->number + 1, "attach", place,
              file_now(&n->files[place])->pages, 0);
        node_turn_soon(n);
    }
}

static void attach_missing(struct sim *s)
{
    for (unsigned k = 0; k < s->n_nodes; k++) {
        struct sim_node *n = &s->nodes[k];
        for (unsigned i = 0; i < SIM_DBS; i++) {
            if (can_be_asked(n) && !n->witness && node_db(n, i) == NULL &&
                (!s->faulty || chance(s, 1, 2))) {
                attach(s, n, i);
            }
        }
    }
}

/* ---- what follows -------------------------------------------------------- */

/* Its store is lost: it has to leave, and to come back. */
static void replace(struct sim *s, struct sim_node *n)
{
    const struct registered *m = registered(s, n->number);

    if (is_member(s, n)) {
        s->wiped &= check_followed(s) ? ~(1u << n->number) : ~0u;
    } else if (m != NULL && !m->leaving) {
        ask_removal(s, n->number);
    } else if (!n->joins) {
        empty(n, false);
        n->joins = true;
        node_start(n);
    }
}

static void tidy(struct sim *s)
{
    const struct registry *r = check_registry(s);

    for (unsigned k = 0; r != NULL && k < s->n_nodes; k++) {
        struct sim_node *n = &s->nodes[k];
        if ((n->disk.exists || n->disk.has_roster) && !n->out &&
            registry_is_gone(r, k + 1, store_of(n))) {
            end(n);
            r = check_registry(s);
        } else if ((s->wiped >> k & 1) != 0) {
            replace(s, n);
            r = check_registry(s);
        }
    }
}

static void change_members(struct sim *s)
{
    static void (*const all[])(struct sim *) = {
        join, join, join, removal, removal, wipe, wipe, wipe, wipe, move};

    all[draw(s, sizeof all / sizeof all[0])](s);
}

static void change_databases(struct sim *s)
{
    static void (*const all[])(struct sim *) = {drop, drop, detach, rename_one,
                                                rename_one};

    all[draw(s, sizeof all / sizeof all[0])](s);
}

/* The other voters keep their role, so that a majority remains. */
bool operator_changes_role(const struct sim_node *n)
{
    return n->sim->plan.checkpoints && !n->sim->plan.members &&
           n->number == DEMOTED;
}

static void on_change_role(struct sim *s, void *data)
{
    const struct registered *m = registered(s, DEMOTED);
    struct sim_node *via = any_node(s);
    unsigned shards_left;
    char why[512];

    (void)data;
    if (!s->faulty) {
        return;
    }
    if (m != NULL && can_be_asked(via)) {
        bool replica = !m->info.replica;

        if (role_change(&via->node, DEMOTED + 1, replica, &shards_left, why,
                        sizeof why) == 0) {
            s->report.role_changes++;
            trace(s, via->number + 1, "role", DEMOTED + 1, replica, 0);
        }
        node_turn_soon(via);
    }
    sim_after(s, draw(s, SECOND), on_change_role, 0);
}

static void on_operate(struct sim *s, void *data)
{
    bool may_drop = s->faulty && s->plan.names && !s->plan.only_absences;

    (void)data;
    if (s->plan.members) {
        tidy(s);
    }
    if (s->plan.names) {
        attach_missing(s);
    }
    if (s->faulty && s->plan.churn) {
        move_one(s);
    }
    if (may_drop && chance(s, 1, 4)) {
        race(s);
    }
    if (may_drop && chance(s, 1, 4)) {
        change_databases(s);
    } else if (s->faulty && s->plan.members) {
        change_members(s);
    }
    sim_after(s, draw(s, s->plan.operator_pause_us), on_operate, 0);
}

void operator_begin(struct sim *s)
{
    sim_after(s, draw_between(s, SECOND, 4 * SECOND), on_operate, 0);
    if (operator_changes_role(&s->nodes[DEMOTED])) {
        sim_after(s, SECOND, on_change_role, 0);
    }
}
