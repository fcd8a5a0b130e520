/* Stores the queued changes in the mirror.
 *
 * Transactions stay small, so that they delay neither the application's commits
 * nor the next small file. A large file therefore takes several. Its entry
 * follows its last chunk, and only if the file has not changed meanwhile. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "hosting/mirror/filter.h"
#include "hosting/mirror/state.h"

#define BATCH_FILES 1024
#define BATCH_BYTES (2 << 20)
#define BATCH_CHUNKS 2
/* A deletion may be one half of a rename, and a crash must not lose both names.
 * It waits for DELETE_MS, and for the files of the following RENAME_MS. */
#define DELETE_MS 1000
#define RENAME_MS 5000

static void close_upload(struct upload *u)
{
    if (u->fd >= 0) {
        close(u->fd);
    }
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
 * queued, so any closed version will do. */
static bool accepts_newer(struct mirror *m, const struct tree_file *f)
{
    return !m->request.crashed && S_ISREG(f->st.st_mode) &&
           f->st.st_size <= MIRROR_CHUNK_BYTES &&
           !mirror_is_busy_database(&m->tree, f);
}

static void make_entry(struct mirror *m, const struct tree_file *f,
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
    if (is_newer && !accepts_newer(m, &f)) {
        return EAGAIN;
    }
    index_row_describe(&u->row, &f);
    if (m->db.head.entries >= MIRROR_ENTRIES_MAX && !file_path_is_top(f.path) &&
        files_db_mode(&m->db, f.path) == 0) {
        return EDQUOT;
    }
    make_entry(m, &f, &u->entry);
    if (S_ISLNK(f.st.st_mode)) {
        return tree_read_link(&m->tree, &u->entry) ? 0 : EAGAIN;
    }
    if (S_ISREG(f.st.st_mode)) {
        if (m->db.head.complete && git_reference_must_wait(m, f.path)) {
            u->row.since_ms = m->now_ms; /* It queues behind the objects. */
            return EAGAIN;
        }
        u->fd = tree_open_file(&m->tree, f.path);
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
        make_entry(m, &f, &e);
        files_db_put(&m->db, &e);
        row.signature = f.signature;
        row.digest = file_entry_digest(&e);
        index_put(&m->index, &row);
    }
    return true;
}

/* Stores the next chunks of a file, and after the last one its entry. */
static void advance(struct mirror *m, struct upload *u)
{
    int error = u->fd < 0 ? begin_file(m, u) : 0;

    if (error == 0 && u->entry.size == 0 && !is_unchanged(m, u)) {
        error = EAGAIN;
    }
    for (int i = 0; error == 0 && bytes_left(&u->entry) > 0; i++) {
        if (i == BATCH_CHUNKS) {
            return;
        }
        error = store_chunk(m, u);
    }
    if (error != 0 || !store_parents(m, u->row.path)) {
        give_up(m, u, error != 0 ? error : EAGAIN);
        return;
    }
    store_entry(m, &u->entry);
    u->row.state = INDEX_STORED;
    u->row.error = FLAW_NONE;
    u->row.digest = file_entry_digest(&u->entry);
    index_put(&m->index, &u->row);
    close_upload(u);
}

int64_t upload_oldest_ms(struct mirror *m)
{
    struct index_row row;
    int64_t oldest_ms =
        index_oldest(&m->index, INDEX_SMALL, &row) ? row.since_ms : INT64_MAX;

    return index_oldest(&m->index, INDEX_LARGE, &row) &&
                   row.since_ms < oldest_ms
               ? row.since_ms
               : oldest_ms;
}

static bool next_deletion(struct mirror *m, struct index_row *row)
{
    return !m->request.crashed && index_oldest(&m->index, INDEX_DELETED, row) &&
           (m->request.phase == MIRROR_STOPPING ||
            row->since_ms + DELETE_MS <= m->now_ms) &&
           row->since_ms + RENAME_MS < upload_oldest_ms(m);
}

/* A path that exists again is left to the scan. */
static void store_deletion(struct mirror *m, struct upload *u)
{
    struct tree_file f;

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

    return m->large.fd >= 0 || upload_oldest_ms(m) != INT64_MAX ||
           next_deletion(m, &row) || next_waiting(m, &row);
}

void upload_changes(struct mirror *m)
{
    struct upload u = {.fd = -1};
    int64_t bytes = 0;

    /* A program that has exited needs its files more than the reserve. */
    if (m->request.phase != MIRROR_STOPPING &&
        upload_oldest_ms(m) != INT64_MAX) {
        tree_check_space(&m->failure, m->options->files_db, 0);
    }
    for (int i = 0; i < BATCH_FILES && bytes < BATCH_BYTES &&
                    index_oldest(&m->index, INDEX_SMALL, &u.row);
         i++) {
        advance(m, &u);
        bytes += u.entry.size;
    }
    if (m->large.fd >= 0 ||
        index_oldest(&m->index, INDEX_LARGE, &m->large.row) ||
        next_waiting(m, &m->large.row)) {
        advance(m, &m->large);
    }
    for (int i = 0; i < BATCH_FILES && next_deletion(m, &u.row); i++) {
        store_deletion(m, &u);
    }
    if (m->large.fd < 0 && m->db.head.complete) {
        files_db_collect(&m->db);
    }
}
