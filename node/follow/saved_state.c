#include "node/follow/saved_state.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <xxhash.h>

#include "base/err.h"
#include "base/log.h"
#include "base/match.h"
#include "base/new_file.h"
#include "base/state_file.h"
#include "node/core/catalog.h"
#include "node/follow/feed.h"

#define PATH_BYTES (PATH_MAX + 16)

struct proof {
    uint64_t value, txid;
};

static int by_value(const void *a, const void *b)
{
    const struct proof *left = a, *right = b;

    return (left->value > right->value) - (left->value < right->value);
}

static void sort_proofs(struct follower_state_file *s)
{
    if (s->proofs.len > 0) {
        qsort(s->proofs.data, s->proofs.len / sizeof(struct proof),
              sizeof(struct proof), by_value);
    }
}

void follower_state_add(struct follower_state_file *s, uint64_t proof)
{
    (void)buf_append(&s->proofs, &(struct proof){.value = proof},
                     sizeof(struct proof));
    sort_proofs(s);
}

bool follower_state_has(const struct follower_state_file *s, uint64_t proof,
                        uint64_t *txid)
{
    const struct proof *found =
        s->proofs.len == 0
            ? NULL
            : bsearch(&(struct proof){.value = proof}, s->proofs.data,
                      s->proofs.len / sizeof *found, sizeof *found, by_value);

    if (found != NULL) {
        *txid = found->txid;
    }
    return found != NULL;
}

int follower_identity(const char *path, uint64_t *out)
{
    struct statx st;
    uint64_t facts[3] = {};

    if (statx(AT_FDCWD, path, 0, STATX_INO | STATX_BTIME, &st) != 0) {
        return -errno;
    }
    facts[0] = st.stx_ino;
    if ((st.stx_mask & STATX_BTIME) != 0) {
        facts[1] = (uint64_t)st.stx_btime.tv_sec;
        facts[2] = st.stx_btime.tv_nsec;
    }
    *out = XXH3_64bits(facts, sizeof facts) | 1;
    return 0;
}

/* ---- the file ------------------------------------------------------------ */

/* A later release may add lines. */
static bool parse_line(void *arg, const char *line)
{
    struct follower_state_file *s = arg;
    const char *value = line + strcspn(line, " ");
    struct proof proof;
    char *end;

    s->is_complete |= strcmp(line, "complete") == 0;
    if (starts_with(line, "cluster ")) {
        return uuid_parse(value + 1, &s->cluster);
    }
    if (starts_with(line, "sources ")) {
        s->token_id = strtoull(value, &end, 16);
        return *end == ' ' && follower_sources_parse(end + 1, &s->sources);
    }
    if (starts_with(line, "copy ")) {
        proof.value = strtoull(value, &end, 16);
        proof.txid = strtoull(end, &end, 10);
        return *end == '\0' &&
               buf_append(&s->proofs, &proof, sizeof proof) == 0;
    }
    return true;
}

static void report(struct follower_state_file *s, const char *path, int rv)
{
    if (log_once(&s->failure_log)) {
        log_warn("follower_state",
                 "path=%s why=\"%s. The follower may save copies needlessly. "
                 "Check the disk and the permissions\"",
                 path, err_str(rv));
    }
}

void follower_state_read(struct follower_state_file *s, const char *directory)
{
    char path[PATH_BYTES];
    int rv;

    *s = (struct follower_state_file){};
    buf_init(&s->proofs, SIZE_MAX);
    snprintf(path, sizeof path, "%s/state", directory);
    rv = state_file_read(path, parse_line, s);
    if (rv != 0 && rv != ERR_NOT_FOUND) {
        buf_reset(&s->proofs);
        report(s, path, rv);
    }
    sort_proofs(s);
}

void follower_state_close(struct follower_state_file *s)
{
    buf_close(&s->proofs);
}

/* A copy keeps its proof while it is scanned again, as after a rename. */
static void print_proof(FILE *out, const struct database *db, bool has_stopped)
{
    bool reopens = db->copy.located && db->copy.state == DB_OPENING &&
                   db->following.provenance == PROVENANCE_NONE;
    uint64_t sum = reopens ? db->copy.at.checksum : db->checksum.sum;
    uint64_t proof =
        has_stopped && !db->copy.stale ? sum : db->following.identity;

    if (proof != 0 && (reopens || follower_may_discard(db))) {
        fprintf(out, "copy %016" PRIx64 " %" PRIu64 "\n", proof,
                db->copy.located &&
                        database_provenance(db) != PROVENANCE_PREDECESSOR
                    ? db->copy.at.position.txid
                    : db->following.txid);
    }
}

static void print_state(FILE *out, const struct follower_state_file *s)
{
    char text[FOLLOWER_SOURCES_TEXT_BYTES];

    uuid_text(&s->cluster, text);
    fprintf(out, "cluster %s\n%s", text, s->is_complete ? "complete\n" : "");
    if (s->sources.count > 0) {
        follower_sources_format(&s->sources, text);
        fprintf(out, "sources %016" PRIx64 " %s\n", s->token_id, text);
    }
}

void follower_state_write(struct follower_state_file *s, const struct node *n,
                          bool has_stopped)
{
    char path[PATH_BYTES];
    FILE *out;
    int rv;

    snprintf(path, sizeof path, "%s/state", n->options->raft_path);
    out = new_file_begin(path);
    rv = out == NULL ? -errno : 0;
    if (out != NULL) {
        print_state(out, s);
        for_each_database (db, n) {
            print_proof(out, db, has_stopped);
        }
        rv = new_file_end(out, path);
    }
    s->is_current = true;
    s->has_changed = rv != 0;
    if (rv != 0) {
        report(s, path, rv);
    }
}
