/* An exclusive creation does not show whether the file will be a database. The
 * node therefore enrolls nothing, and only reserves the path in shard 0
 * (wire/name_reservation.h). It grants a request when:
 *
 * 1. the log has given the path to this node since the request arrived, and
 * 2. a later ReadIndex in every shard shows no database at the path.
 *
 * The holder releases the path once the catalog has its database, the file has
 * other content, or the file is gone and no program is about to create it. The
 * next holder's second check then sees that database. Only the holder can see
 * the file, so other nodes release a path only if the holder was removed. */
#include "node/directory/folder_reserve.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "node/catalog/db_group.h"
#include "node/core/catalog.h"
#include "node/core/features.h"
#include "node/directory/folder.h"
#include "node/directory/folder_attach.h"
#include "node/directory/location.h"
#include "node/hosting/roles.h"
#include "node/sessions/read_index.h"
#include "replication/fsm/registry.h"
#include "replication/lease/lease.h"
#include "vfs/file/locked_files.h"
#include "vfs/shared/reserve_request.h"
#include "wire/features.h"

#define POLL_MS 1u
#define RESEND_US 100000u
#define RELEASE_US                                                           \
    300000u               /* Another holder has this long to release a path. \
                           */
#define LIMIT_US 4000000u /* The library waits a second longer. */
#define PENDING 0

struct request {
    struct list link;
    struct folder *folder;
    uv_timer_t timer;
    int reply;
    struct file_message question; /* It has the path and the name. */
    uint64_t began_us, resend_us;
    uint64_t read_us; /* A ReadIndex must have begun after this time. */
    uint64_t base;    /* A reservation with a higher number is for us. */
    bool holds;
    const char *why;
};

static struct name_reservations *table_of(const struct node *n)
{
    return &n->group[0].machine.name_reservations;
}

static void propose(struct node *n, const struct name_reservation *e)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    (void)entry_encode_name_reservation(e, &out);
    (void)propose_entry(&n->env, 0, &out);
}

/* A singleton's database is enrolled before its program creates the file. */
static bool has_database(struct folder *f, const char *file)
{
    const struct database *db = folder_database_of(f, file);
    char name[DB_NAME_MAX + 1], path[FOLDER_PATH_BYTES];
    const struct machine_db *m;

    folder_path_of(f, file, path);
    m = db != NULL && db->m != NULL ? db->m : location_owner(f->node, path);
    if (m == NULL && folder_names_encode(file, name)) {
        m = catalog_lookup(f->node, name);
    }
    return m != NULL && (m->pages > 0 || role_find(f->node, m->name) == NULL);
}

/* Returns false only if certainly no program is creating the file. */
static bool may_be_awaited(const struct folder *f, const char *file)
{
    struct flock lock = reserve_lock_of(file, F_WRLCK);
    int fd = open(f->root, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (fd >= 0) {
        (void)fcntl(fd, F_OFD_GETLK, &lock);
        close(fd);
    }
    return lock.l_type != F_UNLCK;
}

/* ---- releasing ----------------------------------------------------------- */

static bool may_become_database(const struct folder *f, const char *file)
{
    static const char magic[] = "SQLite format 3";
    char path[FOLDER_PATH_BYTES], head[sizeof magic];
    int len;

    folder_path_of(f, file, path);
    len = unlocked_file_read(path, head, sizeof head);
    return len < 0 ? len != -EINVAL && probe_path(path) != ERR_NOT_FOUND
                   : memcmp(head, magic, (size_t)len) == 0;
}

/* The lock comes first, because a program holds it until the file exists. */
static bool is_needed(struct folder *f, const struct name_reservation *r)
{
    const struct node *n = f->node;

    if (r->node != n->env.node_id) {
        return registry_find(&n->group[0].machine.registry, r->node) != NULL;
    }
    return may_be_awaited(f, r->path) ||
           (!has_database(f, r->path) && may_become_database(f, r->path));
}

void folder_reserve_release(struct folder *f, const char *file)
{
    struct node *n = f->node;
    const struct name_reservations *t = table_of(n);

    if (t->count == 0 || !db_group_all_read(n) || !folder_is_there(n)) {
        return;
    }
    for (unsigned i = 0; i < t->count; i++) {
        if ((file == NULL || strcmp(file, t->all[i].path) == 0) &&
            !is_needed(f, &t->all[i])) {
            propose(n, &t->all[i]);
        }
    }
}

/* ---- requests ------------------------------------------------------------ */

static bool is_current(struct node *n, uint64_t since_us)
{
    bool current = true;

    if (n->groups == NULL || !db_group_all_read(n)) {
        return false;
    }
    for (unsigned i = 0; i < n->options->shards; i++) {
        current &= read_index_confirm(&n->group[i], since_us + 1, NULL);
    }
    return current && db_group_absence_is_certain(n);
}

/* FEATURES_BASE shows that the member's whole announcement has arrived. */
static bool has_earlier_member(const struct node *n)
{
    for (unsigned i = 0; n->groups != NULL && i < n->n_members; i++) {
        if ((groups_features(n->groups, n->members[i].id) &
             (FEATURES_BASE | FEATURE_NAME_RESERVATIONS)) == FEATURES_BASE) {
            return true;
        }
    }
    return false;
}

static const char *find_obstacle(const struct node *n)
{
    if (!features_enabled(n, FEATURE_NAME_RESERVATIONS)) {
        return "the cluster reserves names only after all members have run "
               "this version together. Start or remove those that are down";
    }
    if (table_of(n)->count == NAME_RESERVATIONS_MAX) {
        return "too many exclusively created files in -db-dir are still empty. "
               "Commit to them, or delete them";
    }
    return NULL;
}

/* Proposes the reservation, or prompts its holder to release it. */
static void send_if_due(struct request *r, const struct name_reservation *held)
{
    struct node *n = r->folder->node;
    struct name_reservation e = {.node = n->env.node_id};

    if (lease_clock_us(&n->env) < r->resend_us) {
        return;
    }
    r->resend_us = lease_clock_us(&n->env) + RESEND_US;
    if (held != NULL && held->node != e.node) {
        (void)folder_peers_send(n, held->node, &r->question);
        return;
    }
    r->base = r->base < table_of(n)->granted ? r->base : table_of(n)->granted;
    memcpy(e.path, r->question.path, sizeof e.path);
    propose(n, &e);
}

/* Returns an enum reserve_answer, or PENDING. */
static char decide(struct request *r, uint64_t now_us)
{
    struct node *n = r->folder->node;
    const char *file = r->question.path;
    const struct name_reservation *held =
        name_reservations_find(table_of(n), file);
    bool is_ours = held != NULL && held->node == n->env.node_id;

    if (!r->holds && is_ours && held->number > r->base) {
        r->holds = true;
        r->read_us = now_us;
    }
    if (!is_current(n, r->read_us)) {
        return PENDING;
    }
    if (has_database(r->folder, file)) {
        return RESERVE_EXISTS;
    }
    if (r->holds && is_ours) {
        return RESERVE_GRANTED;
    }
    if (held != NULL && !is_ours && now_us - r->began_us >= RELEASE_US) {
        return RESERVE_EXISTS;
    }
    if (held == NULL && (r->why = find_obstacle(n)) != NULL) {
        return has_earlier_member(n) ? RESERVE_LOCAL : RESERVE_UNAVAILABLE;
    }
    send_if_due(r, held);
    return PENDING;
}

static void answer(int reply, char result, const char *why)
{
    char text[FOLDER_WHY_BYTES];

    snprintf(text, sizeof text, "%c%s", result, why != NULL ? why : "");
    folder_news_answer(reply, text);
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

static void finish(struct request *r, char result)
{
    list_remove(&r->link);
    answer(r->reply, result, r->why);
    uv_close((uv_handle_t *)&r->timer, on_closed);
}

static void on_timer(uv_timer_t *timer)
{
    struct request *r = timer->data;
    uint64_t now_us = lease_clock_us(&r->folder->node->env);
    char result = r->folder->node->stopping ? PENDING : decide(r, now_us);

    if (result != PENDING) {
        finish(r, result);
    } else if (now_us - r->began_us >= LIMIT_US) {
        r->why = "the node has reached no majority. See marmot status";
        log_warn("file_call_failed", "path=%s/%s why=\"%s\"", r->folder->root,
                 r->question.path, r->why);
        finish(r, RESERVE_UNKNOWN);
    }
}

void folder_reserve_begin(struct folder *f, const char *file, int reply)
{
    struct node *n = f->node;
    struct request *r;

    /* Without the lock, the request has come through a copy of the socket. */
    if (folder_name_refusal(f, file) != NULL || !may_be_awaited(f, file)) {
        answer(reply, RESERVE_LOCAL, NULL);
    } else if (!db_env_may_write(&n->env)) {
        answer(reply, RESERVE_UNAVAILABLE,
               "this node is a read-only replica. Create the file on a voter");
    } else if (strlen(file) >= CATALOG_PATH_BYTES) {
        answer(reply, RESERVE_UNAVAILABLE,
               "its path below -db-dir is longer than 255 bytes. Shorten it");
    } else {
        r = must_alloc(sizeof *r);
        *r = (struct request){.folder = f,
                              .timer.data = r,
                              .reply = reply,
                              .question.kind = FILE_MESSAGE_LOOKUP,
                              .began_us = lease_clock_us(&n->env),
                              .base = UINT64_MAX};
        r->read_us = r->began_us;
        memcpy(r->question.path, file, strlen(file) + 1);
        folder_names_encode(file, r->question.name);
        (void)uuid_random(&r->question.db);
        list_push(&f->reserve_requests, &r->link);
        uv_timer_init(n->loop, &r->timer);
        uv_timer_start(&r->timer, on_timer, 0, POLL_MS);
    }
}

void folder_reserve_close(struct folder *f)
{
    while (!list_empty(&f->reserve_requests)) {
        finish(LIST_ENTRY(f->reserve_requests.next, struct request, link),
               RESERVE_UNKNOWN);
    }
}
