#include "node/copy/saved_hashes.h"

#include <errno.h>
#include <sys/statvfs.h>

#include "base/err.h"
#include "base/log.h"
#include "node/copy/applier.h"
#include "node/copy/db_state.h"
#include "node/copy/member_record.h"
#include "vfs/file/hash_file.h"

/* Reading a smaller database costs less than the two syncs for its hashes. */
#ifndef DATABASE_BYTES_MIN
#define DATABASE_BYTES_MIN (1u << 20)
#endif
/* This much disk space is left for the Raft log of the next start. */
#define FREE_BYTES_MIN (64u << 20)

bool saved_hashes_are_worthwhile(const struct database *db)
{
    const struct copy *c = &db->copy;

    return db->apply != NULL && !c->stale && c->n_corrupt == 0 &&
           !db->scrub->mismatched && !copy_is_leaving(db) &&
           (c->state == DB_READY || c->state == DB_PLACING) &&
           (uint64_t)db->checksum.pages * c->page_size >= DATABASE_BYTES_MIN &&
           applier_owns_path(db);
}

int saved_hashes_check_space(const char *directory, uint64_t bytes)
{
    struct statvfs fs;

    if (statvfs(directory, &fs) != 0) {
        return -errno;
    }
    return (uint64_t)fs.f_bavail * fs.f_frsize >= FREE_BYTES_MIN + bytes
               ? 0
               : -ENOSPC;
}

static const char *explain(int rv)
{
    switch (rv) {
    case ERR_FOREIGN:
        return "its files have changed";
    case ERR_CORRUPT:
        return "its saved page hashes are incomplete";
    case -ENOTSUP:
        return "the times of its file system cannot prove that it is unchanged";
    default:
        return err_str(rv);
    }
}

/* applier_close() repeats a checkpoint that fails, and reports it. */
void saved_hashes_prepare(struct database *db)
{
    bool complete;

    if (saved_hashes_are_worthwhile(db)) {
        (void)apply_checkpoint_all(db->apply, &complete);
        apply_rest(db->apply);
    }
}

void saved_hashes_write(const struct node *n, struct database *db)
{
    char path[MEMBER_PATH_BYTES];
    int rv;

    if (!saved_hashes_are_worthwhile(db)) {
        return;
    }
    member_record_hashes_path(n->options->raft_path, db->name, path);
    rv = saved_hashes_check_space(
        n->options->raft_path, (uint64_t)db->checksum.pages * sizeof(uint64_t));
    rv = rv != 0 ? rv : hash_file_write(path, db->apply, &db->checksum);
    if (rv != 0) {
        log_info("hashes_not_saved",
                 "db=%s why=\"the next start reads the whole database: %s\"",
                 db->name, explain(rv));
    }
}

bool saved_hashes_take(const struct node *n, const struct database *db,
                       struct apply *a, struct checksum *out)
{
    char path[MEMBER_PATH_BYTES];
    int rv;

    member_record_hashes_path(n->options->raft_path, db->name, path);
    rv = hash_file_take(path, a, out);
    if (rv != 0 && rv != ERR_NOT_FOUND) {
        log_info("hashes_not_used",
                 "db=%s why=\"the node reads the whole database: %s\"",
                 db->name, explain(rv));
    }
    return rv == 0;
}
