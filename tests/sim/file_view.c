/* Reads the databases in the simulated file system, independently of the node.
 *
 * While a process has the -shm mapped, its header says which frames count.
 * Otherwise the WAL's checksums do, as in a recovery. The checks ask after
 * every turn of a node, so the result is cached with the database's inode. */
#include "tests/sim/file_view.h"

#include <assert.h>
#include <string.h>

#include "base/bytes.h"
#include "base/out_of_memory.h"
#include "vfs/shared/wal_format.h"
#include "vfs/shared/wal_index.h"
#include "wire/entry.h"

uint64_t file_sum(const struct file_state *f)
{
    uint64_t sum = 0;

    for (uint32_t i = 0; i < f->pages; i++) {
        sum ^= page_hash(i + 1, f->images[i], SIM_PAGE);
    }
    return sum;
}

uint32_t view_recover(const struct inode *wal)
{
    struct wal_cursor c;
    struct wal_frame frame;
    uint32_t committed = 0;

    if (wal->size < WAL_HEADER_BYTES || wal_cursor_begin(&c, wal->bytes) != 0) {
        return 0;
    }
    for (size_t at = WAL_HEADER_BYTES;
         wal_cursor_next(&c, wal->bytes + at, wal->size - at, &frame) == 0;
         at = wal_frame_offset(SIM_PAGE, c.frame + 1)) {
        committed = frame.db_pages != 0 ? frame.number : committed;
    }
    return committed;
}

static void scan(struct frames *f, const struct inode *wal, uint32_t count)
{
    if (count == 0 || wal_frame_offset(SIM_PAGE, count + 1) > wal->size) {
        memset(f, 0, sizeof *f);
        return;
    }
    if (f->wal != wal->number || count < f->count ||
        memcmp(f->salt, wal->bytes + WAL_HEADER_SALT, sizeof f->salt) != 0) {
        memset(f, 0, sizeof *f);
        f->wal = wal->number;
        memcpy(f->salt, wal->bytes + WAL_HEADER_SALT, sizeof f->salt);
    }
    while (f->count < count) {
        const uint8_t *header =
            wal->bytes + wal_frame_offset(SIM_PAGE, ++f->count);
        uint32_t page = get_be32(header);

        if (page == 0) {
            continue; /* A program has appended to a -wal that a fault emptied.
                       */
        }
        assert(page <= SIM_PAGES_MAX);
        f->newest[page - 1] = f->count;
        f->db_pages = get_be32(header + 4);
    }
}

void view_overlay(struct file_state *out, size_t size, const struct frames *f,
                  const struct inode *wal, uint32_t backfilled)
{
    size = size < sizeof out->images ? size : sizeof out->images;
    out->pages =
        f->count > 0 && size > 0 ? f->db_pages : (uint32_t)(size / SIM_PAGE);
    if ((size_t)out->pages * SIM_PAGE > size) {
        memset((uint8_t *)out->images + size, 0,
               (size_t)out->pages * SIM_PAGE - size);
    }
    for (uint32_t i = 0; i < out->pages; i++) {
        if (f->newest[i] > backfilled) {
            inode_read(wal, out->images[i], SIM_PAGE,
                       wal_frame_offset(SIM_PAGE, f->newest[i]) +
                           WAL_FRAME_HEADER_BYTES);
        }
    }
    if (out->pages > 0 && out->images[0][0] == 0) {
        out->pages = 0; /* An install writes page 1 last. */
    }
    out->sum = file_sum(out);
}

static struct view_key key_of(const struct inode *db, const struct inode *wal,
                              const struct inode *shm)
{
    const struct wal_index_header *h = shm == NULL ? NULL : shm->blocks[0];
    struct view_key key = {.db = db->version};

    if (wal != NULL) {
        key.wal = wal->version;
    }
    if (wal != NULL && h != NULL && h->is_init) {
        key.is_indexed = true;
        key.frames = h->frames;
        key.db_pages = h->db_pages;
        key.backfilled =
            ((const struct wal_index_info *)(const void *)(h + 2))->backfilled;
    }
    return key;
}

const struct file_state *file_view(struct inode *db, const struct inode *wal,
                                   const struct inode *shm)
{
    static const struct file_state none;
    struct view_key key;
    struct view *v;

    if (db == NULL) {
        return &none;
    }
    if (db->view == NULL) {
        db->view = must_alloc(sizeof *db->view);
    }
    v = db->view;
    key = key_of(db, wal, shm);
    if (memcmp(&key, &v->key, sizeof key) != 0) {
        v->key = key;
        if (!key.is_indexed) {
            v->frames.wal = 0; /* A power cut may have changed any frame. */
        }
        scan(&v->frames, wal,
             wal == NULL      ? 0
             : key.is_indexed ? (uint32_t)key.frames
                              : view_recover(wal));
        inode_read(db, v->state.images, sizeof v->state.images, 0);
        view_overlay(&v->state, db->size, &v->frames, wal,
                     (uint32_t)key.backfilled);
    }
    return &v->state;
}

uint64_t file_sum_at(const struct inode *db, const struct inode *wal,
                     uint32_t frames)
{
    struct frames found = {0};
    struct file_state state;

    scan(&found, wal, frames);
    inode_read(db, state.images, sizeof state.images, 0);
    view_overlay(&state, db->size, &found, wal, 0);
    return state.sum;
}
