#include "node/directory/unconnected.h"

#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/directory/folder_peers.h"
#include "node/directory/location.h"
#include "node/node.h"

#define QUERIES_PER_TICK 64u
#define TICK_US 1000000u

struct unconnected {
    unsigned next;   /* The next queries skip this many databases. */
    unsigned rounds; /* All queries have been made this many times. */
    /* This node sent `found`; the own id stands for the archive. It is 0 if
     * nothing was found. */
    uint64_t peer;
    struct file_message found;
};

struct unconnected *unconnected_new(void)
{
    return must_alloc(sizeof(struct unconnected));
}

bool unconnected_may_be_in_use(const struct node *n, const struct database *db)
{
    return db != NULL && !options_is_unconnected(n->options, db->path);
}

/* A database without a flag of its own waits in -db-dir, even if that is the
 * directory of another application. */
static bool may_be_waiting(const struct database *db)
{
    return db != NULL && database_is_of_directory(db);
}

/* A symbolic link does not count, because it may lead to the cluster's copy. */
static bool is_unreplicated(const struct node *n, const struct file_message *m)
{
    const struct database *db = catalog_find(n, m->name);
    char socket[PATH_MAX];
    struct stat st;

    sidecar_path(socket, sizeof socket, m->path, SIDECAR_SOCKET);
    return may_be_waiting(db) && !options_is_unconnected(n->options, m->path) &&
           location_relative(n, m->path) == NULL && lstat(m->path, &st) == 0 &&
           S_ISREG(st.st_mode) && probe_path(socket) == ERR_NOT_FOUND;
}

static bool has_found(const struct node *n)
{
    return n->unconnected->peer != 0 &&
           is_unreplicated(n, &n->unconnected->found);
}

static void ask(struct node *n, const char *name,
                unconnected_locate_cb archived)
{
    struct file_message m = {.kind = FILE_MESSAGE_LOCATE};

    snprintf(m.name, sizeof m.name, "%s", name);
    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;

        if (member_is_due(n, id, n->unconnected->rounds, TICK_US)) {
            (void)folder_peers_send(n, id, &m);
        }
    }
    m.kind = FILE_MESSAGE_LOCATION;
    archived(n, catalog_find(n, name), m.path, sizeof m.path);
    unconnected_receive(n, n->env.node_id, &m);
}

void unconnected_tick(struct node *n, unconnected_locate_cb archived)
{
    struct unconnected *u = n->unconnected;
    unsigned index = 0;

    if (n->options->unconnected_dir[0] == '\0' || n->groups == NULL ||
        n->stopping) {
        return;
    }
    if (has_found(n)) {
        ask(n, u->found.name, archived);
        u->rounds++;
        return;
    }
    u->peer = 0;
    for_each_database (db, n) {
        if (index == u->next + QUERIES_PER_TICK) {
            u->next = index;
            return;
        }
        if (index++ >= u->next && may_be_waiting(db)) {
            ask(n, db->name, archived);
        }
    }
    u->next = 0;
    u->rounds++;
}

static void answer(struct node *n, uint64_t peer,
                   const struct file_message *query)
{
    const struct database *db = catalog_find(n, query->name);
    struct file_message m = {.kind = FILE_MESSAGE_LOCATION};

    memcpy(m.name, query->name, sizeof m.name);
    if (unconnected_may_be_in_use(n, db) && strlen(db->path) < sizeof m.path) {
        memcpy(m.path, db->path, strlen(db->path) + 1);
    }
    (void)folder_peers_send(n, peer, &m);
}

void unconnected_receive(struct node *n, uint64_t peer,
                         const struct file_message *m)
{
    struct unconnected *u = n->unconnected;

    if (m->kind == FILE_MESSAGE_LOCATE) {
        answer(n, peer, m);
    } else if (is_unreplicated(n, m)) {
        u->peer = peer;
        u->found = *m;
    } else if (peer == u->peer && strcmp(m->name, u->found.name) == 0) {
        u->peer = 0;
    }
}

bool unconnected_has_file(const struct node *n, char *why, size_t size)
{
    const struct unconnected *u = n->unconnected;

    if (!has_found(n)) {
        return false;
    }
    snprintf(why, size,
             "%s is the path of a replicated database, but this host has a "
             "separate file there. Run marmot connect, or move the file away "
             "if no program uses it",
             u->found.path);
    return true;
}
