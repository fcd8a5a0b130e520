/* The member file is the node's record of which database a local file holds,
 * and at which path. The sidecars are the -wal, -shm and -journal. A move has
 * these steps:
 *
 * 1. Write the journal, with the old path, the new path and the file's inode.
 * 2. Lock out new readers, save any file at the target, and rename the
 *    database.
 * 3. Rename the sidecars, remove the old socket and slot file, and sync both
 *    directories.
 * 4. Rename the journal to the member file.
 *
 * If a sidecar cannot be renamed, the files move back. If that or step 4 fails,
 * the node stops, because only the journal connects the files. After a crash
 * the move is always completed; the inode shows whether step 2 is still to be
 * done. */
#include "node/directory/move_journal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/file_io.h"
#include "base/new_file.h"
#include "base/probe.h"
#include "base/sidecar.h"
#include "base/state_file.h"
#include "node/copy/member_file.h"
#include "node/copy/member_record.h"
#include "node/copy/save_dropped.h"
#include "node/copy/socket_path.h"
#include "vfs/file/image/image.h"

/* SQLite read-locks this byte before a connection's first read. */
#define PENDING_BYTE 0x40000000

static const char *const sidecars[] = {SIDECAR_WAL, SIDECAR_SHM,
                                       SIDECAR_JOURNAL};
#define SIDECARS (sizeof sidecars / sizeof *sidecars)

static char *journal_path(const struct node *n, char out[MEMBER_PATH_BYTES])
{
    snprintf(out, MEMBER_PATH_BYTES, "%s/" MEMBER_MOVING_FILE,
             n->options->raft_path);
    return out;
}

static bool discards(const struct node *n, const struct database *replaced)
{
    return node_is_follower(n) && replaced->copy.removal == REMOVAL_DELETE;
}

int move_journal_begin(struct node *n, const struct database *db,
                       const char *to, const struct database *replaced,
                       struct move_journal *out)
{
    char path[MEMBER_PATH_BYTES];
    struct stat st = {.st_ino = 0};
    int rv = probe_stat(db->path, &st);
    FILE *f;

    if (rv != 0 && rv != ERR_NOT_FOUND) {
        return rv;
    }
    memcpy(out->name, db->name, sizeof out->name);
    snprintf(out->from, sizeof out->from, "%s", db->path);
    snprintf(out->to, sizeof out->to, "%s", to);
    out->inode = st.st_ino;
    out->sync_error = 0;
    f = new_file_begin(journal_path(n, path));
    if (f == NULL) {
        return -errno;
    }
    member_file_print(f, n, db, &db->copy.record, to);
    fprintf(f, "name %s\nfrom %" PRIu64 " %s\n", db->name, out->inode,
            db->path);
    if (replaced != NULL && probe_stat(to, &st) == 0 &&
        (replaced->copy.removal == REMOVAL_DROP || discards(n, replaced))) {
        fprintf(f, "dropped %" PRIu64 " %s\n", (uint64_t)st.st_ino,
                discards(n, replaced) ? "" : replaced->name);
    }
    rv = new_file_end(f, path);
    if (rv != 0) {
        (void)unlink(path);
    }
    FAILPOINT("file.move_recorded");
    return rv;
}

static void remove_sidecars(const char *database)
{
    char path[PATH_MAX + 16];

    for (size_t i = 0; i < SIDECARS; i++) {
        (void)unlink(sidecar_path(path, sizeof path, database, sidecars[i]));
    }
}

static int move_main_file(const struct move_journal *j, bool saved)
{
    char aside[PATH_MAX] = "";
    struct stat st;
    int rv = probe_stat(j->to, &st);

    if (rv == 0 && st.st_size > 0 && !saved) {
        rv = image_vacate(j->to, aside);
        image_report_saved(j->name, aside);
    }
    if (rv != 0 && rv != ERR_NOT_FOUND) {
        return rv;
    }
    FAILPOINT("file.move_prepared");
    remove_sidecars(j->to);
    if (j->inode == 0) {
        return unlink(j->to) == 0 || errno == ENOENT ? 0 : -errno;
    }
    if (rename(j->from, j->to) != 0) {
        return -errno;
    }
    remove_sidecars(j->to); /* A reader of the old file may have made them. */
    FAILPOINT("file.moved");
    return 0;
}

/* Moves the first `*count` sidecars. After a failure, so many have moved. */
static int move_sidecars(const char *source, const char *target, size_t *count)
{
    char from[PATH_MAX + 16], to[PATH_MAX + 16];

    for (size_t i = 0; i < *count; i++) {
        if (rename(sidecar_path(from, sizeof from, source, sidecars[i]),
                   sidecar_path(to, sizeof to, target, sidecars[i])) != 0 &&
            errno != ENOENT) {
            *count = i;
            return -errno;
        }
    }
    return 0;
}

static int sync_if_present(const char *path)
{
    int rv = folder_sync_of(path);

    return rv == -ENOENT ? 0 : rv;
}

static int sync_directories(const struct move_journal *j)
{
    int rv = sync_if_present(j->from);

    return rv != 0 ? rv : sync_if_present(j->to);
}

static void remove_node_files(const char *database)
{
    char path[MEMBER_PATH_BYTES];

    socket_remove(sidecar_path(path, sizeof path, database, SIDECAR_SOCKET));
    (void)unlink(sidecar_path(path, sizeof path, database, SIDECAR_SLOT));
}

static int commit(struct node *n, const struct move_journal *j)
{
    char path[MEMBER_PATH_BYTES], member[MEMBER_PATH_BYTES];

    member_record_path(n->options->raft_path, j->name, member);
    return rename(journal_path(n, path), member) != 0 ? -errno
                                                      : folder_sync_of(member);
}

/* The main file goes last, so that the journal describes every state between.
 * Returns false if the files remain separated. */
static bool move_back(const struct move_journal *j, size_t moved)
{
    if (move_sidecars(j->to, j->from, &moved) != 0 ||
        (j->inode != 0 && rename(j->to, j->from) != 0)) {
        return false;
    }
    (void)sync_directories(j); /* The next attempt syncs them again. */
    return true;
}

/* A program must not begin to read before the -wal has followed the file. */
static int hold_off_readers(const char *path)
{
    struct flock pending = {
        .l_type = F_WRLCK, .l_start = PENDING_BYTE, .l_len = 1};
    int fd = open(path, O_RDWR | O_NOFOLLOW | O_CLOEXEC);

    if (fd >= 0) {
        (void)fcntl(fd, F_OFD_SETLK, &pending);
    }
    return fd;
}

static int explain(const struct move_journal *j, int rv, char *why, size_t size)
{
    snprintf(why, size,
             "cannot complete the rename of %.1000s to %.1000s: %s. Check the "
             "disk and the permissions. A running node then continues; start "
             "a stopped one again",
             j->from, j->to, err_str(rv));
    return rv;
}

/* The node stops if only the journal links a database to its -wal or to its
 * member file. The next move would overwrite that journal. */
static void stop_unless_done(struct node *n, const struct move_journal *j,
                             int rv)
{
    char why[TEXT_MAX];

    if (explain(j, rv, why, sizeof why) != 0) {
        node_fatal(n, why);
    }
}

int move_journal_finish(struct node *n, struct move_journal *j, bool saved)
{
    char path[MEMBER_PATH_BYTES];
    int lock = hold_off_readers(j->from);
    int rv = move_main_file(j, saved);
    size_t moved = SIDECARS;
    int rest = rv == 0 ? move_sidecars(j->from, j->to, &moved) : 0;

    if (rest != 0 && move_back(j, moved)) {
        rv = rest;
    }
    close_if_open(lock);
    if (rv != 0) {
        (void)unlink(journal_path(n, path));
        (void)folder_sync_of(path);
        return rv;
    }
    if (rest == 0) {
        remove_node_files(j->from);
        j->sync_error = sync_directories(j);
        rest = commit(n, j);
    }
    stop_unless_done(n, j, rest);
    return 0;
}

/* ---- after a crash ------------------------------------------------------- */

static bool parse_line(void *arg, const char *line)
{
    struct move_journal *j = arg;
    char *end;

    if (strncmp(line, "name ", 5) == 0) {
        snprintf(j->name, sizeof j->name, "%s", line + 5);
    } else if (strncmp(line, "path ", 5) == 0) {
        snprintf(j->to, sizeof j->to, "%s", line + 5);
    } else if (strncmp(line, "from ", 5) == 0) {
        j->inode = strtoull(line + 5, &end, 10);
        snprintf(j->from, sizeof j->from, "%s", *end == ' ' ? end + 1 : "");
    } else if (strncmp(line, "dropped ", 8) == 0) {
        j->dropped_inode = strtoull(line + 8, &end, 10);
        snprintf(j->dropped_name, sizeof j->dropped_name, "%s",
                 *end == ' ' ? end + 1 : "");
    }
    return true;
}

/* The file may have been saved before the crash, but it may also have changed
 * since then. A follower's file has no name here if it may be discarded. It
 * goes before its -wal, without which it may be old or torn. */
static int redo_main_file(const struct move_journal *j)
{
    struct stat st;
    bool dropped = probe_stat(j->to, &st) == 0 && st.st_size > 0 &&
                   st.st_ino == j->dropped_inode;
    int rv = 0;

    if (dropped && j->dropped_name[0] != '\0') {
        rv = save_dropped_unattached(j->dropped_name, j->to);
    } else if (dropped && unlink(j->to) != 0) {
        rv = -errno;
    }
    return rv != 0 ? rv : move_main_file(j, false);
}

static int redo(struct node *n, const struct move_journal *j)
{
    struct stat st = {.st_ino = 0};
    int rv = probe_stat(j->from, &st);

    if (rv != 0 && rv != ERR_NOT_FOUND) {
        return rv;
    }
    rv = st.st_ino == j->inode ? redo_main_file(j) : 0;
    rv = rv != 0 ? rv : move_sidecars(j->from, j->to, &(size_t){SIDECARS});
    rv = rv != 0 ? rv : member_file_release_path(n, j->to, j->name);
    if (rv == 0) {
        remove_node_files(j->from);
        rv = sync_directories(j);
    }
    return rv != 0 ? rv : commit(n, j);
}

int move_journal_recover(struct node *n, char *why, size_t size)
{
    char path[MEMBER_PATH_BYTES];
    struct move_journal j = {.inode = 0};
    int rv = state_file_read(journal_path(n, path), parse_line, &j);

    member_record_resolve(n->options->raft_path, j.to);
    if (rv == 0 &&
        (!db_name_valid(j.name) || j.from[0] != '/' || j.to[0] != '/')) {
        rv = ERR_CORRUPT;
    }
    if (rv != 0) {
        return rv == ERR_NOT_FOUND
                   ? 0
                   : state_file_explain(rv, path, "remove it", why, size);
    }
    rv = redo(n, &j);
    return rv == 0 ? 0 : explain(&j, rv, why, size);
}
