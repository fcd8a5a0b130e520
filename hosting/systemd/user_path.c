#include "hosting/systemd/user_path.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/out_of_memory.h"
#include "base/path.h"
#include "hosting/mirror/path.h"
#include "hosting/systemd/strings.h"

#define LINKS_MAX 40

/* Returns false if root meets an untrusted link. */
static bool resolve(const char *path, char out[PATH_MAX])
{
    int fd = path_open(path, false, out);

    close_if_open(fd);
    return fd != -EPERM;
}

struct resolution {
    const char *path;
    char *result; /* The parent process shares these PATH_MAX bytes. */
};

/* A ".." remains only after a missing directory, which root might create. */
static bool resolve_writable(void *arg)
{
    const struct resolution *r = arg;
    const char *existing = r->result;

    if (!resolve(r->path, r->result) ||
        strstr(kept_format("%s/", r->result), "/../") != NULL) {
        return false;
    }
    while (access(existing, W_OK) != 0) {
        if (errno != ENOENT) {
            return false;
        }
        existing = kept_directory(existing);
    }
    return true;
}

char *user_path_resolve(const char *path, const struct account *user)
{
    char *shared = mmap(NULL, PATH_MAX, PROT_READ | PROT_WRITE,
                        MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    char *result = NULL;

    if (shared == MAP_FAILED) {
        out_of_memory(PATH_MAX);
    }
    if (resolve(path, shared) ||
        system_call_as(
            user, resolve_writable,
            &(struct resolution){kept_format("%s", shared), shared})) {
        result = kept_format("%s", shared);
    } else {
        system_fail(
            "%s leads through a symbolic link that a user other than root can "
            "replace, so root does not follow it. Check the link, and give the "
            "path of its target instead",
            path);
    }
    munmap(shared, PATH_MAX);
    return result;
}

char *user_path_read(const char *path, const struct account *user)
{
    char resolved[PATH_MAX];

    return kept(resolve(path, resolved)
                    ? system_read_descriptor(path_open_file(
                          resolved, O_RDONLY | O_NONBLOCK | O_CLOEXEC, 0))
                    : system_ask(user, WORDS("cat", "--", path)));
}

/* ---- what the user controls ---------------------------------------------- */

static bool is_read_only(void *path)
{
    return access(path, W_OK) != 0;
}

/* The owner and the mode count even if the user cannot reach the path, because
 * a container may mount it. The group's bits also show whether an ACL gives
 * write access. */
static bool may_write(const char *path, const struct stat *st,
                      const struct account *user)
{
    return st->st_uid == user->uid || (st->st_mode & S_IWOTH) != 0 ||
           ((st->st_mode & S_IWGRP) != 0 &&
            (st->st_gid == user->gid ||
             !system_call_as(user, is_read_only, (void *)path)));
}

/* `entry` is NULL for a name that does not exist. In another user's sticky
 * directory, the user can replace only its own files. */
static bool controls_name(const char *directory, const struct stat *entry,
                          const struct account *user)
{
    struct stat st;

    return stat(directory, &st) != 0 ||
           (S_ISDIR(st.st_mode) && may_write(directory, &st, user) &&
            ((st.st_mode & S_ISVTX) == 0 || st.st_uid == user->uid ||
             entry == NULL || entry->st_uid == user->uid));
}

/* Resolves the path as the kernel does, and examines each name on the way. */
bool user_path_may_replace(const char *path, const struct account *user)
{
    char *rest = kept_format("%s", path);
    const char *directory = "";
    unsigned links = 0;

    for (const char *name; (name = strsep(&rest, "/")) != NULL;) {
        const char *next = kept_format("%s/%s", directory, name);
        char target[PATH_MAX];
        struct stat st;
        bool exists = lstat(next, &st) == 0;

        if (!exists && errno != ENOENT && errno != ENOTDIR) {
            return true;
        }
        if (name[0] != '\0' &&
            controls_name(directory[0] != '\0' ? directory : "/",
                          exists ? &st : NULL, user)) {
            return true;
        }
        if (!exists) {
            return false;
        }
        if (!S_ISLNK(st.st_mode)) {
            directory = next;
        } else if (++links > LINKS_MAX || !path_read_link(next, target)) {
            return true;
        } else {
            directory = target[0] == '/' ? "" : directory;
            rest = kept_format("%s/%s", target, rest != NULL ? rest : "");
        }
    }
    return false;
}

/* Everyone may write /dev/null, but that changes nothing. */
bool user_path_may_change(const char *path, const struct account *user)
{
    struct stat st;

    return user_path_may_replace(path, user) ||
           (stat(path, &st) == 0 && !S_ISCHR(st.st_mode) &&
            may_write(path, &st, user));
}
