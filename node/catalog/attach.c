#include "node/catalog/attach.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/path.h"
#include "node/catalog/allowed_file.h"
#include "node/catalog/binding.h"
#include "node/copy/member_file.h"
#include "node/core/catalog.h"
#include "node/core/mounts.h"
#include "node/directory/location.h"
#include "node/import/pending.h"
#include "node/node.h"
#include "node/sessions/server.h"
#include "vfs/file/image/image.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/path.h"
#include "vfs/shared/slot_word.h"

/* ---- names and paths ----------------------------------------------------- */

int attach_path(const char *path, char out[PATH_MAX])
{
    char *real = path_resolve(path), folder[PATH_MAX];
    int rv = 0;

    if (real == NULL) {
        return -ENOMEM;
    }
    if (snprintf(out, PATH_MAX, "%s", real) >= PATH_MAX) {
        rv = -ENAMETOOLONG;
    } else {
        rv = access(path_directory(real, folder), F_OK) == 0 ? 0 : -errno;
    }
    free(real);
    return rv;
}

/* ---- adding -------------------------------------------------------------- */

/* A file that this process has open is not examined, because closing a second
 * descriptor would release its locks. */
static int look_at_file(struct node *n, struct database *db, const char *path,
                        char *why, size_t size)
{
    enum file_kind kind = FILE_MISSING;
    uint32_t page_size = 0;
    char real[PATH_MAX] = "";
    int rv = attach_path(path, real);

    catalog_set_path(n, db, real);
    if (rv == 0 && allowed_file(n, db->path, why, size) != 0) {
        return ERR_MISMATCH;
    }
    if (rv == 0) {
        rv = allowed_is_store(n, db->path)
                 ? ERR_BUSY
                 : file_classify(db->path, &kind, &page_size);
    }
    if (rv == 0 && kind == FILE_MISSING &&
        mounts_lack(n->options, real, why, size)) {
        return -ENOENT;
    }
    if (rv == -EACCES) {
        /* The applier reports the error and waits for the permissions. */
        kind = FILE_WAL;
        rv = 0;
    }
    if (rv == ERR_BUSY) {
        snprintf(why, size,
                 "%s is already in use by this node for something else. Give "
                 "each database a file of its own",
                 db->path);
        return ERR_MISMATCH;
    }
    if (rv != 0) {
        snprintf(
            why, size, "%s: %s%s", path, err_str(rv),
            rv == -ENOENT ? ". Mount its disk, or create the directory" : "");
        return rv;
    }
    if (kind == FILE_NOT_SQLITE) {
        snprintf(why, size,
                 "%s is not an SQLite database (or its header is corrupt or "
                 "encrypted): "
                 "name another path, or move the file away to fetch the "
                 "cluster's copy",
                 db->path);
        return ERR_MISMATCH;
    }
    copy_classified(db, kind, page_size);
    return 0;
}

/* Returns the name in the -db-path flag for this file, or NULL. */
static const char *flag_of(const struct node *n, const char *path)
{
    const struct options *o = n->options;
    char real[PATH_MAX];

    for (unsigned i = 0; i < o->n_dbs; i++) {
        if (attach_path(o->dbs[i].path, real) == 0 && strcmp(real, path) == 0) {
            return o->dbs[i].name;
        }
    }
    return NULL;
}

/* Reads what the Raft directory has recorded about the file, and listens. */
static int prepare(struct node *n, struct database *db, bool name_may_be_old,
                   struct pending_import *pending, char *why, size_t size)
{
    int rv = member_file_load(n, db, name_may_be_old, why, size);

    if (rv == 0) {
        rv = import_load(n, db->name, pending, why, size);
    }
    if (rv == 0 && uuid_is_none(&db->follows)) {
        rv = allowed_new_file(n, db->path, why, size);
    }
    if (rv == 0 && catalog_find(n, db->name) != NULL) {
        snprintf(why, size,
                 "%s: another file is already attached as database %s",
                 db->path, db->name);
        rv = ERR_MISMATCH;
    }
    return rv != 0 ? rv : server_start(n, db, why, size);
}

int attach_former(struct node *n, struct former *f, struct database **out)
{
    struct pending_import pending = {0};
    struct database *db;
    int rv;

    if (n->options->witness) {
        snprintf(f->why, sizeof f->why,
                 "this node is a witness, and hosts no database. Use another "
                 "node, or restart this one with -role voter");
        return ERR_READONLY;
    }
    db = n->new_database(n, f->name);
    rv = look_at_file(n, db, f->path, f->why, sizeof f->why);
    if (rv == 0) {
        /* In -db-dir, the member files have supplied the names. */
        rv = prepare(n, db,
                     f->since_start && (f->flag != NULL ||
                                        location_relative(n, db->path) == NULL),
                     &pending, f->why, sizeof f->why);
    }
    if (rv != 0) {
        if (catalog_find(n, db->name) == NULL) {
            memcpy(f->name, db->name, sizeof f->name);
        }
        server_stop(db);
        n->free_database(db);
        return rv;
    }
    db->flag = f->flag;
    catalog_add(n, db);
    db->since_start = f->since_start;
    if (pending.pages > 0) {
        import_begin(db, &pending);
    }
    binding_begin(n, db);
    *out = db;
    return 0;
}

int attach_file(struct node *n, const char *name, const char *path,
                struct database **out, char *why, size_t size)
{
    struct former f = {.since_start = n->groups == NULL};
    int rv = snprintf(f.path, sizeof f.path, "%s", path) < (int)sizeof f.path
                 ? 0
                 : -ENAMETOOLONG;

    if (rv != 0) {
        snprintf(why, size, "%s: %s", path, err_str(rv));
        return rv;
    }
    snprintf(f.name, sizeof f.name, "%s", name);
    rv = attach_former(n, &f, out);
    if (rv != 0) {
        snprintf(why, size, "%s", f.why);
    } else if (n->groups != NULL) {
        (*out)->flag = flag_of(n, (*out)->path);
    }
    return rv;
}

void attach_to_directory(const struct node *n, struct database *db,
                         bool was_hosted, bool first_scan)
{
    db->since_start = first_scan;
    db->origin = ORIGIN_DIRECTORY;
    db->catalog.predates_join =
        db->since_start && n->joins && db->catalog.binding == BINDING_NEW;
    if (db->catalog.predates_join && !was_hosted) {
        /* After another start, the file will have a socket. */
        managed_set_cluster(db->path, &(struct uuid){{0}});
        db->catalog.predates_join = false;
    }
}
