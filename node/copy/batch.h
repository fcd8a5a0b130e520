/* Several accepted transactions as one transaction of the local WAL.
 *
 * Readers see the state after the last of them; what the earlier ones wrote to
 * the same pages never reaches the disk. Runs on the pool. */
#ifndef NODE_FILES_BATCH_H
#define NODE_FILES_BATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "vfs/file/apply.h"
#include "vfs/file/checksum.h"
#include "wire/file_access.h"

/* `pending` holds struct pending, oldest first, at least one. The checksum is
 * verified before anything is published: ERR_MISMATCH leaves the file as it
 * was. So it does when a page that changes are upon is not what `checksum`
 * says; its number is in *damaged then, otherwise 0. `checksum` follows on
 * success. *parts_done follows a large transaction, unless it is NULL. */
int batch_apply(struct apply *a, struct checksum *checksum,
                const struct list *pending, _Atomic uint64_t *parts_done,
                uint32_t *damaged);

/* The first transactions of a database that has no file yet: written as a
 * new file at `path`. -EEXIST: somebody has put a database there. */
int batch_create(const char *path, const struct file_access *restricted,
                 const struct list *pending);

/* A copy of the database that may lack pages. */
struct batch_target {
    void *data;
    /* Returns ERR_NOT_FOUND if the copy lacks the page. */
    int (*read)(void *data, uint32_t number, uint8_t *image);
    int (*write)(void *data, uint32_t number, const uint8_t *image);
};

/* Applies the transactions to such a copy, without verifying the result. A page
 * whose new content depends on a missing page is left as it is. */
int batch_apply_partial(const struct batch_target *target,
                        const struct list *pending);

/* Does any of them bring a page? An empty transaction only moves the position.
 */
bool batch_has_pages(const struct list *pending);

#endif
