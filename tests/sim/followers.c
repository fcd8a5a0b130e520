/* The lives of the followers, and their operator (followers.h).
 *
 * The seed decides which followers have a directory, and how small the sources'
 * histories are. While faults happen, followers are killed, stopped or lose
 * power, also between two calls of the file system. The operator revokes tokens
 * and creates others, with exact names and patterns. */
#include <assert.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "node/catalog/attached_list.h"
#include "node/copy/control/file_watch.h"
#include "node/directory/folder.h"
#include "node/follow/followers.h"
#include "node/parts.h"
#include "node/sessions/read_index.h"
#include "node/stop.h"
#include "tests/sim/followers_internal.h"
#include "tests/sim/process.h"
#include "tests/sim/wrap.h"

#define TICK_US (100 * MS)
#define TICKS_PER_FEED_TICK 5u
#define SETTLE_US (40 * SECOND)
#define CLOSE_TURNS_MAX 1000u

static const char *const labels[GROUPS] = {"relayed", "alone"};

struct sim_node *followers_host(struct sim *s, char letter)
{
    unsigned k = (unsigned)(letter - 'a');

    return s->followers != NULL && k < FOLLOWERS ? &s->followers->all[k].host
                                                 : NULL;
}

static struct sim_follower *follower_of(struct sim_node *host)
{
    return LIST_ENTRY(host, struct sim_follower, host);
}

void followers_node_boot(struct sim_node *n)
{
    if (n->sim->followers != NULL && !n->witness) {
        source_open(&n->sim->followers->sources[n->number], n);
    }
}

void followers_node_bury(struct sim_node *n)
{
    if (n->node.followers != NULL) {
        source_close(LIST_ENTRY(n->node.followers, struct sim_source, member));
    }
}

/* ---- one life of a follower ---------------------------------------------- */

/* Returns false if the follower has never had a token. */
static bool read_token_file(struct sim *s, struct sim_follower *f)
{
    const struct follower_token *live =
        grants_token(s->followers->grants, labels[f->group]);
    struct follower_sources sources = {.count = 1, .address = {"source:1"}};
    char text[FOLLOWER_TOKEN_TEXT_BYTES];

    /* The operator takes a while to put a new token there. */
    if (live != NULL && live->id != f->token.id && chance(s, 1, 3)) {
        follower_token_format(live, &sources, text);
        if (follower_token_parse(text, &f->token, f->database, &sources) !=
            NULL) {
            violation(s, "a follower rejects its token");
        }
        f->token_us = s->now_us;
    }
    return f->token.id != 0;
}

static void fill_options(struct sim_follower *f, struct options *o)
{
    int letter = (int)('a' + f->host.number - SIM_NODES_MAX);

    follower_options_init(o);
    snprintf(o->raft_path, sizeof o->raft_path, "/%c/" FS_STATE_DIRECTORY,
             letter);
    if (f->is_directory) {
        snprintf(o->db_dir, sizeof o->db_dir, "/%c", letter);
        return;
    }
    o->dbs = f->host.flags;
    o->n_dbs = 1;
    memcpy(o->dbs->name, f->database, sizeof f->database);
    snprintf(o->dbs->path, sizeof o->dbs->path, "/%c/" SINGLE_FILE, letter);
}

/* As start_all() in node/node.c. */
static void boot(struct sim *s, struct sim_follower *f)
{
    struct sim_node *host = &f->host;
    char why[TEXT_MAX] = "";
    int rv;

    trace(s, host->number + 1, "start", f->is_directory, 0, 0);
    process_reset(host);
    fill_options(f, &host->node.own_options);
    rv = process_init(host);
    assert(rv == 0);
    follower_feed_init(&f->feed, &host->node, link_send, f);
    f->feed.saved.boot_ns = (int64_t)(f->power_cut_us + 1) * 1000;
    if (f->source != NULL) {
        source_open(f->source, host);
    }
    rv = attached_list_load(&host->node, why, sizeof why);
    file_watch_init(&host->node);
    rv = rv == 0 ? folder_watch(&host->node, why, sizeof why) : rv;
    if (rv != 0 && !host->mute) {
        violation(s, "a follower does not start: %s", why);
    }
    process_run(host);
    node_wake(&host->node, NULL);
}

/* Completes the orderly stop. All writes of a killed follower fail, so for it
 * this only frees the memory. */
static void bury(struct sim_follower *f)
{
    struct sim_node *host = &f->host;

    follower_feed_close(&f->feed);
    host->dying = true;
    folder_close(&host->node);
    file_watch_close(&host->node);
    loop_end_work(host);
    loop_turn(host);
    followers_node_bury(host);
    process_free(host);
    if (descriptors_open(host) > 0) {
        violation(host->sim, "a follower leaks a descriptor");
    }
    host->dying = host->alive = host->turn_queued = host->mute = false;
    host->life++;
    f->is_dialing = false;
}

static void kill_follower(struct sim_follower *f)
{
    struct sim_node *host = &f->host;

    host->dying = host->node.stopping = true;
    host->node.stop_at_us = 0;
    link_disconnect(f);
    for (unsigned i = 0; !host->ended; i++) {
        assert(i < CLOSE_TURNS_MAX);
        stop_step(&host->node);
        loop_end_work(host);
    }
    bury(f);
}

static void crash(struct sim *s, struct sim_follower *f, bool power)
{
    trace(s, f->host.number + 1, power ? "power_cut" : "kill", 0, 0, 0);
    s->report.followers[power ? COUNT_POWER_CUTS : COUNT_KILLS]++;
    check_follower_files(f);
    if (f->host.alive) {
        kill_follower(f);
    }
    check_follower_files(f);
    if (power) {
        f->power_cut_us = s->now_us;
        directory_power_cut(&f->host.data, false);
        directory_power_cut(&f->host.disk.files, false);
        check_follower_power_cut(f);
        check_follower_files(f);
    }
}

static void on_death(struct sim *s, void *data)
{
    struct sim_follower *f = *(struct sim_follower **)data;

    if (f->host.mute) {
        crash(s, f, chance(s, 1, 2));
    }
}

void followers_moment(struct sim_node *host)
{
    struct sim *s = host->sim;

    if (followers_are_faulty(s) && host->alive && !host->mute && !host->dying &&
        chance(s, 1, 100)) {
        host->mute = true;
        *(struct sim_follower **)sim_after(s, 0, on_death, sizeof(void *)) =
            follower_of(host);
    }
}

WRAP(void, follower_client_step, (struct node * n));

/* The node calls this at the end of each turn. */
void sim_follower_client_step(struct node *n)
{
    struct sim_follower *f;

    if (!node_is_follower(n) || sim_node_of(n)->dying) {
        return;
    }
    f = follower_of(sim_node_of(n));
    if (n->stopping) {
        link_disconnect(f);
    }
    f->is_dialing = !n->stopping && follower_feed_is_prepared(&f->feed);
    check_follower_files(f);
    if (!f->host.mute && !n->stopping) {
        check_follower_age(f);
    }
}

void followers_restart_at(struct sim_node *n)
{
    struct sim_follower *f = &n->sim->followers->all[FOLLOWER_ALONE];

    f->only = &n->sim->followers->sources[n->number];
    crash(n->sim, f, false);
}

static void connect_somewhere(struct sim *s, struct sim_follower *f)
{
    struct sim_source *all = s->followers->sources;
    bool may_use_relay = f->group == 0 && f->source == NULL;

    (void)read_token_file(s, f);
    link_connect(f, f->only != NULL ? f->only
                    : may_use_relay && chance(s, 2, 3)
                        ? &all[SIM_NODES_MAX]
                        : &all[draw(s, s->n_nodes)]);
}

static void inject_fault(struct sim *s, struct sim_follower *f)
{
    if (chance(s, 1, 100)) {
        crash(s, f, chance(s, 1, 2));
    } else if (chance(s, 1, 300)) {
        trace(s, f->host.number + 1, "stop", 0, 0, 0);
        s->report.followers[COUNT_STOPS]++;
        f->host.node.stopping = true;
        node_wake(&f->host.node, NULL);
    }
}

static void tick_follower(struct sim *s, struct sim_follower *f)
{
    struct node *n = &f->host.node;

    if (f->host.alive && f->host.ended) {
        bury(f);
        check_follower_files(f);
        if (followers_are_faulty(s) && chance(s, 1, 3)) {
            crash(s, f, true);
        }
    }
    if (!f->host.alive) {
        if (chance(s, 1, followers_are_faulty(s) ? 8 : 1) &&
            read_token_file(s, f)) {
            boot(s, f);
        }
        return;
    }
    if (f->host.mute || n->stopping) {
        node_turn_soon(&f->host);
        return;
    }
    if (s->now_us / TICK_US % TICKS_PER_FEED_TICK == 0) {
        follower_feed_tick(&f->feed);
        node_wake(n, NULL);
    }
    if (f->connection != NULL) {
        link_tick(f);
    } else if (f->is_dialing) {
        connect_somewhere(s, f);
    }
    if (chance(s, 1, 20)) { /* A program asks for /health?age=0. */
        (void)read_index_confirm(&n->group[0], s->now_us, NULL);
    }
    if (followers_are_faulty(s)) {
        inject_fault(s, f);
    }
}

/* ---- the operator -------------------------------------------------------- */

WRAP(unsigned, followers_count, (const struct node *n));

/* A simulated source has no server, which would count them. */
unsigned sim_followers_count(const struct node *n)
{
    (void)n;
    return 0;
}

WRAP(int, RAND_bytes, (unsigned char *out, int len));

int sim_RAND_bytes(unsigned char *out, int len)
{
    if (sim_now == NULL || !sim_now->plan.followers) {
        return real_RAND_bytes(out, len);
    }
    draw_bytes(sim_now, out, (size_t)len);
    return 1;
}

/* Returns NULL if the cluster has no database. A directed run gets the one that
 * it writes. */
static const struct fact *draw_database(struct sim *s, bool is_directed)
{
    const struct fact *found = NULL;
    const struct lineage *l;
    unsigned count = 0;

    for (unsigned i = 0; (l = grants_lineage(s->followers->grants, i)) != NULL;
         i++) {
        if (lineage_now(l) != NULL && (!is_directed || lineage_now(l)->sum) &&
            chance(s, 1, ++count)) {
            found = lineage_now(l);
        }
    }
    return found;
}

/* Each pattern has an edge that the run's renames cross. */
static const char *draw_pattern(struct sim *s)
{
    static const char *const patterns[] = {"*", "*[0-3]*", "*[1357]*",
                                           "*[s02]*", "[fsu]*[!0-3]"};

    return patterns[draw(s, sizeof patterns / sizeof *patterns)];
}

static bool draw_names(struct sim *s, unsigned group, struct token_order *o)
{
    bool takes_many = true;
    size_t len = 0;

    for (unsigned i = 0; i < FOLLOWERS; i++) {
        const struct sim_follower *f = &s->followers->all[i];

        takes_many &= f->group != group || f->is_directory;
    }
    for (uint64_t left = takes_many ? 1 + draw(s, 3) : 1; left > 0; left--) {
        const struct fact *db =
            draw_database(s, s->followers->all[FOLLOWER_ALONE].only != NULL);

        if (db == NULL) {
            return false;
        }
        len += (size_t)snprintf(
            o->names + len, sizeof o->names - len, "%s%s",
            takes_many && chance(s, 1, 2) ? draw_pattern(s) : fact_name(db),
            left > 1 ? "\n" : "");
    }
    return true;
}

static void begin_order(struct sim *s, unsigned group, struct token_order *o)
{
    bool is_live = grants_token(s->followers->grants, labels[group]) != NULL;

    if (is_live ? followers_are_faulty(s) && chance(s, 1, 150)
                : draw_names(s, group, o)) {
        o->node = &s->nodes[draw(s, s->n_nodes)];
        o->life = o->node->life;
        o->since_us = s->now_us;
        o->request = (struct pane_token_request){
            .action = is_live ? PANE_TOKEN_REVOKE : PANE_TOKEN_CREATE,
            .label = labels[group],
            .names = o->names,
            .from = "source",
            .by_name = chance(s, 1, 3)};
    }
}

static void tick_tokens(struct sim *s, unsigned group)
{
    struct token_order *o = &s->followers->orders[group];
    struct sim_node *n;
    char why[TEXT_MAX];

    if (o->node == NULL) {
        begin_order(s, group, o);
    }
    n = o->node;
    if (n == NULL || o->life != n->life || !n->alive || n->mute ||
        n->node.sessions_closed || chance(s, 1, 20)) {
        o->node = NULL;
        return;
    }
    node_turn_soon(n);
    if (followers_token_step(&n->node, &o->request, why, sizeof why) !=
        ERR_BUSY) {
        o->node = NULL;
    } else if (o->request.action == PANE_TOKEN_CREATE && o->request.id != 0) {
        grants_requested(s->followers->grants, o->request.id, o->since_us);
    }
}

static void on_tick(struct sim *s, void * /*data*/)
{
    for (unsigned i = 0; i < GROUPS; i++) {
        tick_tokens(s, i);
    }
    for (unsigned i = 0; i < FOLLOWERS; i++) {
        tick_follower(s, &s->followers->all[i]);
    }
    sim_after(s, TICK_US, on_tick, 0);
}

/* ---- a run --------------------------------------------------------------- */

void followers_world_new(struct sim *s)
{
    struct sim_followers *w;

    if (!s->plan.followers) {
        return;
    }
    s->followers = w = must_alloc(sizeof *w);
    w->grants = grants_new();
    w->history_bytes =
        chance(s, 1, 2) ? FOLLOWER_QUEUE_BYTES : (size_t)1024 << draw(s, 6);
    w->commit_bytes_max = (size_t)512 << draw(s, 6);
    w->commit_bytes_max = MIN(w->commit_bytes_max, w->history_bytes / 2);
    for (unsigned i = 0; i < FOLLOWERS; i++) {
        struct sim_follower *f = &w->all[i];

        f->host.sim = s;
        f->host.number = SIM_NODES_MAX + i;
        f->host.is_follower = true;
        node_parts_init(&f->host.node);
        f->group = i == FOLLOWER_ALONE;
        f->is_directory = chance(s, f->group == 0 ? 5 : 3, 6);
    }
    w->all[0].source = &w->sources[SIM_NODES_MAX];
    sim_after(s, TICK_US, on_tick, 0);
}

void followers_world_free(struct sim *s)
{
    struct sim_followers *w = s->followers;

    if (w == NULL) {
        return;
    }
    for (struct sim_follower *f = w->all; f < w->all + FOLLOWERS; f++) {
        if (f->host.alive) {
            kill_follower(f);
        }
        check_follower_close(f);
        node_parts_close(&f->host.node);
        directory_clear(&f->host.data);
        directory_clear(&f->host.disk.files);
    }
    links_free(w);
    grants_free(w->grants);
    free(w);
    s->followers = NULL;
}

void followers_disturb(struct sim *s)
{
    if (s->followers != NULL) {
        s->followers->is_disturbed = true;
    }
}

/* The operator can create no token while the cluster has no database. */
static bool has_converged(struct sim *s, struct sim_follower *f,
                          uint64_t since_us, char why[TEXT_MAX])
{
    const struct follower_token *live =
        grants_token(s->followers->grants, labels[f->group]);

    snprintf(why, TEXT_MAX, "a follower gets no token");
    return live == NULL ? draw_database(s, false) == NULL
                        : live->id == f->token.id &&
                              check_follower_converged(f, since_us, why);
}

void followers_settle(struct sim *s)
{
    uint64_t since_us = s->now_us;
    char why[TEXT_MAX];

    for (unsigned i = 0; s->followers != NULL && i < FOLLOWERS; i++) {
        s->followers->is_disturbed = false;
        while (!has_converged(s, &s->followers->all[i], since_us, why) &&
               sim_pass(s, TICK_US)) {
            if (s->now_us > since_us + SETTLE_US) {
                violation(s, "all is well, and yet %s", why);
            }
        }
    }
}
