/* A restore of any size that readers see as one transaction.
 *
 * SQLite ignores the pages beyond the size in the database header. The node
 * first stages the new content there, in ordinary transactions of bounded size:
 *
 *     1 .. old size      old size + 1 .. new size      beyond both
 *     the old content    new pages, in their place     new pages that differ
 *
 * The last transaction copies the third range into the first (PAGE_COPY), which
 * includes the header, and cuts the file. Until then nothing visible has
 * changed, so a crash leaves only unused pages. Meanwhile this node keeps the
 * lease and grants no write lock. node/import/staging.c does the work and
 * owns the fields. */
#ifndef REPLICATION_COMMIT_STAGED_RESTORE_H
#define REPLICATION_COMMIT_STAGED_RESTORE_H

#include <stddef.h>
#include <stdint.h>

#include "wire/entry_page.h"
#include "wire/ids.h"

enum restore_state {
    RESTORE_RUNNING,
    RESTORE_DONE,
    RESTORE_FAILED, /* No visible page has changed. */
    RESTORE_UNKNOWN /* The outcome of the last transaction is not known. */
};

/* How far the staging is after some transaction. */
struct restore_progress {
    uint32_t read;     /* The pages of the new content processed so far. */
    uint64_t content;  /* This is the checksum of those pages. */
    uint32_t end;      /* This is the last page that is in use or staged. */
    uint32_t n_runs;   /* This many elements of `runs` are valid. */
    uint64_t checksum; /* The whole file has this checksum. */
    bool published;    /* The last transaction is included. */
};

struct staged_restore {
    enum restore_state state;
    uint64_t id; /* It is random, and part of the tokens. */
    char why[160];
    struct uuid db;
    int fd; /* This file has the new content; -1 once the restore has ended. */
    int hashes_fd; /* This file has the hashes of its pages; -1 if none. */
    uint32_t page_size, pages;
    uint32_t old_pages;    /* It is 0 until the old header has been read. */
    uint32_t old_cookie;   /* The schema cookie of the old content. */
    struct page_run *runs; /* The last transaction copies these. */
    uint32_t runs_capacity;
    struct restore_progress accepted, proposed;
    bool outstanding; /* `proposed` awaits the log's verdict. */
    bool publishing;  /* The last transaction was proposed, and has not lost. */
    bool cancelled;
    struct token token;
    struct position base;
    uint64_t advanced_us, retry_us;
};

static inline bool restore_is_running(const struct staged_restore *r)
{
    return r != NULL && r->state == RESTORE_RUNNING;
}

#endif
