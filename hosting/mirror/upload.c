/* Stores the changes that scan.c has queued in the index. One transaction of
 * the files database takes, in this order:
 *
 * 1. a batch of small files, which have at most one chunk of 512 KiB;
 * 2. the next two chunks of one large file;
 * 3. the bytes that were appended to open files (growth.c); and
 * 4. the deletions that are due.
 *
 * Transactions stay small, so that they delay neither the application's commits
 * nor the next small file. A large file therefore takes several. Its entry
 * follows its last chunk, and only if the file has not changed meanwhile. A
 * file that has changed goes back to the scan. If a file cannot be stored, it
 * is *refused*, and its earlier entry is marked as outdated.
 *
 * A deletion waits for the files that were queued around the same time, because
 * one of them may be a copy of the deleted file. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/file_io.h"
#include "hosting/mirror/filter.h"
#include "hosting/mirror/state.h"

#define BATCH_FILES 1024
#define BATCH_BYTES (2 << 20)
#define BATCH_CHUNKS 2
/* A deletion may follow a copy, and a crash must not lose both files. It waits
 * for UPLOAD_DELETE_MS, and for the files of the following COPY_MS. */
#define COPY_MS 5000

static void close_upload(struct upload *u)
{
    close_if_open(u->fd);
    u->fd = -1;
}

void upload_cancel(struct mirror *m)
{
    close_upload(&m->large);
}

/* If a directory is moved away and back, its files keep their signatures. They
 * must not count as stored once the mirror has deleted them. */
static void store_entry(struct mirror *m, const struct file_entry *e)
{
    struct index_row row = {.path = ""};

    files_db_put(&m->db, e);
    while (!S_ISDIR(e->mode) && index_next_below(&m->index, e->path, &row)) {
        index_remove(&m->index, row.path);
    }
}

/* The other hosts keep an earlier version of a refused file, and report it. */
static void outdate_entry(struct mirror *m, struct upload *u, int error)
{
    if (!files_db_get(&m->db, u->row.path, &u->entry)) {
        return;
    }
    if (error == ENXIO || !S_ISREG(u->entry.mode)) {
        file_entry_init(&u->entry, u->row.path, NULL);
    } else {
        u->entry.mode |= ENTRY_OUTDATED;
    }
    store_entry(m, &u->entry);
}

/* Takes the file out of its queue. EAGAIN means that it has changed. */
static void give_up(struct mirror *m, struct upload *u, int error)
{
    if (error == ENOENT && file_path_is_top(u->row.path)) {
        u->row.state = INDEX_STORED; /* The mirror keeps its attributes. */
        u->row.signature = SIGNATURE_UNKNOWN;
    } else if (error == EAGAIN || error == ENOENT || error == ELOOP) {
        u->row.state = INDEX_CHANGING;
        u->row.error = 0;
        watcher_add_hint(&m->watcher, u->row.path, m->now_ms);
        if (upload_is_awaited(m, &u->row)) {
            tickets_rescan(m); /* The file may have another name now. */
        }
    } else {
        u->row.state = INDEX_REFUSED;
        u->row.error = error;
        outdate_entry(m, u, error);
    }
    index_put(&m->index, &u->row);
    close_upload(u);
}

static bool is_resting(const struct mirror *m, const struct upload *u)
{
    const struct hint *hint = watcher_find(&m->watcher, u->row.path);

    return hint != NULL && hint->resting && hint->signature == u->row.signature;
}

static bool is_unchanged(struct mirror *m, const struct upload *u)
{
    struct tree_file f;

    return (u->fd < 0 || is_resting(m, u) ||
            tree_probe_writers(u->fd) != EAGAIN) &&
           tree_stat(&m->tree, u->row.path, &f) &&
           f.signature == u->row.signature;
}

/* A small file that is rewritten all the time would never be found as it was
 * queued, so any closed version will do. Only a scan may find that the stored
 * file has left, though. */
static bool accepts_newer(struct mirror *m, const struct index_row *row,
                          const struct tree_file *f)
{
    return m->stage != STAGE_CRASHED && S_ISREG(f->st.st_mode) &&
           (f->identity == row->identity || row->digest == 0 ||
            index_has_departure(&m->index, row->path)) &&
           f->st.st_size <= MIRROR_CHUNK_BYTES &&
           !mirror_is_busy_database(&m->tree, f);
}

void upload_make_entry(struct mirror *m, const struct tree_file *f,
                       struct file_entry *e)
{
    file_entry_init(e, f->path, &f->st);
    owners_encode(&m->owners, &m->db, m->root->path, e);
    e->mode |= tree_has_acl(&m->tree, f->path) ? ENTRY_HAS_ACL : 0;
}

/* Prepares to store the file of u->row. Returns 0 or an errno. */
static int begin_file(struct mirror *m, struct upload *u)
{
    struct tree_file f;
    bool is_newer;

    u->fd = -1;
    file_entry_init(&u->entry, u->row.path, NULL);
    if (!tree_stat(&m->tree, u->row.path, &f)) {
        return f.error;
    }
    if (mirror_skips_file(&m->tree, &f)) {
        return EAGAIN;
    }
    if (u->row.state == INDEX_SMALL && u->row.error != 0) {
        return (int)u->row.error; /* The scan has refused it. */
    }
    is_newer = f.signature != u->row.signature;
    if (is_newer && !accepts_newer(m, &u->row, &f)) {
        return EAGAIN;
    }
    index_row_describe(&u->row, &f);
    if (m->db.head.entries >= MIRROR_ENTRIES_MAX && !file_path_is_top(f.path) &&
        files_db_mode(&m->db, f.path) == 0) {
        return EDQUOT;
    }
    upload_make_entry(m, &f, &u->entry);
    if (S_ISLNK(f.st.st_mode)) {
        return tree_read_link(&m->tree, &u->entry) ? 0 : EAGAIN;
    }
    if (S_ISREG(f.st.st_mode)) {
        if (m->db.head.complete && git_reference_must_wait(m, f.path)) {
            u->row.since_ms = m->now_ms; /* It queues behind the objects. */
            return EAGAIN;
        }
        u->fd = tree_open_to_read(&m->tree, &f);
        if (u->fd < 0) {
            return -u->fd;
        }
        /* A write through a mapping changes the file's time only if the page
         * was clean. */
        if (is_resting(m, u)) {
            (void)fdatasync(u->fd);
        }
    }
    return is_newer && (!is_unchanged(m, u) || scan_may_have_crashed(m))
               ? EAGAIN
               : 0;
}

static int64_t bytes_left(const struct file_entry *e)
{
    return e->size -
           (int64_t)(e->content_len / MIRROR_HASH_BYTES) * MIRROR_CHUNK_BYTES;
}

static int store_chunk(struct mirror *m, struct upload *u)
{
    int64_t left = bytes_left(&u->entry);
    size_t len = left < MIRROR_CHUNK_BYTES ? (size_t)left : MIRROR_CHUNK_BYTES;
    ssize_t got = read(u->fd, m->chunk, len);

    if (got < 0) {
        return errno;
    }
    if ((size_t)got != len || !is_unchanged(m, u)) {
        return EAGAIN;
    }
    files_db_add_chunk(&m->db, &u->entry, m->chunk, len);
    return 0;
}

/* Every entry's parents are directories, whatever the order of the queues. */
static bool store_parents(struct mirror *m, const char *path)
{
    struct index_row row = {.state = INDEX_STORED};
    struct file_entry e;
    struct tree_file f;

    for (const char *end = path; (end = strchr(end + 1, '/')) != NULL;) {
        snprintf(row.path, sizeof row.path, "%.*s", (int)(end - path), path);
        if (S_ISDIR(files_db_mode(&m->db, row.path))) {
            continue;
        }
        if (!tree_stat(&m->tree, row.path, &f) || !S_ISDIR(f.st.st_mode)) {
            return false;
        }
        upload_make_entry(m, &f, &e);
        files_db_put(&m->db, &e);
        row.signature = f.signature;
        row.digest = file_entry_digest(&e);
        index_put(&m->index, &row);
    }
    return true;
}

bool upload_finish(struct mirror *m, struct index_row *row,
                   const struct file_entry *e)
{
    if (!store_parents(m, row->path)) {
        return false;
    }
    store_entry(m, e);
    row->state = INDEX_STORED;
    row->error = FLAW_NONE;
    row->digest = file_entry_digest(e);
    index_put(&m->index, row);
    return true;
}

/* Takes the change out of its queue if it must wait for a moved file. */
static bool hold(struct mirror *m, struct index_row *row)
{
    bool is_directory = row->identity == 0 && row->state != INDEX_DELETED;

    if (!moves_hold(m, row->path, is_directory)) {
        return false;
    }
    row->state = INDEX_HELD;
    index_put(&m->index, row);
    return true;
}

/* Stores the next chunks of a file, and after the last one its entry. */
static void advance(struct mirror *m, struct upload *u)
{
    int error;

    if (u->fd < 0 && hold(m, &u->row)) {
        u->entry.size = 0;
        return;
    }
    error = u->fd < 0 ? begin_file(m, u) : 0;
    tickets_charge(m, u);
    if (error == 0 && u->entry.size == 0 && !is_unchanged(m, u)) {
        error = EAGAIN;
    }
    for (int i = 0; error == 0 && bytes_left(&u->entry) > 0; i++) {
        if (i == BATCH_CHUNKS) {
            return;
        }
        error = store_chunk(m, u);
    }
    if (error != 0 || !upload_finish(m, &u->row, &u->entry)) {
        give_up(m, u, error != 0 ? error : EAGAIN);
        return;
    }
    close_upload(u);
}

/* ---- the order of the queues --------------------------------------------- */

bool upload_is_awaited(const void *mirror, const struct index_row *row)
{
    const struct mirror *m = mirror;
    const struct hint *hint = watcher_find(&m->watcher, row->path);

    return row->state == INDEX_DELETED ||
           !(heat_is_exempt(&m->watcher.heat, row->path) ||
             (hint != NULL && hint->resting && !hint->published &&
              !hint->closed));
}

static bool may_leave(const void *mirror, const struct index_row *row)
{
    return !growth_precedes(mirror, row);
}

static bool is_awaited_now(const void *mirror, const struct index_row *row)
{
    return upload_is_awaited(mirror, row) && may_leave(mirror, row);
}

static bool is_any(const void *mirror, const struct index_row *row)
{
    (void)mirror;
    (void)row;
    return true;
}

static int64_t oldest_ms(struct mirror *m, enum index_state state,
                         index_filter_cb *accepts)
{
    struct index_row row;

    return index_find_oldest(&m->index, state, accepts, m, &row) ? row.since_ms
                                                                 : INT64_MAX;
}

static int64_t oldest_file_ms(struct mirror *m, index_filter_cb *accepts)
{
    int64_t small_ms = oldest_ms(m, INDEX_SMALL, accepts);
    int64_t large_ms = oldest_ms(m, INDEX_LARGE, accepts);

    return MIN(small_ms, large_ms);
}

int64_t upload_oldest_ms(struct mirror *m)
{
    return oldest_file_ms(m, is_any);
}

int64_t upload_oldest_awaited_ms(struct mirror *m, enum index_state state)
{
    return oldest_ms(m, state, upload_is_awaited);
}

/* A ticket's scan has queued each earlier copy. Its deletions therefore wait
 * only for its files, of which the other directories have had one since
 * `others_ms`. */
static bool find_deletion(struct mirror *m, int64_t others_ms,
                          struct index_row *row)
{
    if (!m->survey.has_scanned ||
        !index_find_oldest(&m->index, INDEX_DELETED, may_leave, m, row)) {
        return false;
    }
    for (int i = 0; i < FILES_LANES; i++) {
        int64_t scan_ms = m->tickets.lanes[i].scan_ms;

        if (row->since_ms <= scan_ms && others_ms > scan_ms &&
            oldest_file_ms(m, upload_is_awaited) > scan_ms) {
            return true;
        }
    }
    return (m->stage == STAGE_STOPPING ||
            row->since_ms + UPLOAD_DELETE_MS <= m->now_ms) &&
           row->since_ms + COPY_MS < m->survey.queued_ms &&
           row->since_ms + COPY_MS < upload_oldest_ms(m);
}

static bool next_deletion(struct mirror *m, struct index_row *row)
{
    return find_deletion(m, m->survey.awaited_ms, row);
}

/* A change that waits for a large or open file belongs to the large lane. */
int64_t upload_awaited_ms(struct mirror *m, enum files_lane lane)
{
    int64_t held_ms = oldest_ms(m, INDEX_HELD, upload_is_awaited);
    int64_t files_ms, deletions_ms;
    struct index_row row;

    if (lane == LANE_SMALL) {
        files_ms = oldest_ms(m, INDEX_SMALL, is_awaited_now);
        deletions_ms = find_deletion(m, m->survey.large_ms, &row) ? row.since_ms
                                                                  : INT64_MAX;
        held_ms = m->survey.is_slow ? INT64_MAX : held_ms;
    } else {
        files_ms = oldest_file_ms(m, upload_is_awaited);
        deletions_ms = oldest_ms(m, INDEX_DELETED, is_any);
    }
    return MIN(held_ms, MIN(files_ms, deletions_ms));
}

/* A path that exists again is left to the scan. */
static void store_deletion(struct mirror *m, struct upload *u)
{
    struct tree_file f;

    if (hold(m, &u->row)) {
        return;
    }
    if (tree_stat(&m->tree, u->row.path, &f) &&
        !mirror_skips_file(&m->tree, &f)) {
        give_up(m, u, EAGAIN);
        return;
    }
    file_entry_init(&u->entry, u->row.path, NULL);
    store_entry(m, &u->entry);
    index_remove(&m->index, u->row.path);
}

/* A file that exceeded the limit of entries gets the next free one. */
static bool next_waiting(struct mirror *m, struct index_row *row)
{
    return m->db.head.entries < MIRROR_ENTRIES_MAX &&
           index_find_refused(&m->index, EDQUOT, row);
}

bool upload_is_due(struct mirror *m)
{
    struct index_row row;

    return growth_check(m) || m->large.fd >= 0 ||
           oldest_file_ms(m, may_leave) != INT64_MAX ||
           next_deletion(m, &row) || next_waiting(m, &row) ||
           moves_must_park(m);
}

static void store_small_files(struct mirror *m, struct upload *u)
{
    int64_t bytes = 0;

    for (int i = 0;
         i < BATCH_FILES && bytes < BATCH_BYTES &&
         index_find_oldest(&m->index, INDEX_SMALL, may_leave, m, &u->row);
         i++) {
        advance(m, u);
        bytes += u->entry.size;
    }
}

/* The upload must not overwrite a row that a scan has given to another file. */
static void cancel_if_replaced(struct mirror *m)
{
    struct index_row row;

    if (m->large.fd >= 0 && index_get(&m->index, m->large.row.path, &row) &&
        row.identity != m->large.row.identity) {
        upload_cancel(m);
        tickets_rescan(m); /* The file may have another name now. */
    }
}

void upload_changes(struct mirror *m)
{
    struct upload u = {.fd = -1};

    /* A program that has exited needs its files more than the reserve. */
    if (m->request.phase != MIRROR_STOPPING &&
        (upload_oldest_ms(m) != INT64_MAX || growth_is_pending(m))) {
        tree_check_space(&m->failure, m->options->files_db, 0);
    }
    moves_park(m);
    cancel_if_replaced(m);
    store_small_files(m, &u);
    if (m->large.fd >= 0 ||
        index_oldest(&m->index, INDEX_LARGE, &m->large.row) ||
        next_waiting(m, &m->large.row)) {
        advance(m, &m->large);
    }
    if (growth_store(m)) {
        store_small_files(m, &u);
    }
    for (int i = 0; i < BATCH_FILES && next_deletion(m, &u.row); i++) {
        store_deletion(m, &u);
    }
    if (m->large.fd < 0 && m->db.head.complete) {
        files_db_collect(&m->db);
    }
}
