/* A database gets its member file only with its first copy. If the follower
 * exits before that, and the database then leaves the token, no record names
 * its socket and its partial copy. The follower therefore searches its
 * directory once after each start, when it hosts all of its databases. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/match.h"
#include "base/path.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "node/catalog/detach.h"
#include "node/core/catalog.h"
#include "node/directory/folder_walk.h"
#include "node/follow/client.h"
#include "vfs/file/image/image.h"

static bool visit(void *node, const char *file)
{
    const struct node *n = node;
    const char *root = n->options->db_dir;
    char path[PATH_MAX];

    if (!ends_with(file, SIDECAR_SOCKET) ||
        snprintf(path, sizeof path, "%s/%.*s", root,
                 (int)(strlen(file) - strlen(SIDECAR_SOCKET)),
                 file) >= (int)sizeof path ||
        catalog_find_path(n, path) != NULL || !folder_walk_has_socket(path)) {
        return true;
    }
    image_remove_placeholder(path);
    if (probe_path(path) == ERR_NOT_FOUND) {
        image_forget(path);
        detach_remove_socket(path);
        while (path_ascend(path) && strlen(path) > strlen(root) &&
               rmdir(path) == 0) {
        }
    }
    return true;
}

void follower_remove_leftovers(struct node *n)
{
    (void)folder_walk_top(n->options, visit, n);
    (void)folder_walk_below(n->options, visit, n);
}
