/* Restores with the code of `marmot restore -o`, and judges the results by the
 * rules of DATA-RULES.md.
 *
 * A restore to a time may be refused. Otherwise it gives a state from that time
 * or earlier. Unless it prints a warning, that state belongs to the database
 * that had the name, and lacks only the commits of the last 1.5 intervals plus
 * one second. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "archive/timestamp.h"
#include "cli/archive/internal.h"
#include "node/archive/state.h"
#include "tests/sim/archiver/bucket.h"
#include "tests/sim/archiver/run.h"
#include "tests/sim/wrap.h"

/* The node that records a change applies it this much later than the first node
 * did, at most. */
#define LAG_MS 100
/* A node that is cut off notices that only after this time (DATA-RULES.md). */
#define CUT_OFF_LAG_MS 2000
/* The index may omit a name that lasted less (DATA-RULES.md). */
#define HELD_MS_MIN 1000
#define TIME_STEP_MS_MAX 1500

struct reader {
    struct model *model;
    struct storage *storage;
    char timeline[INDEX_ID_BYTES];
    const char *choice; /* It is `timeline` or NULL. */
    struct index index;
};

struct restored {
    bool is_refused, has_warned;
    const struct model_state *state; /* It is NULL if the model lacks it. */
};

/* This has the last warning or error of the command, or is "". */
static char printed[512];

WRAP(int, cli_fail, (const char *format, ...))
__attribute__((format(printf, 1, 2)));

int sim_cli_fail(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(printed, sizeof printed, format, args);
    va_end(args);
    return 1;
}

/* ---- restoring ----------------------------------------------------------- */

/* With `chooses`, it passes the first node's timeline as -history. Close the
 * reader also after a failure. */
static bool reader_open(struct reader *r, struct run *run, bool chooses)
{
    const struct archiver *a = sim_now->nodes[0].node.archiver;
    struct selection s = {0};

    *r = (struct reader){.model = &run->model};
    printed[0] = '\0';
    if (chooses) {
        r->choice =
            index_id_text(a->indexer.table.header.timeline, r->timeline);
    }
    if (storage_open(BUCKET_URL, NULL, &r->storage, printed, sizeof printed) !=
        0) {
        return false;
    }
    s.storage = r->storage;
    s.choice = r->choice;
    return archive_read_index(&s, NULL, &r->index) == 0;
}

static void reader_close(struct reader *r)
{
    index_close(&r->index);
    storage_close(r->storage);
}

static struct restored restore(const struct reader *r, const char *name,
                               struct rebuild_target target)
{
    struct selection s = {
        .storage = r->storage, .target = target, .choice = r->choice};
    const struct index_row *row = archive_find_row(&s, &r->index, name);
    struct rebuild_result result = {0};
    int rv;

    printed[0] = '\0';
    rv = row != NULL ? archive_find_database(&s, &r->index, name, row)
                     : sim_cli_fail("the archive has no such name");
    if (rv == 0 &&
        rebuild(&s.chain, &s.target, &(struct rebuild_sink){0}, &result) != 0) {
        rv = sim_cli_fail("%s", r->storage->why);
    }
    /* No object is ever corrupt or lost, and all clocks agree. */
    if (strstr(printed, "corrupt") != NULL || result.skipped[0] != '\0' ||
        result.time_is_uncertain) {
        violation(sim_now, "%s at %" PRId64 ": the files do not fit: %s%s",
                  name, target.time_ms, printed, result.skipped);
    }
    if (rv == 0 && target.kind == REBUILD_NEWEST &&
        s.chain.end.missing_ms != 0) {
        sim_cli_fail("the archive lacks commits");
    }
    ltx_chain_close(&s.chain);
    row = index_find_history(&r->index, strtoull(s.history.id, NULL, 16));
    return (struct restored){
        rv != 0, printed[0] != '\0',
        row != NULL ? model_state_of(r->model, &row->uuid, result.checksum)
                    : NULL};
}

bool oracle_is_ambiguous(struct run *run)
{
    struct reader r;
    bool is_refused = !reader_open(&r, run, false);

    reader_close(&r);
    return is_refused && strstr(printed, "ambiguous") != NULL;
}

/* ---- the present --------------------------------------------------------- */

static const char *compare_newest(const struct reader *r, const char *name)
{
    const struct tenure *t = model_holder(r->model, name, timestamp_now());
    const struct index_row *row = index_find_name(&r->index, name);
    struct restored got;

    if (t == NULL) {
        return row != NULL && row_is_recoverable(row)
                   ? "a recovery would bring the name back"
                   : NULL;
    }
    got = restore(r, name, (struct rebuild_target){.kind = REBUILD_NEWEST});
    if (got.is_refused || got.has_warned) {
        return printed;
    }
    if (got.state == NULL || !uuid_equal(&got.state->db, &t->db)) {
        return "the archive has another database";
    }
    return got.state->to_ms != MODEL_OPEN ? "the archive lacks commits" : NULL;
}

/* The index can lack a name that came and went between two records, but only if
 * every node has restarted or lagged meanwhile. */
static void note_archived(struct run *run)
{
    for_each_tenure (t, &run->model) {
        t->must_be_recorded |=
            t->to_ms == MODEL_OPEN ||
            (run->disturbed != ALL_HOSTS && t->from_ms >= run->archived_ms &&
             t->to_ms - t->from_ms >= HELD_MS_MIN + LAG_MS);
    }
    run->archived_ms = timestamp_now();
    run->disturbed = 0;
}

const char *oracle_difference(struct run *run)
{
    static char text[sizeof printed + DB_NAME_MAX];
    struct reader r;
    const char *what = reader_open(&r, run, run->is_ambiguous) ? NULL : printed;
    const char *name = "the index";

    for (unsigned i = 0; what == NULL && i < NAMES; i++) {
        name = run_names[i];
        what = compare_newest(&r, name);
    }
    reader_close(&r);
    if (what != NULL) {
        snprintf(text, sizeof text, "%s: %s", name, what);
        return text;
    }
    note_archived(run);
    return NULL;
}

/* ---- the past ------------------------------------------------------------ */

static bool had_name(struct model *m, const struct uuid *db, const char *name,
                     int64_t from_ms, int64_t to_ms)
{
    for_each_tenure (t, m) {
        if (uuid_equal(&t->db, db) && strcmp(t->name, name) == 0 &&
            t->from_ms <= to_ms && from_ms < t->to_ms) {
            return true;
        }
    }
    return false;
}

static bool is_recorded(const struct index *x, const struct tenure *t)
{
    for_each_row (row, x) {
        if (uuid_equal(&row->uuid, &t->db) && strcmp(row->name, t->name) == 0 &&
            row->began.earliest_ms < t->to_ms &&
            (!row_has_ended(row) || t->from_ms < row->ended.ms)) {
            return true;
        }
    }
    return false;
}

static int64_t lag_at(const struct run *run, int64_t ms)
{
    for (unsigned i = 0; i < run->n_cuts; i++) {
        if (run->cuts[i].from_ms <= ms && ms <= run->cuts[i].to_ms) {
            return CUT_OFF_LAG_MS;
        }
    }
    return LAG_MS;
}

/* Returns what is wrong with a state that came without a warning, or NULL. */
static const char *judge(struct run *run, const struct index *x,
                         const char *name, int64_t ms,
                         const struct model_state *state)
{
    struct model *m = &run->model;
    const struct tenure *t = model_holder(m, name, ms);
    int64_t tolerance_ms = ltx_chain_tolerance_ms(x->header.every_ms);
    int64_t lag_ms = lag_at(run, ms);

    if (!had_name(m, &state->db, name, 0, MODEL_OPEN)) {
        return "a database that never had the name";
    }
    if (t != NULL && t->from_ms <= ms - lag_ms &&
        !had_name(m, &state->db, name, ms - lag_ms, ms)) {
        if (!exempt(run->sim, EXEMPT_UNRECORDED_NAME,
                    !t->must_be_recorded && !is_recorded(x, t))) {
            return "the wrong database";
        }
        run->counts->unrecorded++;
        return NULL;
    }
    run->counts->exact++;
    ms -= tolerance_ms;
    return state->to_ms < ms - lag_at(run, ms) ? "an outdated state" : NULL;
}

static void check_time(struct run *run, const struct reader *r,
                       const char *name, int64_t ms)
{
    struct restored got = restore(
        r, name, (struct rebuild_target){.kind = REBUILD_TIME, .time_ms = ms});
    const struct model_state *state = got.state;
    const char *fault = NULL;

    if (got.is_refused) {
        run->counts->refused += model_holder(&run->model, name, ms) != NULL;
    } else if (state == NULL) {
        fault = "a state that the cluster never had";
    } else if (state->from_ms > ms) {
        fault = "a later commit";
    } else if (got.has_warned) {
        run->counts->warned += model_holder(&run->model, name, ms) != NULL;
    } else {
        fault = judge(run, &r->index, name, ms, state);
    }
    if (fault != NULL) {
        violation(run->sim,
                  "%s: a restore of %s to %" PRId64
                  " gives the state of %" PRId64,
                  fault, name, ms, state != NULL ? state->from_ms : 0);
    }
}

void oracle_check_past(struct run *run)
{
    int64_t now_ms = timestamp_now();
    struct reader r;

    if (!reader_open(&r, run, run->is_ambiguous)) {
        violation(run->sim, "%s", printed);
    }
    for (int64_t ms =
             MAX(run->began_ms, now_ms - (int64_t)hosts_archive.keep_ms);
         ms < now_ms && !run->sim->report.violated;
         ms += (int64_t)draw_between(run->sim, 1, TIME_STEP_MS_MAX)) {
        for (unsigned i = 0; i < NAMES; i++) {
            check_time(run, &r, run_names[i], ms);
        }
    }
    reader_close(&r);
}
