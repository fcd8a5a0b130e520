#include "import/acting.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/path.h"
#include "base/sidecar.h"
#include "hosting/mirror/path.h"
#include "vfs/shared/marker.h"
#include "vfs/shared/slot_word.h"

#define GROUPS_MAX 1024
#define NO_GROUP 65534
#define CAPABILITY_VERSION 0x20080522
#define CAPABILITY_READ_SEARCH (1u << 2)

struct identity {
    uid_t uid;
    gid_t gid, groups[GROUPS_MAX];
    int group_count;
    bool has_account;
    bool searches; /* It may pass through directories that root has closed. */
};

/* Only one thread of a process acts as a user. */
static struct identity root, acted;
static _Thread_local bool active;
static _Thread_local unsigned suspensions;

/* ---- changing the identity ----------------------------------------------- */

/* Without the capability, the caller later reports "Permission denied". */
static void allow_search(void)
{
    uint32_t header[2] = {CAPABILITY_VERSION, 0};
    struct {
        uint32_t effective, permitted, inheritable;
    } sets[2] = {{0}};

    if (syscall(SYS_capget, header, sets) == 0) {
        sets[0].effective = CAPABILITY_READ_SEARCH;
        (void)syscall(SYS_capset, header, sets);
    }
}

/* The functions of libc would change all threads. */
static bool become(const struct identity *id)
{
    bool done = syscall(SYS_setresuid, -1, 0, -1) == 0 &&
                syscall(SYS_setgroups, id->group_count, id->groups) == 0 &&
                syscall(SYS_setresgid, -1, id->gid, -1) == 0 &&
                syscall(SYS_setresuid, -1, id->uid, -1) == 0;

    if (done && id->searches) {
        allow_search();
    }
    return done;
}

/* acting_begin() has shown that the calls are permitted. */
static void must_become(const struct identity *id)
{
    int error = errno;

    if (!become(id)) {
        perror("marmot: cannot change the user");
        _exit(1);
    }
    errno = error;
}

/* SQLite tests its directory with access(), which answers for root. */
static void unset_if_unwritable(const char *variable)
{
    const char *directory = getenv(variable);

    if (directory != NULL &&
        faccessat(AT_FDCWD, directory, W_OK | X_OK, AT_EACCESS) != 0) {
        unsetenv(variable);
    }
}

bool acting_begin(uid_t user)
{
    const struct passwd *account;
    int count = GROUPS_MAX;

    if (user == 0 || geteuid() != 0) {
        return true;
    }
    root.gid = getegid();
    root.group_count = getgroups(GROUPS_MAX, root.groups);
    acted = (struct identity){.uid = user, .gid = NO_GROUP};
    account = getpwuid(user);
    if (account != NULL) {
        acted.has_account = true;
        acted.gid = account->pw_gid;
        if (getgrouplist(account->pw_name, acted.gid, acted.groups, &count) >=
            0) {
            acted.group_count = count;
        }
    }
    if (root.group_count < 0 || !become(&acted)) {
        fprintf(stderr,
                "marmot: cannot act as user %u, who controls these files: %s. "
                "Run the command as that user\n",
                user, strerror(errno));
        (void)become(&root);
        return false;
    }
    active = true;
    unset_if_unwritable("SQLITE_TMPDIR");
    unset_if_unwritable("TMPDIR");
    return true;
}

bool acting_is_active(void)
{
    return active;
}

void acting_suspend(void)
{
    if (active && suspensions++ == 0) {
        must_become(&root);
    }
}

void acting_resume(void)
{
    if (active && --suspensions == 0) {
        must_become(&acted);
    }
}

bool acting_make_permanent(void)
{
    return !active || (setresgid(acted.gid, acted.gid, acted.gid) == 0 &&
                       setresuid(acted.uid, acted.uid, acted.uid) == 0);
}

void acting_end(void)
{
    if (active) {
        must_become(&root);
        active = false;
    }
}

/* ---- the way to a file --------------------------------------------------- */

struct way {
    char path[PATH_MAX];
    size_t len; /* `st` describes this much of `path`. */
    struct stat st;
};

/* As lstat(2), by the rule of path.h. */
static bool examine(const char *path, struct stat *st)
{
    int fd = path_open_file(path, O_PATH | O_CLOEXEC, 0);
    bool found = fd >= 0 && fstat(fd, st) == 0;

    close_if_open(fd);
    return found;
}

static void way_begin(struct way *w, const char *path)
{
    int fd = path_open(path, false, w->path);

    close_if_open(fd);
    w->len = 0;
}

static bool way_next(struct way *w)
{
    char part[PATH_MAX];

    if (w->path[w->len] == '\0') {
        return false;
    }
    w->len += 1 + strcspn(w->path + w->len + 1, "/");
    snprintf(part, sizeof part, "%.*s", (int)w->len, w->path);
    return examine(part, &w->st);
}

uid_t acting_find_owner(const char *path, bool counts_file)
{
    uid_t owner = 0;
    struct way w;

    for (way_begin(&w, path); way_next(&w);) {
        if (w.st.st_uid != 0 &&
            (counts_file || S_ISDIR(w.st.st_mode) || S_ISLNK(w.st.st_mode))) {
            owner = w.st.st_uid;
        }
    }
    return owner;
}

bool acting_is_closed(const char *path)
{
    struct way w;

    way_begin(&w, path);
    while (way_next(&w) && S_ISDIR(w.st.st_mode) && w.st.st_uid == 0) {
        mode_t others = w.st.st_gid == 0 ? S_IXOTH : S_IXOTH | S_IXGRP;

        if ((w.st.st_mode & others) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- groups -------------------------------------------------------------- */

/* Adds the file's group if it has the permission `bit`, and others lack it.
 * Root's group is often only left over from a chown, so an owner never gets it.
 */
static void add_group_for(const struct stat *st, mode_t bit)
{
    bool adds = (st->st_mode & (bit | bit << 3)) == bit << 3 &&
                (st->st_gid != 0 || st->st_uid != acted.uid);

    for (int i = 0; adds && i < acted.group_count; i++) {
        adds = acted.groups[i] != st->st_gid;
    }
    if (adds && acted.group_count < GROUPS_MAX) {
        acted.groups[acted.group_count++] = st->st_gid;
    }
}

/* Adds the groups to reach and to write the last directory of `path`. */
static void add_directory_groups(const char *path)
{
    struct stat last = {0};
    struct way w;

    for (way_begin(&w, path); way_next(&w) && S_ISDIR(w.st.st_mode);) {
        last = w.st;
        if (last.st_uid != acted.uid) {
            add_group_for(&last, S_IXOTH);
        } else if (!acted.has_account && last.st_gid != 0) {
            acted.gid = last.st_gid;
        }
    }
    add_group_for(&last, S_IWOTH);
}

/* A copy below /root, or a container's volume, is closed to its own user. */
void acting_reach_configured(const char *path)
{
    struct stat st;

    if (!active || path[0] == '\0') {
        return;
    }
    acting_suspend();
    acted.searches |= acting_is_closed(path);
    add_directory_groups(path);
    if (examine(path, &st)) {
        add_group_for(&st, S_IWOTH);
    }
    acting_resume();
}

/* A node gives a socket its database's group, if it is a member. */
static bool reach_marker(const char *marker)
{
    char real[PATH_MAX], target[PATH_MAX];
    struct stat st;

    if (realpath(marker, real) == NULL || !examine(real, &st) ||
        st.st_uid != acted.uid || !marker_is_valid(real, &st)) {
        return false;
    }
    add_directory_groups(real);
    if (examine(marker_socket(real, target), &st) && S_ISSOCK(st.st_mode) &&
        st.st_uid == acted.uid) {
        st.st_mode &= ~(mode_t)S_IRWXO; /* Readers may write the socket too. */
        add_group_for(&st, S_IWOTH);
    }
    return true;
}

void acting_reach_reported(const char *path)
{
    char marker[PATH_MAX + 32], directory[PATH_MAX];

    if (!active || path[0] == '\0') {
        return;
    }
    acting_suspend();
    if (!reach_marker(
            sidecar_path(marker, sizeof marker, path, SIDECAR_SOCKET))) {
        snprintf(marker, sizeof marker, "%s/" FOLDER_SOCKET,
                 path_directory(path, directory));
        (void)reach_marker(marker);
    }
    acting_resume();
}
