/* Running processes and their open files. The processes of a service are its
 * main process and the descendants of that, in whichever cgroup they are.
 * Results last until the command exits. */
#ifndef CLI_HOSTING_UNITS_PROCESSES_H
#define CLI_HOSTING_UNITS_PROCESSES_H

#include "hosting/systemd/unit.h"

/* Returns the numbers of their users. */
struct strings processes_users(const struct unit *service);

/* Returns the name of a scope for which one has left the service, or NULL. */
const char *processes_find_scope(const struct unit *service);

/* Returns true if one maps a file whose path contains `text`. */
bool processes_map(const struct unit *service, const char *text);

/* Returns the processes whose cgroup contains `text`. */
struct strings processes_in_cgroup(const char *text);

/* Returns true if the process uses SQLite, and cannot write with it. */
bool processes_has_sqlite_without_marmot(pid_t pid);

struct open_file {
    const char *path;      /* The process sees the file here. */
    const char *reachable; /* This leads to that path from any namespace. */
    const char *link;      /* This is the descriptor's entry in /proc. */
    bool is_writable;
    const struct open_file *next;
};

const struct open_file *processes_open_files(const struct strings *pids);

/* Reads the first bytes of a regular file, and returns their number. A user may
 * control the path. */
size_t processes_read_start(const char *path, void *out, size_t size);

/* Returns true if `path` has SQLite's header. A user may control the path. */
bool processes_is_database(const char *path);

#endif
