#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/archive.h"
#include "cli/config.h"

#define POLL_US 50000u

int archive_open(const struct call *c, const char *url, struct storage **out)
{
    const char *keys = c->archive.keys;
    char why[STORAGE_WHY_BYTES];

    if (keys == NULL && getenv("AWS_ACCESS_KEY_ID") == NULL &&
        c->config->archive_keys[0] != '\0') {
        keys = c->config->archive_keys;
    }
    return storage_open(url, keys, out, why, sizeof why) == 0
               ? 0
               : cli_fail("%s", why);
}

int archive_histories(struct storage *s, const char *name,
                      char directory[LTX_CHAIN_DIRECTORY_BYTES],
                      struct histories *out)
{
    int rv = 0;

    *out = (struct histories){0};
    if (name != NULL && db_name_valid(name)) {
        snprintf(directory, LTX_CHAIN_DIRECTORY_BYTES, "%s/", name);
        rv = histories_load(s, directory, out);
    }
    if (rv == 0 && out->count == 0) {
        directory[0] = '\0';
        rv = histories_load(s, directory, out);
    }
    return rv == 0 ? 0 : cli_fail("%s", s->why);
}

int archive_load_history(struct storage *s, const char *directory,
                         const char *id, struct ltx_chain *out)
{
    char path[LTX_CHAIN_DIRECTORY_BYTES];

    snprintf(path, sizeof path, "%s%s/", directory, id);
    ltx_chain_init(out, s, path);
    return ltx_chain_load(out);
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
           !json_is_true(json_object_get(answer, "done"))) {
        const char *why = json_string_value(json_object_get(answer, "why"));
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
