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

#define CACHED 256u
#define CACHE_MS 1000u
#define ANCESTORS_MAX 64
/* Reading more mappings than this would hold up the loop. */
#define MAPPINGS_MAX 4096u
/* The start time is this many fields after the parent in /proc/PID/stat. */
#define START_FIELD 18

static struct cached {
    pid_t pid;
    uint64_t until_ms;
    bool exists;
    struct process_facts facts;
    bool examined; /* The next field is valid. */
    bool lacks_marmot;
} cache[CACHED];

bool process_facts_read(int statistics, struct process_facts *out)
{
    char text[1024] = "", *name, *at;
    struct stat st;

    if (statistics < 0 || fstat(statistics, &st) != 0 ||
        pread(statistics, text, sizeof text - 1, 0) <= 0) {
        return false;
    }
    name = strchr(text, '(');
    at = strrchr(text, ')'); /* A name can contain any character. */
    if (name == NULL || at == NULL || at < name || strlen(at) < 4 ||
        at[2] == 'Z') {
        return false;
    }
    snprintf(out->name, sizeof out->name, "%.*s", (int)(at - name - 1),
             name + 1);
    escape_text(out->name, sizeof out->name);
    out->user = st.st_uid;
    out->parent = (pid_t)strtol(at + 3, &at, 10);
    for (int i = 1; i < START_FIELD; i++) {
        (void)strtoll(at, &at, 10);
    }
    out->started_us =
        strtoull(at, NULL, 10) * (1000000u / (uint64_t)sysconf(_SC_CLK_TCK));
    return true;
}

/* The result is valid until the next call. */
static struct cached *look_up(pid_t pid)
{
    struct cached *c = &cache[(unsigned)pid % CACHED];
    char path[32];
    int fd;

    if (c->pid == pid && clock_ms() < c->until_ms) {
        return c;
    }
    *c = (struct cached){.pid = pid, .until_ms = clock_ms() + CACHE_MS};
    snprintf(path, sizeof path, "/proc/%d/stat", pid);
    fd = open(path, O_RDONLY | O_CLOEXEC);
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
        found = strstr(line, "/libmarmot") != NULL;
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
