/* Implements a view with two mappings of each block of the wal-index. The
 * node's applier and other connections change the *shared* mapping. SQLite gets
 * a second address, behind which this module can put private memory. The
 * *offer* holds the pages of the earlier transactions in the chain.
 *
 * 1. Under the lock of a read mark, record which frames of the real WAL belong
 *    to the snapshot.
 * 2. Make the first block private, and publish the header of an empty WAL
 *    there. Each header is different, so SQLite discards its page cache.
 * 3. Read each page from the offer, or else from the snapshot's frames, or else
 *    from the database file.
 * 4. Make further blocks private as SQLite's frames reach them.
 * 5. At the end, close the scratch file and publish another empty header. */
#include "vfs/chain/guest_view.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/bytes.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/wal_format.h"
#include "vfs/shared/wal_index_block.h"

enum { SLOT_READ0 = 3, READ_MARKS = 5 };

void guest_view_init(struct guest_view *v, sqlite3_vfs *vfs, sqlite3_file *main)
{
    *v = (struct guest_view){.vfs = vfs};
    wal_index_init(&v->index, main);
}

/* ---- the connection's own addresses -------------------------------------- */

bool guest_view_is_possible(const struct guest_view *v)
{
    return v->n_blocks > 0 && v->blocks[0].own != NULL;
}

/* With a size of 0, mremap maps shared memory once more. */
static bool map_again(struct guest_view *v, uint32_t number, void *shared)
{
    void *own;

    if (number >= v->n_blocks) {
        struct view_block *more =
            realloc(v->blocks, (number + 1) * sizeof *more);
        if (more == NULL) {
            return false;
        }
        memset(more + v->n_blocks, 0,
               (number + 1 - v->n_blocks) * sizeof *more);
        v->blocks = more;
        v->n_blocks = number + 1;
    }
    if (v->blocks[number].own != NULL) {
        return true;
    }
    own = mremap(shared, 0, BLOCK_BYTES, MREMAP_MAYMOVE);
    if (own != MAP_FAILED) {
        v->blocks[number] = (struct view_block){shared, own};
    }
    return own != MAP_FAILED;
}

int guest_view_map(struct guest_view *v, uint32_t number,
                   volatile void **address)
{
    bool possible = guest_view_is_possible(v);

    if (!possible && (number != 0 || getpagesize() > BLOCK_BYTES)) {
        return SQLITE_OK;
    }
    if (map_again(v, number, (void *)*address)) {
        *address = v->blocks[number].own;
    } else if (possible) {
        *address = NULL;
        return SQLITE_IOERR_SHMMAP;
    }
    return SQLITE_OK;
}

void guest_view_unmap(struct guest_view *v)
{
    guest_view_end(v);
    for (uint32_t i = 0; i < v->n_blocks; i++) {
        if (v->blocks[i].own != NULL) {
            munmap(v->blocks[i].own, BLOCK_BYTES);
        }
    }
    free(v->blocks);
    free((void *)v->index.blocks);
    guest_view_init(v, v->vfs, v->index.db);
}

/* Replaces the next block with private, zeroed memory. */
static int make_private(struct guest_view *v)
{
    uint32_t number = v->n_private;

    if (wal_index_map_block(&v->index, number) != 0 ||
        !map_again(v, number, (void *)v->index.blocks[number])) {
        return SQLITE_IOERR_SHMMAP;
    }
    if (mmap(v->blocks[number].own, BLOCK_BYTES, PROT_READ | PROT_WRITE,
             MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED | MAP_POPULATE, -1,
             0) == MAP_FAILED) {
        return SQLITE_IOERR_NOMEM;
    }
    v->n_private++;
    return SQLITE_OK;
}

/* ---- a view -------------------------------------------------------------- */

/* As for SQLite's readers, mark 0 prevents any checkpoint. Any other mark
 * prevents a checkpoint of later frames, and a reset of the WAL. */
bool guest_view_snapshot(struct guest_view *v, int mark)
{
    volatile struct wal_index_info *info;
    struct wal_index_header h;

    if (wal_index_map(&v->index) != 0 || wal_index_read(&v->index, &h) != 0) {
        return false;
    }
    info = wal_index_info(&v->index);
    v->min_frame = info->backfilled + 1;
    v->max_frame = h.frames;
    return (mark == 0 ? v->min_frame == h.frames + 1
                      : info->read_mark[mark] <= h.frames) &&
           wal_index_unchanged(&v->index, &h);
}

static bool lock_mark(const struct guest_view *v, int mark, int flags)
{
    sqlite3_file *db = v->index.db;

    return db->pMethods->xShmLock(db, SLOT_READ0 + mark, 1, flags) == SQLITE_OK;
}

/* An old mark would hold back the next checkpoint, so a free one is moved up.
 * Returns -1 if no mark protects `frames`. */
static int choose_mark(const struct guest_view *v, uint32_t frames)
{
    volatile struct wal_index_info *info = wal_index_info(&v->index);
    uint32_t newest = 0;
    int best = -1;

    if (info->backfilled == frames) {
        return 0;
    }
    for (int i = 1; i < READ_MARKS; i++) {
        uint32_t mark = info->read_mark[i];
        if (newest <= mark && mark <= frames) {
            newest = mark;
            best = i;
        }
    }
    for (int i = 1; newest < frames && i < READ_MARKS; i++) {
        if (lock_mark(v, i, SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE)) {
            info->read_mark[i] = frames;
            (void)lock_mark(v, i, SQLITE_SHM_UNLOCK | SQLITE_SHM_EXCLUSIVE);
            return i;
        }
    }
    return best;
}

int guest_view_lock_snapshot(struct guest_view *v)
{
    struct wal_index_header h;
    int mark;

    if (wal_index_map(&v->index) != 0 || wal_index_read(&v->index, &h) != 0) {
        return -1;
    }
    mark = choose_mark(v, h.frames);
    if (mark < 0 || !lock_mark(v, mark, SQLITE_SHM_LOCK | SQLITE_SHM_SHARED)) {
        return -1;
    }
    if (!guest_view_snapshot(v, mark)) {
        (void)lock_mark(v, mark, SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED);
        return -1;
    }
    return mark;
}

/* A header that SQLite has never seen makes it forget its cache. SQLite clears
 * each block of the index before it enters the block's first frame. */
static void publish_empty(struct guest_view *v, const struct session_chain *c)
{
    struct wal_index own = {.db = v->index.db, .first = v->blocks[0].own};
    struct wal_index_header h = {
        .unused = ++v->views | 1u << 31,
        .page_size = wal_index_stored_page_size(c->page_size),
        .db_pages = c->db_pages};

    *wal_index_info(&own) = (struct wal_index_info){0};
    wal_index_publish(&own, &h);
}

int guest_view_begin(struct guest_view *v, struct guest_offer *offer,
                     sqlite3_file *wal)
{
    int rc = v->n_private > 0 ? SQLITE_OK : make_private(v);

    if (rc != SQLITE_OK) {
        return rc;
    }
    publish_empty(v, &offer->chain);
    v->active = true;
    v->read_uncommitted = v->confirmed = v->has_stale_message = false;
    v->wal = wal;
    v->offer = *offer;
    offer->memory = NULL;
    guest_scratch_init(&v->scratch, v->vfs);
    return SQLITE_OK;
}

int guest_view_write(struct guest_view *v, int64_t offset)
{
    int64_t frame_bytes = WAL_FRAME_HEADER_BYTES + v->offer.chain.page_size;
    uint32_t frame = (uint32_t)(offset / frame_bytes) + 1;
    int rc = SQLITE_OK;

    while (rc == SQLITE_OK && v->n_private <= block_of(frame)) {
        rc = make_private(v);
    }
    return rc;
}

int guest_view_read(struct guest_view *v, void *bytes, int len, int64_t offset)
{
    const struct session_chain *c = &v->offer.chain;
    uint32_t number = (uint32_t)(offset / c->page_size) + 1, frame;
    size_t within = (size_t)(offset % c->page_size);
    sqlite3_file *file = v->index.db;

    if (within + (size_t)len > c->page_size) {
        return SQLITE_IOERR_READ;
    }
    for (size_t i = 0; i < c->count; i++) {
        if (get_le32(c->numbers + 4 * i) == number) {
            v->read_uncommitted |= number != 1 && !v->confirmed;
            memcpy(bytes, c->images + i * c->page_size + within, (size_t)len);
            return SQLITE_OK;
        }
    }
    if (wal_index_find(&v->index, v->min_frame, v->max_frame, number, &frame) !=
        0) {
        return SQLITE_IOERR_READ;
    }
    if (frame != 0) {
        file = v->wal;
        offset = (int64_t)(wal_frame_offset(c->page_size, frame) +
                           WAL_FRAME_HEADER_BYTES + within);
    }
    return file->pMethods->xRead(file, bytes, len, offset);
}

static bool keeps_schema(struct guest_view *v, const struct proposal_page *page)
{
    uint8_t before[DB_SCHEMA_BYTES];

    return page->number != 1 ||
           (page->image != NULL &&
            guest_view_read(v, before, sizeof before, DB_SCHEMA_AT) ==
                SQLITE_OK &&
            memcmp(before, page->image + DB_SCHEMA_AT, sizeof before) == 0);
}

/* Otherwise the node adds pages (replication/commit/unwritten.h). */
static bool has_all_new_pages(const struct proposal *p, uint32_t old_pages)
{
    uint32_t added = p->db_pages - old_pages;

    return added == 0 ||
           (added <= p->count && p->pages[p->count - added].number > old_pages);
}

bool guest_view_is_extended_by(struct guest_view *v, const struct proposal *p)
{
    const struct session_chain *c = &v->offer.chain;
    uint64_t pages = (uint64_t)c->count + p->count;

    return v->active && p->count > 0 && p->db_pages >= c->db_pages &&
           has_all_new_pages(p, c->db_pages) && pages <= CHAIN_PAGES_MAX &&
           pages * p->page_size <= CHAIN_BYTES_MAX &&
           keeps_schema(v, &p->pages[0]);
}

void guest_view_end(struct guest_view *v)
{
    if (v->active) {
        v->active = false;
        v->scratch.base.pMethods->xClose(&v->scratch.base);
        publish_empty(v, &v->offer.chain);
        guest_offer_clear(&v->offer);
    }
}

int guest_view_share(struct guest_view *v)
{
    for (; v->n_private > 0; v->n_private--) {
        const struct view_block *b = &v->blocks[v->n_private - 1];
        if (mremap(b->shared, 0, BLOCK_BYTES, MREMAP_MAYMOVE | MREMAP_FIXED,
                   b->own) == MAP_FAILED) {
            return SQLITE_IOERR_SHMMAP;
        }
    }
    return SQLITE_OK;
}
