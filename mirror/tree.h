/* The files of a mirrored directory on this host (see also failure.h).
 *
 * Paths are relative to the directory. No function follows a symbolic link or
 * enters another file system, so no path leads out of the directory. */
#ifndef MIRROR_TREE_H
#define MIRROR_TREE_H

#include <dirent.h>
#include <limits.h>

#include "mirror/entry.h"
#include "mirror/failure.h"
#include "vfs/shared/directory_rules.h"

/* This file asks the host to supply the first content. */
#define TREE_IMPORT ".marmot-import"
/* This file exists from the program's start until its orderly exit. */
#define TREE_RUNNING MIRROR_STATE "/running"

struct tree {
    const char *path;
    struct failure *failure;
    int fd, state_fd; /* Both are -1 while the tree is closed. */
    dev_t device;
    char saved[64]; /* Files were last saved in this directory. */
};

struct tree_file {
    const char *path;
    int error; /* ENOENT means absent, and any other errno means unknown. */
    struct stat st;
    /* This odd number changes whenever the file does. A directory's signature
     * does not depend on its files. */
    int64_t signature;
};

/* Creates the directory if it is missing, and locks it. Borrows `path`. */
bool tree_open(struct tree *t, const char *path, struct failure *failure);
/* Opens an existing directory, only to read it or to set TREE_IMPORT. */
bool tree_open_unlocked(struct tree *t, const char *path,
                        struct failure *failure);
void tree_close(struct tree *t);

/* `marker` is TREE_IMPORT or TREE_RUNNING. */
bool tree_has_marker(struct tree *t, const char *marker);
void tree_set_marker(struct tree *t, const char *marker, bool present);

/* Returns true if the file exists. `f` borrows `path`. */
bool tree_stat(const struct tree *t, const char *path, struct tree_file *f);

/* These return a descriptor or -errno. */
int tree_open_file(const struct tree *t, const char *path);
int tree_open_directory(const struct tree *t, const char *path);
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

/* Fails unless the disk of `path` can take `bytes`, and then still has a
 * reserve for the application. */
bool tree_check_space(struct failure *failure, const char *path, int64_t bytes);

/* A draft is a file or link that atomically replaces `path` once it is whole.
 * tree_create_draft() returns a descriptor for a regular file, or else -1.
 * tree_finish_draft() closes that descriptor. */
int tree_create_draft(struct tree *t, const struct file_entry *e);
void tree_finish_draft(struct tree *t, const struct file_entry *e, int fd);
void tree_publish_draft(struct tree *t, const char *path);

void tree_make_directory(struct tree *t, const char *path);
/* Gives the file at e->path the attributes of `e`, as far as permitted. */
void tree_set_attributes(struct tree *t, const struct file_entry *e);
/* A directory that is not empty remains. */
void tree_remove(struct tree *t, const struct tree_file *f);
/* Moves a file below MIRROR_STATE/saved, and reports that. */
void tree_save(struct tree *t, const char *path);

/* Records that `verb` has failed for `path` with this errno. Returns false. */
bool tree_fail(struct tree *t, const char *verb, const char *path, int error);

#endif
