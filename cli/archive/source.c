#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/json_fields.h"
#include "cli/archive/internal.h"
#include "cli/config.h"
#include "import/named_file.h"
#include "vfs/file/folder_names.h"

#define POLL_US 50000u

int archive_open(const struct call *c, const char *url, struct storage **out)
{
    const char *keys = call_value(c, "archive-keys");
    char why[STORAGE_WHY_BYTES];

    if (keys == NULL && getenv("AWS_ACCESS_KEY_ID") == NULL &&
        c->config->archive_keys[0] != '\0') {
        keys = c->config->archive_keys;
    }
    if (storage_open(url, keys, out, why, sizeof why) != 0) {
        return cli_fail("%s", why);
    }
    (*out)->open_file = geteuid() == 0 ? named_file_open : NULL;
    return 0;
}

bool archive_name_of(const char *text, char name[DB_NAME_MAX + 1])
{
    if (db_name_valid(text)) {
        snprintf(name, DB_NAME_MAX + 1, "%.*s", DB_NAME_MAX, text);
        return true;
    }
    return folder_names_encode(text, name);
}

/* A corrupt index counts, so that the caller goes on to report it. */
static bool has_row(struct storage *s, const char *name)
{
    struct timeline_io io = {.storage = s};
    struct timelines all;
    int rv = timelines_load(&io, &all);
    bool found = rv == ERR_CORRUPT || rv == ERR_VERSION;

    for (size_t i = 0; i < all.count; i++) {
        found |= index_find_name(&all.list[i], name) != NULL;
    }
    timelines_close(&all);
    timeline_io_close(&io);
    return found;
}

static bool has_database(struct storage *s, const char *name)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct histories all;

    if (has_row(s, name)) {
        return true;
    }
    snprintf(directory, sizeof directory, "%s/", name);
    if (histories_load(s, directory, &all) != 0) {
        return false;
    }
    free(all.list);
    return all.count > 0;
}

/* The URL may end with a name, or with a path in -db-dir, whose name is escaped
 * in the archive. Any slash can begin that path. Returns true if *s has been
 * replaced. */
static bool open_parent_of_path(const struct call *c, struct storage **s,
                                char name[DB_NAME_MAX + 1])
{
    const char *url = (*s)->url;
    size_t start = storage_is_bucket(*s) ? strlen("s3://") : 0;
    char prefix[STORAGE_URL_BYTES];

    for (size_t at = strlen(url); at-- > start;) {
        struct storage *parent;

        snprintf(prefix, sizeof prefix, "%.*s", at > 0 ? (int)at : 1,
                 at > 0 ? url : ".");
        if ((at > 0 && url[at - 1] != '/') || (at == start && start > 0) ||
            !archive_name_of(url + at, name) ||
            archive_open(c, prefix, &parent) != 0) {
            continue;
        }
        if (has_database(parent, name)) {
            storage_close(*s);
            *s = parent;
            return true;
        }
        storage_close(parent);
    }
    name[0] = '\0';
    return false;
}

static int find_own_content(void *arg, const struct storage_entry *entry)
{
    *(bool *)arg |= entry->name[0] == '@' || strcmp(entry->name, "ltx") == 0 ||
                    strcmp(entry->name, "0000") == 0 ||
                    strcmp(entry->name, "0009") == 0;
    return 0;
}

/* A name need not have a directory. A missing one is empty in a bucket, and an
 * error in a file system. */
int archive_open_parent(const struct call *c, struct storage **s,
                        char name[DB_NAME_MAX + 1])
{
    bool is_whole = false;
    int rv = storage_list(*s, "", find_own_content, &is_whole);

    name[0] = '\0';
    if (!is_whole && (rv == 0 || !storage_is_bucket(*s)) &&
        open_parent_of_path(c, s, name)) {
        return 0;
    }
    return rv == 0 ? 0 : cli_fail("%s", (*s)->why);
}

void archive_progress(void *arg, uint64_t done_bytes, uint64_t all_bytes)
{
    progress_show(arg, done_bytes, all_bytes);
}

json_t *archive_now(const struct call *c, const char *name, bool full)
{
    uint64_t end_ms = clock_ms() + 1000 * (uint64_t)c->timeout_s;
    char path[DB_NAME_MAX + 64];
    json_t *answer;

    if (!db_name_valid(name)) {
        if (!c->quiet) {
            cli_fail("%s: not the name of a database (marmot list shows them)",
                     name);
        }
        return NULL;
    }
    snprintf(path, sizeof path, "/archive/%s%s", name, full ? "?full=1" : "");
    while ((answer = http_post(c, path)) != NULL && !full &&
           !field_is_true(answer, "done")) {
        const char *why = field_string(answer, "why");
        uint64_t txid = show_number(answer, "txid");
        if (why != NULL || clock_ms() > end_ms) {
            if (!c->quiet) {
                cli_fail("the node has not archived txid %" PRIu64 " of %s: %s",
                         txid, name,
                         why != NULL ? why : "allow more time with -timeout");
            }
            json_decref(answer);
            return NULL;
        }
        json_decref(answer);
        snprintf(path, sizeof path, "/archive/%s?txid=%" PRIu64, name, txid);
        usleep(POLL_US);
    }
    return answer;
}
