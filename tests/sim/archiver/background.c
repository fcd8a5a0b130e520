/* Lets the tiny databases of a run have background uploads (upload.c), and
 * checks in every run that no record takes a row's progress back. */
#include <sys/param.h>

#include "archive/timestamp.h"
#include "node/archive/state.h"
#include "tests/sim/archiver/run.h"
#include "tests/sim/archiver/tasks.h"
#include "tests/sim/wrap.h"

#define COPY_EXPIRES_MS 3000
#define COPY_US_MAX (15 * SECOND)

static bool has_large_copies;
static struct run_counts *totals;

void background_begin(bool is_enabled, struct run_counts *counts)
{
    has_large_copies = is_enabled;
    totals = counts;
}

WRAP(bool, spool_is_large, (uint32_t pages, uint32_t page_size));

/* A database has two pages, and a commit writes one. */
bool sim_spool_is_large(uint32_t pages, uint32_t page_size)
{
    return has_large_copies ? pages > 1 : real_spool_is_large(pages, page_size);
}

WRAP(struct next_file, schedule_next,
     (const struct archive_progress *p, const struct stamps *s, uint64_t point,
      uint32_t pages, int64_t expired_ms));

struct next_file sim_schedule_next(const struct archive_progress *p,
                                   const struct stamps *s, uint64_t point,
                                   uint32_t pages, int64_t expired_ms)
{
    if (has_large_copies) {
        expired_ms = MAX(expired_ms, timestamp_now() - COPY_EXPIRES_MS);
    }
    return real_schedule_next(p, s, point, pages, expired_ms);
}

WRAP(int, storage_put,
     (struct storage * s, const char *key,
      const struct storage_source *source));

int sim_storage_put(struct storage *s, const char *key,
                    const struct storage_source *source)
{
    const struct sim_node *n = tasks_caller();
    const struct upload *u = n != NULL ? n->node.archiver->background : NULL;

    if (u != NULL && u->task.storage == s) {
        totals->copies++;
        for (uint64_t left = draw(sim_now, COPY_US_MAX / (100 * MS));
             left > 0 && !atomic_load(s->cancelled); left--) {
            tasks_sleep(100 * MS);
        }
    }
    return real_storage_put(s, key, source);
}

WRAP(int, timeline_append, (struct timeline_io * io, struct index *x));

int sim_timeline_append(struct timeline_io *io, struct index *x)
{
    const struct index *table = &tasks_caller()->node.archiver->indexer.table;

    for_each_row (row, x) {
        const struct index_row *old = index_find_serial(table, row->serial);
        const struct archive_progress *p = &row->progress;

        if (old == NULL || old->history != row->history) {
            continue;
        }
        if (p->point < old->progress.point || p->major < old->progress.major) {
            violation(sim_now, "the progress of %s goes back", row->name);
        }
        totals->overtaken +=
            p->major > old->progress.major && p->major < p->point;
    }
    return real_timeline_append(io, x);
}
