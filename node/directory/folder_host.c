/* Gives each database of the cluster a file in -db-dir.
 *
 * A name stays in folder.unhosted while its path is taken, the node is at a
 * limit, or the name is hashed and no peer has sent the file name. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "base/state_file.h"
#include "node/catalog/attach.h"
#include "node/catalog/detach.h"
#include "node/catalog/name_target.h"
#include "node/copy/member_file.h"
#include "node/copy/member_record.h"
#include "node/core/catalog.h"
#include "node/directory/aliases.h"
#include "node/directory/folder.h"
#include "node/directory/folder_attach.h"
#include "node/directory/location.h"

/* These two return false if the name has to be tried again. */

static bool host_at(struct folder *f, const char *name, const char *file)
{
    char path[FOLDER_PATH_BYTES], real[PATH_MAX] = "";
    struct database *occupant;

    if (folder_name_refusal(f, file) != NULL) {
        location_expect(f->node, file);
        return !f->node->options->subdirs_local;
    }
    folder_path_of(f, file, path);
    (void)attach_path(path, real); /* Its directory may be missing. */
    occupant = catalog_find_path(f->node, real);
    if (occupant != NULL && database_is_of_directory(occupant)) {
        detach_if_unknown(occupant);
        return false;
    }
    /* An old member file can make the new copy follow another database. */
    return folder_attach_known(f, file, name) == 0 &&
           catalog_lookup(f->node, name)->local != NULL;
}

/* `heard` is the file of a hashed name, if a peer has just sent it. */
static bool host(struct folder *f, const char *name, const char *heard)
{
    struct node *n = f->node;
    const struct machine_db *m = catalog_lookup(n, name);
    char file[FOLDER_FILE_BYTES];
    const char *known;

    if (m == NULL || m->local != NULL) {
        return m == NULL || !copy_is_leaving(m->local);
    }
    /* The database may be moving between shards, or be dropped further on. */
    if (catalog_is_awaited(n, &m->uuid) || catalog_find(n, name) != NULL ||
        !catalog_group(n, name)->caught_up || name_target_reserves(n, m)) {
        return false;
    }
    known = m->path[0] != '\0' ? m->path : aliases_file_of(n, m);
    known = known != NULL ? known : heard;
    if (known != NULL || folder_names_decode(name, file)) {
        return host_at(f, name, known != NULL ? known : file);
    }
    if (folder_names_is_hashed(name)) {
        folder_peers_ask(n, name);
        return false;
    }
    return true;
}

void folder_enrolled(struct node *n, const char *name)
{
    if (n->folder != NULL && !host(n->folder, name, NULL)) {
        (void)folder_queue_add(&n->folder->unhosted, name);
    }
}

void folder_host_waiting(struct folder *f, unsigned most)
{
    unsigned count = folder_queue_count(&f->unhosted);

    for (unsigned i = 0; i < count && i < most; i++) {
        struct queued_name *next = folder_queue_rotate(&f->unhosted);

        if (host(f, next->name, NULL)) {
            folder_queue_remove(&f->unhosted, next);
        }
    }
}

void folder_logs_read(struct node *n)
{
    if (n->folder != NULL) {
        folder_host_waiting(n->folder, UINT_MAX);
    }
}

/* Earlier releases can leave two member files for a path or a database. The one
 * that is hosted in the earlier pass is valid. */
enum pass { NAMED_AFTER_FILE, HAS_FILE, HAS_DIRECTORY, PASSES };

struct recorded {
    struct node *node;
    enum pass pass;
    char *why;
    size_t size;
};

/* The scan reports a corrupt member file for its database. */
static int host_recorded(void *arg, const char *name)
{
    const struct recorded *at = arg;
    struct node *n = at->node;
    char own[DB_NAME_MAX + 1], real[PATH_MAX];
    struct member_record r;
    int rv = catalog_find(n, name) != NULL
                 ? ERR_NOT_FOUND
                 : member_record_read(n->options->raft_path, name, &r, at->why,
                                      at->size);
    const char *file = rv == 0 ? location_relative(n, r.path) : NULL;

    if (file == NULL || folder_name_refusal(n->folder, file) != NULL) {
        return rv != 0 && rv != ERR_NOT_FOUND && rv != ERR_CORRUPT;
    }
    folder_names_encode(file, own);
    if (catalog_find_path(n, r.path) != NULL ||
        catalog_find_follower(n, &r.database) != NULL) {
        member_file_forget(n->options, name);
    } else if (at->pass == HAS_DIRECTORY
                   ? attach_path(r.path, real) == 0
                   : probe_path(r.path) == 0 &&
                         (at->pass == HAS_FILE || strcmp(own, name) == 0)) {
        (void)folder_attach_known(n->folder, file, name);
    }
    return 0;
}

int folder_host_recorded(struct node *n, char *why, size_t size)
{
    int rv = 0;

    for (struct recorded at = {n, 0, why, size}; rv == 0 && at.pass < PASSES;
         at.pass++) {
        rv = member_record_each(n->options->raft_path, host_recorded, &at);
    }
    return rv > 0
               ? -EIO
               : state_file_explain(rv, n->options->raft_path, "", why, size);
}

void folder_host_unfinished(struct folder *f, const char *sidecar)
{
    char file[FOLDER_FILE_BYTES], path[FOLDER_PATH_BYTES];
    char name[DB_NAME_MAX + 1];
    size_t len;

    if (sidecar_classify(sidecar, &len) >= SIDECAR_KIND_SOCKET) {
        snprintf(file, sizeof file, "%.*s", (int)len, sidecar);
        folder_path_of(f, file, path);
        if (folder_names_encode(file, name) &&
            catalog_find(f->node, name) == NULL &&
            probe_path(path) == ERR_NOT_FOUND) {
            (void)folder_attach_known(f, file, name);
        }
    }
}

bool folder_is_unhosted(const struct folder *f, const char *file)
{
    char name[DB_NAME_MAX + 1];

    return folder_names_encode(file, name) &&
           folder_queue_find(&f->unhosted, name) != NULL;
}

void folder_heard(struct node *n, uint64_t peer, const void *payload,
                  size_t len)
{
    char file[FOLDER_FILE_BYTES], name[DB_NAME_MAX + 1];

    aliases_heard(n, peer, payload, len);
    if (folder_peers_heard(n, peer, payload, len, file) && n->folder != NULL &&
        folder_names_encode(file, name)) {
        (void)host(n->folder, name, file);
    }
}
