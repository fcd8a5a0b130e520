/* Reads the directory of -db-dir. Uses no state of the node, so it can run in a
 * worker thread. */
#ifndef NODE_DIRECTORY_FOLDER_WALK_H
#define NODE_DIRECTORY_FOLDER_WALK_H

#include "node/options/options.h"

enum folder_content {
    FOLDER_CONTENT_NONE, /* missing or empty */
    FOLDER_CONTENT_SQLITE,
    FOLDER_CONTENT_PADDED,    /* a database with bytes after its last page */
    FOLDER_CONTENT_ENCRYPTED, /* whole pages of bytes that look random */
    FOLDER_CONTENT_UNREADABLE,
    FOLDER_CONTENT_OTHER
};

enum folder_content folder_walk_content(const char *path);

/* Returns true if `path` has a node's socket, whether or not a node listens. */
bool folder_walk_has_socket(const char *path);

/* `file` is relative to the directory. Return false to end the walk. */
typedef bool folder_visit(void *arg, const char *file);

/* Visits the files in the directory itself. Returns 0 or -errno. */
int folder_walk_top(const struct options *o, folder_visit *visit, void *arg);

/* A subdirectory is visited with a trailing slash. */
bool folder_walk_is_directory(const char *file);

/* Visits all subdirectories and their files. Skips symbolic links to
 * directories, the node's own directories, and directories that have their own
 * claim or that the node may not enter, such as lost+found. Returns 0, or
 * -errno if another directory could not be listed. */
int folder_walk_below(const struct options *o, folder_visit *visit, void *arg);

#endif
