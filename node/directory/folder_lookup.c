#include "node/directory/folder_lookup.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "node/catalog/db_group.h"
#include "node/copy/found_file.h"
#include "node/core/catalog.h"
#include "node/directory/folder_attach.h"
#include "node/directory/folder_reserve.h"
#include "node/directory/location.h"
#include "vfs/file/displace.h"

#define POLL_MS 20u
#define LIMIT_US 1000000u /* The library waits twice as long. */

struct lookup {
    struct list link;
    struct folder *folder;
    uv_timer_t timer;
    struct file_message question;
    int reply;
    uint64_t until_us;
    uint64_t peers[NODES_MAX]; /* These voters may still have the file. */
    unsigned n_peers;
    uint64_t importer; /* This voter is importing the file; or 0. */
};

/* A scan imports only such names, and the message has space for them. */
static bool is_eligible(const struct folder *f, const char *file)
{
    return f->node->groups != NULL && strlen(file) < CATALOG_PATH_BYTES &&
           folder_name_refusal(f, file) == NULL && !folder_is_hidden(file);
}

static bool has_content(const struct folder *f, const char *file)
{
    char path[FOLDER_PATH_BYTES];
    struct stat st;

    folder_path_of(f, file, path);
    return stat(path, &st) == 0 && S_ISREG(st.st_mode) && st.st_size > 0;
}

/* ---- the program's node -------------------------------------------------- */

/* A replica cannot create a database, so a name that the cluster lacks would
 * keep its descriptors and files for nothing. */
static bool is_unknown_to_replica(struct folder *f, const char *file)
{
    struct node *n = f->node;
    char name[DB_NAME_MAX + 1], path[FOLDER_PATH_BYTES];

    folder_path_of(f, file, path);
    return !db_env_may_write(&n->env) && db_group_all_read(n) &&
           folder_database_of(f, file) == NULL && !has_content(f, file) &&
           folder_names_encode(file, name) && catalog_lookup(n, name) == NULL &&
           location_owner(n, path) == NULL;
}

/* A compiled-in SQLite has created the file before it asks. */
static void refuse_unknown(struct folder *f, const char *file, int reply,
                           const char *why)
{
    char path[FOLDER_PATH_BYTES];
    struct stat st;

    folder_path_of(f, file, path);
    if (lstat(path, &st) == 0 && S_ISREG(st.st_mode) && st.st_size == 0) {
        (void)displace_remove(path,
                              (struct file_identity){st.st_dev, st.st_ino});
    }
    folder_news_answer(reply, why);
}

static void attach_and_answer(struct folder *f, const char *file, int reply)
{
    char why[FOLDER_WHY_BYTES] = "";
    int rv;

    if (node_is_follower(f->node) && folder_database_of(f, file) == NULL) {
        refuse_unknown(f, file, reply,
                       "this follower has no database at this path. Check its "
                       "token and its log");
        return;
    }
    if (is_eligible(f, file) && is_unknown_to_replica(f, file)) {
        refuse_unknown(f, file, reply,
                       "this read-only replica knows no database at this path. "
                       "Create it on a voter, or check marmot status");
        return;
    }
    rv = folder_consider(f, file, BY_PROGRAM, why);
    folder_news_answer(reply, rv == ERR_MISMATCH || rv == ERR_FULL ? why : "");
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

/* If the file is not attached, the program finds it locked and asks again. */
static void finish(struct lookup *l, bool attaches)
{
    list_remove(&l->link);
    if (attaches && !l->folder->node->stopping) {
        attach_and_answer(l->folder, l->question.path, l->reply);
    } else {
        folder_news_answer(l->reply, "");
    }
    uv_close((uv_handle_t *)&l->timer, on_closed);
}

static void rule_out(struct lookup *l, uint64_t peer)
{
    for (unsigned i = l->n_peers; i-- > 0;) {
        if (l->peers[i] == peer) {
            l->peers[i] = l->peers[--l->n_peers];
        }
    }
    if (l->importer == peer) {
        l->importer = 0;
    }
}

/* A silent voter must not keep the majority from creating databases. */
static void on_timer(uv_timer_t *timer)
{
    struct lookup *l = timer->data;
    struct node *n = l->folder->node;
    const struct database *db = folder_database_of(l->folder, l->question.path);

    if (n->stopping || n->env.now_us(n) >= l->until_us) {
        finish(l, l->importer == 0);
        return;
    }
    for (unsigned i = l->n_peers; i-- > 0;) {
        if (!folder_peers_send(n, l->peers[i], &l->question)) {
            rule_out(l, l->peers[i]);
        }
    }
    if (l->n_peers == 0 || (db != NULL && db->copy.state == DB_READY)) {
        finish(l, true);
    }
}

void folder_lookup_begin(struct folder *f, const char *file, int reply)
{
    struct file_message m = {.kind = FILE_MESSAGE_LOOKUP};
    struct node *n = f->node;
    bool is_new = is_eligible(f, file) && folder_database_of(f, file) == NULL &&
                  !has_content(f, file);
    struct lookup *l;

    if (is_new) {
        folder_names_encode(file, m.name);
        memcpy(m.path, file, strlen(file) + 1);
    }
    if (!is_new || catalog_lookup(n, m.name) != NULL ||
        uuid_random(&m.db) != 0) {
        attach_and_answer(f, file, reply);
        return;
    }
    l = must_alloc(sizeof *l);
    *l = (struct lookup){.folder = f,
                         .question = m,
                         .reply = reply,
                         .until_us = n->env.now_us(n) + LIMIT_US};
    for (unsigned i = 0; i < n->n_members; i++) {
        if (!n->members[i].replica) {
            l->peers[l->n_peers++] = n->members[i].id;
        }
    }
    list_push(&f->lookups, &l->link);
    uv_timer_init(n->loop, &l->timer);
    l->timer.data = l;
    uv_timer_start(&l->timer, on_timer, POLL_MS, POLL_MS);
    on_timer(&l->timer);
}

static void note_answer(struct folder *f, uint64_t peer,
                        const struct file_message *m)
{
    for (struct list *at = f->lookups.next; at != &f->lookups; at = at->next) {
        struct lookup *l = LIST_ENTRY(at, struct lookup, link);

        if (!uuid_equal(&l->question.db, &m->db)) {
            continue;
        }
        if (m->kind == FILE_MESSAGE_IMPORTING) {
            l->importer = peer;
        } else {
            rule_out(l, peer);
        }
        if (l->n_peers == 0) {
            finish(l, l->importer == 0);
        }
        return;
    }
}

void folder_lookup_close(struct folder *f)
{
    while (!list_empty(&f->lookups)) {
        finish(LIST_ENTRY(f->lookups.next, struct lookup, link), false);
    }
}

/* ---- the other voters ---------------------------------------------------- */

/* Returns true if the file is on its way into the cluster. */
static bool start_import(struct folder *f, const char *file)
{
    char path[FOLDER_PATH_BYTES], why[FOLDER_WHY_BYTES] = "";
    const struct database *db;

    folder_path_of(f, file, path);
    if (!is_eligible(f, file) || !has_content(f, file)) {
        return false;
    }
    if (folder_database_of(f, file) == NULL &&
        !found_file_is_long_enough(path)) {
        return false;
    }
    if (folder_consider(f, file, BY_SCAN, why) == ERR_BUSY) {
        return true;
    }
    db = folder_database_of(f, file);
    return db != NULL && db->m == NULL && !copy_is_leaving(db) &&
           !database_is_refused(db) && db->copy.blocked == BLOCKED_NONE;
}

void folder_lookup_receive(struct node *n, uint64_t peer,
                           const struct file_message *m)
{
    struct folder *f = n->stopping ? NULL : n->folder;
    struct file_message answer = *m;

    if (m->kind != FILE_MESSAGE_LOOKUP) {
        if (f != NULL) {
            note_answer(f, peer, m);
        }
        return;
    }
    if (f != NULL) {
        folder_reserve_release(f, m->path);
    }
    if (f != NULL && catalog_lookup(n, m->name) != NULL) {
        return; /* One of the two nodes lags, and the question is repeated. */
    }
    answer.kind = f != NULL && start_import(f, m->path) ? FILE_MESSAGE_IMPORTING
                                                        : FILE_MESSAGE_ABSENT;
    (void)folder_peers_send(n, peer, &answer);
}
