#include "base/process_facts.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/file_io.h"

#define CACHED 256u
#define CACHE_MS 1000u
#define ANCESTORS_MAX 64
/* Reading more mappings than this would hold up the loop. */
#define MAPPINGS_MAX 4096u

/* The numbers that proc_pid_stat(5) gives to the fields. */
enum {
    FIELD_PARENT = 4,
    FIELD_FLAGS = 9,
    FIELD_USER_TIME = 14,
    FIELD_SYSTEM_TIME = 15,
    FIELD_START = 22
};

static struct cached {
    pid_t pid;
    uint64_t until_ms;
    bool exists;
    struct process_facts facts;
    bool examined; /* The next field is valid. */
    bool lacks_marmot;
} cache[CACHED];

static int open_statistics(pid_t pid)
{
    char path[32];

    snprintf(path, sizeof path, "/proc/%d/stat", pid);
    return open(path, O_RDONLY | O_CLOEXEC);
}

/* The text is "PID (NAME) STATE PARENT ...". */
bool process_stat_read(int statistics, struct process_stat *out)
{
    uint64_t tick_us = 1000000u / (uint64_t)sysconf(_SC_CLK_TCK);
    uint64_t fields[FIELD_START + 1] = {0};
    char text[1024] = "", *name, *name_end, *at;

    if (statistics < 0 || pread(statistics, text, sizeof text - 1, 0) <= 0) {
        return false;
    }
    name = strchr(text, '(');
    name_end = strrchr(text, ')'); /* A name can contain any character. */
    if (name == NULL || name_end == NULL || name_end < name ||
        strlen(name_end) < strlen(") S ")) {
        return false;
    }
    at = name_end + strlen(") S");
    for (int i = FIELD_PARENT; i <= FIELD_START; i++) {
        const char *number = at;

        fields[i] = strtoull(number, &at, 10);
        if (at == number) {
            return false;
        }
    }
    *out = (struct process_stat){
        .state = name_end[strlen(") ")],
        .parent = (pid_t)fields[FIELD_PARENT],
        .flags = (unsigned)fields[FIELD_FLAGS],
        .cpu_us =
            (fields[FIELD_USER_TIME] + fields[FIELD_SYSTEM_TIME]) * tick_us,
        .started_us = fields[FIELD_START] * tick_us};
    snprintf(out->name, sizeof out->name, "%.*s", (int)(name_end - name - 1),
             name + 1);
    return true;
}

bool process_stat_get(pid_t pid, struct process_stat *out)
{
    int fd = open_statistics(pid);
    bool found = process_stat_read(fd, out);

    close_if_open(fd);
    return found;
}

bool process_facts_read(int statistics, struct process_facts *out)
{
    struct process_stat p;
    struct stat st;

    if (!process_stat_read(statistics, &p) || p.state == 'Z' ||
        fstat(statistics, &st) != 0) {
        return false;
    }
    *out = (struct process_facts){
        .user = st.st_uid, .parent = p.parent, .started_us = p.started_us};
    memcpy(out->name, p.name, sizeof out->name);
    escape_text(out->name, sizeof out->name);
    return true;
}

/* The result is valid until the next call. */
static struct cached *look_up(pid_t pid)
{
    struct cached *c = &cache[(unsigned)pid % CACHED];
    int fd;

    if (c->pid == pid && clock_ms() < c->until_ms) {
        return c;
    }
    *c = (struct cached){.pid = pid, .until_ms = clock_ms() + CACHE_MS};
    fd = open_statistics(pid);
    if (fd >= 0) {
        c->exists = process_facts_read(fd, &c->facts);
        close(fd);
    }
    return c;
}

bool process_facts_get(pid_t pid, struct process_facts *out)
{
    const struct cached *c = look_up(pid);

    if (c->exists) {
        *out = c->facts;
    }
    return c->exists;
}

/* An emulator maps code only for reading, so writable data counts too. */
bool process_facts_has_loaded(const char *line, const char *name)
{
    return (strstr(line, " r-xp ") != NULL || strstr(line, " rw-p ") != NULL) &&
           strstr(line, name) != NULL;
}

static bool lacks_library(pid_t pid)
{
    char line[PATH_MAX + 128];
    unsigned count = 0;
    bool found = false, complete;
    FILE *maps;

    snprintf(line, sizeof line, "/proc/%d/maps", pid);
    maps = fopen(line, "re");
    if (maps == NULL) {
        return false;
    }
    while (!found && count < MAPPINGS_MAX &&
           fgets(line, sizeof line, maps) != NULL) {
        found = process_facts_has_loaded(line, "/libmarmot");
        count++;
    }
    complete = feof(maps) && count > 0;
    fclose(maps);
    return complete && !found;
}

/* The supervisor of `marmot run` is an ancestor of all its programs. */
static bool lacks_supervisor(pid_t pid)
{
    struct process_facts facts;

    for (int i = 0; i < ANCESTORS_MAX && pid > 0; i++) {
        if (!process_facts_get(pid, &facts) ||
            strcmp(facts.name, "marmot") == 0 ||
            strcmp(facts.name, "marmot-run") == 0) {
            return false;
        }
        pid = facts.parent;
    }
    return pid == 0;
}

bool process_facts_lacks_marmot(pid_t pid)
{
    struct cached *c = look_up(pid);

    if (!c->examined) {
        bool lacks = lacks_library(pid) && lacks_supervisor(pid);

        c = look_up(pid);
        c->examined = true;
        c->lacks_marmot = lacks;
    }
    return c->lacks_marmot;
}
