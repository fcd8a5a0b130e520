#include "hosting/systemd/user_path.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/out_of_memory.h"
#include "hosting/mirror/path.h"
#include "hosting/systemd/list.h"

/* Returns false if root meets an untrusted link. */
static bool resolve(const char *path, char out[PATH_MAX])
{
    int fd = path_open(path, false, out);

    if (fd >= 0) {
        close(fd);
    }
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
    char *existing;

    if (!resolve(r->path, r->result) ||
        strstr(kept_format("%s/", r->result), "/../") != NULL) {
        return false;
    }
    existing = kept_format("%s", r->result);
    while (access(existing, W_OK) != 0) {
        if (errno != ENOENT) {
            return false;
        }
        existing = dirname(existing);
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

/* In a sticky directory above the path, the user can replace only its own
 * files. */
static bool is_closed_up_to_root(char *path)
{
    for (bool is_last = true; strlen(path) > 1; is_last = false) {
        struct stat st;

        if (stat(path, &st) == 0 &&
            (st.st_uid == getuid() ||
             (access(path, W_OK) == 0 &&
              (is_last || (st.st_mode & S_ISVTX) == 0)))) {
            return false;
        }
        path = dirname(path);
    }
    return true;
}

static bool is_closed(void *path)
{
    char resolved[PATH_MAX];

    return resolve(path, resolved) && is_closed_up_to_root(resolved) &&
           is_closed_up_to_root(path);
}

bool user_path_may_change(const char *path, const struct account *user)
{
    return !system_call_as(user, is_closed, kept_format("%s", path));
}
