#include "hosting/role/host_check.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/disk.h"
#include "base/file_io.h"
#include "base/inode.h"
#include "base/interception.h"
#include "base/listing.h"
#include "base/path.h"
#include "base/program_file.h"
#include "base/sidecar.h"
#include "base/timestamp.h"
#include "shim/run/unfiltered.h"

#define SEARCH_US 1000000u
#define WRAPPERS_MAX 8
#define CHILDREN_BYTES 64

static int write_error(const char *path, const char *suffix, int flags)
{
    char name[PATH_MAX + 8];

    sidecar_path(name, sizeof name, path, suffix);
    return faccessat(AT_FDCWD, name, R_OK | W_OK, flags) == 0 || errno == ENOENT
               ? 0
               : errno;
}

static int database_error(const char *path, int flags)
{
    static const char *const suffixes[] = {"", SIDECAR_WAL, SIDECAR_SHM};
    char directory[PATH_MAX];
    struct statvfs fs;

    for (size_t i = 0; i < sizeof suffixes / sizeof *suffixes; i++) {
        int error = write_error(path, suffixes[i], flags);

        if (error != 0) {
            return error;
        }
    }
    return statvfs(path, &fs) == 0 ||
                   statvfs(path_directory(path, directory), &fs) == 0
               ? -disk_error(&fs)
               : errno;
}

static void read_children(pid_t pid, char text[CHILDREN_BYTES])
{
    char name[64];

    snprintf(name, sizeof name, "/proc/%d/task/%d/children", pid, pid);
    (void)file_read_text(name, text, CHILDREN_BYTES);
}

/* Returns 0 unless the process has exactly one child. */
static pid_t only_child(pid_t pid)
{
    char text[CHILDREN_BYTES], *end;
    long child;

    read_children(pid, text);
    child = strtol(text, &end, 10);
    return strtol(end, NULL, 10) == 0 ? (pid_t)child : 0;
}

/* The front's other children are sentinels, which have no child (run.h). */
static pid_t find_supervisor(pid_t front)
{
    char text[CHILDREN_BYTES], *at = text;
    pid_t child;

    read_children(front, text);
    do {
        child = (pid_t)strtol(at, &at, 10);
    } while (child != 0 && only_child(child) == 0);
    return child;
}

static bool has_open(pid_t pid, const char *path)
{
    char name[64], target[PATH_MAX];
    size_t len = strlen(path);

    snprintf(name, sizeof name, "/proc/%d/fd", pid);
    for_each_entry (e, name, NULL) {
        if (readlinkat(e.fd, e.name, target, sizeof target) == (ssize_t)len &&
            memcmp(target, path, len) == 0) {
            return true;
        }
    }
    return false;
}

/* Follows the wrappers below the two processes of `marmot run` (run.h). */
static void find_user(struct host_check *h, const char *path, pid_t instance)
{
    pid_t pid = find_supervisor(instance);

    for (int i = 0; i < WRAPPERS_MAX && (pid = only_child(pid)) != 0; i++) {
        if (!has_open(pid, path)) {
            continue;
        }
        if (caller_init(&h->user, pid)) {
            h->knows_user = h->user.user != 0 && h->user.root < 0;
            if (!h->knows_user) {
                caller_close(&h->user);
            }
        }
        return;
    }
}

int host_check_database(struct host_check *h, const char *path, pid_t instance)
{
    int error;

    if (instance != 0 && !h->knows_user && geteuid() == 0 &&
        clock_us() >= h->search_at_us &&
        (h->search_at_us != 0 || caller_setup())) {
        h->search_at_us = clock_us() + SEARCH_US;
        find_user(h, path, instance);
    }
    if (!h->knows_user || !caller_enter(&h->user)) {
        return database_error(path, 0);
    }
    error = database_error(path, AT_EACCESS);
    caller_leave(&h->user);
    return error;
}

void host_check_close(struct host_check *h)
{
    if (h->knows_user) {
        caller_close(&h->user);
    }
}

static bool is_same_file(const struct stat *a, const struct stat *b)
{
    return inode_equal(a, b) && timestamp_equal(&a->st_ctim, &b->st_ctim);
}

bool host_check_program(struct host_program *h, const char *program)
{
    char path[PATH_MAX];
    const char *why;
    struct stat st;

    if (!program_file_find(program, path) || stat(path, &st) != 0) {
        h->file = (struct stat){0};
        snprintf(h->problem, sizeof h->problem,
                 "the program is missing or not executable");
    } else if (!is_same_file(&st, &h->file)) {
        h->file = st;
        h->problem[0] = '\0';
        why = unfiltered_is_required() ? unfiltered_obstacle(path) : NULL;
        if (why != NULL) {
            snprintf(h->problem, sizeof h->problem, "the program %s. %s", why,
                     interception_remedy());
        }
    }
    return h->problem[0] == '\0';
}
