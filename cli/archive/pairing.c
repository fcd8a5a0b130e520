#include "cli/archive/pairing.h"

#include <sys/param.h>

#include "archive/timestamp.h"

void pairing_init(struct pairing *p, const struct index *index)
{
    *p = (struct pairing){.index = index,
                          .files_outdated_ms = INT64_MAX,
                          .rows_outdated_ms = INT64_MAX};
}

static int find_period(struct selection *s, const struct index_row *row,
                       int64_t time_ms, struct rebuild_period *out)
{
    return rebuild_find_period(&s->chain, time_ms, out) == 0
               ? 0
               : cli_fail("%s: %s", row->name, s->storage->why);
}

/* If the archive had fallen further behind, the restore of that database fails
 * and names other times. It must not take the other databases back that far. */
static bool is_recent(const struct selection *s, int64_t outdated_ms)
{
    return s->target.time_ms - ltx_chain_tolerance_ms(s->chain.end.every_ms) <=
           outdated_ms;
}

int pairing_note_files(struct pairing *p, struct selection *s,
                       const struct index_row *row)
{
    struct rebuild_period files;

    if (find_period(s, row, s->target.time_ms, &files) != 0) {
        return 1;
    }
    if (files.outdated_ms <= s->target.time_ms &&
        is_recent(s, files.outdated_ms)) {
        p->files_outdated_ms = MIN(p->files_outdated_ms, files.outdated_ms);
        p->files_next_ms = MAX(p->files_next_ms, files.next_ms);
    }
    return 0;
}

static void report_skipped(const struct pairing *p, const char *name,
                           int64_t state_ms)
{
    char state[TIMESTAMP_BYTES], next[TIMESTAMP_BYTES];
    bool has_next = p->files_next_ms > 0;

    cli_fail(
        "%s: not using the state of %s, because the archive has no mirrored "
        "files for it up to the requested time%s%s",
        name, timestamp_local(state_ms, state),
        has_next ? ". For those rows with later files, use -at " : "",
        has_next ? timestamp_utc(p->files_next_ms, next) : "");
}

int pairing_choose_rows(struct pairing *p, struct selection *s,
                        const struct index_row *row)
{
    struct rebuild_period rows;

    if (find_period(s, row, s->target.time_ms, &rows) != 0) {
        return 1;
    }
    if (rows.state_ms >= p->files_outdated_ms) {
        report_skipped(p, row->name, rows.state_ms);
        s->target.time_ms = p->files_outdated_ms - 1;
        if (archive_find_files(s, p->index, row) != 0 ||
            find_period(s, row, s->target.time_ms, &rows) != 0) {
            return 1;
        }
    }
    if (rows.state_ms != 0 && is_recent(s, rows.outdated_ms)) {
        p->rows_ms = MAX(p->rows_ms, rows.state_ms);
        p->rows_outdated_ms = MIN(p->rows_outdated_ms, rows.outdated_ms);
    }
    return 0;
}

int pairing_choose_files(const struct pairing *p, struct selection *s,
                         const struct index_row *row)
{
    struct rebuild_period files, earlier;
    int rv = find_period(s, row, s->target.time_ms, &files);

    while (rv == 0 && files.state_ms >= p->rows_outdated_ms) {
        rv = find_period(s, row, files.state_ms - 1, &earlier);
        if (rv != 0 || earlier.state_ms == 0 ||
            earlier.outdated_ms <= p->rows_ms) {
            break;
        }
        files = earlier;
        s->target.time_ms = files.state_ms;
    }
    return rv;
}
