#include "cli/plain_programs.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/inode.h"
#include "base/json_fields.h"
#include "base/listing.h"
#include "base/process_facts.h"
#include "cli/internal.h"

/* The kernel walks its list of locks again for each page of /proc/locks, so the
 * time to read that file grows with the square of its length. */
#define LOCK_LINES_MAX 4096

static bool is_local(const char *pane)
{
    const char *scheme_end = strstr(pane, "://");
    const char *host = scheme_end != NULL ? scheme_end + 3 : pane;

    return strncmp(host, "localhost:", 10) == 0 ||
           strncmp(host, "127.", 4) == 0 || strncmp(host, "[::1]", 5) == 0;
}

static void add_all_processes(json_t *pids)
{
    for_each_entry (e, "/proc", NULL) {
        if (isdigit((unsigned char)e.name[0])) {
            json_object_set_new(pids, e.name, json_true());
        }
    }
}

/* Returns an object whose keys are the processes that may hold a lock as SQLite
 * does. A line of /proc/locks is "1: POSIX ADVISORY READ PID ...". */
static json_t *lock_holders(void)
{
    json_t *holders = json_object();
    unsigned count = 0;
    char pid[16];

    for_each_line (l, "/proc/locks") {
        if (++count > LOCK_LINES_MAX) {
            add_all_processes(holders);
            break;
        }
        if (sscanf(l.text, "%*s POSIX %*s %*s %15[0-9]", pid) == 1) {
            json_object_set_new(holders, pid, json_true());
        }
    }
    return holders;
}

/* A program that only copies the file has no lock on it. */
static bool has_lock(const char *pid, const char *descriptor)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "/proc/%s/fdinfo/%s", pid, descriptor);
    return file_has_line_with(path, " POSIX ");
}

/* The node may have listed the process already, without knowing its method. */
static void add_program(json_t *database, pid_t pid)
{
    json_t *programs = json_object_get(database, "programs"), *program;
    struct process_facts facts;
    size_t i;

    if (!process_facts_lacks_marmot(pid) || !process_facts_get(pid, &facts)) {
        return;
    }
    json_array_foreach(programs, i, program)
    {
        if (show_number(program, "pid") == (uint64_t)pid) {
            json_object_set_new(program, "method", json_string("none"));
            return;
        }
    }
    json_array_append_new(
        programs, json_pack("{s:s, s:i, s:s}", "name", facts.name, "pid",
                            (int)pid, "method", "none"));
}

/* A process with other mounts may have another file at the same path. */
static bool is_same_file(int directory, const char *link, const char *path)
{
    struct stat opened;

    return fstatat(directory, link, &opened, 0) == 0 &&
           inode_is_at(&opened, path);
}

static void examine(const char *pid, const json_t *by_path)
{
    char descriptors[64], path[PATH_MAX];

    snprintf(descriptors, sizeof descriptors, "/proc/%s/fd", pid);
    for_each_entry (e, descriptors, NULL) {
        ssize_t len = readlinkat(e.fd, e.name, path, sizeof path - 1);
        json_t *database;

        path[len > 0 ? len : 0] = '\0';
        database = json_object_get(by_path, path);
        if (database != NULL && is_same_file(e.fd, e.name, path) &&
            has_lock(pid, e.name)) {
            add_program(database, (pid_t)strtol(pid, NULL, 10));
        }
    }
}

void plain_programs_add(const struct call *c, json_t *status)
{
    json_t *by_path = json_object(), *holders = NULL, *value;
    const char *pid;
    size_t i;

    json_array_foreach(json_object_get(status, "databases"), i, value)
    {
        json_object_set(by_path, field_string(value, "path"), value);
    }
    if (is_local(c->pane) && json_object_size(by_path) > 0) {
        holders = lock_holders();
    }
    json_object_foreach(holders, pid, value)
    {
        examine(pid, by_path);
    }
    json_decref(holders);
    json_decref(by_path);
}
