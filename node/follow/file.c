/* Decides whether the file at the path is the follower's, and keeps its WAL
 * short. The marker's claim (marker.h) decides about a file that is not empty:
 *
 *   the file                     after a kill    after a clean stop
 *   has no claim                 refused         refused
 *   is the claimed one           used            used; saved first if changed
 *   is another one               refused         used only if unchanged
 *
 * The last case lets a stopped follower's directory be copied to other hosts.
 *
 * The WAL is reset by the first commit that finds it checkpointed and unread.
 * Readers whose transactions overlap would prevent that, so commits pause for
 * them when the WAL is long, as on a node (node/copy/wal_limit.h). */
#include "node/follow/file.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/log.h"
#include "node/follow/pages.h"
#include "vfs/file/image/image.h"

#define PAUSE_FRAMES 8192u
#define PAUSE_US 2000000u
/* Each call of apply_start_over() frees at most 64 MiB. */
#define SHRINKS_PER_TICK 4u

void follower_file_init(struct follower_file *f, const char *path)
{
    *f = (struct follower_file){.path = path, .marker.fd = -1};
}

/* ---- attaching ----------------------------------------------------------- */

static void report_saved(const struct follower_file *f, const char *saved)
{
    log_warn("follower_saved",
             "path=%s saved=%s why=\"a program changed the file while the "
             "follower was stopped\"",
             f->path, saved);
}

/* The file is no database in WAL mode any more, so it cannot be updated. */
static int vacate(const struct follower_file *f)
{
    char saved[PATH_MAX];
    int rv = image_vacate(f->path, saved);

    if (rv == 0) {
        report_saved(f, saved);
    }
    return rv;
}

static int claim_scanned(struct follower_file *f, uint64_t identity,
                         bool is_claimed)
{
    struct follower_claim claim = f->marker.claim;
    char saved[PATH_MAX];

    if (claim.checksum != 0 && claim.checksum != f->hashes.sum) {
        int rv =
            is_claimed ? image_keep_aside(f->path, f->apply, saved) : -EEXIST;

        if (rv != 0) {
            return rv;
        }
        report_saved(f, saved);
        claim.lineage = 0;
    }
    claim.identity = identity;
    claim.checksum = 0;
    return follower_marker_write(&f->marker, &claim);
}

static void release(struct follower_file *f, bool checkpoint)
{
    if (f->apply != NULL) {
        (void)apply_close(f->apply, checkpoint);
    }
    f->apply = NULL;
    checksum_close(&f->hashes);
    memset(&f->wal, 0, sizeof f->wal);
}

void follower_file_end_wait(struct follower_file *f)
{
    if (f->waiting != NULL) {
        image_writer_end_wait(f->waiting, f->draft.image);
        f->waiting = NULL;
    }
}

int follower_file_attach(struct follower_file *f)
{
    const struct follower_claim *claim = &f->marker.claim;
    enum file_kind kind;
    uint32_t page_size;
    uint64_t identity;
    bool is_claimed;
    int rv = file_classify(f->path, &kind, &page_size);

    if (rv != 0 || (kind == FILE_EMPTY && f->waiting != NULL)) {
        return rv;
    }
    follower_file_end_wait(f);
    if (kind == FILE_MISSING || kind == FILE_EMPTY) {
        return image_writer_await(f->path, &f->waiting);
    }
    rv = follower_identity(f->path, &identity);
    if (rv != 0) {
        return rv;
    }
    is_claimed =
        claim->exists && (claim->identity == 0 || claim->identity == identity);
    if (!is_claimed && (claim->checksum == 0 || kind != FILE_WAL)) {
        return -EEXIST;
    }
    if (kind != FILE_WAL) {
        return vacate(f);
    }
    rv = apply_open(f->path, &f->apply);
    rv = rv != 0 ? rv : checksum_scan(&f->hashes, f->apply);
    rv = rv != 0 ? rv : claim_scanned(f, identity, is_claimed);
    if (rv != 0) {
        release(f, false);
        return rv;
    }
    apply_set_alone(f->apply, true); /* A follower has no sessions. */
    return 0;
}

/* If another file has taken the path, a close with a checkpoint removes the old
 * -wal, which SQLite would otherwise apply to that file. */
void follower_file_detach(struct follower_file *f)
{
    release(f, f->apply != NULL && apply_check_identity(f->apply) != 0);
}

void follower_file_close(struct follower_file *f)
{
    struct follower_claim claim = f->marker.claim;

    if (f->apply != NULL && apply_check_identity(f->apply) == 0) {
        claim.checksum = f->hashes.sum;
        apply_keep_sidecars(f->apply);
        if (apply_close(f->apply, true) == 0) {
            (void)follower_marker_write(&f->marker, &claim);
        }
        f->apply = NULL;
    }
    follower_file_detach(f);
    follower_file_end_wait(f);
    follower_marker_close(&f->marker, f->path);
}

/* ---- the WAL ------------------------------------------------------------- */

static uint32_t wal_frames(const struct follower_file *f)
{
    uint32_t frames, copied;

    apply_frames(f->apply, &frames, &copied);
    return frames;
}

/* Returns true if the database file has all frames. A failed sync shows again
 * in the next tick. */
static bool checkpoint(struct follower_file *f)
{
    bool is_complete = false;

    f->wal.checkpoint_frames = wal_frames(f);
    return apply_checkpoint_all(f->apply, &is_complete) == 0 && is_complete;
}

static int tidy_wal(struct follower_file *f)
{
    uint32_t frames, copied;
    bool is_idle, is_complete = false;
    int rv = 0;

    apply_frames(f->apply, &frames, &copied);
    is_idle = frames == f->wal.tick_frames;
    f->wal.tick_frames = frames;
    if ((copied < frames &&
         (is_idle || frames - copied >= CHECKPOINT_DUE_FRAMES)) ||
        apply_has_spare_room(f->apply) || f->wal.must_truncate) {
        rv = apply_checkpoint_all(f->apply, &is_complete);
    }
    if (rv == 0 && is_complete && f->wal.must_truncate) {
        rv = apply_start_over(f->apply);
        rv = rv == 0 ? apply_trim(f->apply) : rv;
        f->wal.must_truncate = rv != 0;
    }
    for (unsigned i = 0; rv == 0 && is_complete && i < SHRINKS_PER_TICK &&
                         apply_has_spare_room(f->apply);
         i++) {
        rv = apply_start_over(f->apply);
    }
    /* Commits report a full disk, if it still matters then. */
    return rv == ERR_BUSY || rv == ERR_FULL ? 0 : rv;
}

bool follower_file_is_paused(void *file)
{
    struct follower_file *f = file;
    uint32_t frames = wal_frames(f);
    uint64_t now = clock_us();

    if (frames < f->wal.pause_frames) {
        f->wal.pause_frames = 0; /* The WAL has been reset. */
    }
    if (frames < PAUSE_FRAMES || frames / 2 < f->wal.pause_frames) {
        return false;
    }
    if (f->wal.pause_until_us == 0) {
        f->wal.pause_until_us = now + PAUSE_US;
    }
    if (checkpoint(f) && apply_start_over(f->apply) == 0) {
        f->wal.pause_until_us = 0;
    } else if (now >= f->wal.pause_until_us) {
        f->wal.pause_until_us = 0;
        f->wal.pause_frames = frames;
    }
    return f->wal.pause_until_us != 0;
}

/* ---- commits ------------------------------------------------------------- */

static int append(struct follower_file *f,
                  const struct follower_message *commits)
{
    uint32_t corrupt;
    int rv = follower_commits_apply(commits, f->apply, &f->hashes, &corrupt);

    if (corrupt != 0) {
        /* No page has this hash, so the sweep fetches the page. */
        (void)checksum_set(&f->hashes, corrupt, 0);
    }
    f->wal.checkpoint_frames = MIN(f->wal.checkpoint_frames, wal_frames(f));
    if (wal_frames(f) - f->wal.checkpoint_frames >= CHECKPOINT_DUE_FRAMES) {
        checkpoint(f);
    }
    return rv == ERR_CORRUPT ? ERR_MISMATCH : rv;
}

int follower_file_apply(void *file, const struct follower_message *commits)
{
    struct follower_file *f = file;
    struct follower_claim claim = f->marker.claim;

    /* The commits continue the file's content, so it is of their lineage. */
    if (claim.lineage != commits->state.lineage) {
        int rv;

        claim.lineage = commits->state.lineage;
        rv = follower_marker_write(&f->marker, &claim);
        if (rv != 0) {
            return rv;
        }
    }
    /* A source leaves out empty transactions if it can, so any transaction that
     * the follower has not seen may have announced a truncation. */
    f->wal.must_truncate |=
        commits->state.txid != f->wal.txid + follower_commits_count(commits);
    f->wal.txid = commits->state.txid;
    if (commits->len == 0) {
        return commits->state.checksum == f->hashes.sum ? 0 : ERR_MISMATCH;
    }
    return append(f, commits);
}

/* ---- every second -------------------------------------------------------- */

/* A marker that was deleted under a running follower gets its claim again. */
static int hold_marker(struct follower_file *f)
{
    struct follower_marker old = f->marker;
    int rv;

    if (old.fd >= 0 && !follower_marker_is_deleted(&old)) {
        return 0;
    }
    rv = follower_marker_open(&f->marker, f->path);
    if (rv == 0 && old.fd >= 0) {
        follower_marker_close(&old, f->path);
        rv = follower_marker_write(&f->marker, &old.claim);
    }
    return rv == ERR_BUSY ? -EALREADY : rv == ERR_CORRUPT ? -EEXIST : rv;
}

int follower_file_tick(struct follower_file *f)
{
    int rv = hold_marker(f);

    if (rv != 0) {
        return rv;
    }
    /* During a first copy, the install finds out whether the path is vacant. */
    if (f->apply == NULL) {
        return f->draft.image != NULL ? 0 : follower_file_attach(f);
    }
    if (apply_check_identity(f->apply) == ERR_FOREIGN) {
        return ERR_CLOSED;
    }
    return f->draft.patch != NULL ? 0 : tidy_wal(f);
}

static const char *remedy_for(int rv)
{
    switch (rv) {
    case -EEXIST:
        return "a follower did not create this file, or it was copied from one "
               "that was not stopped, so it stays unchanged. Choose another "
               "path. If no program or node needs the file, you can remove it "
               "with its -wal, -shm and " FOLLOWER_MARKER_SUFFIX " files";
    case -EALREADY:
        return "another follower has this file. Stop it, or choose another "
               "path";
    case ERR_CLOSED:
    case ERR_FOREIGN:
        return "a program has deleted or changed the file, so the follower "
               "copies it again. Programs must only read it";
    case ERR_BUSY:
        return "another program is writing the file. Programs must only read "
               "it";
    case ERR_FULL:
    case -ENOSPC:
    case -EDQUOT:
        return "the disk is full. Free some space; the follower then continues";
    case -ENOENT:
        return "its directory does not exist. Create or mount the directory";
    case -EACCES:
    case -EPERM:
    case -EROFS:
    case ERR_READONLY:
        return "permission denied. Let this user write the directory and its "
               "files";
    default:
        return NULL;
    }
}

void follower_file_explain(const struct follower_file *f, int rv, char *why,
                           size_t size)
{
    if (remedy_for(rv) != NULL) {
        snprintf(why, size, "cannot update %s: %s", f->path, remedy_for(rv));
    } else {
        snprintf(why, size,
                 "cannot update %s: %s. Check the path and its disk. If you "
                 "delete the file, the follower copies it again",
                 f->path, err_str(rv));
    }
}
