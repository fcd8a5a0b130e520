/* The files of a mirrored directory on this host (see also failure.h).
 *
 * Paths are relative to the directory. No function follows a symbolic link or
 * enters another file system, so no path leads out of the directory. */
#ifndef HOSTING_MIRROR_TREE_H
#define HOSTING_MIRROR_TREE_H

#include <dirent.h>
#include <limits.h>

#include "base/sidecar.h"
#include "hosting/mirror/entry.h"
#include "hosting/mirror/failure.h"
#include "vfs/shared/directory_rules.h"

struct tree {
    const char *path;
    struct failure *failure;
    int fd; /* It is -1 while the tree is closed, and no file exists then. */
    struct stat top;
    char resolved[PATH_MAX];  /* See path_open(). */
    struct file_index *index; /* Borrowed for filter.c, or NULL. */
    /* filter.c has found that no directory of this path is Marmot's own. */
    char ordinary[MIRROR_PATH_BYTES];
};

struct tree_file {
    const char *path;
    int error; /* ENOENT means absent, and any other errno means unknown. */
    struct stat st;
    /* This odd number changes whenever the file does. A directory's signature
     * does not depend on its files. */
    int64_t signature;
    /* This survives renames and writes, and is shared by hard links. Unlike the
     * inode number, it is not reused, unless the file system has no birth
     * times. It is 0 for a directory or an absent file. */
    int64_t identity;
};

enum tree_if_missing { TREE_CREATE, TREE_FAIL, TREE_STAY_CLOSED };

/* Borrows `path` and `failure`. */
bool tree_open(struct tree *t, const char *path,
               enum tree_if_missing if_missing, struct failure *failure);
void tree_close(struct tree *t);

/* Returns true if the tree is open, and is still at its path. */
bool tree_is_at_path(const struct tree *t);

/* Fails if another mirror has the directory. The application can still lock it
 * with flock(2). */
bool tree_lock(struct tree *t);
bool tree_fail_shared(struct tree *t);

bool tree_has_marker(struct tree *t, const char *marker);
void tree_set_marker(struct tree *t, const char *marker, bool present);

/* Returns true if the file exists. `f` borrows `path`. */
bool tree_stat(const struct tree *t, const char *path, struct tree_file *f);

/* These return a descriptor or -errno. */
int tree_open_file(const struct tree *t, const char *path);
int tree_open_directory(const struct tree *t, const char *path);
/* Opens the regular file `f`, which may have changed. If it has left its path,
 * the error is EAGAIN. */
int tree_open_to_read(const struct tree *t, const struct tree_file *f);
/* Opens the regular file `f` for writing, unless it has changed. */
int tree_open_to_extend(const struct tree *t, const struct tree_file *f);
/* Opens the directory that contains `path`, and points *name into `path`. */
int tree_open_parent(const struct tree *t, const char *path, const char **name);

/* Calls `visit` with the path of each file in the directory `path`, and closes
 * `fd`, which is its descriptor. */
typedef void tree_visit_cb(void *arg, const char *path);
void tree_list(struct tree *t, int fd, const char *path, tree_visit_cb *visit,
               void *arg);

/* Returns 0 if no process has the file open for writing, EAGAIN if one has, or
 * another errno if that is unknown. The caller must block or ignore SIGIO. */
int tree_probe_writers(int fd);

/* Reads the target of the link at e->path into e->content. */
bool tree_read_link(const struct tree *t, struct file_entry *e);

/* Returns true if the file or directory has an access control list. */
bool tree_has_acl(const struct tree *t, const char *path);

/* Fails unless the disk of `path` can take `bytes`, and then still has a
 * reserve for the application. */
bool tree_check_space(struct failure *failure, const char *path, int64_t bytes);

/* A change of the name `name` in the directory `parent`, which is writable
 * meanwhile if this user owns it. */
struct tree_change {
    int parent;
    const char *name;
    mode_t mode; /* The directory gets this mode back, unless it is 0. */
};

/* Returns false if the change must not or cannot be made. Borrows `path`. */
bool tree_begin_change(struct tree *t, const char *path, struct tree_change *c);
void tree_end_change(const struct tree_change *c);

/* A user cannot change the files of a directory that belongs to another, or is
 * unreadable, but can rename it within its parent. If `path` is in such a
 * directory, gives that a name that begins with TREE_DISPLACED, reports it, and
 * writes its former path and its new name. Otherwise returns false. */
bool tree_displace_parent(struct tree *t, const char *path,
                          char directory[MIRROR_PATH_BYTES],
                          char name[NAME_MAX]);

/* The remaining functions take entries with this host's owners (owners.h), and
 * set attributes as far as they may. Root sets no set-id bit on a file.
 *
 * A draft is a file or link that atomically replaces e->path once it is whole.
 * tree_create_draft() returns a descriptor for a regular file, or else -1.
 * tree_finish_draft() closes that descriptor. After a failure,
 * tree_publish_draft() deletes the draft. */
int tree_create_draft(struct tree *t, const struct file_entry *e);
void tree_finish_draft(struct tree *t, const struct file_entry *e, int fd);
void tree_publish_draft(struct tree *t, const char *path);

void tree_make_directory(struct tree *t, const struct file_entry *e);
/* Returns false if only a new file can get them, because this one has another
 * name too, or belongs to another user. */
bool tree_set_attributes(struct tree *t, const struct file_entry *e);
/* A directory that is not empty remains. */
void tree_remove(struct tree *t, const char *path, bool is_directory);

/* Records that `verb` has failed for `path` with this errno. Returns false. */
bool tree_fail(struct tree *t, const char *verb, const char *path, int error);

#endif
