/* -cleanup: forget the cluster. Everything that this node replicated stays, as
 * plain SQLite files: what the flags name, and what the node has written down,
 * since no other start will know that either. Nothing is changed while a flag
 * names what is no database. */
#include "node/cleanup.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/log.h"
#include "node/catalog/folder_walk.h"
#include "node/copy/member_file.h"
#include "node/copy/socket_path.h"
#include "node/node.h"
#include "vfs/file/image/image.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"
#include "vfs/shared/path.h"

#define MEMBER ".member"
#define MARKER "-marmot"
#define LINE_BYTES (PATH_MAX + DB_NAME_MAX + 16)

struct found {
    char **paths;
    unsigned n, room;
};

/* ---- which files --------------------------------------------------------- */

static bool has_marker(const char *path)
{
    char marker[2 * PATH_MAX + 16];
    struct stat st;

    snprintf(marker, sizeof marker, "%s" MARKER, path);
    return lstat(marker, &st) == 0 && marker_is_valid(marker, &st);
}

/* Each once, and none of which nothing is left. */
static int add(struct found *f, const char *path)
{
    char *real = path_resolve(path);
    char **more = f->paths;

    if (real != NULL && access(real, F_OK) != 0 && !has_marker(real)) {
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
    if (kind == FILE_NOT_SQLITE && !has_marker(path)) {
        return refuse(path, "this is not an SQLite database");
    }
    if (kind == FILE_MISSING && !has_marker(path) && access(store, F_OK) != 0) {
        return refuse(
            path, "the file does not exist, and no node has used this path");
    }
    return add(f, path);
}

/* The paths behind `word` in a file of this node. */
static int add_lines(struct found *f, const char *file, const char *word)
{
    char line[LINE_BYTES];
    FILE *in = fopen(file, "re");
    int rv = 0;

    while (in != NULL && rv == 0 && fgets(line, sizeof line, in) != NULL) {
        const char *space = strchr(line, ' ');
        line[strcspn(line, "\n")] = '\0';
        if (space != NULL && strncmp(line, word, strlen(word)) == 0) {
            rv = add(f, space + 1);
        }
    }
    if (in != NULL) {
        fclose(in);
    }
    return rv;
}

static bool ends_with(const char *name, const char *suffix)
{
    size_t len = strlen(name), end = strlen(suffix);

    return len > end && strcmp(name + len - end, suffix) == 0;
}

/* Calls back for each name in `folder` that ends so; 0 or what stopped it. */
static int each(const char *folder, const char *suffix,
                int (*visit)(void *arg, const char *path, const char *name),
                void *arg)
{
    char path[2 * PATH_MAX], name[NAME_MAX + 1];
    DIR *dir = opendir(folder);
    const struct dirent *e;
    int rv = 0;

    while (dir != NULL && rv == 0 && (e = readdir(dir)) != NULL) {
        if (ends_with(e->d_name, suffix)) {
            snprintf(path, sizeof path, "%s/%s", folder, e->d_name);
            snprintf(name, sizeof name, "%.*s",
                     (int)(strlen(e->d_name) - strlen(suffix)), e->d_name);
            rv = visit(arg, path, name);
        }
    }
    if (dir != NULL) {
        closedir(dir);
    }
    return rv;
}

static int add_member(void *arg, const char *path, const char *name)
{
    (void)name;
    return add_lines(arg, path, "path ");
}

/* In a -db-dir: one that no application has made yet has nothing else. */
static int add_marked(void *arg, const char *path, const char *name)
{
    char database[2 * PATH_MAX];

    (void)name;
    snprintf(database, sizeof database, "%.*s",
             (int)(strlen(path) - strlen(MARKER)), path);
    return has_marker(database) ? add(arg, database) : 0;
}

struct below {
    struct found *found;
    const char *dir;
    int rv;
};

static bool add_below(void *arg, const char *file)
{
    struct below *b = arg;
    char path[2 * PATH_MAX];

    if (ends_with(file, MARKER)) {
        snprintf(path, sizeof path, "%s/%s", b->dir, file);
        b->rv = add_marked(b->found, path, file);
    }
    return b->rv == 0;
}

static int find_all(const struct options *o, struct found *f)
{
    char list[PATH_MAX + 16];
    int rv = 0;

    for (unsigned i = 0; rv == 0 && !o->default_path && i < o->n_dbs; i++) {
        rv = add_named(f, o, o->dbs[i].path);
    }
    if (rv == 0) {
        rv = each(o->raft_path, MEMBER, add_member, f);
    }
    if (rv == 0) {
        snprintf(list, sizeof list, "%s/databases", o->raft_path);
        rv = add_lines(f, list, "");
    }
    if (rv == 0 && o->db_dir[0] != '\0') {
        rv = each(o->db_dir, MARKER, add_marked, f);
    }
    if (rv == 0 && o->db_subdirs) {
        struct below b = {f, o->db_dir, 0};
        folder_walk_below(o, add_below, &b);
        rv = b.rv;
    }
    if (rv == 0 && f->n == 0 && o->default_path) {
        rv = add_named(f, o, o->dbs[0].path);
    }
    return rv;
}

/* ---- forgetting ---------------------------------------------------------- */

static int in_use(const char *path, const char *by)
{
    log_error("cleanup", "path=%s why=\"%s: stop it first\"", path, by);
    return -1;
}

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
    if (rv == 0 && kind == FILE_WAL) {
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

static int forget_member(void *arg, const char *path, const char *name)
{
    (void)path;
    member_file_forget(arg, name);
    return 0;
}

static void remove_store(struct options *o)
{
    static const char *const files[] = {
        "store.db",      "store.db-wal", "store.db-shm",  "store.ring",
        "store.reserve", "members",      "members.new",   "databases",
        "databases.new", "addresses",    "addresses.new", "founding",
        "founding.new",  "store.mark",   "store.db.new",  "store.db.salvaged"};
    char path[PATH_MAX + 32];

    (void)each(o->raft_path, MEMBER, forget_member, o);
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
        snprintf(path, sizeof path, "%s/" CLAIM_FILE, o->db_dir);
        unlink(path);
    }
}

int cleanup_run(const struct options *options)
{
    struct options o = *options;
    struct found f = {.n = 0};
    int rv = find_all(&o, &f);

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
