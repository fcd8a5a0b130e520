/* -cleanup: forget the cluster. Everything that this node replicated stays, as
 * plain SQLite files: what the flags name, and what the node has written down,
 * since no other start will know that either. Nothing is changed while a flag
 * names what is no database, or while a file is behind the Raft log.
 *
 * A copy of a node's directories still records the paths of the original. In a
 * copy, only the files that the flags name are changed. */
#include "node/cleanup.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "consensus/store/store_paths.h"
#include "import/acting.h"
#include "node/archive/archiver.h"
#include "node/catalog/attached_list.h"
#include "node/copy/member_file.h"
#include "node/copy/member_record.h"
#include "node/copy/socket_path.h"
#include "node/directory/folder_claim.h"
#include "node/directory/folder_walk.h"
#include "node/large/parts_file.h"
#include "node/node.h"
#include "node/unapplied.h"
#include "pane/key_file.h"
#include "vfs/file/image/image.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"
#include "vfs/shared/path.h"

#define MARKER SIDECAR_SOCKET

struct found {
    const struct options *options;
    int error;    /* A visitor has failed to add a path. */
    bool is_copy; /* The recorded paths may belong to another node. */
    char **paths;
    unsigned n, room;
};

/* ---- which files --------------------------------------------------------- */

static bool may_have_marker(const char *path)
{
    char marker[2 * PATH_MAX + 16];
    struct stat st;

    snprintf(marker, sizeof marker, "%s" MARKER, path);
    return lstat(marker, &st) == 0 ? marker_is_valid(marker, &st)
                                   : probe_error(errno) != ERR_NOT_FOUND;
}

/* Each once, and none of which nothing is left. */
static int add(struct found *f, const char *path)
{
    char *real = path_resolve(path);
    char **more = f->paths;

    if (real == NULL) {
        return -ENOMEM;
    }
    if (probe_path(real) == ERR_NOT_FOUND && !may_have_marker(real)) {
        free(real);
        real = NULL;
    }
    for (unsigned i = 0; real != NULL && i < f->n; i++) {
        if (strcmp(f->paths[i], real) == 0) {
            free(real);
            real = NULL;
        }
    }
    if (real == NULL) {
        return 0;
    }
    if (f->n == f->room) {
        f->room = f->room * 2 + 16;
        more = realloc(f->paths, f->room * sizeof *more);
    }
    if (more == NULL) {
        free(real);
        return -ENOMEM;
    }
    f->paths = more;
    f->paths[f->n++] = real;
    return 0;
}

static int refuse(const char *path, const char *why)
{
    log_error("cleanup", "path=%s why=\"%s; nothing was changed\"", path, why);
    return -1;
}

static int add_named(struct found *f, const struct options *o, const char *path)
{
    char store[PATH_MAX + 16];
    enum file_kind kind;
    uint32_t page_size;
    int rv = file_classify(path, &kind, &page_size);

    snprintf(store, sizeof store, "%s/store.db", o->raft_path);
    if (rv != 0) {
        return refuse(path, err_str(rv));
    }
    if (kind == FILE_NOT_SQLITE && !may_have_marker(path)) {
        return refuse(path, "this is not an SQLite database");
    }
    if (kind == FILE_MISSING && !may_have_marker(path) &&
        probe_path(store) == ERR_NOT_FOUND) {
        return refuse(
            path, "the file does not exist, and no node has used this path");
    }
    return add(f, path);
}

static bool are_two_files(const char *one, const char *other)
{
    struct stat a, b;

    return probe_stat(one, &a) == 0 && probe_stat(other, &b) == 0 &&
           (a.st_dev != b.st_dev || a.st_ino != b.st_ino);
}

/* Returns the path that the flags give to the database `name`, or `recorded`
 * if they give none. The result may be in `buffer`. */
static const char *flagged_path(const struct options *o, const char *name,
                                const char *recorded, char buffer[2 * PATH_MAX])
{
    size_t top = managed_claim_find(recorded);

    for (unsigned i = 0; i < o->n_dbs; i++) {
        if (strcmp(o->dbs[i].name, name) == 0) {
            return o->dbs[i].path;
        }
    }
    snprintf(buffer, (size_t)2 * PATH_MAX, "%s/%s", o->db_dir, recorded + top);
    return top > 0 && o->db_dir[0] != '\0' ? buffer : recorded;
}

/* Returns true if the flags lead to a second file of the database `name`. */
static bool is_copied(const struct options *o, const char *name,
                      const char *recorded)
{
    char buffer[2 * PATH_MAX];

    return are_two_files(flagged_path(o, name, recorded, buffer), recorded);
}

/* add_member() reports a record that cannot be read. */
static int detect_copy(void *arg, const char *name)
{
    struct found *f = arg;
    struct member_record r;

    if (!f->is_copy &&
        member_record_read(f->options->raft_path, name, &r, NULL, 0) == 0 &&
        r.path[0] != '\0' && is_copied(f->options, name, r.path)) {
        f->is_copy = true;
        log_warn("cleanup",
                 "path=%s why=\"the flags name a copy of this file, so only "
                 "the files of -db-path and -db-dir are released. For any "
                 "other file, run marmot -cleanup -db-path FILE\"",
                 r.path);
    }
    return 0;
}

static int add_member(void *arg, const char *name)
{
    struct found *f = arg;
    struct member_record r;
    char why[TEXT_MAX];
    int rv =
        member_record_read(f->options->raft_path, name, &r, why, sizeof why);

    if (rv != 0 && rv != ERR_NOT_FOUND) {
        f->error = refuse(f->options->raft_path, why);
    }
    return r.path[0] == '\0' || f->is_copy ? 0 : add(f, r.path);
}

static void add_attached(void *arg, const char *name, const char *path)
{
    struct found *f = arg;

    (void)name;
    f->error = f->error != 0 || f->is_copy ? f->error : add(f, path);
}

/* In a -db-dir: one that no application has made yet has nothing else. */
static bool add_marked(void *arg, const char *file)
{
    struct found *f = arg;
    int len = (int)strlen(file) - (int)strlen(MARKER);
    char database[2 * PATH_MAX];

    if (f->error == 0 && len > 0 && strcmp(file + len, MARKER) == 0) {
        snprintf(database, sizeof database, "%s/%.*s", f->options->db_dir, len,
                 file);
        f->error = may_have_marker(database) ? add(f, database) : 0;
    }
    return f->error == 0;
}

static int add_unnamed(struct found *f, const struct options *o)
{
    char why[TEXT_MAX];
    int rv = member_record_each(o->raft_path, detect_copy, f);

    if (rv == 0) {
        rv = member_record_each(o->raft_path, add_member, f);
    }
    if (rv != 0) {
        return refuse(o->raft_path, err_str(rv));
    }
    if (attached_list_read(o->raft_path, add_attached, f, why, sizeof why) !=
        0) {
        return refuse(o->raft_path, why);
    }
    if (o->db_dir[0] != '\0') {
        rv = folder_walk_top(o, add_marked, f);
    }
    if (rv == 0 && o->db_dir[0] != '\0' && !o->subdirs_local) {
        rv = folder_walk_below(o, add_marked, f);
    }
    return rv == 0 || rv == -ENOENT ? f->error : refuse(o->db_dir, err_str(rv));
}

static int find_all(const struct options *o, struct found *f)
{
    int rv = 0;

    if (o->db_dir[0] != '\0' && probe_path(o->db_dir) == ERR_NOT_FOUND) {
        return refuse(o->db_dir,
                      "the directory does not exist. Correct -db-dir, mount "
                      "its volume, or create it");
    }
    for (unsigned i = 0; rv == 0 && i < o->n_dbs; i++) {
        rv = add_named(f, o, o->dbs[i].path);
    }
    if (rv == 0) {
        rv = add_unnamed(f, o);
    }
    if (rv == 0 && f->n == 0 && o->db_dir[0] == '\0' && !o->witness) {
        return refuse(o->raft_path,
                      "the directory records no database. Correct -raft-path, "
                      "or add -db-path");
    }
    return rv;
}

/* The mark of a file that cannot be written would remain. */
static int check_writable(const char *path)
{
    char why[160];
    int fd = open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC);

    if (fd >= 0) {
        close(fd);
    }
    if (fd >= 0 || errno != EACCES) {
        return 0;
    }
    snprintf(why, sizeof why,
             "root acts as user %u here, who cannot write this file. If it is "
             "a database of this node, give that user access",
             geteuid());
    return refuse(path, why);
}

/* ---- checking the log ---------------------------------------------------- */

static int in_use(const char *path, const char *by)
{
    log_error("cleanup", "path=%s why=\"%s: stop it first\"", path, by);
    return -1;
}

struct log_check {
    const struct found *found;
    struct unapplied *unapplied;
};

static int keep_log(const struct options *o, const char *path, const char *why)
{
    log_error(
        "cleanup",
        "path=%s why=\"%s. Nothing was changed. To discard the commits that "
        "are only in the Raft log, delete %s/store.db and repeat the command\"",
        path, why, o->raft_path);
    return -1;
}

static int check_member(void *arg, const char *name)
{
    const struct log_check *c = arg;
    const struct options *o = c->found->options;
    char buffer[2 * PATH_MAX];
    struct member_record r;
    const char *path = r.path;
    bool behind = false;
    int rv = member_record_read(o->raft_path, name, &r, NULL, 0);

    if (c->found->is_copy || probe_path(path) == ERR_NOT_FOUND) {
        path = flagged_path(o, name, r.path, buffer);
    }
    /* The original of a copy is not ours, and a detached file has no marker. */
    if ((c->found->is_copy && path == r.path) || !may_have_marker(path)) {
        return 0;
    }
    if (rv == 0) {
        rv = unapplied_check(c->unapplied, &r, path, &behind);
    }
    if (rv == ERR_BUSY) {
        return in_use(path, "a program still uses it");
    }
    if (behind) {
        return keep_log(
            o, path,
            "the file lacks transactions that the Raft log has. To apply them, "
            "run the node until marmot verify succeeds; without a majority, "
            "run marmot recover first");
    }
    return rv == 0 ? 0 : keep_log(o, path, err_str(rv));
}

static int check_members(const struct found *f, const struct recover *store)
{
    const struct options *o = f->options;
    struct log_check c = {.found = f};
    int rv = unapplied_new(store, o->raft_path, &c.unapplied);

    if (rv != 0) {
        return keep_log(o, o->raft_path, err_str(rv));
    }
    rv = member_record_each(o->raft_path, check_member, &c);
    unapplied_free(c.unapplied);
    return rv;
}

static int check_log(const struct found *f)
{
    const struct options *o = f->options;
    char path[PATH_MAX + 16], why[1024];
    struct recover *store = NULL;
    uint64_t node_id = 0;
    int rv;

    snprintf(path, sizeof path, "%s/store.db", o->raft_path);
    if (probe_path(path) == ERR_NOT_FOUND) {
        if (o->raft_path_given) {
            log_warn("cleanup",
                     "path=%s why=\"there is no Raft log, so the files are "
                     "released as they are\"",
                     o->raft_path);
        }
        return 0;
    }
    rv = recover_node_id(o->raft_path, &node_id, why, sizeof why);
    if (rv == ERR_BUSY) {
        return in_use(o->raft_path, "a node is running on it");
    }
    if (rv == 0 &&
        recover_open(o->raft_path, node_id, &store, why, sizeof why) == 0) {
        rv = check_members(f, store);
        recover_close(store);
    } else {
        rv = keep_log(o, o->raft_path, why);
    }
    return rv;
}

/* ---- forgetting ---------------------------------------------------------- */

/* The socket can only be taken when no node answers on it; the database only
 * be opened when no session of it lives. */
static int make_plain(const char *database)
{
    char path[PATH_MAX + 16];
    enum file_kind kind = FILE_MISSING;
    uint32_t page_size;
    struct apply *a;
    int fd, rv;

    snprintf(path, sizeof path, "%s" MARKER, database);
    fd = socket_listen(path, SOCK_STREAM, database);
    if (fd == -EADDRINUSE) {
        return in_use(database, "a node is running on it");
    }
    if (fd < 0) {
        log_error("cleanup", "path=%s why=\"%s\"", path, err_str(fd));
        return -1;
    }
    close(fd);
    rv = file_classify(database, &kind, &page_size);
    if (rv != 0) {
        log_error("cleanup", "path=%s why=\"%s\"", database, err_str(rv));
        return -1;
    }
    if (kind == FILE_WAL) {
        rv = apply_open(database, &a);
        if (rv == 0) {
            rv = apply_close(a, true);
        }
        if (rv == ERR_BUSY) {
            return in_use(database, "a program still uses it");
        }
    }
    socket_remove(path);
    snprintf(path, sizeof path, "%s" MARKER SLOT_SUFFIX, database);
    unlink(path);
    image_forget(database);
    managed_unmark(database);
    log_info("cleanup", "path=%s: a plain SQLite file", database);
    return 0;
}

static int forget_member(void *arg, const char *name)
{
    member_file_forget(arg, name);
    return 0;
}

static void remove_store(struct options *o)
{
    static const char *const files[] = {
        "members",       "members.new",         "databases",
        "databases.new", "addresses",           "addresses.new",
        "founding",      "founding.new",        MEMBER_MOVING_FILE,
        KEY_FILE_NAME,   (KEY_FILE_NAME ".new")};
    char path[PATH_MAX + 32];

    (void)member_record_each(o->raft_path, forget_member, o);
    archiver_remove_state(o->raft_path);
    parts_file_remove_all(o->raft_path);
    (void)store_paths_delete(o->raft_path);
    for (unsigned i = 0; i < sizeof files / sizeof files[0]; i++) {
        snprintf(path, sizeof path, "%s/%s", o->raft_path, files[i]);
        unlink(path);
    }
    /* One that was named may be a mount, or have rights of its own. */
    if (!o->raft_path_given) {
        rmdir(o->raft_path); /* stays when there is anything else in it */
    }
}

/* Removes the claim, and the socket that a killed node has left. */
static void forget_folder(const struct options *o)
{
    char path[PATH_MAX + 16];

    if (o->db_dir[0] != '\0') {
        snprintf(path, sizeof path, "%s/" FOLDER_SOCKET, o->db_dir);
        socket_remove(path);
        folder_claim_release(o);
    }
}

int cleanup_run(const struct options *options)
{
    struct options o = *options;
    struct found f = {.options = options};
    int rv = find_all(&o, &f);

    for (unsigned i = 0; rv == 0 && acting_is_active() && i < f.n; i++) {
        rv = check_writable(f.paths[i]);
    }
    if (rv == 0) {
        rv = check_log(&f);
    }
    for (unsigned i = 0; rv == 0 && i < f.n; i++) {
        rv = make_plain(f.paths[i]);
    }
    if (rv == 0) {
        forget_folder(&o);
        remove_store(&o);
        log_info("cleanup", "%u databases are plain SQLite files again", f.n);
    }
    for (unsigned i = 0; i < f.n; i++) {
        free(f.paths[i]);
    }
    free(f.paths);
    return rv == 0 ? 0 : 1;
}
