/* The claim of a -db-path is a socket beside the file on which nobody listens,
 * just as a stopped node leaves it.
 *
 * The claim of -db-dir is a file in that directory. It includes the
 * subdirectories unless it is empty, as the claim of version 1.2.0 is
 * (subdirs_upgrade.h). A second file has the patterns of -db-exclude. Both are
 * written under a temporary name, synced and renamed. The directory and each
 * included subdirectory also get a mark (vfs/shared/managed.h). */
#include "node/directory/folder_claim.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/linux_calls.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/sidecar.h"
#include "node/copy/socket_path.h"
#include "node/directory/folder_walk.h"
#include "node/directory/location.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/path.h"

#define NAME_BYTES (PATH_MAX + 64)

/* Other users can write to the directory, so this follows no link in it. */
static int write_claim(const char *path, const char *text)
{
    char draft[NAME_BYTES + 16];
    ssize_t len = (ssize_t)strlen(text);
    int fd, rv = 0;

    snprintf(draft, sizeof draft, "%s.new", path);
    (void)unlink(draft);
    fd = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0644);
    if (fd < 0) {
        return -errno;
    }
    errno = ENOSPC; /* for a short write */
    if (write(fd, text, (size_t)len) != len || fchmod(fd, 0644) != 0 ||
        fsync(fd) != 0 || rename(draft, path) != 0) {
        rv = -errno;
        (void)unlink(draft);
    }
    close(fd);
    return rv == 0 ? folder_sync_of(path) : rv;
}

static int update_claim(const struct options *o)
{
    char claim[NAME_BYTES], path[NAME_BYTES], text[RULES_TEXT_BYTES];
    struct directory_rules found;
    struct stat st;
    int rv;

    snprintf(claim, sizeof claim, "%s/" CLAIM_FILE, o->db_dir);
    if (lstat(claim, &st) == 0 && managed_is_claim(&st) &&
        (st.st_size == 0) == o->subdirs_local &&
        directory_rules_read(o->db_dir, strlen(o->db_dir), &found) &&
        strcmp(found.patterns, o->rules.patterns) == 0) {
        return 0;
    }
    rv = write_claim(claim, o->subdirs_local ? "" : CLAIM_SUBDIRECTORIES);
    snprintf(path, sizeof path, "%s/" RULES_FILE, o->db_dir);
    directory_rules_format(&o->rules, text);
    return rv != 0 ? rv : write_claim(path, text);
}

int folder_claim_directory(const struct options *o)
{
    int rv = update_claim(o);

    managed_mark_root(o->db_dir, true);
    return rv;
}

void folder_claim_subdirectory(const struct options *o, const char *directory)
{
    char path[2 * PATH_MAX];

    snprintf(path, sizeof path, "%s/%s", o->db_dir, directory);
    managed_mark_directory(
        path,
        !o->subdirs_local && !directory_rules_exclude(&o->rules, directory));
}

static bool claim_if_directory(void *options, const char *file)
{
    if (folder_walk_is_directory(file)) {
        folder_claim_subdirectory(options, file);
    }
    return true;
}

void folder_claim_read_scope(struct options *o)
{
    char claim[NAME_BYTES];
    struct stat st;

    snprintf(claim, sizeof claim, "%s/" CLAIM_FILE, o->db_dir);
    o->subdirs_local = o->db_dir[0] != '\0' && !o->db_subdirs &&
                       lstat(claim, &st) == 0 && managed_is_claim(&st) &&
                       st.st_size == 0;
}

void folder_claim_release(const struct options *o)
{
    struct options without = *o;
    char path[NAME_BYTES];

    managed_mark_root(o->db_dir, false);
    without.subdirs_local = true;
    (void)folder_walk_below(o, claim_if_directory, &without);
    snprintf(path, sizeof path, "%s/" RULES_FILE, o->db_dir);
    (void)unlink(path);
    snprintf(path, sizeof path, "%s/" CLAIM_FILE, o->db_dir);
    (void)unlink(path);
}

/* Without RENAME_NOREPLACE, at most an empty directory is replaced. */
static bool publish_directory(const char *draft, const char *path)
{
    return renameat2(AT_FDCWD, draft, AT_FDCWD, path, RENAME_NOREPLACE) == 0 ||
           ((errno == EINVAL || errno == ENOSYS) && rename(draft, path) == 0);
}

void folder_claim_recreate(const struct options *o, const struct stat *like)
{
    struct options draft = *o;
    char path[PATH_MAX];
    struct stat st;

    memcpy(path, o->db_dir, sizeof path);
    for (size_t len = strlen(path); len > 1 && path[len - 1] == '/'; len--) {
        path[len - 1] = '\0';
    }
    if (lstat(path, &st) == 0 ||
        snprintf(draft.db_dir, sizeof draft.db_dir, "%s.marmot-%" PRIu64, path,
                 clock_us()) >= (int)sizeof draft.db_dir ||
        !location_make_directory(draft.db_dir, like)) {
        return;
    }
    if (update_claim(&draft) == 0 && publish_directory(draft.db_dir, path)) {
        managed_mark_root(path, true);
        (void)folder_sync_of(path);
    } else {
        folder_claim_release(&draft);
        (void)rmdir(draft.db_dir);
    }
}

/* A socket that nobody listens on is the state of a stopped node. */
static int leave_socket(const char *database)
{
    char path[NAME_BYTES];
    int fd;

    sidecar_path(path, sizeof path, database, SIDECAR_SOCKET);
    fd = socket_listen(path, SOCK_STREAM, database);
    if (fd < 0) {
        return fd;
    }
    close(fd);
    return folder_sync_of(path);
}

/* A file that is no database is left alone: the flag is probably a mistake. */
static int claim_file(const char *given)
{
    char *database = path_resolve(given);
    int rv = 0;

    if (database == NULL) {
        return -ENOMEM;
    }
    if (!folder_walk_has_socket(database)) {
        rv = folder_walk_content(database) == FOLDER_CONTENT_OTHER
                 ? ERR_MISMATCH
                 : leave_socket(database);
    }
    free(database);
    return rv;
}

static bool check(const char *path, int rv)
{
    if (rv != 0) {
        log_warn("not_claimed",
                 "path=%s why=\"%s: programs can write there without "
                 "replication. Check the path and its permissions\"",
                 path,
                 rv == ERR_MISMATCH ? "not an SQLite database" : err_str(rv));
    }
    return rv == 0;
}

void folder_claim_database(const char *path)
{
    (void)check(path, leave_socket(path));
}

bool folder_claim_all(const struct options *o)
{
    bool ok = true;

    if (o->db_dir[0] != '\0') {
        ok = check(o->db_dir, folder_claim_directory(o));
    }
    if (o->db_dir[0] != '\0' && !o->subdirs_local) {
        (void)folder_walk_below(o, claim_if_directory, (void *)o);
    }
    for (unsigned i = 0; i < o->n_dbs; i++) {
        ok = check(o->dbs[i].path, claim_file(o->dbs[i].path)) && ok;
    }
    return ok;
}
