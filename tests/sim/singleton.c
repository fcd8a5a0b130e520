#include "tests/sim/singleton.h"

#include "base/out_of_memory.h"
#include "node/core/features.h"
#include "node/hosting/singleton.h"
#include "replication/database.h"
#include "tests/sim/guest.h"
#include "wire/singleton_details.h"

#define ASK_US (100 * MS)
#define ASK_SOON_US (20 * MS)
#define CLOCK_RATE_MAX 8
#define CUT_MAX_US (8 * SECOND)
#define END_US (40 * SECOND)
#define RETURN_US (30 * SECOND) /* As in hosting/role/candidate.c. */

struct guest *singleton_guest(const struct sim_node *n, unsigned place)
{
    return n->guests[SIM_DBS + place];
}

static uint64_t clock_of(struct supervisor *v)
{
    const struct sim *s = v->node->sim;

    v->clock_us += (s->now_us - v->read_us) * (s->faulty ? v->clock_rate : 1);
    v->read_us = s->now_us;
    return v->clock_us;
}

/* ---- the program --------------------------------------------------------- */

/* Ends the program's sessions. Later ones belong to `instance`. */
static void replace_program(struct supervisor *v,
                            struct singleton_instance instance, uint64_t key)
{
    for (unsigned i = 0; i < SIM_DBS; i++) {
        struct guest *g = singleton_guest(v->node, i);

        guest_restart(g);
        g->instance = instance;
        g->instance_key = key;
    }
}

static void start_program(struct supervisor *v)
{
    struct candidate *c = &v->candidate;

    trace(v->node->sim, v->node->number + 1, "instance", c->generation, 0, 0);
    v->node->sim->report.instances++;
    v->instance = (struct singleton_instance){c->seen.db, c->generation};
    v->exit_at_us = 0;
    c->started = true;
    check_started(v);
    replace_program(v, v->instance, instance_key(&c->seen.role));
}

/* As watch_program in hosting/role/singleton.c. A program also exits by itself.
 */
static void watch_program(struct supervisor *v, uint64_t now)
{
    struct sim *s = v->node->sim;
    struct candidate *c = &v->candidate;

    if (v->exit_at_us == 0 &&
        (now >= candidate_terminate_at_us(c) || c->exiting ||
         (s->faulty && chance(s, 1, 100)))) {
        v->exit_at_us = now + 1 + (s->faulty ? draw(s, SECOND) : 0);
    }
    if (v->exit_at_us == 0 ||
        (now < v->exit_at_us && now < candidate_kill_at_us(c))) {
        return;
    }
    trace(s, v->node->number + 1, "instance_end", c->generation, 0, 0);
    c->running = false;
    if (!s->faulty || chance(s, 1, 2)) {
        replace_program(v, (struct singleton_instance){0}, 0);
    }
}

/* ---- the node ------------------------------------------------------------ */

void supervisor_told(struct supervisor *v, const struct session_message *m)
{
    struct session_singleton answer = m->singleton;
    struct singleton_details details;

    if (m->kind != SESSION_SUPERVISOR_STATE) {
        return;
    }
    (void)singleton_details_decode(answer.why, answer.why_len, &details);
    answer.why = "";
    answer.why_len = 0;
    candidate_observe(&v->candidate, &answer, clock_of(v));
    v->candidate.wants_short = details.short_lease;
    if (answer.current && candidate_holds(&v->candidate)) {
        check_may_start(v, &answer.role);
    }
}

/* As ask in hosting/role/singleton.c. Returns the time until the next request.
 */
static uint64_t ask(struct supervisor *v, struct database *db, uint64_t now)
{
    struct candidate *c = &v->candidate;
    struct conn conn = {.session.db = db, .node = v->node, .supervisor = v};
    struct session_message m = {
        .kind = SESSION_SUPERVISOR,
        .singleton = {.db = c->seen.db, .origin = v->instance.db}};
    struct session_singleton *request = &m.singleton;
    uint64_t until = candidate_terminate_at_us(c);
    bool proposes = candidate_propose(c, now, &request->role);
    struct buf text;

    if (proposes && request->role.generation != c->seen.role.generation) {
        v->taken_in = c->seen.db;
        check_role_wanted(v->node->sim, &c->seen.db, &c->seen.role,
                          &request->role);
    } else if (proposes && candidate_holds(c) &&
               c->generation < c->seen.role.generation &&
               !uuid_equal(&v->taken_in, &c->seen.db)) {
        v->taken_in = c->seen.db;
        check_role_restored(v->node->sim, &request->role);
    }
    request->generation = c->running ? c->generation : 0;
    if (c->running && v->exit_at_us == 0 && until > now) {
        request->active_ms = (uint32_t)((until - now) / MS);
    }
    buf_init(&text, TEXT_MAX);
    (void)singleton_details_encode(
        &(struct singleton_details){.directories = v->node->sim->plan.mirror},
        &text);
    request->why = (const char *)text.data;
    request->why_len = text.len;
    singleton_request(&conn.session, &m);
    buf_close(&text);
    node_turn_soon(v->node);
    return proposes || (candidate_holds(c) && !c->running) ? ASK_SOON_US
                                                           : ASK_US;
}

/* ---- faults -------------------------------------------------------------- */

void singleton_raise_epoch(struct sim_node *n, unsigned shard)
{
    struct buf out;

    if (node_listens(n) && features_have_base(&n->node)) {
        buf_init(&out, PACKET_BYTES_MAX);
        (void)entry_encode_epoch(&(struct entry_epoch){.id = {{2}}}, &out);
        (void)propose_entry(&n->node.env, shard, &out);
        node_turn_soon(n);
    }
}

static void block_links(struct sim_node *n, bool out, bool in)
{
    for (unsigned i = 0; i < n->sim->n_nodes; i++) {
        if (i != n->number) {
            net_block(n->sim, n->number, i, out);
            net_block(n->sim, i, n->number, in);
        }
    }
}

static void on_reconnect(struct sim *s, void *data)
{
    block_links(&s->nodes[*(unsigned *)data], false, false);
}

static void cut_off(struct sim_node *n, uint64_t us)
{
    block_links(n, true, chance(n->sim, 1, 2));
    *(unsigned *)sim_after(n->sim, us, on_reconnect, sizeof(unsigned)) =
        n->number;
}

void singleton_proposed(const struct guest *g)
{
    struct sim *s = g->node->sim;

    check_instance_proposed(g);
    if (s->plan.mirror && g->instance_key != 0 && g->content != 0) {
        sim_mirror_note_proposal(g);
    }
    if (g->instance_key == 0 || !s->faulty) {
        return;
    }
    if (chance(s, 1, 6)) {
        singleton_raise_epoch(g->node, (unsigned)draw(s, SIM_SHARDS));
    } else if (chance(s, 1, 15)) {
        cut_off(g->node, draw(s, CUT_MAX_US));
    }
}

static void disturb(struct supervisor *v)
{
    struct sim *s = v->node->sim;

    if (chance(s, 1, 100)) {
        v->clock_rate = (unsigned)draw_between(s, 1, CLOCK_RATE_MAX);
    }
    if (v->candidate.running && chance(s, 1, 100)) {
        v->paused_until_us = s->now_us + draw(s, 8 * SECOND);
    }
}

/* ---- the loop ------------------------------------------------------------ */

/* Returns the time until the next step. */
static uint64_t step(struct supervisor *v)
{
    struct sim_node *n = v->node;
    struct database *db = node_listens(n) ? node_db(n, v->place) : NULL;
    uint64_t now = clock_of(v);

    if (candidate_start(&v->candidate, now)) {
        start_program(v);
    }
    if (v->candidate.running) {
        watch_program(v, now);
    }
    if (db == NULL || db->server == NULL || copy_is_leaving(db) ||
        !db_env_may_write(db->env)) {
        return ASK_US;
    }
    if (n->sim->plan.mirror) {
        sim_mirror_step(v, db);
    }
    return ask(v, db, now);
}

static void on_step(struct sim *s, void *data)
{
    struct supervisor *v = *(struct supervisor **)data;
    uint64_t next_us = ASK_US;

    if (v->candidate.exiting && !v->candidate.running) {
        return;
    }
    if (s->faulty) {
        disturb(v);
    }
    if (!(s->faulty || s->plan.steady) || s->now_us >= v->paused_until_us) {
        next_us = step(v);
    }
    *(struct supervisor **)sim_after(s, next_us, on_step, sizeof v) = v;
}

void supervisor_start(struct sim_node *n, unsigned place)
{
    struct sim *s = n->sim;
    struct supervisor *v = n->supervisor = must_alloc(sizeof *v);

    v->node = n;
    v->place = place;
    v->candidate.has_files = s->plan.mirror;
    v->clock_rate = (unsigned)draw_between(s, 1, CLOCK_RATE_MAX);
    v->clock_us = draw_between(s, SECOND, 1000 * SECOND);
    v->read_us = s->now_us;
    v->candidate.instance = 2 * (uint64_t)n->number + 1;
    for (unsigned i = 0; i < SIM_DBS; i++) {
        singleton_guest(n, i)->of_singleton = true;
    }
    replace_program(v, (struct singleton_instance){0}, 0);
    *(struct supervisor **)sim_after(s, draw(s, ASK_US), on_step, sizeof v) = v;
}

void singleton_begin(struct sim *s, unsigned place)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        supervisor_start(&s->nodes[i], place);
    }
}

static void ask_programs(struct sim *s)
{
    for (unsigned i = 0; i < s->n_nodes; i++) {
        singleton_guest(&s->nodes[i], 0)->asked =
            s->nodes[i].supervisor->candidate.running;
    }
}

void singleton_end(struct sim *s)
{
    uint64_t commits = s->report.instance_commits,
             until = s->now_us + END_US + (s->plan.mirror ? RETURN_US : 0);

    while (s->report.instance_commits == commits && sim_pass(s, 200 * MS)) {
        ask_programs(s);
        if (s->now_us >= until) {
            violation(s,
                      "healed, and yet no instance of the singleton commits");
        }
    }
    for (unsigned i = 0; i < s->n_nodes; i++) {
        s->nodes[i].supervisor->candidate.exiting = true;
        singleton_guest(&s->nodes[i], 0)->asked = 0;
    }
}
