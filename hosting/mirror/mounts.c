#include "hosting/mirror/mounts.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/path.h"

/* One line of mountinfo; see proc(5). The texts point into `line`. */
struct mount_line {
    char *line;
    size_t size;
    const char *id, *device, *point;
};

/* The kernel writes a space as \040. */
static char *unescape(char *text)
{
    char *out = text;

    for (const char *at = text; *at != '\0'; at++) {
        if (*at == '\\' && strspn(at + 1, "01234567") >= 3) {
            *out++ = (char)((at[1] & 7) << 6 | (at[2] & 7) << 3 | (at[3] & 7));
            at += 3;
        } else {
            *out++ = *at;
        }
    }
    *out = '\0';
    return text;
}

static bool next_line(FILE *table, struct mount_line *l)
{
    while (getline(&l->line, &l->size, table) > 0) {
        char *rest = l->line, *fields[5];

        for (int i = 0; i < 5; i++) {
            fields[i] = strsep(&rest, " ");
        }
        if (fields[4] != NULL) {
            l->id = fields[0];
            l->device = fields[2];
            l->point = unescape(fields[4]);
            return true;
        }
    }
    return false;
}

static void add(struct mounts *m, const struct mount_line *l)
{
    uint64_t hash =
        XXH64(l->device, strlen(l->device), strtoul(l->id, NULL, 10));

    m->hash ^= (int64_t)(hash << 1);
    m->count++;
}

static int read_table(struct mounts *m, const struct directory_rules *rules)
{
    size_t len = strlen(m->path), nearest = 0;
    struct mount_line l = {0};
    char device[32] = "";
    bool complete;

    m->hash = 1;
    m->count = 0;
    for (rewind(m->table); next_line(m->table, &l);) {
        if (!path_is_within(m->path, l.point)) {
            continue;
        }
        add(m, &l);
        if (strlen(l.point) >= nearest) {
            nearest = strlen(l.point);
            snprintf(device, sizeof device, "%s", l.device);
        }
    }
    complete = feof(m->table);
    for (rewind(m->table); next_line(m->table, &l);) {
        if (path_is_within(l.point, m->path) && l.point[len] != '\0' &&
            strcmp(l.device, device) == 0 &&
            !directory_rules_exclude(rules, l.point + len + 1)) {
            add(m, &l);
        }
    }
    free(l.line);
    return complete && feof(m->table) ? 0 : -EIO;
}

/* Reports each change of the table once. */
static bool has_changed(FILE *table)
{
    struct pollfd p = {.fd = fileno(table), .events = POLLPRI};

    return poll(&p, 1, 0) != 0;
}

int mounts_update(struct mounts *m, const char *path,
                  const struct directory_rules *rules)
{
    int rv = 0;

    if (strcmp(path, m->path) != 0) {
        snprintf(m->path, sizeof m->path, "%s", path);
        m->count_max = 0;
    } else if (m->table != NULL && !has_changed(m->table)) {
        return 0;
    }
    if (m->table == NULL) {
        m->table = fopen("/proc/self/mountinfo", "re");
        rv = m->table == NULL ? -errno : 0;
    }
    rv = rv != 0 ? rv : read_table(m, rules);
    if (rv != 0) {
        mounts_close(m);
    } else if (m->count > m->count_max) {
        m->count_max = m->count;
    }
    return rv;
}

void mounts_close(struct mounts *m)
{
    if (m->table != NULL) {
        fclose(m->table);
    }
    m->table = NULL;
}
