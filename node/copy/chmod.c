#include "node/copy/chmod.h"

#include "base/err.h"
#include "base/log.h"
#include "node/copy/db_state.h"
#include "node/copy/member_file.h"
#include "node/copy/socket_path.h"
#include "node/core/catalog_change.h"
#include "node/node.h"
#include "replication/database.h"
#include "replication/fsm/state_machine.h"
#include "vfs/file/image/image.h"
#include "vfs/file/restricted.h"

#define RESEND_US 1000000u

/* Returns the mode that grants only what both modes grant. */
static uint32_t intersect(uint32_t a, uint32_t b)
{
    return a == 0 ? b : b == 0 ? a : a & b;
}

static bool is_within(uint32_t inner, uint32_t outer)
{
    return intersect(inner, outer) == inner;
}

/* In other states, the file may be foreign or about to be replaced. It is then
 * restricted too, but nothing is recorded or proposed. The same holds for a
 * placeholder, whose mode is the node's own choice. */
static bool is_settled(const struct database *db)
{
    return db->copy.state == DB_READY && db->copy.record.member &&
           !db->files->has_moved && !image_is_reserved(db->path);
}

/* If the write fails, a restart repeats the last step, which grants nothing. */
static void record(struct node *n, struct database *db, uint64_t applied,
                   uint32_t mode)
{
    db->files->chmod = (struct db_chmod){db->m->uuid, applied, mode};
    db->files->chmod_resend_us = 0;
    log_once_reset(&db->files->chmod_log);
    (void)member_file_write(n, db);
}

/* A file without a known mode counts as changed only if it is stricter than
 * both the cluster's record and a copy that this node would create. */
static void assume_mode(struct node *n, struct database *db, uint32_t mode)
{
    const struct file_access access = machine_access(db->m);
    uint32_t usual;

    db->files->chmod = (struct db_chmod){db->m->uuid, 0, access.mode};
    if (!is_within(access.mode, mode) &&
        restricted_predict_mode(db->path, &access, &usual) &&
        is_within(usual, mode)) {
        record(n, db, 0, mode);
    }
}

/* Returns false if the cluster does not have the database, or if the
 * file cannot be examined. */
static bool read_mode(struct node *n, struct database *db, uint32_t *mode)
{
    if (db->m == NULL || copy_is_leaving(db) ||
        !restricted_read_mode(db->path, n->options->db_dir, mode)) {
        return false;
    }
    if (is_settled(db) && !uuid_equal(&db->files->chmod.of, &db->m->uuid)) {
        assume_mode(n, db, *mode);
    }
    return true;
}

static bool has_unapplied(const struct database *db)
{
    const struct db_chmod *known = &db->files->chmod;

    return db->m->chmods >
           (uuid_equal(&known->of, &db->m->uuid) ? known->applied : 0);
}

/* The known mode loses only what the entry removes, so that a stricter local
 * chmod is still proposed. */
static void apply(struct node *n, struct database *db, uint32_t mode)
{
    struct file_access access = db->m->access;

    access.mode = intersect(mode, access.mode);
    if (access.mode != mode) {
        int rv = restricted_change(db->path, &access);

        if (rv != 0) {
            if (log_once(&db->files->chmod_log)) {
                log_warn(
                    "permissions_not_replicated",
                    "db=%s why=\"another host has restricted the database, "
                    "but the node cannot change this copy: %s. As its owner, "
                    "run chmod %o %s\"",
                    db->name, err_str(rv), access.mode, db->path);
            }
            return;
        }
        socket_share(db->path);
        log_info("permissions_restricted", "db=%s mode=%o", db->name,
                 access.mode);
    }
    if (is_settled(db)) {
        record(n, db, db->m->chmods,
               intersect(db->files->chmod.mode, db->m->access.mode));
    }
}

void chmod_apply(struct node *n, struct database *db)
{
    uint32_t mode;

    if (n->options->copy_mode == 0 && db->m->chmods > 0 &&
        read_mode(n, db, &mode) && has_unapplied(db)) {
        apply(n, db, mode);
    }
}

static void propose(struct node *n, struct database *db)
{
    struct entry_change e = catalog_change_of(CHANGE_CHMOD, db->m);

    if (db_now(db) >= db->files->chmod_resend_us &&
        restricted_read(db->path, n->options->db_dir, &e.access) &&
        e.access.mode != 0) {
        /* A copy that the node has created does not show the original's owner.
         */
        if (e.access.owner[0] == '\0') {
            memcpy(e.access.owner, db->m->access.owner, sizeof e.access.owner);
        }
        db->files->chmod_resend_us = db_now(db) + RESEND_US;
        (void)catalog_propose(n, db->group, &e);
    }
}

/* A follower's -mode takes the place of the cluster's permissions. */
static void impose(const struct node *n, struct database *db)
{
    const struct file_access access = chmod_access(n, db);
    struct stat st;

    if (is_settled(db) && stat(db->path, &st) == 0 &&
        (st.st_mode & 0777) != access.mode &&
        restricted_change(db->path, &access) == 0) {
        socket_share(db->path);
    }
}

struct file_access chmod_access(const struct node *n, const struct database *db)
{
    if (n->options->copy_mode != 0) {
        return (struct file_access){.mode = n->options->copy_mode};
    }
    return machine_access(db->m);
}

bool chmod_check(struct node *n, struct database *db)
{
    const struct db_chmod *known = &db->files->chmod;
    uint32_t mode;

    if (n->options->copy_mode != 0) {
        impose(n, db);
        return false;
    }
    if (!read_mode(n, db, &mode)) {
        return false;
    }
    if (has_unapplied(db)) {
        apply(n, db, mode);
        return !is_settled(db) || !has_unapplied(db);
    }
    if (!is_settled(db)) {
        return false;
    }
    if (!is_within(known->mode, mode) && !node_is_follower(n)) {
        if (db->caught_up) {
            propose(n, db);
        }
        return db->caught_up;
    }
    if (mode != known->mode) {
        record(n, db, known->applied, mode);
    }
    return false;
}
