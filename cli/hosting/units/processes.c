#include "cli/hosting/units/processes.h"

#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/drivers.h"
#include "base/file_io.h"
#include "base/listing.h"
#include "base/path.h"
#include "base/process_facts.h"
#include "base/process_tree.h"
#include "base/text.h"
#include "vfs/shared/db_header.h"

/* A process that has exited has empty files. */
static const char *read_file(const char *pid, const char *name)
{
    const char *text =
        kept(system_read_text(kept_format("/proc/%s/%s", pid, name)));

    return text != NULL ? text : "";
}

/* Returns the first value of a line of /proc/PID/status, or "". */
static const char *status_value(const char *pid, const char *key)
{
    const char *at =
        strstr(read_file(pid, "status"), kept_format("\n%s:\t", key));

    at = at != NULL ? strchr(at, '\t') + 1 : "";
    return kept_format("%.*s", (int)strcspn(at, "\t\n"), at);
}

static struct strings list_processes(const struct unit *service)
{
    pid_t main_pid = atoi(service->pid);
    struct strings pids = {0};

    if (main_pid == 0) {
        return pids;
    }
    strings_add(&pids, service->pid);
    for_each_descendant (p, main_pid, NULL) {
        strings_add(&pids, kept_format("%d", p.pid));
    }
    return pids;
}

bool processes_map(const struct unit *service, const char *text)
{
    struct strings pids = list_processes(service);

    for (unsigned i = 0; i < pids.count; i++) {
        if (driver_process_maps(atoi(pids.items[i]), text)) {
            return true;
        }
    }
    return false;
}

struct strings processes_users(const struct unit *service)
{
    struct strings pids = list_processes(service), users = {0};

    for (unsigned i = 0; i < pids.count; i++) {
        const char *user = status_value(pids.items[i], "Uid");

        if (user[0] != '\0') {
            strings_add(&users, user);
        }
    }
    return users;
}

/* systemd uses the unified hierarchy, or else one with its own name. */
static const char *cgroup_of(const char *pid)
{
    const char *text = kept_format("\n%s", read_file(pid, "cgroup"));
    const char *line = strstr(text, "\n0::/");

    line = line != NULL ? line : strstr(text, ":name=systemd:/");
    line = line != NULL ? strchr(line, '/') : "";
    return kept_format("%.*s", (int)strcspn(line, "\n"), line);
}

/* A new process is in init.scope until systemd has moved it to the service. */
const char *processes_find_scope(const struct unit *service)
{
    struct strings pids = list_processes(service);

    for (unsigned i = 0; i < pids.count; i++) {
        const char *cgroup = cgroup_of(pids.items[i]);

        if (unit_is(cgroup, ".scope") &&
            strcmp(path_name(cgroup), "init.scope") != 0 &&
            strstr(cgroup, kept_format("/%s/", service->id)) == NULL) {
            return path_name(cgroup);
        }
    }
    return NULL;
}

struct strings processes_in_cgroup(const char *text)
{
    struct strings pids = {0};

    for_each_descendant (p, 0, NULL) {
        const char *pid = kept_format("%d", p.pid);

        if (strstr(read_file(pid, "cgroup"), text) != NULL) {
            strings_add(&pids, pid);
        }
    }
    return pids;
}

/* ---- open files ---------------------------------------------------------- */

/* The mode of a descriptor's link shows whether it is open for writing. */
const struct open_file *processes_open_files(const struct strings *pids)
{
    const struct open_file *first = NULL, **next = &first;

    for (unsigned k = 0; k < pids->count; k++) {
        const char *descriptors = kept_format("/proc/%s/fd", pids->items[k]);

        for_each_entry (e, descriptors, NULL) {
            const char *link = kept_format("%s/%s", descriptors, e.name);
            char path[PATH_MAX];
            struct open_file *f;
            struct stat st;

            if (!path_read_link(link, path) || path[0] != '/' ||
                text_fault(path) != NULL || lstat(link, &st) != 0) {
                continue;
            }
            *next = f = kept_alloc(sizeof *f);
            f->path = kept_format("%s", path);
            f->reachable = kept_format("/proc/%s/root%s", pids->items[k], path);
            f->link = link;
            f->is_writable = (st.st_mode & S_IWUSR) != 0;
            next = &f->next;
        }
    }
    return first;
}

/* The user can replace the file at any time, so it is pinned and examined
 * before root opens it. */
size_t processes_read_start(const char *path, void *out, size_t size)
{
    int pin = open(path, O_PATH | O_CLOEXEC);
    ssize_t len = 0;
    struct stat st;

    if (pin >= 0 && fstat(pin, &st) == 0 && S_ISREG(st.st_mode) &&
        st.st_nlink > 0 && st.st_size >= DB_HEADER_BYTES) {
        len = file_read_start(path_of_fd(pin).text, O_NONBLOCK, out, size);
    }
    close_if_open(pin);
    return len > 0 ? (size_t)len : 0;
}

bool processes_is_database(const char *path)
{
    uint8_t header[DB_HEADER_BYTES] = {0};

    (void)processes_read_start(path, header, sizeof header);
    return db_header_has_magic(header);
}

/* Without its filter, marmot run does not replace the library. */
bool processes_has_sqlite_without_marmot(pid_t pid)
{
    const char *status =
        kept(system_read_text(kept_format("/proc/%d/status", (int)pid)));

    return (process_facts_lacks_marmot(pid) ||
            (status != NULL && strstr(status, "\nSeccomp:\t0") != NULL &&
             !driver_process_maps(pid, "/libmarmot") &&
             !driver_process_maps(pid, "/bin/marmot"))) &&
           driver_process_maps(pid, "sqlite");
}
