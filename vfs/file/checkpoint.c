/* Writing the WAL back into the database, and starting the WAL over.
 *
 * SQLite's rules for a checkpoint that waits for nobody: frames up to the
 * lowest read mark in use may be written back, while READ0 is held exclusively
 * (its holders read the file alone). The order of syncs makes an unsynced WAL
 * safe: the WAL before any page goes to the database, the database before the
 * header says that everything is there. A power loss then leaves either a WAL
 * that repairs the file or a file that needs none.
 *
 * A WAL starts over in one of three ways, never while a frame of it is read
 * (READ1 to READ4 are held exclusively):
 *
 *   by SQLite itself, with a session's next transaction
 *   with the next transaction that is appended here (apply_page)
 *   between two transactions, by apply_start_over
 *
 * It changes the header of the wal-index, and SQLite refuses to write after a
 * read when that has changed. With a transaction nobody is refused who would
 * not be anyway. Between two of them READ0 is needed as well: nobody reads at
 * all, and who comes later finds the new header.
 *
 * A pass that holds back the last frame never resizes the file, and no
 * transaction can reset the WAL after it. Such a pass uses neither a->h nor the
 * blocks of a->index, so another thread may append meanwhile.
 *
 * CKPT is ours, shared, for life, so nobody else checkpoints. A session that
 * starts the WAL over holds READ0: the header that a checkpoint goes by is read
 * with READ0 in hand, or frames of the new WAL would be taken for old ones
 * (SQLite's own WAL-reset bug, fixed in 3.51.3). */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/failpoint.h"
#include "base/limits.h"
#include "base/paced_sync.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/tail.h"
#include "vfs/shared/sqlite_code.h"

/* A session publishes its header in well under a microsecond. */
#define TORN_TRIES 50
#define TORN_WAIT_US 200

/* Written back in one call, so that something else may have its turn. */
#define FRAMES_AT_ONCE 4096u
/* A pass beside writers syncs after this many separate ranges of pages, so that
 * a sync of the Raft log on the same disk does not queue behind all of them. */
#define PACED_RANGES 128u
/* Written in one system call. */
#define RUN_BYTES WAL_PAGE_SIZE_MAX

/* Given back at once. */
#define SHORTEN_BYTES (64ull << 20)

struct moved_page {
    uint32_t page, frame;
};

struct pass {
    struct wal_index_header *h; /* It is &a->h if `held_back` is 0. */
    /* The wal-index counts this many of the last frames as not copied. */
    uint32_t held_back;
    bool paced;    /* See PACED_RANGES. */
    bool complete; /* The database file has all frames of `h`. */
};

/* Read a header that a session may be writing at this moment. */
static int read_beside_session(struct apply *a, struct wal_index_header *h)
{
    int err = wal_index_read(&a->index, h);

    for (int i = 0; i < TORN_TRIES && err == ERR_CORRUPT; i++) {
        a->files.vfs->xSleep(a->files.vfs, TORN_WAIT_US);
        err = wal_index_read(&a->index, h);
    }
    return err == ERR_CORRUPT ? ERR_BUSY : err;
}

/* Finds the last frame that no reader forbids to write back. Marks that nobody
 * holds are moved out of the way. The first of them gets the newest frame, so
 * that readers that cannot set a mark do not keep sharing an old one. */
static int safe_frame(struct apply *a, const struct pass *p, uint32_t *safe)
{
    volatile struct wal_index_info *info = wal_index_info(&a->index);
    bool offered = false;

    *safe = p->h->frames;
    for (int i = 1; i < READ_SLOTS; i++) {
        uint32_t mark = info->read_mark[i];
        int err;
        if (mark == READ_MARK_UNUSED ? offered : mark >= p->h->frames) {
            offered = true;
            continue;
        }
        err = base_shm_exclusive(a->files.db, SLOT_READ0 + i, 1);
        if (err == 0) {
            info->read_mark[i] =
                offered ? READ_MARK_UNUSED : p->h->frames - p->held_back;
            offered = true;
            base_shm_unlock_exclusive(a->files.db, SLOT_READ0 + i, 1);
        } else if (err != ERR_BUSY) {
            return err;
        } else if (mark < *safe) {
            *safe = mark;
        }
    }
    return 0;
}

/* sqlite3_snapshot_open takes an old mark, and then checks that no checkpoint
 * has attempted a later frame. It shares CKPT to keep checkpoints from starting
 * in between, which does not stop the node. So the node announces its attempt
 * and then reads the marks again: one of the two sees the other. */
static int announce_attempt(struct apply *a, const struct pass *p,
                            uint32_t *safe)
{
    volatile struct wal_index_info *info = wal_index_info(&a->index);
    uint32_t before = info->backfill_attempted, again = 0;
    int err;

    info->backfill_attempted = *safe > before ? *safe : before;
    __atomic_thread_fence(__ATOMIC_SEQ_CST);
    err = safe_frame(a, p, &again);
    *safe = again < *safe ? again : *safe;
    info->backfill_attempted = *safe > before ? *safe : before;
    return err;
}

static int by_page_then_newest(const void *left, const void *right)
{
    const struct moved_page *l = left, *r = right;

    if (l->page != r->page) {
        return l->page < r->page ? -1 : 1;
    }
    return l->frame > r->frame ? -1 : l->frame < r->frame;
}

/* Which pages to write back, in file order, each from its newest frame. Made
 * with malloc. */
static int collect(struct apply *a, uint32_t db_pages, uint32_t after,
                   uint32_t last, struct moved_page **out, uint32_t *count)
{
    struct moved_page *all = malloc((last - after) * sizeof *all);
    uint32_t kept = 0;

    if (all == NULL) {
        return -ENOMEM;
    }
    for (uint32_t i = 0; i < last - after; i++) {
        int err =
            wal_index_page(&a->checkpoint_index, after + 1 + i, &all[i].page);
        if (err != 0) {
            free(all);
            return err;
        }
        all[i].frame = after + 1 + i;
    }
    qsort(all, last - after, sizeof *all, by_page_then_newest);
    for (uint32_t i = 0; i < last - after; i++) {
        bool newest = kept == 0 || all[kept - 1].page != all[i].page;
        if (newest && all[i].page != 0 && all[i].page <= db_pages) {
            all[kept++] = all[i];
        }
    }
    *out = all;
    *count = kept;
    return 0;
}

/* Returns how many of the first pages are consecutive, at most `most`. */
static uint32_t run_length(const struct moved_page *pages, uint32_t most)
{
    uint32_t n = 1;

    while (n < most && pages[n].page == pages[0].page + n) {
        n++;
    }
    return n;
}

static int move_run(struct apply *a, const struct moved_page *pages,
                    uint32_t count, uint8_t *images)
{
    uint32_t size = a->files.page_size;
    int rc = SQLITE_OK;

    for (uint32_t i = 0; i < count && rc == SQLITE_OK; i++) {
        uint64_t from =
            wal_frame_offset(size, pages[i].frame) + WAL_FRAME_HEADER_BYTES;
        rc = a->files.wal->pMethods->xRead(a->files.wal,
                                           images + (size_t)i * size, (int)size,
                                           (sqlite3_int64)from);
        FAILPOINT("checkpoint.page");
    }
    if (rc != SQLITE_OK) {
        return rc;
    }
    hash_file_put(a, pages[0].page, count, images);
    return a->files.db->pMethods->xWrite(
        a->files.db, images, (int)(count * size),
        (sqlite3_int64)(pages[0].page - 1) * size);
}

/* Consecutive pages are written in one call. */
static int move_pages(struct apply *a, const struct moved_page *pages,
                      uint32_t count)
{
    uint32_t most = RUN_BYTES / a->files.page_size;
    uint8_t *images = malloc(RUN_BYTES);
    int rc = images == NULL ? SQLITE_NOMEM : SQLITE_OK;

    for (uint32_t i = 0, n; i < count && rc == SQLITE_OK; i += n) {
        n = run_length(pages + i, count - i < most ? count - i : most);
        rc = move_run(a, pages + i, n, images);
    }
    free(images);
    return sqlite_code_err(rc);
}

/* Tells the stamp how these pages change the size and the header. */
static int announce_pages(struct apply *a, const struct moved_page *pages,
                          uint32_t count)
{
    uint32_t page_size = a->files.page_size;
    int64_t size = (int64_t)pages[count - 1].page * page_size;
    uint8_t header[DB_HEADER_BYTES];
    int rc;

    size = size > a->stamp.shape.size ? size : a->stamp.shape.size;
    if (pages[0].page != 1) {
        return stamp_before_write(a, size, NULL);
    }
    rc = a->files.wal->pMethods->xRead(
        a->files.wal, header, sizeof header,
        (sqlite3_int64)(wal_frame_offset(page_size, pages[0].frame) +
                        WAL_FRAME_HEADER_BYTES));
    return rc != SQLITE_OK ? sqlite_code_err(rc)
                           : stamp_before_write(a, size, header);
}

static int move_stamped(struct apply *a, const struct moved_page *pages,
                        uint32_t count)
{
    int err;

    pthread_mutex_lock(&a->file_mutex);
    err = announce_pages(a, pages, count);
    if (err == 0) {
        hash_file_before_write(a);
        err = move_pages(a, pages, count);
        err = stamp_after_write(a) != 0 ? ERR_FOREIGN : err;
    }
    pthread_mutex_unlock(&a->file_mutex);
    return err;
}

static uint32_t piece_length(const struct moved_page *pages, uint32_t count)
{
    uint32_t n = 0;

    for (unsigned i = 0; i < PACED_RANGES && n < count; i++) {
        n += run_length(pages + n, count - n);
    }
    return n;
}

/* The last piece is left for the caller's sync. */
static int move_in_pieces(struct apply *a, const struct pass *p,
                          const struct moved_page *pages, uint32_t count)
{
    uint32_t most = UNSYNCED_BYTES_MAX / a->files.page_size;
    int err = 0;

    for (uint32_t n; err == 0 && count > 0; pages += n, count -= n) {
        n = p->paced ? piece_length(pages, count) : count;
        n = n < most ? n : most;
        err = move_stamped(a, pages, n);
        if (err == 0 && n < count) {
            err = apply_sync_file(a, a->files.db);
        }
    }
    return err;
}

static int resize_file(struct apply *a, int64_t size)
{
    sqlite3_file *db = a->files.db;
    int err = 0;

    if (!tail_lock(a)) {
        return ERR_BUSY;
    }
    pthread_mutex_lock(&a->file_mutex);
    /* A truncation also frees what is reserved beyond the end. */
    if (size != a->stamp.shape.size ||
        a->reserved > size + RESERVE_AHEAD_BYTES) {
        err = stamp_before_write(a, size, NULL);
    }
    if (a->stamp.writing) {
        hash_file_before_write(a);
        hash_file_truncate(a, (uint32_t)(size / a->files.page_size));
        err = sqlite_code_err(db->pMethods->xTruncate(db, size));
        err = stamp_after_write(a) != 0 ? ERR_FOREIGN : err;
        a->reserved = 0;
    }
    pthread_mutex_unlock(&a->file_mutex);
    tail_unlock(a);
    return err;
}

/* With mmap_size, a connection keeps its mapping until the header of the
 * wal-index changes, and gets SIGBUS if it grows the database over a part that
 * was cut off. So the header changes too. That would invalidate the snapshots
 * of readers, so the function returns ERR_BUSY while there are any. */
static int shrink_without_readers(struct apply *a, int64_t size)
{
    int err = base_shm_exclusive(a->files.db, SLOT_READ0 + 1, READ_SLOTS - 1);

    if (err != 0) {
        return err;
    }
    err = wal_index_unchanged(&a->index, &a->h) ? 0 : ERR_BUSY;
    if (err == 0) {
        a->h.change++;
        apply_publish(a, &a->h);
        err = resize_file(a, size);
    }
    base_shm_unlock_exclusive(a->files.db, SLOT_READ0 + 1, READ_SLOTS - 1);
    return err;
}

static int64_t stamped_size(struct apply *a)
{
    int64_t size;

    pthread_mutex_lock(&a->file_mutex);
    size = a->stamp.shape.size;
    pthread_mutex_unlock(&a->file_mutex);
    return size;
}

static int sync_with_hashes(struct apply *a)
{
    pthread_mutex_lock(&a->file_mutex);
    hash_file_sync(a);
    pthread_mutex_unlock(&a->file_mutex);
    return apply_sync_file(a, a->files.db);
}

/* The file now holds the whole database. Gives it its size, and syncs it. */
static int finish_file(struct apply *a)
{
    int64_t size = (int64_t)a->h.db_pages * a->files.page_size;
    int err = 0;

    /* New readers wait for one piece at a time. */
    while (err == 0 && stamped_size(a) > size) {
        int64_t next = stamped_size(a) - (int64_t)SHORTEN_BYTES;
        err = shrink_without_readers(a, next > size ? next : size);
    }
    /* Overlapping readers must not keep the WAL from being reset. SQLite's own
     * checkpoint also truncates the file beside them. */
    if (err == 0 || (err == ERR_BUSY &&
                     a->h.frames >= 2 * CHECKPOINT_DUE_FRAMES << a->wal_scale &&
                     wal_index_unchanged(&a->index, &a->h))) {
        err = resize_file(a, size);
    }
    return err != 0 ? err : sync_with_hashes(a);
}

static int publish_backfill(struct apply *a, uint32_t frames)
{
    if (!tail_lock(a)) {
        return ERR_BUSY;
    }
    __atomic_store_n(&wal_index_info(&a->index)->backfilled, frames,
                     __ATOMIC_SEQ_CST);
    tail_unlock(a);
    return 0;
}

/* A session does not sync the WAL, so a large backlog may all be unsynced. */
static int sync_wal(struct apply *a, const struct pass *p, uint32_t after)
{
    bool large = p->h->frames - after > UNSYNCED_BYTES_MAX / a->files.page_size;

    return p->paced || large ? apply_sync_paced(a) : apply_sync(a);
}

/* Write frames after..safe back; READ0 is held exclusively. */
static int backfill(struct apply *a, const struct pass *p, uint32_t after,
                    uint32_t safe)
{
    struct moved_page *pages;
    uint32_t count, held_back = p->complete ? p->held_back : 0;
    int err = apply_wal_is_cut(a, 0) ? ERR_FOREIGN : sync_wal(a, p, after);

    if (err != 0) {
        return err;
    }
    err = collect(a, p->h->db_pages, after, safe, &pages, &count);
    if (err != 0) {
        return err;
    }
    FAILPOINT("checkpoint.synced");
    err = move_in_pieces(a, p, pages, count);
    FAILPOINT("checkpoint.moved");
    free(pages);
    /* Otherwise the passes over a large WAL would add up to one long sync. */
    if (err == 0 && !p->paced && !p->complete &&
        safe - after >= FRAMES_AT_ONCE << a->wal_scale) {
        err = apply_sync_file(a, a->files.db);
    }
    if (err == 0 && p->complete && held_back == 0 &&
        wal_index_unchanged(&a->index, p->h)) {
        err = finish_file(a);
        if (err == ERR_BUSY) { /* The WAL must outlive the file's old size. */
            held_back = 1;
            err = 0;
        }
    }
    FAILPOINT("checkpoint.done");
    return err == 0 ? publish_backfill(a, safe - held_back) : err;
}

/* READ0 is held exclusively. */
static int backfill_what_is_safe(struct apply *a, struct pass *p)
{
    volatile struct wal_index_info *info = wal_index_info(&a->index);
    uint32_t safe, most, done = info->backfilled;
    int err = read_beside_session(a, p->h);

    if (err != 0 || done >= p->h->frames) {
        return err;
    }
    err = safe_frame(a, p, &safe);
    if (err != 0 || done >= safe) {
        return err;
    }
    /* After tail_read() has lowered `done`, stopping short of the previous
     * checkpoint would put older pages into the file that readers use. */
    most = done + (FRAMES_AT_ONCE << a->wal_scale);
    most = most > info->backfill_attempted ? most : info->backfill_attempted;
    safe = safe < most ? safe : most;
    err = announce_attempt(a, p, &safe);
    if (err != 0 || done >= safe) {
        return err;
    }
    p->complete = safe == p->h->frames;
    return backfill(a, p, done, safe);
}

static int checkpoint(struct apply *a, struct pass *p)
{
    int err = read_beside_session(a, p->h);

    p->complete = wal_index_backfilled(&a->index) >= p->h->frames;
    if (err != 0 || p->complete) {
        return err;
    }
    err = base_shm_exclusive(a->files.db, SLOT_READ0, 1);
    if (err != 0) {
        return err == ERR_BUSY ? 0 : err;
    }
    err = backfill_what_is_safe(a, p);
    base_shm_unlock_exclusive(a->files.db, SLOT_READ0, 1);
    return err;
}

int apply_checkpoint(struct apply *a)
{
    struct pass p = {.h = &a->h};

    return checkpoint(a, &p);
}

int apply_checkpoint_all(struct apply *a, bool *complete)
{
    uint32_t frames, before, backfilled;
    int err;

    apply_frames(a, &frames, &backfilled);
    do {
        before = backfilled;
        err = apply_checkpoint(a);
        apply_frames(a, &frames, &backfilled);
    } while (err == 0 && backfilled > before && backfilled < frames);
    *complete = err == 0 && backfilled >= frames;
    return err;
}

int apply_checkpoint_keeping_wal(struct apply *a, bool *complete)
{
    struct wal_index_header h = {0};
    struct pass p = {.h = &h, .held_back = 1};
    int err = checkpoint(a, &p);

    *complete = p.complete;
    return err;
}

int apply_checkpoint_bulk(struct apply *a)
{
    volatile struct wal_index_info *info = wal_index_info(&a->index);
    struct wal_index_header h = {0};
    struct pass p = {.h = &h, .held_back = 1, .paced = true};
    uint32_t before, after;
    int err;

    do {
        before = info->backfilled;
        err = checkpoint(a, &p);
        after = info->backfilled;
        if (err != 0 || after <= before) {
            return err;
        }
        FAILPOINT("checkpoint.bulk");
        err = sync_with_hashes(a);
    } while (err == 0 && p.complete && read_beside_session(a, &h) == 0 &&
             h.frames > after + APPLY_LAST_PASS_FRAMES &&
             h.frames - after < (after - before) / 2);
    return err;
}

/* Such an append neither rebuilds the wal-index, resets the WAL nor syncs. */
bool apply_can_append_beside(const struct apply *a)
{
    struct wal_index_header h;

    return a->files.positioned && wal_index_read(&a->index, &h) == 0 &&
           wal_index_backfilled(&a->index) < h.frames;
}

void apply_scale_wal(struct apply *a, unsigned scale)
{
    a->wal_scale = scale;
}

void apply_forget_backfill(struct apply *a)
{
    __atomic_store_n(&wal_index_info(&a->index)->backfilled, 0,
                     __ATOMIC_SEQ_CST);
}

/* ---- starting over ------------------------------------------------------- */

/* READ1-4 are held exclusively. */
static int publish_reset(struct apply *a)
{
    volatile struct wal_index_info *info = wal_index_info(&a->index);
    struct wal_index_header h = a->h;
    struct wal_state state;
    uint32_t salt;
    int err;

    put_be32(h.salt, get_be32(h.salt) + 1);
    sqlite3_randomness(sizeof salt, &salt);
    put_be32(h.salt + 4, salt);
    h.frames = 0;
    wal_index_state(&h, &state);
    err = apply_tell(a, &state, false);
    if (err != 0) {
        return err;
    }
    /* Before the header: a death in between must not leave frames of the new
     * WAL that readers take for written back. The old ones are all there. */
    __atomic_store_n(&info->backfilled, 0, __ATOMIC_SEQ_CST);
    info->backfill_attempted = 0;
    info->read_mark[1] = 0;
    for (int i = 2; i < READ_SLOTS; i++) {
        info->read_mark[i] = READ_MARK_UNUSED;
    }
    FAILPOINT("checkpoint.reset");
    apply_publish(a, &h);
    FAILPOINT("checkpoint.was_reset");
    a->h = h;
    a->expected = state;
    return 0;
}

static bool is_written_back(const struct apply *a)
{
    return wal_index_backfilled(&a->index) == a->h.frames;
}

int apply_reuse_wal(struct apply *a)
{
    int err;

    if (a->h.frames == 0 || !is_written_back(a)) {
        return 0;
    }
    err = base_shm_exclusive(a->files.db, SLOT_READ0 + 1, READ_SLOTS - 1);
    if (err != 0) {
        return err == ERR_BUSY ? 0 : err;
    }
    err = publish_reset(a);
    base_shm_unlock_exclusive(a->files.db, SLOT_READ0 + 1, READ_SLOTS - 1);
    return err;
}

/* Until the next transaction writes its header, the file holds the old frames.
 * A recovery that found only some of them would take the database back: so none
 * may be left before the file gets shorter. */
static int forget_old_frames(struct apply *a)
{
    static const uint8_t no_header[WAL_HEADER_BYTES];
    sqlite3_file *wal = a->files.wal;
    int rc = wal->pMethods->xWrite(wal, no_header, sizeof no_header, 0);

    return rc != SQLITE_OK ? sqlite_code_err(rc) : apply_sync(a);
}

/* All READ slots are held exclusively, and the WAL is empty. */
static int shorten_wal(struct apply *a)
{
    sqlite3_file *wal = a->files.wal;
    uint64_t kept = apply_wal_bytes_kept(a), size = apply_file_bytes(wal);
    int err;

    if (size <= kept + SHORTEN_BYTES) {
        a->lacks_space = false;
    }
    if (size <= kept) {
        return 0;
    }
    err = forget_old_frames(a);
    if (err != 0) {
        return err;
    }
    /* In pieces: to let a large file go takes long. */
    if (size - kept > SHORTEN_BYTES) {
        kept = size - SHORTEN_BYTES;
    }
    return sqlite_code_err(wal->pMethods->xTruncate(wal, (sqlite3_int64)kept));
}

/* All READ slots are held exclusively: nobody reads, so nobody writes. */
static int start_over(struct apply *a)
{
    int err = wal_index_read(&a->index, &a->h);

    if (err != 0) {
        return err == ERR_CORRUPT ? ERR_BUSY : err;
    }
    if (!is_written_back(a)) {
        return 0;
    }
    /* A state that nobody has accounted for must be found, not carried on. */
    err = apply_is_expected(a) ? 0 : ERR_FOREIGN;
    if (err == 0 && a->h.frames > 0) {
        err = publish_reset(a);
    }
    return err == 0 ? shorten_wal(a) : err;
}

bool apply_is_read(struct apply *a)
{
    if (base_shm_exclusive(a->files.db, SLOT_READ0, READ_SLOTS) != 0) {
        return true;
    }
    base_shm_unlock_exclusive(a->files.db, SLOT_READ0, READ_SLOTS);
    return false;
}

bool apply_wal_is_read(struct apply *a)
{
    if (base_shm_exclusive(a->files.db, SLOT_READ0 + 1, READ_SLOTS - 1) != 0) {
        return true;
    }
    base_shm_unlock_exclusive(a->files.db, SLOT_READ0 + 1, READ_SLOTS - 1);
    return false;
}

int apply_start_over(struct apply *a)
{
    int err = base_shm_exclusive(a->files.db, SLOT_READ0, READ_SLOTS);

    if (err != 0) {
        return err;
    }
    err = start_over(a);
    base_shm_unlock_exclusive(a->files.db, SLOT_READ0, READ_SLOTS);
    return err;
}

void apply_empty_wal(struct apply *a)
{
    if (base_shm_exclusive(a->files.db, SLOT_READ0, READ_SLOTS) != 0) {
        return;
    }
    if (start_over(a) == 0 && a->h.frames == 0 && forget_old_frames(a) == 0) {
        (void)a->files.wal->pMethods->xTruncate(a->files.wal, 0);
    }
    base_shm_unlock_exclusive(a->files.db, SLOT_READ0, READ_SLOTS);
}
