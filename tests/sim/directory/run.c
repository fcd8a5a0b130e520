/* The programs of a run, their model, and the final comparison. */
#include "tests/sim/directory/run.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "node/catalog/db_group.h"
#include "node/cluster/move.h"
#include "node/core/catalog.h"
#include "node/directory/folder_attach.h"
#include "node/directory/location.h"
#include "node/files/file_request.h"
#include "replication/copy/plan.h"
#include "tests/sim/followers.h"
#include "tests/sim/scale/value_db.h"
#include "tests/sim/wrap.h"
#include "wire/node_message.h"
#include "wire/packet.h"

#define STEPS 14u
#define PATIENCE_US (120 * SECOND)

static bool has_old_policy;

WRAP(struct plan, copy_plan, (const struct copy *, const struct copy_facts *));

struct plan sim_copy_plan(const struct copy *c, const struct copy_facts *f)
{
    struct copy_facts facts = *f;

    facts.alone |= has_old_policy && c->state == DB_RESTORING;
    return real_copy_plan(c, &facts);
}

/* ---- waiting ------------------------------------------------------------- */

/* Lets a moment pass. Returns false after a violation, or after too long. */
static bool keep_waiting(struct run *r, uint64_t since_us, const char *what)
{
    if (r->sim->now_us - since_us > PATIENCE_US) {
        violation(r->sim, "%s", what);
    }
    return sim_pass(r->sim, 20 * MS);
}

static bool is_up(const struct sim_node *n)
{
    return n->alive && !n->mute && db_group_all_read(&n->node);
}

static bool is_quiet(const struct run *r)
{
    for (unsigned i = 0; i < NODES; i++) {
        const struct sim_node *n = &r->sim->nodes[i];

        for (unsigned g = 0; g < SIM_SHARDS; g++) {
            if (!is_up(n) || n->node.group[g].machine.moves.active ||
                n->node.catalog_requests != NULL ||
                !groups_quorum_fresh(n->node.groups, g)) {
                return false;
            }
        }
    }
    return true;
}

/* Afterwards, every proposal has been decided or lost. */
static bool await_quiet(struct run *r)
{
    uint64_t since_us = r->sim->now_us, quiet_us = since_us;

    r->crashes = false;
    while (r->sim->now_us - quiet_us < SECOND &&
           keep_waiting(r, since_us, "the cluster does not recover")) {
        quiet_us = is_quiet(r) ? quiet_us : r->sim->now_us;
    }
    return !r->sim->report.violated;
}

/* Returns the database once the node serves the model's at this name. */
static struct database *await_database(struct run *r, struct sim_node *n,
                                       unsigned name)
{
    const struct uuid *id = &r->files[name].db;
    uint64_t since_us = r->sim->now_us;
    char what[64], path[PATH_MAX];

    snprintf(what, sizeof what, "%s is not the model's database",
             run_path(n, name));
    do {
        struct database *db =
            is_up(n) ? catalog_find_path(&n->node, run_path(n, name)) : NULL;

        if (db != NULL && db->m != NULL && db->copy.state == DB_READY &&
            !db->m->frozen && !location_differs(&n->node, db, path) &&
            (uuid_is_none(id) || uuid_equal(id, &db->m->uuid))) {
            return db;
        }
    } while (keep_waiting(r, since_us, what));
    return NULL;
}

/* ---- the programs -------------------------------------------------------- */

static struct sim_node *sound_voter(struct run *r)
{
    unsigned i = (unsigned)draw(r->sim, HOSTS);

    return &r->sim->nodes[i == r->victim->number ? (i + 1) % HOSTS : i];
}

static void on_answer(void *arg, uint32_t result, const char *text)
{
    (void)text;
    *(uint32_t *)arg = result;
}

/* Even in a quiet cluster, a follower may still be waiting for a snapshot. */
static struct machine *newest_machine(struct run *r, unsigned shard)
{
    struct node *newest = &r->sim->nodes[0].node;

    for (unsigned i = 1; i < NODES; i++) {
        struct node *n = &r->sim->nodes[i].node;

        if (groups_applied(n->groups, shard) >
            groups_applied(newest->groups, shard)) {
            newest = n;
        }
    }
    return &newest->group[shard].machine;
}

/* Finds the outcome of a call whose result was lost. `target` may be "". */
static bool took_effect(struct run *r, const struct uuid *db,
                        const char *target)
{
    r->counts->unknown++;
    if (!await_quiet(r)) {
        return false;
    }
    for (unsigned g = 0; g < SIM_SHARDS; g++) {
        const struct machine_db *m =
            machine_find_uuid(newest_machine(r, g), db);

        if (m != NULL) {
            return target[0] != '\0' &&
                   strcmp(m->path, strrchr(target, '/') + 1) == 0;
        }
    }
    return target[0] == '\0';
}

/* Renames the file, or deletes it if both names are the same. */
static void call(struct run *r, struct sim_node *n, unsigned from, unsigned to)
{
    static uint32_t result; /* A node answers even while it is being killed. */
    struct file_call c = {.operation = from != to ? FILE_RENAME : FILE_DELETE,
                          .answer = on_answer,
                          .arg = &result};
    struct expected *source = &r->files[from], *target = &r->files[to];
    uint64_t since_us = r->sim->now_us;

    if (!is_up(n)) {
        return;
    }
    trace(r->sim, n->number + 1, "call", from, to, 0);
    snprintf(c.path, sizeof c.path, "%s", run_path(n, from));
    snprintf(c.target, sizeof c.target, "%s",
             from != to ? run_path(n, to) : "");
    result = FILE_PENDING;
    file_request_begin(&n->node, &c);
    while (result == FILE_PENDING &&
           keep_waiting(r, since_us, "a call hangs")) {
        if (chance(r->sim, 1, 60)) {
            disturb_victim(r);
        }
    }
    trace(r->sim, n->number + 1, "result", result, 0, 0);
    if (result != FILE_DONE &&
        (result != EIO || !took_effect(r, &source->db, c.target))) {
        return;
    }
    if (n->founds_as_replica) {
        violation(r->sim, "a replica has changed the catalog");
    }
    r->counts->deletes += from == to;
    r->counts->renames += from != to;
    r->counts->replacements += from != to && target->exists;
    *target =
        (struct expected){true, source->db, source->value, target->tainted};
    source->exists = false;
}

static void build_and_rename(struct run *r, struct sim_node *n, unsigned to)
{
    unsigned name = r->next_name++;
    struct expected *e = &r->files[name];
    const struct database *db;

    *e = (struct expected){.exists = true, .value = r->next_value++};
    value_db_write(run_path(n, name), e->value);
    db = await_database(r, n, name);
    if (db != NULL) {
        e->db = db->m->uuid;
        call(r, n, name, to);
    }
}

/* The simulator's own runs crash nodes under their writers. */
static void commit(struct run *r, unsigned name)
{
    static struct writer w;
    struct sim_node *n = sound_voter(r);
    uint64_t value = r->next_value++, since_us;
    struct database *db;

    r->crashes = false;
    db = await_database(r, n, name);
    if (db == NULL) {
        return;
    }
    value_db_prepare(&w, value);
    writer_start(&w, n, db);
    for (since_us = r->sim->now_us;
         !w.done && keep_waiting(r, since_us, "a commit hangs");) {
    }
    if (w.answer == SESSION_COMMITTED) {
        r->files[name].value = value;
        r->counts->commits++;
    }
}

/* `marmot rename` changes the name, and must leave the path alone. */
static void rename_by_command(struct run *r, unsigned name)
{
    struct sim_node *n = sound_voter(r);
    const struct database *db = await_database(r, n, name);
    char alias[32], why[TEXT_MAX];

    snprintf(alias, sizeof alias, "alias%" PRIu64, r->next_value++);
    if (db != NULL) {
        (void)move_rename(&n->node, db->m->name, alias, NULL, why, sizeof why);
        node_turn_soon(n);
        (void)await_quiet(r);
    }
}

static void step(struct run *r)
{
    struct sim *s = r->sim;
    struct sim_node *n = &s->nodes[draw(s, NODES)];
    unsigned name = (unsigned)draw(s, LIVE_NAMES);
    uint64_t kind = draw(s, 20);

    r->crashes = true;
    if (chance(s, 1, 2)) {
        disturb_victim(r);
    } else if (chance(s, 1, 6)) {
        disturb_crash(&s->nodes[draw(s, NODES)]);
    }
    (void)sim_pass(s, draw(s, chance(s, 1, 4) ? SECOND : 30 * MS));
    if (!r->files[name].exists || kind < 2) {
        build_and_rename(r, sound_voter(r), name);
    } else if (kind < 8) {
        commit(r, name);
    } else if (kind < 19) {
        call(r, n, name, (unsigned)draw(s, LIVE_NAMES));
    } else {
        rename_by_command(r, name);
    }
}

/* ---- a backup under a former name ---------------------------------------- */

static const struct sim_node *importer;

static bool block_importers_fetches(struct sim *s, unsigned from, unsigned to,
                                    const struct packet *p)
{
    (void)s;
    (void)to;
    return from != importer->number || p->kind != MESSAGE_IMAGE_ASK;
}

static void crash_during_import(struct run *r, struct sim_node *n,
                                unsigned name)
{
    struct sim *s = r->sim;
    uint64_t since_us = s->now_us;
    const struct database *db;

    s->net.orderly = false; /* A packet can then outlive its connection. */
    s->net.proposal_delay_us = draw(s, 10 * SECOND);
    value_db_write(run_path(n, name), r->files[name].value);
    do {
        db = catalog_find_path(&n->node, run_path(n, name));
    } while ((db == NULL ||
              (db->copy.state != DB_ENROLLING && db->copy.state != DB_READY)) &&
             keep_waiting(r, since_us, "a backup is not imported"));
    s->net.proposal_delay_us = 0;
    r->crashes = true;
    disturb_crash(n);
    (void)await_quiet(r);
}

/* A host that has not fetched a renamed database imports the same content under
 * the former name, and crashes. The two must remain different databases. */
static void import_under_former_name(struct run *r)
{
    struct sim *s = r->sim;
    struct sim_node *n = &s->nodes[(r->victim->number + 1) % HOSTS];
    unsigned to = r->next_name++, name = r->next_name;
    struct expected *e = &r->files[name];
    const struct database *db;

    importer = n;
    s->net.gate = block_importers_fetches;
    build_and_rename(r, &s->nodes[(n->number + 1) % HOSTS], to);
    r->crashes = true;
    disturb_crash(n); /* This ends its fetch to the former path. */
    if (await_quiet(r) && !e->exists && !e->tainted) {
        *e = (struct expected){.exists = true, .value = e->value};
        crash_during_import(r, n, name);
    }
    s->net.gate = NULL;
    db = e->exists ? await_database(r, n, name) : NULL;
    if (db != NULL) {
        e->db = db->m->uuid;
    }
}

/* ---- a rename that the importer misses ----------------------------------- */

static bool block_importers_log(struct sim *s, unsigned from, unsigned to,
                                const struct packet *p)
{
    (void)s;
    (void)from;
    return to != importer->number || p->kind != PACKET_RAFT;
}

static void rename_during_import(struct run *r)
{
    struct sim *s = r->sim;
    struct sim_node *n = &s->nodes[(r->victim->number + 1) % HOSTS];
    struct sim_node *other = &s->nodes[(n->number + 1) % HOSTS];
    unsigned name = r->next_name++;
    struct expected *e = &r->files[name];
    char file[32], alias[32], why[TEXT_MAX];
    uint64_t since_us = s->now_us;
    const struct machine_db *m;

    *e = (struct expected){.exists = true, .value = r->next_value++};
    snprintf(file, sizeof file, "%s", strrchr(run_path(n, name), '/') + 1);
    snprintf(alias, sizeof alias, "alias%" PRIu64, e->value);
    value_db_write(run_path(n, name), e->value);
    importer = n;
    s->net.orderly = r->upgrades = false;
    do {
        s->net.gate =
            s->now_us - since_us < SECOND ? block_importers_log : NULL;
        m = catalog_lookup(&other->node, file);
    } while (m == NULL && keep_waiting(r, since_us, "a file is not imported"));
    s->net.gate = NULL;
    if (m != NULL) {
        e->db = m->uuid;
        r->crashes = true;
        disturb_crash(n);
        (void)move_rename(&other->node, file, alias, NULL, why, sizeof why);
        node_turn_soon(other);
    }
}

/* ---- a write to a former path -------------------------------------------- */

static const struct sim_node *laggard;
static unsigned slow_shard;

static bool block_slow_shard(struct sim *s, unsigned from, unsigned to,
                             const struct packet *p)
{
    (void)s;
    (void)from;
    return to != laggard->number || p->group != slow_shard;
}

/* The node reads one log two seconds after the other. */
static void write_until_moved(struct run *r, struct sim_node *n, unsigned name)
{
    static struct writer w;
    struct sim *s = r->sim;
    uint64_t since_us = s->now_us, down_us = since_us;

    w = (struct writer){.done = true};
    laggard = n;
    slow_shard = (unsigned)draw(s, SIM_SHARDS);
    do {
        struct database *db =
            n->alive ? catalog_find_path(&n->node, run_path(n, name)) : NULL;

        down_us = n->alive ? down_us : s->now_us;
        s->net.gate =
            s->now_us - down_us < 2 * SECOND ? block_slow_shard : NULL;
        if (w.answer == SESSION_COMMITTED) {
            violation(s, "a commit to %s changes a renamed database",
                      run_path(n, name));
        } else if (db == NULL && is_up(n)) {
            break;
        } else if (db != NULL && db->server != NULL && w.done) {
            value_db_prepare(&w, r->next_value++);
            writer_start(&w, n, db);
        }
    } while (keep_waiting(r, since_us, "a file keeps its former path"));
    s->net.gate = NULL;
}

static void write_after_missed_rename(struct run *r)
{
    struct sim_node *n = &r->sim->nodes[(r->victim->number + 1) % HOSTS];
    struct sim_node *caller = &r->sim->nodes[(n->number + 1) % HOSTS];
    unsigned from = r->next_name++, to = r->next_name++;

    build_and_rename(r, caller, from);
    if (!r->files[from].exists || await_database(r, n, from) == NULL) {
        return;
    }
    r->crashes = true;
    disturb_crash(n);
    r->crashes = false;
    call(r, caller, from, to);
    if (r->files[to].exists && !r->files[from].tainted) {
        write_until_moved(r, n, from);
    }
}

/* ---- the end ------------------------------------------------------------- */

static bool reports_hard_link(const struct sim_node *n, const char *path)
{
    const struct queued_name *skipped =
        is_up(n) ? folder_queue_find(&n->node.folder->skipped,
                                     strrchr(path, '/') + 1)
                 : NULL;
    struct stat st;

    return skipped != NULL && skipped->note != NULL &&
           strstr(skipped->note, "hard links") != NULL &&
           stat(path, &st) == 0 && st.st_nlink > 1;
}

static bool matches_model(const struct run *r, struct sim_node *n,
                          unsigned name)
{
    const struct expected *e = &r->files[name];
    const char *path = run_path(n, name);
    const struct database *db = catalog_find_path(&n->node, path);
    uint64_t value;

    if (!e->exists) {
        return access(path, F_OK) != 0 ||
               exempt(r->sim, EXEMPT_TAMPERED, e->tainted);
    }
    if (exempt(r->sim, EXEMPT_OTHER_FILE,
               n == r->victim && db != NULL &&
                   db->copy.blocked == BLOCKED_DIFFERS) ||
        exempt(r->sim, EXEMPT_RENAMED_LINK,
               n == r->victim && e->tainted && db == NULL &&
                   reports_hard_link(n, path))) {
        return true;
    }
    return db != NULL && db->m != NULL && uuid_equal(&db->m->uuid, &e->db) &&
           db->copy.state == DB_READY && db->server != NULL &&
           value_db_read(path, &value) && value == e->value;
}

static void compare(struct run *r)
{
    uint64_t since_us = r->sim->now_us;
    char what[64];

    for (unsigned i = 0; i < NODES; i++) {
        struct sim_node *n = &r->sim->nodes[i];

        for (unsigned name = 0; name < r->next_name; name++) {
            snprintf(what, sizeof what, "%s%s %s",
                     n == r->victim ? "the victim's " : "", run_path(n, name),
                     r->files[name].exists ? "is not the model's database"
                                           : "has returned");
            while (!matches_model(r, n, name) &&
                   keep_waiting(r, since_us, what)) {
            }
        }
    }
}

/* A node that has nothing left over also has nothing while it replays its log.
 */
static void check_leftovers(struct run *r)
{
    struct sim_node *n = sound_voter(r);
    const struct node *peer = &r->sim->nodes[HOSTS].node;
    uint64_t since_us = r->sim->now_us;
    const char *what;

    while ((what = records_leftover(r, n)) != NULL &&
           keep_waiting(r, since_us, what)) {
    }
    r->crashes = true;
    disturb_crash(n);
    r->crashes = r->upgrades = false;
    while (!is_up(n) && keep_waiting(r, since_us, "a node does not return")) {
    }
    if (r->sim->report.violated) {
        return;
    }
    for_each_database (db, &n->node) {
        if (db->m == NULL && catalog_lookup(peer, db->name) == NULL) {
            violation(r->sim, "a node lists %s again", db->name);
        }
    }
}

bool directory_run(struct run_plan plan, struct run_counts *counts,
                   char why[TEXT_MAX])
{
    const uint64_t seed = plan.seed;
    struct sim *s = hosts_new(seed, NODES - HOSTS);
    struct run r = {.sim = s,
                    .victim = &s->nodes[seed % NODES],
                    .next_name = LIVE_NAMES,
                    .upgrades = true,
                    .counts = counts};
    bool passed;

    s->plan.print = getenv("MARMOT_TRACE") != NULL;
    s->plan.log_entries_keep = seed % 3 == 0 ? 0 : 4;
    s->plan.followers = plan.followers;
    s->plan.mutant = plan.mutant;
    has_old_policy = plan.old_policy;
    followers_world_new(s);
    followers_disturb(s);
    disturb_begin(&r);
    for (unsigned i = 0; i < NODES; i++) {
        node_boot(&s->nodes[i]);
    }
    for (unsigned i = 0;
         i < (plan.followers ? 2 * STEPS : STEPS) && !s->report.violated; i++) {
        step(&r);
    }
    if (chance(s, 1, 4) && await_quiet(&r)) {
        import_under_former_name(&r);
    }
    if (chance(s, 1, 4) && await_quiet(&r)) {
        rename_during_import(&r);
    }
    /* The second comparison sees what the victim's repairs have done. */
    for (unsigned i = 0; i < 2 && await_quiet(&r); i++) {
        compare(&r);
    }
    followers_settle(s);
    if (await_quiet(&r)) {
        check_leftovers(&r);
    }
    if (chance(s, 1, 4) && await_quiet(&r)) {
        write_after_missed_rename(&r);
    }
    for (unsigned i = 0; i < FOLLOWER_COUNTS; i++) {
        counts->followers[i] += s->report.followers[i];
    }
    passed = !s->report.violated;
    snprintf(why, TEXT_MAX, "%s", s->report.why);
    hosts_free(s);
    for (unsigned i = 0; i < r.n_volumes; i++) {
        directory_clear(&r.volumes[i]);
    }
    return passed;
}
