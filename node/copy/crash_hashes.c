/* Before the log is compacted, the node writes the blocks of hashes that have
 * changed, in place. A saved hash can therefore be outdated only if a commit in
 * the log has written its page, also if the crash interrupts that write.
 *
 * The next start hashes those pages again, with the pages in the WAL, page 1
 * and any page without a hash. It accepts the result only if that has the
 * checksum of a state in the log, and otherwise reads the whole database. The
 * scrub then verifies the other pages, as it does after an orderly stop.
 *
 * This would miss a commit of plain SQLite while the node was down. It is
 * therefore limited to files databases, which only the mirror writes. */
#include "node/copy/crash_hashes.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/application_files.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/log.h"
#include "base/new_file.h"
#include "base/out_of_memory.h"
#include "hosting/contract/mirror_control.h"
#include "node/copy/member_record.h"
#include "node/copy/saved_hashes.h"

#define HASH_BYTES 8u
#define BLOCK_BYTES ((size_t)CHECKSUM_BLOCK_PAGES * HASH_BYTES)
/* One update adds at most 4 MiB that have never been saved. */
#define NEW_BLOCKS_MAX 1024u

/* An update is an array of these. */
struct block {
    off_t offset;
    uint8_t bytes[BLOCK_BYTES];
};

static bool is_wanted(const struct database *db)
{
    return db->copy.state == DB_READY && database_may_hold_files(db->name) &&
           saved_hashes_are_worthwhile(db);
}

bool crash_hashes_are_due(const struct database *db)
{
    return !db->checksum.was_saved && is_wanted(db);
}

static void add_block(const struct checksum *c, uint32_t index,
                      struct buf *update)
{
    const uint32_t first = index * CHECKSUM_BLOCK_PAGES;
    struct block b = {.offset = (off_t)first * HASH_BYTES};

    for (size_t i = 0; i < MIN(CHECKSUM_BLOCK_PAGES, c->pages - first); i++) {
        put_le64(b.bytes + i * HASH_BYTES, c->hashes[first + i]);
    }
    (void)buf_append(update, &b, sizeof b);
}

void crash_hashes_collect(struct database *db, struct buf *update)
{
    struct checksum *c = &db->checksum;
    uint32_t all = howmany(c->pages, CHECKSUM_BLOCK_PAGES);
    uint32_t blocks = MIN(all, c->blocks + NEW_BLOCKS_MAX);

    buf_init(update, SIZE_MAX);
    if (!is_wanted(db)) {
        return;
    }
    for (uint32_t i = 0; i < blocks; i++) {
        if (i >= c->blocks || c->changed[i]) {
            add_block(c, i, update);
        }
    }
    free(c->changed);
    c->changed = must_alloc(blocks * sizeof *c->changed);
    c->blocks = blocks;
    c->was_saved = blocks == all;
}

static int write_blocks(const char *path, const struct buf *update)
{
    const struct block *blocks = (const void *)update->data;
    int fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    int rv = 0;

    if (fd < 0) {
        return -errno;
    }
    for (size_t i = 0; rv == 0 && i < update->len / sizeof *blocks; i++) {
        rv = lseek(fd, blocks[i].offset, SEEK_SET) < 0
                 ? -errno
                 : file_write_all(fd, blocks[i].bytes, BLOCK_BYTES);
    }
    if (rv == 0 && fdatasync(fd) != 0) {
        rv = -errno;
    }
    close(fd);
    return rv;
}

/* After a failure, the next updates leave holes, which stand for no hash. */
void crash_hashes_write(const struct node *n, const char *name,
                        struct buf *update)
{
    const char *directory = n->options->raft_path;
    char path[MEMBER_PATH_BYTES];
    int rv = update->err;

    member_record_crash_hashes_path(directory, name, path);
    if (rv == 0 && update->len > 0) {
        rv = saved_hashes_check_space(directory, update->len);
        rv = rv != 0 ? rv : write_blocks(path, update);
    }
    if (rv != 0 && unlink(path) == 0) {
        log_info("hashes_not_saved",
                 "db=%s why=\"a start after a crash reads the whole database: "
                 "%s\"",
                 name, err_str(rv));
    }
    buf_close(update);
}

void crash_hashes_remove(const char *directory, const char *name)
{
    char path[MEMBER_PATH_BYTES];

    member_record_crash_hashes_path(directory, name, path);
    unlink(path);
}

/* ---- the start ----------------------------------------------------------- */

static bool is_files_database(struct apply *a)
{
    uint8_t *page = must_alloc(apply_page_size(a));
    bool is =
        apply_read(a, 1, page) == 0 &&
        get_be32(page + MIRROR_APPLICATION_ID_OFFSET) == MIRROR_APPLICATION_ID;

    free(page);
    return is;
}

static int read_hashes(FILE *file, uint32_t pages, struct checksum *c)
{
    uint8_t hash[HASH_BYTES];
    int rv = checksum_resize(c, pages);

    for (uint32_t i = 0;
         rv == 0 && i < pages && fread_unlocked(hash, sizeof hash, 1, file) > 0;
         i++) {
        rv = checksum_set(c, i + 1, get_le64(hash));
    }
    return rv;
}

static int refresh(struct checksum *c, struct apply *a,
                   const struct recent_commits *recent)
{
    const uint32_t *pages = (const void *)recent->pages.data;
    const uint64_t *sums = (const void *)recent->checksums.data;
    int rv;

    checksum_forget(c, 1);
    for (size_t i = 0; i < recent->pages.len / sizeof *pages; i++) {
        checksum_forget(c, pages[i]);
    }
    rv = checksum_complete(c, a);
    for (size_t i = 0; i < recent->checksums.len / sizeof *sums; i++) {
        if (sums[i] == c->sum) {
            return rv;
        }
    }
    return rv != 0 ? rv : ERR_MISMATCH;
}

bool crash_hashes_load(const struct node *n, const struct database *db,
                       struct apply *a, const struct recent_commits *recent,
                       struct checksum *out)
{
    char path[MEMBER_PATH_BYTES];
    FILE *file;
    int rv;

    member_record_crash_hashes_path(n->options->raft_path, db->name, path);
    if (recent->checksums.len == 0 || !is_files_database(a) ||
        (file = fopen(path, "re")) == NULL) {
        return false;
    }
    rv = read_hashes(file, apply_pages(a), out);
    fclose(file);
    rv = rv != 0 ? rv : refresh(out, a, recent);
    if (rv != 0) {
        log_info(
            "hashes_not_used",
            "db=%s why=\"the node reads the whole database: %s\"", db->name,
            rv == ERR_MISMATCH ? "its saved page hashes do not match the log"
                               : err_str(rv));
    }
    return rv == 0;
}
