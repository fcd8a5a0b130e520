#include "node/copy/saved_hashes.h"

#include <errno.h>
#include <sys/statvfs.h>

#include "base/err.h"
#include "base/log.h"
#include "node/copy/applier.h"
#include "node/copy/db_state.h"
#include "node/copy/member_record.h"
#include "vfs/file/hash_file.h"
#include "vfs/file/image/image.h"

#ifndef DATABASE_BYTES_MIN
/* Reading a smaller database costs less than the two syncs for its hashes. */
#define DATABASE_BYTES_MIN (1u << 20)
#define LARGE_BYTES (64u << 20)
#endif
/* This much disk space is left for the Raft log. */
#define FREE_BYTES_MIN (64u << 20)

static bool is_large(const struct apply *a, const struct checksum *c)
{
    return (uint64_t)c->pages * apply_page_size(a) >= LARGE_BYTES;
}

static bool has_corrupt_pages(const struct database *db)
{
    return db->copy.n_corrupt > 0 || db->scrub->mismatched;
}

static bool is_worthwhile(const struct database *db)
{
    const struct copy *c = &db->copy;

    return db->apply != NULL && !c->stale && db->scan.pages == 0 &&
           !has_corrupt_pages(db) && !copy_is_leaving(db) &&
           (c->state == DB_READY || c->state == DB_PLACING) &&
           (uint64_t)db->checksum.pages * c->page_size >= DATABASE_BYTES_MIN &&
           applier_owns_path(db);
}

static int check_space(const struct node *n, uint32_t pages)
{
    struct statvfs fs;

    if (statvfs(n->options->raft_path, &fs) != 0) {
        return -errno;
    }
    return (uint64_t)fs.f_bavail * fs.f_frsize >=
                   FREE_BYTES_MIN + pages * sizeof(uint64_t)
               ? 0
               : -ENOSPC;
}

static const char *explain(int rv)
{
    switch (rv) {
    case ERR_FOREIGN:
        return "its files have changed";
    case ERR_CORRUPT:
        return "its saved page hashes are incomplete, or of another version";
    case -ENOTSUP:
        return "the times of its file system cannot prove that it is unchanged";
    default:
        return err_str(rv);
    }
}

/* Without `c`, the file gets only the hashes of later checkpoints. */
static void attach(const struct node *n, const struct database *db,
                   struct apply *a, const struct checksum *c)
{
    char path[MEMBER_PATH_BYTES];
    int rv = hash_file_is_attached(a) ? 0 : check_space(n, apply_pages(a));

    member_record_hashes_path(n->options->raft_path, db->name, path);
    rv = rv != 0 ? rv : hash_file_create(a, path);
    rv = rv != 0 || c == NULL ? rv : checksum_save(c, a);
    if (rv != 0) {
        hash_file_remove(path);
        log_info("hashes_not_saved",
                 "db=%s why=\"the next start reads the whole database: %s\"",
                 db->name, explain(rv));
    }
}

bool saved_hashes_take(const struct node *n, const struct database *db,
                       struct apply *a, bool is_wanted, struct checksum *out)
{
    char path[MEMBER_PATH_BYTES];
    int rv = ERR_NOT_FOUND;

    member_record_hashes_path(n->options->raft_path, db->name, path);
    if (is_wanted) {
        rv = checksum_load(out, a, path);
    }
    if (rv != 0 || !is_large(a, out)) {
        hash_file_detach(a);
        hash_file_remove(path);
    }
    if (rv != 0 && rv != ERR_NOT_FOUND) {
        log_info("hashes_not_used",
                 "db=%s why=\"the node reads the whole database: %s\"",
                 db->name, explain(rv));
    }
    return rv == 0;
}

void saved_hashes_keep(const struct node *n, const struct database *db,
                       struct apply *a, const struct checksum *scanned)
{
    if (is_large(a, scanned)) {
        attach(n, db, a, scanned);
    }
}

/* The loop's hashes may be ahead of the file, so they are not used. */
void saved_hashes_step(const struct node *n, struct database *db)
{
    if (db->scan.was_large || copy_is_busy(db) || db->apply == NULL ||
        !is_large(db->apply, &db->checksum) || !is_worthwhile(db)) {
        return;
    }
    db->scan.was_large = true;
    if (!hash_file_is_attached(db->apply)) {
        attach(n, db, db->apply, NULL);
    }
}

void saved_hashes_replace(const struct node *n, const struct database *db,
                          struct image_writer *w)
{
    const struct checksum *c = image_writer_sum(w);
    uint32_t page_size = image_writer_page_size(w);
    char path[MEMBER_PATH_BYTES];

    member_record_hashes_path(n->options->raft_path, db->name, path);
    hash_file_remove(path);
    if ((uint64_t)c->pages * page_size >= LARGE_BYTES &&
        check_space(n, c->pages) == 0) {
        image_writer_save_hashes(w, path);
    }
}

/* applier_close() repeats a checkpoint that fails, and reports it. */
void saved_hashes_prepare(struct database *db)
{
    bool complete;

    if (is_worthwhile(db)) {
        (void)apply_checkpoint_all(db->apply, &complete);
        apply_rest(db->apply);
    }
}

void saved_hashes_write(const struct node *n, struct database *db)
{
    if (is_worthwhile(db)) {
        attach(n, db, db->apply, &db->checksum);
    } else if (db->apply != NULL && has_corrupt_pages(db)) {
        hash_file_discard(db->apply);
    }
}
