/* Puts back a store that an earlier release mistook for corrupt.
 *
 * With SQLite 3.46, release 0.5.0 failed to run its integrity check and
 * salvaged the store, twice in each attempt to start. The rebuilt store lacks
 * the writes of store.ring and may not vote. The original is in one of the
 * corrupt-TIME directories, and the others hold stores rebuilt from it.
 *
 * The original is put back only if it passes every check and has the same
 * `starts` as the rebuilt store. The rebuilt store has then never run, so it
 * has promised nothing to a peer.
 *
 *   1. Delete the stores that were rebuilt from the original, to free space.
 *   2. Move the original's ring and WAL into its store.db.
 *   3. Rename that file to store.db.salvaged. This is the commit point.
 *   4. Finish as a salvage does (store_salvage.c).
 *
 * After a crash before step 3 the next start begins again. */
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/inode.h"
#include "base/listing.h"
#include "base/log.h"
#include "base/match.h"
#include "base/new_file.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "consensus/store/store_db.h"

/* Only the faulty check describes its finding with these words. */
#define SUSPECT_FINDING "store.db fails SQLite's integrity check"
#define DIRECTORY_BYTES (PATH_MAX + NAME_MAX + 2)
#define PATH_BYTES (DIRECTORY_BYTES + 32)
#define FOUND 1

struct saved {
    char directory[DIRECTORY_BYTES];
    char path[PATH_BYTES]; /* This is the store.db in `directory`. */
    struct stat file;
    struct store_db store;
};

struct search {
    const struct store_db *rebuilt;
    struct stat rebuilt_file;
    const char *folder;
    struct saved original, other;
    char *why;
    size_t why_size;
};

static int fail(const struct search *s, const char *path, int rv)
{
    snprintf(s->why, s->why_size,
             "cannot put back the saved Raft log: %s: %s. Check the "
             "permissions and the disk, then start the node again",
             path, err_str(rv));
    return rv;
}

/* Describes each saved store in `at` and calls `visit`, until that returns
 * something other than 0. */
static int each_saved(struct search *s, struct saved *at,
                      int (*visit)(struct search *s, struct saved *at))
{
    int rv = 0, error = 0;

    for_each_entry (e, s->folder, &error) {
        if (!starts_with(e.name, STORE_SAVED_PREFIX)) {
            continue;
        }
        snprintf(at->directory, sizeof at->directory, "%s/%s", s->folder,
                 e.name);
        snprintf(at->path, sizeof at->path, "%s/%s/store.db", s->folder,
                 e.name);
        rv = probe_stat(at->path, &at->file);
        rv = rv == 0               ? visit(s, at)
             : rv == ERR_NOT_FOUND ? 0
                                   : fail(s, at->path, rv);
        if (rv != 0) {
            return rv;
        }
    }
    return error != 0 ? fail(s, s->folder, error) : 0;
}

/* Returns ERR_MISMATCH if the files belong to another store or start. */
static int open_saved(const struct search *s, struct saved *at)
{
    const struct store_identity *ours = &s->rebuilt->identity;
    const struct store_identity *id = &at->store.identity;
    int rv = store_db_inspect(&at->store, at->path, s->why, s->why_size);

    if (rv != 0) {
        return rv;
    }
    return uuid_equal(&id->store, &ours->store) && id->starts == ours->starts &&
                   id->shards == ours->shards
               ? 0
               : ERR_MISMATCH;
}

/* Returns FOUND and leaves the store open if it is the intact original. An
 * error must fail the start, because the original is out of date once the
 * rebuilt store has run. */
static int try_original(struct search *s, struct saved *at)
{
    int rv = inode_equal(&at->file, &s->rebuilt_file) ? ERR_MISMATCH
                                                      : open_saved(s, at);

    if (rv == 0 && at->store.identity.repair_term != 0) {
        rv = ERR_MISMATCH;
    }
    if (rv == 0) {
        rv = store_db_read_mark(&at->store, s->folder, s->why, s->why_size);
        mark_close(&at->store.mark); /* Step 2 must not advance the mark. */
    }
    if (rv == 0) {
        rv = store_db_check(&at->store, at->directory, s->why, s->why_size);
    }
    if (rv == 0) {
        return FOUND;
    }
    store_db_close(&at->store);
    return rv == ERR_MISMATCH || rv == ERR_CORRUPT || rv == ERR_VERSION ||
                   rv == -ENOENT
               ? 0
               : rv;
}

static int remove_if_redundant(struct search *s, struct saved *at)
{
    bool redundant =
        strcmp(at->path, s->original.path) != 0 &&
        (inode_equal(&at->file, &s->original.file) ||
         inode_equal(&at->file, &s->rebuilt_file) ||
         (open_saved(s, at) == 0 && at->store.identity.repair_term != 0));

    store_db_close(&at->store);
    if (redundant) {
        store_db_remove_saved(at->directory);
    }
    return 0;
}

static int put_back(struct search *s)
{
    struct saved *o = &s->original;
    char ready[PATH_BYTES];
    int rv = store_db_end_ring(&o->store);

    if (rv == SQLITE_OK) {
        rv = sqlite3_wal_checkpoint_v2(o->store.db, NULL,
                                       SQLITE_CHECKPOINT_TRUNCATE, NULL, NULL);
    }
    if (rv != SQLITE_OK) {
        return store_db_error(&o->store, o->path, rv, s->why, s->why_size);
    }
    store_db_close(&o->store);
    snprintf(ready, sizeof ready, "%s/store.db" STORE_SALVAGED, s->folder);
    rv = rename(o->path, ready) == 0 ? folder_sync_of(ready) : -errno;
    if (rv == 0) {
        store_db_remove_saved(o->directory);
        rv = store_db_finish_salvage(s->folder);
    }
    if (rv != 0) {
        return fail(s, o->path, rv);
    }
    log_warn("log_reinstated",
             "path=%s why=\"an earlier release mistook the Raft log for "
             "corrupt. The log is intact, and was moved back from %s\"",
             s->folder, o->directory);
    return -EAGAIN;
}

int store_db_reinstate(const struct store_db *s, const char *folder, char *why,
                       size_t why_size)
{
    char path[PATH_BYTES];
    struct search *search;
    int rv;

    if (s->identity.repair_term == 0 ||
        !starts_with(s->identity.corruption, SUSPECT_FINDING)) {
        return 0;
    }
    search = must_alloc(sizeof *search);
    search->rebuilt = s;
    search->folder = folder;
    search->why = why;
    search->why_size = why_size;
    snprintf(path, sizeof path, "%s/store.db", folder);
    rv = probe_stat(path, &search->rebuilt_file);
    rv = rv == 0 ? each_saved(search, &search->original, try_original)
                 : fail(search, path, rv);
    if (rv == FOUND) {
        rv = each_saved(search, &search->other, remove_if_redundant);
        rv = rv == 0 ? put_back(search) : rv;
    }
    store_db_close(&search->original.store);
    free(search);
    return rv;
}
