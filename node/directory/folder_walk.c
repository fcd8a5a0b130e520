#include "node/directory/folder_walk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/inode.h"
#include "base/listing.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "node/copy/found_file.h"
#include "vfs/file/locked_files.h"
#include "vfs/shared/creation_mark.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"

#define SAMPLE_BYTES 512 /* the smallest page */
/* 512 random bytes have about 221 different values. */
#define RANDOM_VALUES_MIN 185
#define DEPTH_MAX 32

static bool looks_random(const uint8_t *bytes)
{
    unsigned count[256] = {0}, values = 0;

    for (size_t i = 0; i < SAMPLE_BYTES; i++) {
        values += count[bytes[i]]++ == 0;
    }
    return values >= RANDOM_VALUES_MIN;
}

enum folder_content folder_walk_content(const char *path)
{
    uint8_t head[SAMPLE_BYTES];
    struct stat st;
    int got = probe_stat(path, &st);

    if (got != 0 && got != ERR_NOT_FOUND && got != -ELOOP) {
        return FOLDER_CONTENT_UNREADABLE;
    }
    if (got != 0 || (S_ISREG(st.st_mode) && st.st_size == 0)) {
        return FOLDER_CONTENT_NONE;
    }
    if (!S_ISREG(st.st_mode) || st.st_size < SAMPLE_BYTES) {
        return FOLDER_CONTENT_OTHER;
    }
    if (st.st_size % SAMPLE_BYTES != 0) {
        return found_file_is_long_enough(path) ? FOLDER_CONTENT_PADDED
                                               : FOLDER_CONTENT_OTHER;
    }
    got = unlocked_file_read(path, head, sizeof head);
    if (got != SAMPLE_BYTES) { /* ERR_BUSY: this node has it open */
        return got == ERR_BUSY ? FOLDER_CONTENT_SQLITE
                               : FOLDER_CONTENT_UNREADABLE;
    }
    if (creation_mark_is_in(head)) {
        return FOLDER_CONTENT_NONE;
    }
    if (db_header_is_plain(head)) {
        return FOLDER_CONTENT_SQLITE;
    }
    return looks_random(head) ? FOLDER_CONTENT_ENCRYPTED : FOLDER_CONTENT_OTHER;
}

bool folder_walk_has_socket(const char *path)
{
    char name[2 * PATH_MAX + 16];
    struct stat st;

    sidecar_path(name, sizeof name, path, SIDECAR_SOCKET);
    return lstat(name, &st) == 0 && marker_is_valid(name, &st);
}

int folder_walk_top(const struct options *o, folder_visit *visit, void *arg)
{
    int rv = 0;

    for_each_entry (e, o->db_dir, &rv) {
        if (!listing_is_directory(&e) && !visit(arg, e.name)) {
            break;
        }
    }
    return rv;
}

bool folder_walk_is_directory(const char *file)
{
    return file[strlen(file) - 1] == '/';
}

struct walk {
    const struct options *options;
    folder_visit *visit;
    void *arg;
    char path[PATH_MAX]; /* This is the path of the current entry. */
    /* This is the length of the directory's prefix in `path`, with its
     * slash. */
    size_t root_len;
    bool ended;
    int error;
};

static bool is_skipped(const struct walk *w, int fd)
{
    struct stat st;

    return (fstatat(fd, CLAIM_FILE, &st, AT_SYMLINK_NOFOLLOW) == 0
                ? managed_is_claim(&st)
                : errno != ENOENT) ||
           fstat(fd, &st) != 0 || inode_is_at(&st, w->options->raft_path) ||
           inode_is_at(&st, w->options->changes);
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX bounds it */
static void descend(struct walk *w, unsigned depth)
{
    size_t len = strlen(w->path), space = sizeof w->path - len;
    int error = 0;
    struct dir_listing dir = listing_open(w->path, &error);
    bool skipped = error != 0 || (depth > 0 && is_skipped(w, dir.fd));

    if (error == -EACCES || probe_error(-error) == ERR_NOT_FOUND) {
        return;
    }
    if (depth > 0 && !skipped && space > 1) {
        memcpy(w->path + len, "/", 2);
        w->ended = !w->visit(w->arg, w->path + w->root_len);
    }
    while (!skipped && !w->ended && listing_next(&dir)) {
        if ((size_t)snprintf(w->path + len, space, "/%s", dir.name) >= space) {
            continue;
        }
        if (!listing_is_directory(&dir)) {
            w->ended = depth > 0 && !w->visit(w->arg, w->path + w->root_len);
        } else if (depth < DEPTH_MAX) {
            descend(w, depth + 1);
        }
    }
    listing_close(&dir);
    w->error = error != 0 ? error : w->error;
}

int folder_walk_below(const struct options *o, folder_visit *visit, void *arg)
{
    struct walk w = {.options = o,
                     .visit = visit,
                     .arg = arg,
                     .root_len = strlen(o->db_dir) + 1};

    memcpy(w.path, o->db_dir, sizeof w.path);
    descend(&w, 0);
    return w.error;
}
