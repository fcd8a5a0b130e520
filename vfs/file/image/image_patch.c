/* The transaction stays open as long as pages come, perhaps from one node after
 * the other, and grows behind the last committed frame, where nobody looks
 * (apply_write.c). The table of hashes is what the commit would make of the
 * database: it says which pages are still to come, and what the checksum will
 * be. */
#include "vfs/file/image/image_patch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "base/failpoint.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/image/image_internal.h"
#include "wire/entry.h"

struct image_patch {
    struct apply *apply;
    struct checksum sum;
    /* For each page, its last frame in the open transaction, from 1; or 0. */
    uint32_t *frames;
    uint32_t frames_capacity;
};

static int resize_tables(struct image_patch *p, uint32_t pages)
{
    if (pages > p->frames_capacity) {
        uint32_t *grown = realloc(p->frames, (size_t)pages * sizeof *grown);
        if (grown == NULL) {
            return -ENOMEM;
        }
        memset(grown + p->frames_capacity, 0,
               (size_t)(pages - p->frames_capacity) * sizeof *grown);
        p->frames = grown;
        p->frames_capacity = pages;
    }
    return checksum_resize(&p->sum, pages);
}

/* Is there room for the database to become so large? Before there is memory for
 * its table: the number comes from a peer. */
static int check_size(const struct apply *a, uint32_t pages)
{
    uint32_t now = apply_pages(a);

    return pages <= now ? 0
                        : image_room(a->files.name, (uint64_t)(pages - now) *
                                                        a->files.page_size);
}

static int copy_sum(const struct checksum *from, struct checksum *to)
{
    int err;

    checksum_init(to);
    err = checksum_resize(to, from->pages);
    if (err == 0 && from->pages > 0) {
        memcpy(to->hashes, from->hashes,
               (size_t)from->pages * sizeof *to->hashes);
        to->sum = from->sum;
    }
    return err;
}

int image_patch_open(struct apply *a, const struct checksum *sum,
                     uint32_t pages, struct image_patch **out)
{
    struct image_patch *p = calloc(1, sizeof *p);
    int err = p == NULL ? -ENOMEM : check_size(a, pages);

    if (err == 0) {
        err = copy_sum(sum, &p->sum);
    }
    if (err == 0) {
        err = resize_tables(p, pages);
    }
    if (err == 0) {
        err = apply_begin(a, pages);
    }
    if (err != 0) {
        if (p != NULL) {
            checksum_close(&p->sum);
            free(p->frames);
        }
        free(p);
        return err;
    }
    p->apply = a;
    *out = p;
    return 0;
}

int image_patch_resize(struct image_patch *p, uint32_t pages)
{
    int err = pages == 0 ? ERR_CORRUPT : check_size(p->apply, pages);

    if (err == 0) {
        err = resize_tables(p, pages);
    }
    if (err == 0) {
        apply_resize(p->apply, pages);
    }
    return err;
}

void image_patch_distrust(struct image_patch *p, uint32_t number)
{
    if (number != 0 && number <= p->sum.pages) {
        (void)checksum_set(&p->sum, number, 0); /* within the table */
    }
}

int image_patch_page(struct image_patch *p, uint32_t number,
                     const uint8_t *image)
{
    uint32_t size = apply_page_size(p->apply);
    int err;

    if (number == 0 || number > p->sum.pages) {
        return ERR_CORRUPT;
    }
    err = apply_page(p->apply, number, image);
    if (err == 0) {
        p->frames[number - 1] = apply_written(p->apply);
        err = checksum_set(&p->sum, number, page_hash(number, image, size));
    }
    return err;
}

int image_patch_read(struct image_patch *p, uint32_t number, uint8_t *image)
{
    uint32_t frame, same;

    if (number == 0 || number > p->sum.pages ||
        p->sum.hashes[number - 1] == 0) {
        return ERR_NOT_FOUND;
    }
    frame = p->frames[number - 1];
    return frame == 0 ? apply_read(p->apply, number, image)
                      : apply_read_written(p->apply, frame - 1, &same, image);
}

const struct checksum *image_patch_sum(const struct image_patch *p)
{
    return &p->sum;
}

int image_patch_commit(struct image_patch *p, uint64_t checksum,
                       struct checksum *sum)
{
    struct wal_state state;
    int err;

    if (p->sum.sum != checksum) {
        return ERR_MISMATCH;
    }
    FAILPOINT("image.patch");
    err = apply_check_identity(p->apply);
    if (err == 0) {
        err = apply_commit(p->apply, &state);
    }
    if (err != 0) {
        return err;
    }
    FAILPOINT("image.patched");
    /* A sync that fails takes nothing back: the log has it all. */
    (void)apply_sync(p->apply);
    *sum = p->sum;
    free(p->frames);
    free(p);
    return 0;
}

void image_patch_cancel(struct image_patch *p)
{
    apply_abort(p->apply);
    /* What cannot be given back is overwritten by what comes next. */
    (void)apply_trim(p->apply);
    checksum_close(&p->sum);
    free(p->frames);
    free(p);
}
