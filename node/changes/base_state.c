#include "node/changes/base_state.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "wire/page.h"

int base_state_open(struct base_state *b, struct database *db, bool own_handle)
{
    int rv = 0;

    *b = (struct base_state){
        .path = db->path,
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .live = db->apply,
        .checksum = db->copy.state == DB_OPENING ? NULL : &db->checksum};
    if (own_handle) {
        rv = apply_look(db->path, &b->own);
        b->live = b->own;
    }
    if (b->live != NULL) {
        b->pages = apply_pages(b->live);
        b->page_size = apply_page_size(b->live);
    }
    return rv;
}

void base_state_close(struct base_state *b)
{
    if (b->snapshot != NULL) {
        page_reader_close(b->snapshot);
    }
    if (b->own != NULL) {
        apply_close(b->own, false);
    }
    free(b->copy.hashes);
    pthread_mutex_destroy(&b->lock);
}

int base_state_read(struct base_state *b, uint32_t number, uint8_t *image)
{
    bool known;
    uint64_t hash;
    int rv;

    pthread_mutex_lock(&b->lock);
    rv = b->failed             ? ERR_IO
         : b->snapshot != NULL ? page_reader_get(b->snapshot, number, image)
                               : apply_read(b->live, number, image);
    known = rv == 0 && b->checksum != NULL && number <= b->checksum->pages;
    hash = known ? b->checksum->hashes[number - 1] : 0;
    pthread_mutex_unlock(&b->lock);
    return known && page_hash(number, image, b->page_size) != hash
               ? ERR_MISMATCH
               : rv;
}

static int copy_checksum(struct base_state *b)
{
    size_t bytes = b->checksum->pages * sizeof *b->copy.hashes;

    b->copy.hashes = malloc(bytes);
    if (b->copy.hashes == NULL) {
        return -ENOMEM;
    }
    memcpy(b->copy.hashes, b->checksum->hashes, bytes);
    b->copy.pages = b->checksum->pages;
    b->checksum = &b->copy;
    return 0;
}

/* The snapshot rests on its own handle, because db->apply may be closed. */
static int take_snapshot(struct base_state *b)
{
    int rv = b->own != NULL ? 0 : apply_look(b->path, &b->own);

    if (rv == 0) {
        rv = page_reader_open(b->own, &b->snapshot);
    }
    return rv == 0 && b->checksum != NULL ? copy_checksum(b) : rv;
}

bool base_state_detach(struct base_state *b)
{
    if (pthread_mutex_trylock(&b->lock) != 0) {
        return false;
    }
    b->failed = b->pages > 0 && take_snapshot(b) != 0;
    pthread_mutex_unlock(&b->lock);
    return true;
}
