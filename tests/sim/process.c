#include "tests/sim/process.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/out_of_memory.h"
#include "node/catalog/attached_list.h"
#include "node/cluster/move.h"
#include "node/copy/changed.h"
#include "node/copy/socket_path.h"
#include "node/core/catalog.h"
#include "node/events.h"
#include "node/import/staging.h"
#include "node/parts.h"
#include "node/sessions/program.h"
#include "node/sessions/server.h"
#include "node/turn.h"
#include "tests/sim/syscalls.h"
#include "tests/sim/wrap.h"
#include "vfs/file/image/image.h"

struct sim *sim_now;

/* This is the product's only random source that is not a function pointer. */
WRAP(int, uuid_random, (struct uuid * u));

int sim_uuid_random(struct uuid *u)
{
    draw_bytes(sim_now, u->b, sizeof u->b);
    return 0;
}

/* ---- the world ----------------------------------------------------------- */

struct sim *world_new(const struct sim_plan *plan)
{
    struct sim *s = must_alloc(sizeof *s);

    sim_now = s;
    sqlite_vfs_register();
    s->plan = *plan;
    s->random = plan->seed * 0x9e3779b97f4a7c15u + 1;
    s->now_us = SECOND;
    s->n_nodes = plan->voters + plan->replicas + plan->spares;
    s->net.low_us = 100;
    s->net.high_us = MS;
    s->net.orderly = true;
    for (unsigned i = 0; i < s->n_nodes; i++) {
        s->nodes[i].sim = s;
        s->nodes[i].number = i;
        node_parts_init(&s->nodes[i].node);
        s->nodes[i].disk.low_us = 500;
        s->nodes[i].disk.high_us = 3 * MS;
    }
    net_init(s);
    return s;
}

void world_free(struct sim *s)
{
    net_free(s);
    for (unsigned i = 0; i < s->n_nodes; i++) {
        node_parts_close(&s->nodes[i].node);
        disk_free(&s->nodes[i].disk);
        directory_clear(&s->nodes[i].data);
    }
    sim_events_free(s);
    free(s);
    sim_now = NULL;
}

bool sim_pass(struct sim *s, uint64_t us)
{
    uint64_t until = s->now_us + us;

    while (!s->report.violated && sim_step(s, until)) {
    }
    return !s->report.violated;
}

struct sim_node *sim_node_of(struct node *n)
{
    return LIST_ENTRY(n, struct sim_node, node);
}

struct sim_node *sim_node_id(struct sim *s, uint64_t id)
{
    return &s->nodes[id - 1];
}

/* ---- one life of a node -------------------------------------------------- */

void process_reset(struct sim_node *n)
{
    node_parts_close(&n->node);
    memset(&n->node, 0, sizeof n->node);
    node_parts_init(&n->node);
    n->node.options = &n->node.own_options;
}

int process_init(struct sim_node *n)
{
    struct node *node = &n->node;

    n->alive = true;
    n->stopped = n->ended = false;
    memset(n->timers, 0, sizeof n->timers);
    n->loop = (uv_loop_t){.data = n};
    n->idle = NULL;
    node->loop = &n->loop;
    wake_init(node, node_turn);
    move_init(node);
    return events_init(node);
}

struct tick {
    struct sim_node *node;
    uint64_t life;
};

static void on_tick(struct sim *s, void *data)
{
    const struct tick *t = data;

    if (t->node->life == t->life && t->node->alive && !t->node->dying) {
        node_second(&t->node->node);
        node_turn_soon(t->node);
        *(struct tick *)sim_after(s, SECOND, on_tick, sizeof *t) = *t;
    }
}

void process_run(struct sim_node *n)
{
    struct tick *t = sim_after(n->sim, SECOND, on_tick, sizeof *t);

    *t = (struct tick){n, n->life};
    for_each_database (db, &n->node) {
        node_wake(&n->node, db);
    }
}

void process_free(struct sim_node *n)
{
    struct list *l;

    while ((l = list_pop(&n->node.letters)) != NULL) {
        free(l); /* The link is its first member. */
    }
    while ((l = list_first(&n->node.databases)) != NULL) {
        struct database *db = LIST_ENTRY(l, struct database, link);

        catalog_remove(&n->node, db);
        image_end_reservation(db->path);
        staging_close(db);
        n->node.free_database(db);
    }
    attached_list_forget(&n->node);
    events_close(&n->node);
}

/* ---- sessions, in place of node/sessions/server.c ------------------------ */

int process_listen(struct database *db, char *why, size_t size)
{
    char path[PATH_MAX + 32];
    int fd, slot;

    snprintf(path, sizeof path, "%s-marmot", db->path);
    fd = socket_listen(path, SOCK_STREAM, db->path);
    if (fd < 0) {
        snprintf(why, size, "cannot listen at %s: %s", path, strerror(-fd));
        return fd;
    }
    snprintf(path, sizeof path, "%s-marmot" SLOT_SUFFIX, db->path);
    fs_as_program = true; /* A sparse file needs no disk space. */
    slot = open(path, O_RDWR | O_CREAT, 0660);
    (void)!ftruncate(slot, sizeof *db->slot);
    fs_as_program = false;
    changed_note_slot_file(db, slot);
    close(slot);
    return fd;
}

/* check_answers.c polls its strict reads itself. */
void server_rest(struct database *db)
{
    (void)db;
}

void server_publish_role(struct node *n)
{
    (void)n;
}

void server_check_slot_file(struct database *db)
{
    (void)db;
}

void server_step(struct database *db)
{
    (void)db;
}

/* A simulated program never uses processor time. */
uint64_t program_cpu_us(void *data, const struct session *s)
{
    (void)data;
    (void)s;
    return 0;
}
