#include "node/follow/saved_state.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/log.h"
#include "base/match.h"
#include "base/new_file.h"
#include "base/sidecar.h"
#include "base/state_file.h"
#include "node/core/catalog.h"
#include "node/follow/feed.h"
#include "replication/lease/lease.h"

#define PATH_BYTES (PATH_MAX + 16)
/* The steps are the first lines, and all have this length. */
#define STEP_FORMAT "step %016" PRIx64 " %016" PRIx64 "\n"
#define STEP_BYTES 39
#define SYNC_US 5'000'000u
/* A power cut loses no step that is this much later than the last one on the
 * disk. That is two intervals of SYNC_US, and time for a slow disk. */
#define LOST_STEPS_NS 30'000'000'000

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

static int64_t nanoseconds(const struct timespec *t)
{
    return (int64_t)t->tv_sec * 1'000'000'000 + t->tv_nsec;
}

/* Returns 0 for a missing or empty file, and INT64_MAX after an error. */
static int64_t modified_ns(const char *path)
{
    struct stat st;

    if (stat(path, &st) != 0) {
        return errno == ENOENT ? 0 : INT64_MAX;
    }
    return st.st_size == 0 ? 0 : nanoseconds(&st.st_mtim);
}

static int64_t boot_ns(void)
{
    struct timespec now = {};

    (void)clock_gettime(CLOCK_REALTIME, &now);
    return nanoseconds(&now) - (int64_t)clock_boot_us() * 1000;
}

/* Release 1.3.0 has left no steps. Without a reboot, none can be missing. */
bool follower_state_explains(const struct follower_state_file *s,
                             struct database *db)
{
    const struct follower_step *steps = (const void *)s->steps.data;
    uint64_t sum = db->checksum.sum;
    char wal[PATH_BYTES];
    int64_t written_ns;

    for (size_t i = 0; i < s->steps.len / sizeof *steps; i++) {
        if (steps[i].from == sum || steps[i].to == sum) {
            db->following.step = steps[i];
            return true;
        }
    }
    db->following.step = (struct follower_step){sum, sum};
    written_ns =
        modified_ns(sidecar_path(wal, sizeof wal, db->path, SIDECAR_WAL));
    written_ns = MAX(written_ns, modified_ns(db->path));
    return s->steps.len == 0 || (written_ns < s->boot_ns &&
                                 written_ns - LOST_STEPS_NS < s->modified_ns);
}

/* ---- the file ------------------------------------------------------------ */

/* A later release may add lines. */
static bool parse_line(void *arg, const char *line)
{
    struct follower_state_file *s = arg;
    const char *value = line + strcspn(line, " ");
    struct follower_step step;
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
    if (starts_with(line, "step ")) {
        step.from = strtoull(value, &end, 16);
        step.to = strtoull(end, &end, 16);
        return *end == '\0' && buf_append(&s->steps, &step, sizeof step) == 0;
    }
    if (starts_with(line, "copy ")) {
        proof.value = strtoull(value, &end, 16);
        proof.txid = strtoull(end, &end, 10);
        return *end == '\0' &&
               buf_append(&s->proofs, &proof, sizeof proof) == 0;
    }
    return true;
}

static void report(struct follower_state_file *s, const char *directory, int rv)
{
    if (log_once(&s->failure_log)) {
        log_warn("follower_state",
                 "path=%s/state why=\"%s. The follower may save copies "
                 "needlessly. Check the disk and the permissions\"",
                 directory, err_str(rv));
    }
}

void follower_state_read(struct follower_state_file *s, const char *directory)
{
    char path[PATH_BYTES];
    int rv;

    *s = (struct follower_state_file){.boot_ns = boot_ns()};
    buf_init(&s->proofs, SIZE_MAX);
    buf_init(&s->steps, SIZE_MAX);
    snprintf(path, sizeof path, "%s/state", directory);
    s->modified_ns = modified_ns(path);
    rv = state_file_read(path, parse_line, s);
    if (rv != 0 && rv != ERR_NOT_FOUND) {
        buf_reset(&s->proofs);
        report(s, directory, rv);
    }
    sort_proofs(s);
}

static void close_file(struct follower_state_file *s)
{
    if (s->is_open) {
        close(s->fd);
    }
    s->is_open = s->has_unsynced_steps = false;
}

void follower_state_close(struct follower_state_file *s)
{
    close_file(s);
    buf_close(&s->proofs);
    buf_close(&s->steps);
}

/* A copy keeps its proof while it is scanned again, as after a rename. */
static void print_proof(FILE *out, struct database *db, bool has_stopped)
{
    bool reopens = db->copy.located && db->copy.state == DB_OPENING &&
                   db->following.provenance == PROVENANCE_NONE;
    uint64_t sum = reopens ? db->copy.at.checksum : db->checksum.sum;
    uint64_t proof =
        has_stopped && !db->copy.stale ? sum : db->following.identity;

    db->following.proof = reopens || follower_may_discard(db) ? proof : 0;
    if (db->following.proof != 0) {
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

static int open_steps(struct follower_state_file *s, const struct node *n,
                      const char *path)
{
    unsigned line = 0;

    close_file(s);
    for_each_database (db, n) {
        db->following.step_line = ++line;
    }
    s->fd = open(path, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
    s->is_open = s->fd >= 0;
    return s->is_open ? 0 : -errno;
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
        for_each_database (db, n) {
            fprintf(out, STEP_FORMAT, db->following.step.from,
                    db->following.step.to);
        }
        print_state(out, s);
        for_each_database (db, n) {
            print_proof(out, db, has_stopped);
        }
        rv = new_file_end(out, path);
    }
    rv = rv != 0 ? rv : open_steps(s, n, path);
    s->is_current = true;
    s->has_changed = rv != 0;
    if (rv != 0) {
        report(s, n->options->raft_path, rv);
    }
}

void follower_state_check_proof(struct follower_state_file *s,
                                const struct database *db)
{
    const struct db_following *f = &db->following;

    s->has_changed |= f->identity != 0 && f->proof != f->identity &&
                      !copy_is_busy(db) && follower_may_discard(db);
}

/* ---- steps --------------------------------------------------------------- */

/* Unlike fdatasync(), fsync() stores the time of the last step. */
void follower_state_sync(struct follower_state_file *s, const struct node *n)
{
    uint64_t now_us = lease_clock_us(&n->env);

    if (s->has_unsynced_steps && now_us >= s->sync_due_us) {
        s->has_unsynced_steps = false;
        s->sync_due_us = now_us + SYNC_US;
        s->has_changed |= fsync(s->fd) != 0;
    }
}

/* A database without a line has no proof in the file either. After a failure,
 * the next tick writes the whole file, or reports why it cannot. */
void follower_state_step(struct follower_state_file *s, struct database *db,
                         uint64_t checksum)
{
    struct db_following *f = &db->following;
    char line[STEP_BYTES + 1];

    f->step = (struct follower_step){db->checksum.sum, checksum};
    if (s->is_open && f->step_line > 0) {
        snprintf(line, sizeof line, STEP_FORMAT, f->step.from, f->step.to);
        s->has_changed |=
            pwrite(s->fd, line, STEP_BYTES,
                   (off_t)(f->step_line - 1) * STEP_BYTES) != STEP_BYTES;
        s->has_unsynced_steps = true;
        follower_state_sync(s, db->env->data);
    }
}
