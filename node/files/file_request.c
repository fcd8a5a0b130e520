/* Each request has a timer that runs its present phase every 5 ms:
 *
 * - CHECKING repeats file_check() until it gives a result or a catalog change.
 *   It fails with EBUSY after 10 s, plus time for any copy that must be
 *   transferred first.
 * - PROPOSED waits for the shard's verdict. A rejection leads back to CHECKING
 *   during the first 10 s. An unknown outcome gives EIO.
 * - APPLYING waits until this node has renamed or removed its own files, and
 *   fails with EIO after 20 s.
 * - CONFIRMING sends the peers the effect: the database's id with its new name
 *   and path, or without a path after a drop. A peer confirms when its catalog
 *   and its files agree with that. The call succeeds even if some do not. */
#include "node/files/file_request.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "node/core/catalog.h"
#include "node/core/catalog_change.h"
#include "node/directory/folder_lookup.h"
#include "node/directory/folder_peers.h"
#include "node/directory/location.h"
#include "node/directory/subdirs_upgrade.h"
#include "node/directory/unconnected.h"
#include "node/files/file_check.h"
#include "node/hosting/singleton_fence.h"

#define POLL_MS 5u
#define PROGRESS_US 1000000u
#define CHECK_US 10000000u /* A transfer adds a microsecond for each byte. */
#define APPLY_US 20000000u
#define CONFIRM_US 1000000u
#define RETRY_US 100000u

enum phase { CHECKING, PROPOSED, APPLYING, CONFIRMING };

struct file_request {
    struct list link;
    struct node *node;
    uv_timer_t timer;
    struct file_call call;
    enum phase phase;
    uint64_t began_us, phase_us, progress_us;
    struct catalog_request *proposal; /* It is set in PROPOSED. */
    struct file_message effect;       /* It is valid from PROPOSED on. */
    uint64_t confirmed[NODES_MAX];    /* These peers show the effect. */
    unsigned n_confirmed;
    char saved[NAME_MAX + 1]; /* The dropped file has this name; or "". */
};

static uint64_t now(const struct file_request *r)
{
    return r->node->env.now_us(r->node);
}

static void enter(struct file_request *r, enum phase phase)
{
    if (r->proposal != NULL) {
        catalog_request_close(r->proposal);
        r->proposal = NULL;
    }
    r->phase = phase;
    r->phase_us = now(r);
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

/* Returns true if the path has no file that the node should go on to import. */
static bool is_abandoned(const struct database *db,
                         enum file_operation operation, uint32_t result)
{
    if (result == FILE_LOCAL && file_is_stuck(db)) {
        return operation == FILE_DROP || operation == FILE_DELETE ||
               operation == FILE_MOVE_OUT;
    }
    if (operation == FILE_DROP) {
        return result == FILE_LOCAL && probe_path(db->path) == ERR_NOT_FOUND;
    }
    return operation == FILE_CHECK_RENAME && result != FILE_DONE &&
           (copy_awaits_content(db) || probe_path(db->path) == ERR_NOT_FOUND);
}

static void finish(struct file_request *r, uint32_t result, const char *text)
{
    struct database *db = catalog_find_path(r->node, r->call.path);

    if (result != FILE_DONE && result < FILE_PENDING && text[0] != '\0') {
        log_warn("file_call_failed",
                 "path=%s target=%s error=\"%s\" why=\"%s\"", r->call.path,
                 r->call.target, strerror((int)result), text);
    }
    if (db != NULL && database_is_of_directory(db) &&
        is_abandoned(db, r->call.operation, result)) {
        detach_if_unknown(db);
    }
    enter(r, CHECKING);
    r->call.answer(r->call.arg, result, text);
    list_remove(&r->link);
    uv_close((uv_handle_t *)&r->timer, on_closed);
}

/* Returns true if the files agree with what this node has read of the logs. */
static bool is_applied(const struct node *n, const struct file_message *effect)
{
    const struct database *named = catalog_find(n, effect->name);
    const struct database *db = catalog_find_uuid(n, &effect->db);
    char path[PATH_MAX];

    if (named != NULL && copy_is_leaving(named)) {
        return false;
    }
    return db == NULL || (db->limbo == NULL && !location_differs(n, db, path));
}

static bool is_in_catalog(const struct node *n,
                          const struct file_message *effect)
{
    const struct machine_db *m = catalog_lookup(n, effect->name);
    bool has_name = m != NULL && uuid_equal(&m->uuid, &effect->db);

    return effect->path[0] == '\0'
               ? !has_name
               : has_name && strcmp(m->path, effect->path) == 0;
}

/* ---- the phases ---------------------------------------------------------- */

static void propose(struct file_request *r, const struct file_verdict *v)
{
    const struct entry_change *e = &v->change;
    bool renames = e->action == CHANGE_RENAME;

    enter(r, PROPOSED);
    r->effect = (struct file_message){.kind = FILE_MESSAGE_QUERY, .db = e->db};
    memcpy(r->effect.name, renames ? e->new_name : e->name, sizeof e->name);
    memcpy(r->effect.path, e->file.path, sizeof e->file.path);
    catalog_request_begin(r->node, v->shard, e, &r->proposal);
}

/* Stamps the change of a singleton, or else postpones or refuses it. */
static void stamp_change(const struct file_request *r, struct file_verdict *v)
{
    struct epoch_stamp stamp = {0};

    switch (singleton_stamp_write(r->node, &r->call.caller, v->shard, &stamp)) {
    case STAMP_VALID:
        v->change.stamp = stamp.epoch;
        break;
    case STAMP_PENDING:
        v->change.action = 0;
        snprintf(v->why, sizeof v->why, "%s", SESSION_UNCONFIRMED_TEXT);
        break;
    case STAMP_DEPOSED:
        v->result = EROFS;
        snprintf(v->why, sizeof v->why, "%s", SESSION_DEPOSED_TEXT);
        break;
    }
}

static void check(struct file_request *r)
{
    struct file_verdict v;

    if (now(r) < r->phase_us) {
        return;
    }
    file_check(r->node, &r->call, &v);
    if (v.result == FILE_PENDING && v.change.action != 0 &&
        r->call.caller.generation != 0) {
        stamp_change(r, &v);
    }
    if (v.provisional && now(r) - r->began_us < CHECK_US) {
        return;
    }
    if (v.result != FILE_PENDING) {
        finish(r, v.result, v.why);
    } else if (v.change.action != 0) {
        propose(r, &v);
    } else if (now(r) - r->began_us >= CHECK_US + v.transfer_bytes) {
        finish(r, EBUSY, v.why);
    }
}

static void await_verdict(struct file_request *r)
{
    char why[1024];
    int rv = catalog_request_result(r->proposal, NULL, NULL, why, sizeof why);

    if (rv == CATALOG_PENDING) {
        return;
    }
    if (rv == 0) {
        enter(r, APPLYING);
    } else if (rv == ERR_NO_LEADER) {
        finish(r, EIO, why);
    } else if (now(r) - r->began_us >= CHECK_US) {
        finish(r, EBUSY, why);
    } else {
        enter(r, CHECKING);
        r->phase_us += RETRY_US;
    }
}

static void await_disk(struct file_request *r)
{
    if (is_applied(r->node, &r->effect)) {
        enter(r, CONFIRMING);
    } else if (now(r) - r->phase_us >= APPLY_US) {
        finish(r, EIO,
               "the cluster has accepted the change, but this node has not "
               "carried it out yet. End open write transactions, and see "
               "marmot status");
    }
}

static bool has_confirmed(const struct file_request *r, uint64_t id)
{
    for (unsigned i = 0; i < r->n_confirmed; i++) {
        if (r->confirmed[i] == id) {
            return true;
        }
    }
    return id == r->node->env.node_id;
}

static void await_peers(struct file_request *r)
{
    struct node *n = r->node;
    bool complete = true;

    for (unsigned i = 0; i < n->n_members; i++) {
        uint64_t id = n->members[i].id;

        if (!has_confirmed(r, id) && folder_peers_send(n, id, &r->effect)) {
            complete = false;
        }
    }
    if (complete || now(r) - r->phase_us >= CONFIRM_US) {
        finish(r, FILE_DONE, r->saved);
    }
}

static void abandon(struct file_request *r)
{
    if (r->phase == CONFIRMING) {
        finish(r, FILE_DONE, r->saved);
    } else {
        finish(r, r->phase == CHECKING ? EBUSY : EIO, "the node is stopping");
    }
}

static void on_timer(uv_timer_t *timer)
{
    static void (*const steps[])(struct file_request *) = {
        [CHECKING] = check,
        [PROPOSED] = await_verdict,
        [APPLYING] = await_disk,
        [CONFIRMING] = await_peers};
    struct file_request *r = timer->data;

    if (now(r) >= r->progress_us) {
        r->progress_us = now(r) + PROGRESS_US;
        r->call.answer(r->call.arg, FILE_PENDING, "");
    }
    (r->node->stopping ? abandon : steps[r->phase])(r);
}

/* ---- events -------------------------------------------------------------- */

void file_request_begin(struct node *n, const struct file_call *call)
{
    struct file_request *r = must_alloc(sizeof *r);

    r->node = n;
    r->call = *call;
    r->began_us = now(r);
    list_push(&n->file_requests, &r->link);
    uv_timer_init(n->loop, &r->timer);
    r->timer.data = r;
    uv_timer_start(&r->timer, on_timer, 0, POLL_MS);
}

bool file_request_is_open(const struct node *n, const char *path)
{
    for (struct list *l = n->file_requests.next; l != &n->file_requests;
         l = l->next) {
        if (strcmp(LIST_ENTRY(l, struct file_request, link)->call.path, path) ==
            0) {
            return true;
        }
    }
    return false;
}

void file_requests_detached(struct node *n, const struct former *db)
{
    const char *slash = strrchr(db->saved, '/');

    for (struct list *l = n->file_requests.next; l != &n->file_requests;
         l = l->next) {
        struct file_request *r = LIST_ENTRY(l, struct file_request, link);

        if (slash != NULL && (r->phase == PROPOSED || r->phase == APPLYING) &&
            strcmp(r->call.path, db->path) == 0) {
            snprintf(r->saved, sizeof r->saved, "%s", slash + 1);
        }
    }
}

static void note_confirmation(struct node *n, uint64_t peer,
                              const struct file_message *m)
{
    for (struct list *l = n->file_requests.next; l != &n->file_requests;
         l = l->next) {
        struct file_request *r = LIST_ENTRY(l, struct file_request, link);

        if (r->phase == CONFIRMING && uuid_equal(&r->effect.db, &m->db) &&
            strcmp(r->effect.path, m->path) == 0 && !has_confirmed(r, peer) &&
            r->n_confirmed < NODES_MAX) {
            r->confirmed[r->n_confirmed++] = peer;
        }
    }
}

void file_requests_receive(struct node *n, uint64_t peer, const void *body,
                           size_t len)
{
    struct file_message m;

    if (file_message_decode(body, len, &m) != 0) {
        return;
    }
    if (m.kind == FILE_MESSAGE_CONFIRM) {
        note_confirmation(n, peer, &m);
    } else if (m.kind == FILE_MESSAGE_RMDIR) {
        location_remove_directory(n, m.path);
    } else if (m.kind >= FILE_MESSAGE_SURVEY) {
        subdirs_upgrade_receive(n, peer, &m);
    } else if (m.kind >= FILE_MESSAGE_LOCATE) {
        unconnected_receive(n, peer, &m);
    } else if (m.kind >= FILE_MESSAGE_LOOKUP) {
        folder_lookup_receive(n, peer, &m);
    } else if (is_in_catalog(n, &m) && is_applied(n, &m)) {
        m.kind = FILE_MESSAGE_CONFIRM;
        (void)folder_peers_send(n, peer, &m);
    }
}

void file_requests_close(struct node *n)
{
    while (!list_empty(&n->file_requests)) {
        abandon(LIST_ENTRY(n->file_requests.next, struct file_request, link));
    }
}
