#include "node/copy/large_commits.h"

#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/out_of_memory.h"
#include "base/sidecar.h"
#include "node/core/work.h"
#include "replication/database.h"
#include "vfs/file/apply.h"

#define LARGE_FRAMES 128u
/* Writing out more would delay the next sync of the Raft log for too long. */
#define EARLY_BYTES_MAX (8u << 20)
/* A slow disk must not occupy the pool's threads with these syncs. */
#define EARLY_SYNCS_MAX 2u
/* A stream ends before an idle WAL is shortened (writeback.c). */
#define STREAM_GAP_US 500000u

struct write_out {
    uv_work_t work;
    struct node *node;
    char path[PATH_MAX + sizeof SIDECAR_WAL];
};

/* Merely starting the writes would leave them in the disk's cache, for the next
 * sync of the Raft log to flush. The checkpoint's own sync reports any error.
 */
static void run_write_out(uv_work_t *work)
{
    const struct write_out *w = work->data;
    int fd = open(w->path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);

    if (fd >= 0) {
        (void)fdatasync(fd);
        close(fd);
    }
}

static void write_out_done(uv_work_t *work, int status)
{
    struct write_out *w = work->data;

    (void)status;
    w->node->early_syncs--;
    free(w);
}

static void write_out(struct node *n, const struct database *db)
{
    struct write_out *w = must_alloc(sizeof *w);

    w->work.data = w;
    w->node = n;
    n->early_syncs++;
    sidecar_path(w->path, sizeof w->path, db->path, SIDECAR_WAL);
    work_queue(n->loop, &w->work, run_write_out, write_out_done);
}

/* A scaled WAL is checkpointed at 48 MB at most. */
static unsigned scale_for(uint32_t page_size)
{
    return page_size <= 4096 ? 2 : page_size == 8192 ? 1 : 0;
}

void large_commits_step(struct node *n, struct database *db, uint32_t frames)
{
    struct db_wal *wal = &db->wal;
    uint32_t page_size = apply_page_size(db->apply);
    uint32_t added = frames < wal->frames ? frames : frames - wal->frames;
    bool recent = db_now(db) - wal->large_us < STREAM_GAP_US;

    if (added >= LARGE_FRAMES) {
        wal->large_us = db_now(db);
        wal->scale = recent ? scale_for(page_size) : 0;
        if (added <= EARLY_BYTES_MAX / page_size &&
            n->early_syncs < EARLY_SYNCS_MAX) {
            write_out(n, db);
        }
    } else if (!recent) {
        wal->scale = 0;
    }
    if (added != 0) {
        wal->last_was_large = recent && added >= LARGE_FRAMES;
    }
    apply_scale_wal(db->apply, wal->scale);
}

bool large_commits_go_on(const struct database *db)
{
    return db->wal.last_was_large;
}
