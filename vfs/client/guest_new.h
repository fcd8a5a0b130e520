/* Pages of a database that is being created, held back from its file.
 *
 * SQLite writes the first transaction of an empty file in rollback mode. No
 * page of it may be in the file before the cluster has accepted it, so reads
 * and the size are answered from here meanwhile. The first NEW_HEAD_BYTES are
 * in memory, and the rest is in an unnamed file beside the database. Holes read
 * as zeros. Errors are ERR_* or -errno. */
#ifndef VFS_GUEST_NEW_H
#define VFS_GUEST_NEW_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "vfs/client/guest_client.h" /* struct proposal */
#include "vfs/shared/creation_mark.h"

#define NEW_HEAD_BYTES (4 << 20)

struct guest_new {
    bool active;   /* the file is empty and the lock on it is ours */
    bool accepted; /* the cluster has the transaction */
    bool reread;   /* SQLite must read page 1 again: it is WAL mode now */
    bool refused;  /* The last request for the write lock was refused. */
    uint32_t page_size;
    int64_t size;     /* bytes of the file as SQLite sees it */
    const char *path; /* of the database; borrowed */
    uint8_t *head;    /* The start of the file. It exists if `size` is not 0. */
    size_t head_bytes;
    int tail; /* The unnamed file, with each page at its own offset; or -1. */
    /* The end of the last page that SQLite has written to the file itself
     * (syscall_db_main.c). */
    int64_t written_end;
    /* The start of that file's page 1, in whose place the file has the mark. */
    uint8_t covered[sizeof CREATION_MARK];
};

void guest_new_init(struct guest_new *n);
void guest_new_close(struct guest_new *n);

void guest_new_begin(struct guest_new *n, const char *path);
/* Drop everything held. */
void guest_new_end(struct guest_new *n);

/* ERR_SHORT when the file ends before `len` bytes; the rest is zeros. */
int guest_new_read(const struct guest_new *n, uint8_t *bytes, size_t len,
                   int64_t offset);
/* Returns ERR_FULL if the disk is full. */
int guest_new_write(struct guest_new *n, const uint8_t *bytes, size_t len,
                    int64_t offset);
int guest_new_truncate(struct guest_new *n, int64_t size);

/* Describes the whole database as a proposal, with page 1 saying WAL mode. `p`
 * borrows from `n`, and the caller frees p->pages. */
int guest_new_proposal(struct guest_new *n, struct proposal *p);

/* Reads a page for the last time. Lower pages outside the head may be
 * discarded, so that a copy in ascending order needs little additional disk
 * space. */
int guest_new_take(struct guest_new *n, uint32_t number, uint8_t *image);

#endif
