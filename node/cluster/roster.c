#include "node/cluster/roster.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "base/new_file.h"
#include "base/probe.h"
#include "base/state_file.h"

#define PATH_BYTES (PATH_MAX + 32)

static void path_of(const char *raft_path, const char *file, char *out)
{
    snprintf(out, PATH_BYTES, "%s/%s", raft_path, file);
}

/* ---- reading ------------------------------------------------------------- */

static bool read_node(const char *line, struct roster *r)
{
    struct member_info *m = &r->members[r->n];
    char role[16], mark[16] = "", store[UUID_TEXT_BYTES];

    if (r->n == NODES_MAX ||
        sscanf(line, "node %" SCNu64 " %15s %36s %255s %15s", &m->id, role,
               store, m->address, mark) < 4 ||
        !uuid_parse(store, &m->store) || !member_valid(m)) {
        return false;
    }
    m->replica = strcmp(role, "replica") == 0;
    r->withheld |= (uint64_t)(strcmp(mark, "withheld") == 0) << r->n;
    r->n++;
    return m->replica || strcmp(role, "voter") == 0;
}

static bool read_line(void *arg, const char *line)
{
    struct roster *r = arg;
    char text[UUID_TEXT_BYTES];

    if (strncmp(line, "node ", 5) == 0) {
        return read_node(line, r);
    }
    if (sscanf(line, "cluster %36s", text) == 1) {
        return uuid_parse(text, &r->cluster);
    }
    if (sscanf(line, "store %36s", text) == 1) {
        return uuid_parse(text, &r->store);
    }
    if (strcmp(line, "joining") == 0) {
        return r->joining = true;
    }
    return sscanf(line, "shards %" SCNu32, &r->shards) == 1 &&
           r->shards <= SHARDS_MAX;
}

/* `cure`: what to do when it is damaged. */
static int read_file(const char *raft_path, const char *file, const char *cure,
                     struct roster *r, char *why, size_t size)
{
    char path[PATH_BYTES];
    int rv;

    memset(r, 0, sizeof *r);
    path_of(raft_path, file, path);
    rv = state_file_read(path, read_line, r);
    if (rv == 0 && (uuid_is_none(&r->store) || (r->n > 0 && r->shards == 0))) {
        rv = ERR_CORRUPT;
    }
    return state_file_explain(rv, path, cure, why, size);
}

int roster_read(const char *raft_path, struct roster *r, char *why, size_t size)
{
    return read_file(raft_path, "members",
                     "correct or remove it, and name the other nodes with "
                     "-bootstrap",
                     r, why, size);
}

int roster_read_promise(const char *raft_path, struct roster *r, char *why,
                        size_t size)
{
    return read_file(raft_path, "founding", "start with an empty -raft-path", r,
                     why, size);
}

int roster_check_no_store(const char *raft_path, char *why, size_t size)
{
    char path[PATH_BYTES];
    int rv;

    path_of(raft_path, "store.db", path);
    rv = state_file_explain(probe_path(path), path, "", why, size);
    if (rv == 0) {
        snprintf(why, size,
                 "%s has a store.db but no file named members. Restore that "
                 "file, or start with an empty -raft-path",
                 raft_path);
        return ERR_MISMATCH;
    }
    return rv == ERR_NOT_FOUND ? 0 : rv;
}

/* ---- writing ------------------------------------------------------------- */

static void print(FILE *f, const struct roster *r)
{
    char text[UUID_TEXT_BYTES];

    uuid_text(&r->cluster, text);
    fprintf(f, "cluster %s\nshards %" PRIu32 "\n", text, r->shards);
    uuid_text(&r->store, text);
    fprintf(f, "store %s\n%s", text, r->joining ? "joining\n" : "");
    for (unsigned i = 0; i < r->n; i++) {
        const struct member_info *m = &r->members[i];
        uuid_text(&m->store, text);
        fprintf(f, "node %" PRIu64 " %s %s %s%s\n", m->id,
                m->replica ? "replica" : "voter", text, m->address,
                (r->withheld >> i & 1) != 0 ? " withheld" : "");
    }
}

static int write_file(const char *raft_path, const char *file,
                      const struct roster *r)
{
    char path[PATH_BYTES];
    FILE *f;

    path_of(raft_path, file, path);
    f = new_file_begin(path);
    if (f == NULL) {
        return -errno;
    }
    print(f, r);
    FAILPOINT("file.members");
    return new_file_end(f, path);
}

int roster_write(const char *raft_path, const struct roster *r)
{
    return write_file(raft_path, "members", r);
}

int roster_write_promise(const char *raft_path, const struct roster *r)
{
    return write_file(raft_path, "founding", r);
}

void roster_remove_promise(const char *raft_path)
{
    char path[PATH_BYTES];

    path_of(raft_path, "founding", path);
    unlink(path);
}
