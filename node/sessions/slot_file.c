/* The slot file of a database, which the node maps while programs use it.
 *
 * An application that restores its whole directory writes an old copy over the
 * file, which may say that a session has the write lock. The node therefore
 * keeps a counter, the *seal*, both in the file and in db->own_slot, and raises
 * it whenever it is about to act on the file. If the two differ, the node
 * discards the content and closes the sessions, as a restart would. */
#include <stdio.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/sidecar.h"
#include "node/copy/changed.h"
#include "node/copy/socket_path.h"
#include "node/core/catalog.h"
#include "node/sessions/server_internal.h"
#include "replication/commit/slot_kept.h"
#include "vfs/file/other_users.h"

static int map_slot(struct database *db, bool create)
{
    char path[PATH_MAX + 32];
    struct slot_page *page;
    int fd;

    sidecar_path(path, sizeof path, db->path, SIDECAR_SLOT);
    fd = slot_page_open(path, create, &page);
    if (fd < 0) {
        return fd;
    }
    if (create) {
        socket_like(path, db->path);
    }
    db->slot_fd = fd;
    db->slot = page;
    return 0;
}

static bool is_overwritten(const struct database *db)
{
    return db->slot->seal != db->own_slot.seal;
}

/* A session takes its lock on the -shm before it checks the slot word. */
static bool has_writer(const struct database *db)
{
    return !gate_is_exclusive(&db->copy.gate) && db->apply != NULL &&
           other_users_writing(db->apply);
}

static void set_role(struct database *db)
{
    const struct node *n = db->env->data;

    slot_set_role(db->slot, db_env_may_write(db->env) ? SLOT_ROLE_WRITER
                            : n->options->replica ? SLOT_ROLE_LASTING_REPLICA
                                                  : SLOT_ROLE_REPLICA);
}

/* The next connection fills the file from db->own_slot. */
static void discard_content(struct database *db)
{
    log_warn("socket_gone",
             "db=%s path=%s" SIDECAR_SLOT
             " why=\"a program has overwritten this file. The node resets it, "
             "and connected programs reconnect\"",
             db->name, db->path);
    slot_reset(db->slot, db->env->start);
    set_role(db);
    server_close_slot_file(db);
    slot_reset(db->slot, db->env->start);
    set_role(db);
    server_close_sessions(db);
}

void server_check_slot_file(struct database *db)
{
    bool overwritten = is_overwritten(db);

    if (overwritten) {
        discard_content(db);
    }
    db->slot->seal = ++db->own_slot.seal;
    if (overwritten || slot_has_unnamed_orphan(db)) {
        slot_set_unnamed_orphan(db, has_writer(db));
    }
}

/* While no program is connected, the node keeps the slot in its own memory. */
void server_rest(struct database *db)
{
    direct_close(db);
    if (db->slot_fd >= 0 && is_overwritten(db)) {
        server_check_slot_file(db);
    } else if (db->slot_fd >= 0) {
        db->own_slot = *db->slot;
        server_close_slot_file(db);
    }
}

/* Programs read the role from the file without connecting. */
void server_publish_role(struct node *n)
{
    for_each_database (db, n) {
        set_role(db);
        if (db->server != NULL && db->slot_fd < 0 && map_slot(db, false) == 0) {
            *db->slot = db->own_slot;
            server_close_slot_file(db);
        }
    }
}

void slot_file_wake_wal(struct server *server)
{
    struct database *db = server->db;

    server->wal_wake_due = gate_is_exclusive(&db->copy.gate);
    if (!server->wal_wake_due && db->apply != NULL) {
        apply_wake(db->apply);
    }
}

bool slot_file_wake(struct conn *c)
{
    struct database *db = c->session.db;
    char why[TEXT_MAX / 4];
    int rv;

    if (db->slot_fd < 0) {
        rv = map_slot(db, false);
        rv = rv == 0 ? 0 : map_slot(db, true);
        if (rv != 0) {
            snprintf(why, sizeof why,
                     "the node cannot open %.800s-marmot%s: %s", db->path,
                     SLOT_SUFFIX, err_str(rv));
            session_refuse(&c->session, REASON_BUSY, why);
            return false;
        }
        *db->slot = db->own_slot;
    }
    slot_file_wake_wal(c->server);
    return true;
}

/* Session numbers and the seal start at arbitrary values, so that they differ
 * from those before a restart. */
int slot_file_create(struct database *db, char *why, size_t size)
{
    struct uuid random;
    int rv = uuid_random(&random) != 0 ? ERR_IO : map_slot(db, true);

    if (rv != 0) {
        snprintf(why, size, "cannot use %s-marmot" SLOT_SUFFIX ": %s", db->path,
                 err_str(rv));
        file_system_blame(db->path, why, size);
        return rv;
    }
    changed_note_slot_file(db, db->slot_fd);
    slot_reset(db->slot, db->env->start);
    set_role(db);
    db->slot->seal = db->own_slot.seal = get_le64(random.b + 8);
    db->next_session = get_le32(random.b) & 0x3fffffffu;
    return 0;
}
