/* The slot file of a database, which the node maps while programs use it. */
#include <stdio.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/file_system.h"
#include "base/sidecar.h"
#include "node/copy/socket_path.h"
#include "node/sessions/server_internal.h"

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

/* While no program is connected, the node keeps the slot in its own memory. */
void server_rest(struct database *db)
{
    direct_close(db);
    if (db->slot_fd >= 0) {
        db->own_slot = *db->slot;
        server_close_slot_file(db);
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

/* Session numbers start at an arbitrary value, so that they differ from those
 * before a restart. */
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
    slot_reset(db->slot, db->env->start);
    db->next_session = get_le32(random.b) & 0x3fffffffu;
    return 0;
}
