/* A call passes a series of checks against this node's view of the catalog. The
 * caller (file_request.c) repeats them until they give a result or a change to
 * propose. A delete becomes a drop, and needs only the first check. A rename
 * needs all three:
 *
 * - The source is a replicated database that is not being moved, and its shard
 *   has a majority. For a file that is only local, the result is FILE_LOCAL,
 *   and the program makes the call itself.
 * - The target is a valid name in -db-dir that the call may take. The result is
 *   FILE_OUTSIDE if the catalog cannot give the database that path.
 * - The content is safe: no write transaction is open, the local file is
 *   current, and a majority holds the database. A move out of the replicated
 *   paths needs this check too. */
#include "node/files/file_check.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/probe.h"
#include "node/catalog/db_group.h"
#include "node/cluster/shards.h"
#include "node/copy/changed.h"
#include "node/copy/found_file.h"
#include "node/core/catalog.h"
#include "node/core/catalog_change.h"
#include "node/core/job.h"
#include "node/directory/location.h"
#include "node/hosting/roles.h"
#include "replication/commit/slot_kept.h"
#include "replication/copy/file_position.h"
#include "vfs/file/folder_names.h"
#include "vfs/file/restricted.h"
#include "wire/features.h"

/* Each check returns true if the next one may follow, and otherwise sets the
 * result with this function. */
static bool stop(struct file_verdict *v, uint32_t result, const char *why)
{
    v->result = result;
    snprintf(v->why, sizeof v->why, "%s", why);
    return false;
}

static bool check_shard(struct node *n, unsigned shard, struct file_verdict *v)
{
    if (n->env.replica) {
        return stop(v, EROFS,
                    "this node is a replica. Rename or delete the "
                    "file on a voter");
    }
    return groups_check_quorum(n->groups, shard, v->why, sizeof v->why) == 0;
}

/* Returns true if the file is not a copy of a replicated database, and will not
 * become one. */
static bool is_only_local(const struct database *db)
{
    return db->copy.state == DB_REFUSED ||
           (db->m == NULL && (database_is_refused(db) || db->env->replica)) ||
           (database_is_empty(db) && !copy_has_content(&db->copy) &&
            !file_has_come(db));
}

bool file_is_stuck(const struct database *db)
{
    bool cannot_open =
        db->copy.state == DB_OPENING && db->copy.blocked != BLOCKED_NONE;
    bool cannot_propose =
        db->catalog.binding == BINDING_NEW && db->member_error != 0;

    return db->m == NULL && uuid_is_none(&db->follows) && db->import == NULL &&
           (cannot_open || cannot_propose) && database_is_of_directory(db);
}

static bool check_source(struct node *n, struct database *db,
                         struct file_verdict *v)
{
    char path[PATH_MAX];

    if (is_only_local(db)) {
        return stop(v, FILE_LOCAL, copy_blocked_text(&db->copy));
    }
    if (!check_shard(n, db->group, v)) {
        return false;
    }
    if (file_has_come(db) && copy_awaits_content(db) &&
        found_file_is_complete(db->path) && copy_claim(db, ACCESS_EXCLUSIVE)) {
        changed_report(db, PATH_FILLED);
    }
    if (file_is_stuck(db) && db->copy.blocked == BLOCKED_DISK_FULL) {
        return stop(v, ENOSPC, copy_blocked_text(&db->copy));
    }
    if (file_is_stuck(db) && db->member_error == -ENOSPC) {
        return stop(v, ENOSPC,
                    "the disk of -raft-path is full. Free some space");
    }
    if (db->m == NULL) {
        return stop(v, FILE_PENDING,
                    "the file has not been imported yet. Close its "
                    "connections, and see marmot status");
    }
    if (db->m->frozen || location_differs(n, db, path)) {
        return stop(v, FILE_PENDING,
                    "the database is being renamed, or moved to another shard. "
                    "Try again");
    }
    v->shard = db->group;
    return true;
}

/* As check_source(), for a call that needs the file to be imported. If the
 * file's content or permissions have changed since the node failed to open the
 * file, the call waits for the node's next attempt. */
static bool check_import(struct node *n, struct database *db,
                         struct file_verdict *v)
{
    if (db->m == NULL && db->copy.state == DB_REFUSED && !copy_is_busy(db) &&
        job_file_changed(db)) {
        changed_report(db, PATH_WRITTEN);
    }
    if (check_source(n, db, v)) {
        return true;
    }
    v->provisional = v->result == FILE_LOCAL &&
                     db->copy.blocked == BLOCKED_PERMISSION &&
                     restricted_is_accessible(db->path);
    return false;
}

/* The content must survive this host before it replaces another database. */
static bool check_content(struct database *db, struct file_verdict *v)
{
    slot_look(db);
    if (session_writing(db) != NULL) {
        return stop(v, FILE_PENDING,
                    "a write transaction is open. Commit it first");
    }
    if (db->copy.state == DB_READY && !file_has_come(db) &&
        list_empty(&db->copy.pending) && content_majority_holds(db)) {
        return true;
    }
    database_why_closed(db, v->why, sizeof v->why);
    v->transfer_bytes = (uint64_t)db->m->pages * db->m->page_size;
    return false;
}

/* ---- rename -------------------------------------------------------------- */

/* Returns true if a new database at this relative path is not replicated. */
static bool is_left_alone(const struct node *n, const char *file)
{
    return directory_rules_exclude(&n->options->rules, file) ||
           folder_names_classify(file) == FOLDER_FILE_SAVED ||
           (n->options->subdirs_local && strchr(file, '/') != NULL);
}

/* Fills in the new name, the path and the shard. */
static bool name_target(struct node *n, const struct database *db,
                        const char *target, struct file_verdict *v)
{
    const struct database *old = catalog_find_path(n, target);
    const struct machine_db *owner = location_owner(n, target);
    const char *file = location_relative(n, target);
    struct entry_change *e = &v->change;

    if (file == NULL || location_of(n, db) == NULL ||
        (old != NULL ? !database_is_of_directory(old)
                     : is_left_alone(n, file))) {
        return stop(v, FILE_OUTSIDE, "");
    }
    if (strlen(file) >= sizeof e->file.path ||
        folder_names_classify(file) == FOLDER_FILE_TOO_LONG) {
        return stop(
            v, ENAMETOOLONG,
            "the new name may have 220 bytes, and its path below -db-dir 255");
    }
    if (!folder_names_encode(file, e->new_name)) {
        return stop(
            v, EINVAL,
            "SQLite or Marmot reserves the new name. Choose another one");
    }
    if (location_check_writable(target) != 0) {
        return stop(v, EACCES,
                    "the node cannot write to the target directory. Give its "
                    "user write access");
    }
    memcpy(e->file.path, file, strlen(file) + 1);
    /* A rename in an old log can have recorded no path. */
    if (owner == NULL && old != NULL && old->m != NULL &&
        old->m->path[0] == '\0') {
        owner = old->m;
    }
    if (owner != NULL) {
        memcpy(e->new_name, owner->name, sizeof e->new_name);
    }
    e->to = placement_group(e->new_name, n->options->shards);
    return true;
}

static bool has_other_path(const struct machine_db *m, const char *target,
                           const char *file)
{
    const struct database *db = m->local;

    return m->path[0] != '\0' ? strcmp(m->path, file) != 0
                              : db != NULL && strcmp(db->path, target) != 0;
}

/* A singleton's role keeps its database enrolled, even without a file. */
static bool may_replace(const struct node *n, const struct file_call *call,
                        const char *name)
{
    const struct machine_db *old = catalog_lookup(n, name);

    return call->operation == FILE_RENAME ||
           (role_find(n, name) != NULL && (old == NULL || old->pages == 0) &&
            probe_path(call->target) == ERR_NOT_FOUND);
}

static bool check_target(struct node *n, const struct database *db,
                         const struct file_call *call, struct file_verdict *v)
{
    const struct entry_change *e = &v->change;
    const struct machine_db *old = catalog_lookup(n, e->new_name);
    const struct name_reservation *held = name_reservations_find(
        &n->group[0].machine.name_reservations, e->file.path);

    if (shards_active(n) || n->group[db->group].machine.moves.active ||
        (old != NULL && old->frozen)) {
        return stop(v, FILE_PENDING,
                    "databases are moving between shards. Try again");
    }
    if (old != NULL && old != db->m &&
        has_other_path(old, call->target, e->file.path)) {
        return stop(v, EBUSY,
                    "a database at another path has the new name. Change its "
                    "name with marmot rename");
    }
    if (old != NULL && old != db->m &&
        call->operation == FILE_RENAME_NOREPLACE &&
        !may_replace(n, call, e->new_name)) {
        return stop(v, EEXIST, "");
    }
    if (call->operation == FILE_RENAME_NOREPLACE && old == NULL &&
        held != NULL && held->node != n->env.node_id) {
        return stop(v, EEXIST, "");
    }
    return check_shard(n, e->to, v);
}

static void check_rename(struct node *n, struct database *db,
                         const struct file_call *call, struct file_verdict *v)
{
    struct entry_change *e = &v->change;

    if (name_target(n, db, call->target, v) && check_import(n, db, v) &&
        check_target(n, db, call, v) && check_content(db, v)) {
        e->action = CHANGE_RENAME;
        e->db = db->m->uuid;
        memcpy(e->name, db->m->name, sizeof e->name);
        e->file.replaces = may_replace(n, call, e->new_name);
    }
}

/* ---- delete -------------------------------------------------------------- */

static void check_delete(struct node *n, struct database *db,
                         enum file_operation operation, struct file_verdict *v)
{
    if (file_is_stuck(db)) {
        (void)stop(v, FILE_LOCAL, "");
    } else if (check_source(n, db, v) &&
               (operation != FILE_MOVE_OUT || check_content(db, v))) {
        v->change = catalog_change_of(CHANGE_DROP, db->m);
        memcpy(v->change.new_name, db->m->name, sizeof db->m->name);
    }
}

/* The program renames `file` onto the path after the drop. */
static void check_replace(struct node *n, struct database *db, const char *file,
                          struct file_verdict *v)
{
    if (access(file, R_OK | W_OK) != 0) {
        (void)stop(
            v, (uint32_t)errno,
            "the node cannot read and write the new file. Give it the owner "
            "and the permissions of the database, or use marmot restore");
        return;
    }
    check_delete(n, db, FILE_DROP, v);
    v->change.to = DROP_FOR_IMPORT;
}

void file_check(struct node *n, const struct file_call *call,
                struct file_verdict *out)
{
    struct database *db = catalog_find_path(n, call->path);
    enum file_operation operation = call->operation;
    bool deletes = operation == FILE_DELETE || operation == FILE_MOVE_OUT;

    *out = (struct file_verdict){.result = FILE_PENDING};
    if (db == NULL) {
        (void)stop(out, ENOENT,
                   "another program has renamed or deleted the database");
    } else if (node_is_follower(n)) {
        (void)stop(out, EROFS,
                   "this is a follower's copy. Rename or delete the database "
                   "in its cluster");
    } else if (copy_is_leaving(db)) {
        (void)stop(out, FILE_PENDING,
                   "the database is being dropped or detached");
    } else if (n->groups == NULL || !db_group_all_read(n)) {
        (void)stop(out, FILE_PENDING,
                   "the node has not reached a majority since its start. See "
                   "marmot status");
    } else if (operation == FILE_DROP && call->target[0] != '\0') {
        check_replace(n, db, call->target, out);
    } else if (deletes || operation == FILE_DROP) {
        check_delete(n, db, operation, out);
    } else if (operation == FILE_IMPORT) {
        out->result = check_import(n, db, out) && check_content(db, out)
                          ? FILE_DONE
                          : out->result;
    } else if (operation != FILE_CHECK_RENAME) {
        check_rename(n, db, call, out);
    } else if (name_target(n, db, call->target, out) &&
               check_shard(n, db->group, out) &&
               check_target(n, db, call, out)) {
        out->result = FILE_DONE;
    }
}
