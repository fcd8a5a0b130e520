/* Stores the bytes that are appended to a file which stays open.
 *
 * An open file *grows* if the mirror lacks it, or has only its beginning. Its
 * entry in the mirror then keeps its whole *chunks* of 512 KiB, and ends in
 * *pieces* of 16 KiB, so that a version costs little more than its new bytes.
 * inotify does not say where a file was written. A check once a second
 * therefore compares the first piece, the last one and some others in turn. A
 * file that differs was changed in place, and scan.c stores it once it stops
 * changing.
 *
 * Stores such as LevelDB append the names of their closed files to an open
 * manifest. Two rules keep the mirror of such a directory usable:
 *
 * 1. Appended bytes are stored after the closed files of their directory.
 * 2. Deletions and replacements there are stored after the bytes that were
 *    appended before them. Until then, the open file is *owed* (watcher.h). */
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/file_io.h"
#include "hosting/mirror/filter.h"
#include "hosting/mirror/state.h"

#define CHECK_MS 1000
#define BATCH_BYTES (2 * (int64_t)MIRROR_CHUNK_BYTES)
#define PIECES_PER_CHUNK (MIRROR_CHUNK_BYTES / MIRROR_PIECE_BYTES)
/* The entry of a larger file has no room for the keys of pieces. */
#define PIECES_BYTES_MAX \
    (MIRROR_FILE_MAX - PIECES_PER_CHUNK * (int64_t)MIRROR_CHUNK_BYTES)

static size_t count_keys(const struct file_entry *e)
{
    return e->content_len / MIRROR_HASH_BYTES;
}

/* ---- the order ----------------------------------------------------------- */

bool growth_precedes(const struct mirror *m, const struct index_row *row)
{
    if (row->state != INDEX_DELETED &&
        (row->state != INDEX_SMALL || row->digest == 0)) {
        return false;
    }
    for_each_hint (h, &m->watcher) {
        if (h->owed && file_paths_are_siblings(h->path, row->path) &&
            strcmp(h->path, row->path) != 0) {
            return true;
        }
    }
    return false;
}

struct sibling {
    const struct mirror *m;
    const char *path;
};

static bool is_earlier_sibling(const void *arg, const struct index_row *row)
{
    const struct sibling *s = arg;

    return file_paths_are_siblings(s->path, row->path) &&
           !heat_is_hot(&s->m->watcher.heat, row->path) &&
           upload_is_awaited(s->m, row) && !growth_precedes(s->m, row);
}

static bool waits_for_closed_file(struct mirror *m, const struct hint *open)
{
    struct sibling s = {m, open->path};
    struct index_row row;

    for_each_hint (h, &m->watcher) {
        if (h != open && (h->closed || h->busy || !(h->open || h->writing)) &&
            file_paths_are_siblings(h->path, open->path) &&
            !heat_is_hot(&m->watcher.heat, h->path)) {
            return true;
        }
    }
    return m->watcher.needs_scan ||
           index_find_oldest(&m->index, INDEX_SMALL, is_earlier_sibling, &s,
                             &row) ||
           index_find_oldest(&m->index, INDEX_LARGE, is_earlier_sibling, &s,
                             &row);
}

/* ---- checking ------------------------------------------------------------ */

/* A mismatch keeps the cursor in place, so every later check finds it too. */
static bool matches_samples(struct mirror *m, struct growth *g,
                            const struct file_entry *e)
{
    int fd = tree_open_file(&m->tree, e->path);
    size_t keys = count_keys(e);
    int64_t bytes = 0;
    bool same = fd >= 0 &&
                (keys == 0 || (file_entry_matches(e, 0, fd, m->chunk) &&
                               file_entry_matches(e, keys - 1, fd, m->chunk)));

    for (size_t i = 0; same && i < keys && bytes < MIRROR_CHUNK_BYTES; i++) {
        g->cursor %= keys;
        same = file_entry_matches(e, g->cursor, fd, m->chunk);
        bytes += file_entry_offset(e, g->cursor + 1) -
                 file_entry_offset(e, g->cursor);
        g->cursor += same;
        g->unchecked -= same && g->unchecked > 0;
    }
    close_if_open(fd);
    return same;
}

/* Only a scan notices that the file has taken the place of a moved one. */
static bool may_grow(struct mirror *m, const struct hint *h,
                     struct tree_file *f)
{
    return tree_stat(&m->tree, h->path, f) && S_ISREG(f->st.st_mode) &&
           f->identity == h->identity && !moves_hold(m, h->path, false) &&
           mirror_refusal(f) == 0 && !mirror_skips_file(&m->tree, f) &&
           !mirror_is_sqlite(&m->tree, f);
}

static bool has_grown(struct mirror *m, struct hint *h)
{
    struct index_row row;
    struct file_entry e;
    struct tree_file f;
    bool indexed = index_get(&m->index, h->path, &row);

    if (!may_grow(m, h, &f)) {
        return false;
    }
    if (!files_db_get(&m->db, h->path, &e)) {
        return m->db.head.entries < MIRROR_ENTRIES_MAX;
    }
    if (indexed && row.state == INDEX_STORED && row.signature == f.signature) {
        if (h->growth.unchecked > 0 && !matches_samples(m, &h->growth, &e)) {
            row.signature = h->signature = SIGNATURE_UNKNOWN;
            index_put(&m->index, &row);
        }
        return false;
    }
    return S_ISREG(e.mode) && e.size < f.st.st_size &&
           matches_samples(m, &h->growth, &e);
}

static bool may_store(struct mirror *m)
{
    return m->stage != STAGE_CRASHED && !scan_may_have_crashed(m);
}

bool growth_check(struct mirror *m)
{
    bool due = false;

    for_each_hint (h, &m->watcher) {
        struct growth *g = &h->growth;

        if (!h->open || !may_store(m)) {
            continue;
        }
        if ((h->owed && !g->pending) ||
            m->now_ms >=
                (g->due_ms != 0 ? g->due_ms : h->since_ms + CHECK_MS)) {
            g->due_ms = m->now_ms + CHECK_MS;
            g->pending = !g->withdrawn && has_grown(m, h);
            h->owed &= g->pending;
        }
        due |= g->pending ? !waits_for_closed_file(m, h) : g->partial;
    }
    return due;
}

bool growth_is_pending(const struct mirror *m)
{
    for_each_hint (h, &m->watcher) {
        if (h->growth.pending) {
            return true;
        }
    }
    return false;
}

void growth_owe_all(struct mirror *m)
{
    for_each_hint (h, &m->watcher) {
        h->owed |= h->open;
    }
}

/* ---- storing ------------------------------------------------------------- */

/* Turns the stored entry `e` into one for a longer beginning of `f`. */
static bool extend_entry(struct mirror *m, const struct tree_file *f, int fd,
                         struct file_entry *e)
{
    int64_t size = MIN(f->st.st_size, e->size + BATCH_BYTES), offset;
    size_t kept = (size_t)(e->size / MIRROR_CHUNK_BYTES);
    bool has_pieces = size <= PIECES_BYTES_MAX;

    while (has_pieces &&
           size / MIRROR_CHUNK_BYTES == e->size / MIRROR_CHUNK_BYTES &&
           file_entry_offset(e, kept + 1) - file_entry_offset(e, kept) ==
               MIRROR_PIECE_BYTES) {
        kept++;
    }
    offset = file_entry_offset(e, kept);
    upload_make_entry(m, f, e);
    e->content_len = kept * MIRROR_HASH_BYTES;
    e->size = size;
    while (offset < size) {
        int64_t len = MIN(size - offset, MIRROR_CHUNK_BYTES);

        len = has_pieces && len < MIRROR_CHUNK_BYTES
                  ? MIN(len, MIRROR_PIECE_BYTES)
                  : len;
        if (pread(fd, m->chunk, (size_t)len, offset) != len) {
            return false;
        }
        files_db_add_chunk(&m->db, e, m->chunk, (size_t)len);
        offset += len;
    }
    return true;
}

/* The size is taken before the events, which then show all files that those
 * bytes can name. Returns the number of new bytes. */
static int64_t store_file(struct mirror *m, struct hint *h)
{
    struct index_row row = {.state = INDEX_STORED};
    struct file_entry e;
    struct tree_file f;
    bool is_new = !files_db_get(&m->db, h->path, &e), stored;
    int64_t before = e.size;
    int fd;

    h->growth.pending = may_grow(m, h, &f) && f.st.st_size >= e.size &&
                        (is_new || S_ISREG(e.mode));
    watcher_read(&m->watcher, m->now_ms);
    if (!h->growth.pending || waits_for_closed_file(m, h)) {
        return 0;
    }
    index_row_describe(&row, &f);
    fd = tree_open_to_read(&m->tree, &f);
    stored = fd >= 0 && extend_entry(m, &f, fd, &e);
    close_if_open(fd);
    row.signature = e.size == f.st.st_size ? f.signature : SIGNATURE_UNKNOWN;
    stored = stored && upload_finish(m, &row, &e);
    h->growth.pending = stored && e.size < f.st.st_size;
    h->growth.partial = h->growth.pending && (is_new || h->growth.partial);
    if (h->growth.partial) {
        /* This part is no reason to release an earlier name of the file. */
        index_add_departure(&m->index, h->path, 0, m->now_ms);
    }
    h->growth.unchecked = count_keys(&e);
    h->owed &= h->growth.pending;
    if (stored && !h->growth.pending) {
        h->signature = f.signature;
        h->changed_ms = m->now_ms;
        h->resting = true;
        h->published = false;
    }
    return e.size - before;
}

/* The beginning of a file that is changed in place is of no use. */
static void withdraw(struct mirror *m, struct hint *h)
{
    struct file_entry e;

    file_entry_init(&e, h->path, NULL);
    files_db_put(&m->db, &e);
    index_remove(&m->index, h->path);
    h->growth = (struct growth){.withdrawn = true};
}

bool growth_store(struct mirror *m)
{
    int64_t bytes = 0;
    bool has_paid = false;

    for_each_hint (h, &m->watcher) {
        bool owed = h->owed;

        if (h->growth.pending && bytes < 2 * BATCH_BYTES && may_store(m)) {
            bytes += store_file(m, h);
        } else if (!h->growth.pending && h->growth.partial) {
            withdraw(m, h);
        }
        has_paid |= owed && !h->owed;
    }
    return has_paid;
}
