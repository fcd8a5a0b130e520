#include "node/copy/member_record.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/listing.h"
#include "base/match.h"
#include "base/path.h"
#include "base/probe.h"
#include "base/state_file.h"

#define SUFFIX ".member"

void member_record_path(const char *directory, const char *name,
                        char out[MEMBER_PATH_BYTES])
{
    snprintf(out, MEMBER_PATH_BYTES, "%s/%s" SUFFIX, directory, name);
}

void member_record_hashes_path(const char *directory, const char *name,
                               char out[MEMBER_PATH_BYTES])
{
    snprintf(out, MEMBER_PATH_BYTES, "%s/%s.hashes", directory, name);
}

static bool parse_version(const char *text, struct db_noted *to)
{
    struct db_version *v = &to->version;

    to->valid = sscanf(text, "%" SCNu64 " %" SCNx64 " %" SCNx64 " %" SCNu32,
                       &v->position.txid, &v->position.hash, &v->checksum,
                       &v->pages) == 4;
    return to->valid;
}

/* Advances *line past `key` if it begins with it. */
static bool skip(const char **line, const char *key)
{
    bool found = starts_with(*line, key);

    *line += found ? strlen(key) : 0;
    return found;
}

static bool parse_line(void *arg, const char *line)
{
    struct member_record *r = arg;
    bool member = skip(&line, "database ");

    if (member || skip(&line, "expects ")) {
        r->copy.member = member;
        return uuid_parse(line, &r->database);
    }
    if (skip(&line, "cluster ")) {
        return uuid_parse(line, &r->cluster);
    }
    if (skip(&line, "state ")) {
        return parse_version(line, &r->copy.noted);
    }
    if (skip(&line, "coming ")) {
        return parse_version(line, &r->copy.coming);
    }
    if (skip(&line, "page_size ")) {
        return sscanf(line, "%" SCNu32, &r->page_size) == 1;
    }
    if (skip(&line, "replaces ")) {
        return sscanf(line, "%" SCNx64, &r->replaces) == 1;
    }
    if (skip(&line, "chmod ")) {
        r->has_chmod = sscanf(line, "%" SCNu64 " %" SCNo32, &r->chmod.applied,
                              &r->chmod.mode) == 2;
        return r->has_chmod;
    }
    r->proposed |= strcmp(line, "proposed") == 0;
    /* A later release may add lines. */
    return !skip(&line, "path ") ||
           snprintf(r->path, PATH_MAX, "%s", line) < PATH_MAX;
}

void member_record_resolve(const char *directory, char path[PATH_MAX])
{
    char parent[PATH_MAX], whole[PATH_MAX];

    if (path[0] != '\0' && path[0] != '/' &&
        snprintf(whole, sizeof whole, "%s/%s",
                 path_directory(directory, parent), path) < (int)sizeof whole) {
        memcpy(path, whole, sizeof whole);
    }
}

int member_record_read(const char *directory, const char *name,
                       struct member_record *out, char *why, size_t size)
{
    char path[MEMBER_PATH_BYTES];
    int rv;

    memset(out, 0, sizeof *out);
    member_record_path(directory, name, path);
    rv = state_file_read(path, parse_line, out);
    if (rv == 0 && uuid_is_none(&out->database)) {
        rv = ERR_CORRUPT;
    }
    if (rv != 0) {
        memset(out, 0, sizeof *out);
    }
    member_record_resolve(directory, out->path);
    return state_file_explain(
        rv, path,
        "remove it, and the node compares its database file with the cluster's",
        why, size);
}

int member_record_each(const char *directory,
                       int (*visit)(void *arg, const char *name), void *arg)
{
    char name[DB_NAME_MAX + 1];
    int error = 0, rv;

    for_each_entry (e, directory, &error) {
        int len = (int)strlen(e.name) - (int)strlen(SUFFIX);
        if (ends_with(e.name, SUFFIX) && len <= (int)DB_NAME_MAX) {
            snprintf(name, sizeof name, "%.*s", len, e.name);
            if ((rv = visit(arg, name)) != 0) {
                return rv;
            }
        }
    }
    return probe_error(-error) == ERR_NOT_FOUND ? 0 : error;
}
