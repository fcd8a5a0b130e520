/* Finds the files for a restore in the archive's index. archive/index.h defines
 * "timeline", "row" and "history". The target is the time or txid to restore,
 * or the newest state. The live history is the one to which the running cluster
 * archives the database.
 *
 * 1. Choose the timeline: the one that -history names, or else the only one
 *    that is not rejected. If several remain, use the cluster's own with a
 *    warning, unless that one began beside older data.
 * 2. Choose the database: the one that -history names, or else the one that had
 *    the name at the target's time, the live one, or the last of that name.
 * 3. Load the database's histories from the newest to the oldest, until one has
 *    a state for the target.
 * 4. If none has, fail if the database should have had a file by then.
 *    Otherwise try the database that had the name before, unless the target is
 *    a txid. */
#include <inttypes.h>

#include "archive/released/adoption.h"
#include "archive/timestamp.h"
#include "cli/archive/internal.h"

#define REMEDY "Choose a timeline with -history ID"

/* ---- the timeline -------------------------------------------------------- */

static const struct index_row *find_listed(const struct index *x,
                                           const char *ids)
{
    char id[INDEX_ID_BYTES];

    for (size_t i = x->count; ids != NULL && ids[0] != '\0' && i-- > 0;) {
        if (x->rows[i].timeline != 0 &&
            strstr(ids, index_id_text(x->rows[i].history, id)) != NULL) {
            return &x->rows[i];
        }
    }
    return NULL;
}

/* Returns the only timeline that `ids` names, even if it was rejected. */
static struct index *find_named(const struct timelines *all, const char *ids)
{
    struct index *found = NULL;

    for (size_t i = 0; i < all->count; i++) {
        if (timeline_is_named(&all->list[i], ids)) {
            if (found != NULL) {
                return NULL;
            }
            found = &all->list[i];
        }
    }
    return found;
}

/* A restore into a cluster that began empty may be meant to bring the older
 * data back. */
static bool began_beside_data(const struct timelines *all,
                              const struct index *x)
{
    for (size_t i = 0; i < all->count; i++) {
        if (all->list[i].header.began_ms < x->header.began_ms &&
            !timelines_is_rejected(all, &all->list[i])) {
            return true;
        }
    }
    return false;
}

static int choose_timeline(struct selection *s, const struct timelines *all,
                           struct index **out)
{
    const char *choice = s->choice != NULL ? s->choice : "";
    struct index *named = find_named(all, choice),
                 *own = find_named(all, s->live);
    int rv = timelines_choose(s->storage, all, choice, REMEDY, out);
    bool is_known = false;

    for (size_t i = 0; i < all->count; i++) {
        is_known |= timeline_is_named(&all->list[i], choice) ||
                    find_listed(&all->list[i], choice) != NULL;
    }
    s->has_live = own != NULL;
    /* An id that the index lacks may be that of a released history. */
    if (named != NULL || (s->choice != NULL && !is_known)) {
        *out = named;
        return 0;
    }
    if (rv != 0 && s->choice == NULL && own != NULL &&
        !began_beside_data(all, own)) {
        cli_fail("warning: using the cluster's own timeline %016" PRIx64
                 ", but %s",
                 own->header.timeline, s->storage->why);
        *out = own;
        return 0;
    }
    return rv;
}

int archive_read_index(struct selection *s, const char *name, struct index *out)
{
    struct adoption adoption = {.name = name, .choice = ""};
    struct timeline_io io = {.storage = s->storage};
    struct index *chosen = NULL;
    struct timelines all;
    int rv = timelines_load(&io, &all);

    index_close(out);
    rv = rv == 0 ? choose_timeline(s, &all, &chosen) : rv;
    if (rv == 0 && chosen != NULL) {
        index_move(out, chosen);
        /* A live database is archived by its own node. */
        rv = s->has_live ? 0 : released_adopt(s->storage, &adoption, out);
    }
    timelines_close(&all);
    timeline_io_close(&io);
    return rv == 0 ? 0 : cli_fail("%s", s->storage->why);
}

bool archive_predates_index(const struct selection *s, const struct index *x)
{
    return x->header.number == 0 ||
           (s->target.time_ms < x->header.began_ms &&
            !uuid_is_none(&x->header.released_cluster));
}

/* ---- the files of a database --------------------------------------------- */

static int load(struct selection *s, const struct index_row *row)
{
    ltx_chain_close(&s->chain);
    index_chain_init(s->storage, row, &s->chain);
    index_id_text(row->history, s->history.id);
    s->chain.end.missing_ms = row->missing_ms;
    return row->progress.point != 0 ? ltx_chain_load_native(&s->chain) : 0;
}

/* Sets s->had_begun if the loaded history has a state for the target. */
static int find_state(struct selection *s)
{
    struct ltx_chain *c = &s->chain;
    struct ltx_file *found = NULL, *other;
    int rv = 0;

    s->had_begun = c->count > 0;
    if (c->count > 0 && s->target.kind == REBUILD_TXID) {
        s->had_begun = c->files[0].last <= c->offset + s->target.txid + 1;
    } else if (c->count > 0 && s->target.kind == REBUILD_TIME) {
        rv = ltx_chain_find_time(c, s->target.time_ms, &found, &other);
        rv = rv == 0 ? ltx_chain_read_time(c, c->files) : rv;
        /* An earlier history must not stand in for corrupt files. */
        s->had_begun =
            found != NULL || c->files[0].bad || c->files[0].first != 1;
    }
    return rv;
}

static int refuse_missing(const struct selection *s,
                          const struct index_row *row)
{
    char began[TIMESTAMP_BYTES], first[TIMESTAMP_BYTES];

    if (s->chain.count == 0 && row->state == ROW_DROPPED) {
        return cli_fail(
            "the database that was named %s from %s on has no files under that "
            "name, because it was dropped or renamed before an upload. `marmot "
            "history` lists what can be restored",
            row->name, timestamp_local(row->began.ms, began));
    }
    if (s->chain.count == 0) {
        return cli_fail(
            "%s has no files in the archive, because its first "
            "upload has not finished",
            row->name);
    }
    return cli_fail(
        "%s existed from %s on, but the archive begins later: the "
        "earlier states have expired or were never uploaded. For "
        "the oldest state, use -at %s",
        row->name, timestamp_local(row->began.ms, began),
        timestamp_utc(s->chain.files[0].time_ms, first));
}

static const struct index_row *first_row_of(const struct index *x,
                                            const struct index_row *row)
{
    const struct index_row *first = x->rows;

    while (first->database != row->database) {
        first++;
    }
    return first;
}

/* No file has the state. That is right if the database was younger than an
 * interval, or did not exist yet. */
static int check_absent(struct selection *s, const struct index *x,
                        const struct index_row *first)
{
    const struct ltx_chain *c = &s->chain;
    int64_t tolerance_ms = ltx_chain_tolerance_ms(x->header.every_ms);
    int64_t ms = s->target.time_ms;

    if (s->target.kind != REBUILD_TIME || ms < first->began.ms ||
        (ms - first->began.earliest_ms <= tolerance_ms &&
         (c->count == 0 || c->files[0].due_ms - tolerance_ms <= ms))) {
        return 0;
    }
    return refuse_missing(s, first);
}

int archive_find_files(struct selection *s, const struct index *x,
                       const struct index_row *row)
{
    const struct index_row *later = NULL;
    int64_t next_ms = 0;

    memcpy(s->history.file, row->file, sizeof s->history.file);
    s->history.access = row->access;
    s->had_begun = false;
    for (size_t i = x->count; !s->had_begun && i-- > 0;) {
        const struct index_row *r = &x->rows[i];

        /* A txid has a meaning only in its own cluster. */
        if (r->database != row->database || r->state == ROW_RENAMED ||
            (s->target.kind == REBUILD_TXID && later != NULL &&
             !uuid_equal(&r->uuid, &later->uuid))) {
            continue;
        }
        if (load(s, r) != 0 || find_state(s) != 0) {
            return cli_fail("%s: %s", row->name, s->storage->why);
        }
        s->chain.end.every_ms = x->header.every_ms;
        s->chain.end.next_ms = next_ms;
        if (later != NULL && r->missing_ms == 0) {
            s->chain.end.missing_ms =
                next_ms != 0 ? r->ended.ms : later->missing_ms;
        }
        next_ms = s->chain.count > 0 ? s->chain.files[0].time_ms : next_ms;
        later = r;
    }
    return s->had_begun ? 0 : check_absent(s, x, first_row_of(x, row));
}

/* ---- names --------------------------------------------------------------- */

bool archive_row_covers(const struct selection *s, const struct index_row *row)
{
    int64_t ms = s->target.time_ms;

    return s->target.kind != REBUILD_TIME
               ? row_is_recoverable(row)
               : row->began.ms <= ms &&
                     (!row_has_ended(row) || ms < row->ended.ms);
}

void archive_warn_of_doubt(const struct selection *s,
                           const struct index_row *row)
{
    const struct index_time *events[] = {&row->began, &row->ended};
    char from[TIMESTAMP_BYTES], to[TIMESTAMP_BYTES];

    for (unsigned i = 0; i < 2; i++) {
        if (events[i]->earliest_ms < s->target.time_ms &&
            s->target.time_ms < events[i]->ms) {
            cli_fail(
                "warning: a database %s the name %s at an unrecorded time "
                "between %s and %s. Check the result, or choose a time "
                "outside that period",
                i == 0 ? "got" : "lost", row->name,
                timestamp_utc(events[i]->earliest_ms, from),
                timestamp_utc(events[i]->ms, to));
        }
    }
}

/* Finds the last row of the name that had begun. It skips the database of
 * `other`, which may be NULL. */
static const struct index_row *find_earlier(const struct selection *s,
                                            const struct index *x,
                                            const char *name,
                                            const struct index_row *other)
{
    const struct index_row *found = NULL;

    for_each_row (row, x) {
        if (strcmp(row->name, name) == 0 &&
            row->began.ms <= s->target.time_ms &&
            (other == NULL || row->database != other->database) &&
            (found == NULL || archive_row_covers(s, row) ||
             !archive_row_covers(s, found))) {
            found = row;
        }
    }
    return found;
}

const struct index_row *archive_find_row(const struct selection *s,
                                         const struct index *x,
                                         const char *name)
{
    const struct index_row *chosen = find_listed(x, s->choice);
    const struct index_row *live = find_listed(x, s->live);
    const struct index_row *then = find_earlier(s, x, name, NULL);
    const struct index_row *last = index_find_name(x, name);

    /* The id of another database's history only chooses the timeline. */
    for_each_row (row, x) {
        if (chosen != NULL && strcmp(row->name, name) == 0 &&
            row->database == chosen->database) {
            return chosen;
        }
    }
    if (s->target.kind == REBUILD_TIME && then != NULL &&
        archive_row_covers(s, then)) {
        return then;
    }
    return live != NULL ? live : last;
}

/* A restore by a former name stops at the rename. */
static void stop_at_rename(struct selection *s, const struct index *x,
                           const struct index_row *row)
{
    const struct index_row *next = index_find_history(x, row->history);

    if (row->state == ROW_RENAMED && row->ended.ms <= s->target.time_ms &&
        s->target.kind != REBUILD_TXID && next != NULL) {
        cli_fail(
            "warning: %s was renamed to %s. For the commits after that, "
            "restore from the new name",
            row->name, next->name);
        s->target = (struct rebuild_target){.kind = REBUILD_TIME,
                                            .time_ms = row->ended.ms};
    }
}

int archive_find_database(struct selection *s, const struct index *x,
                          const char *name, const struct index_row *row)
{
    const struct index_row *before = find_earlier(s, x, name, row);
    int rv;

    for_each_row (other, x) {
        if (strcmp(other->name, name) == 0 &&
            find_listed(x, s->choice) != row) {
            archive_warn_of_doubt(s, other);
        }
    }
    if (row->stands_in && row->state == ROW_DROPPED &&
        s->target.kind != REBUILD_TIME) {
        cli_fail(
            "warning: the newest database named %s has no files yet, so this "
            "is the one that it replaced",
            name);
    }
    stop_at_rename(s, x, row);
    rv = archive_find_files(s, x, row);
    if (rv == 0 && !s->had_begun && before != NULL &&
        s->target.kind != REBUILD_TXID) {
        cli_fail("warning: history %016" PRIx64
                 " has no state for that time; using history %016" PRIx64
                 ", which had the name %s before it",
                 row->history, before->history, name);
        stop_at_rename(s, x, before);
        rv = archive_find_files(s, x, before);
    }
    return rv == 0 && s->chain.count == 0 ? refuse_missing(s, row) : rv;
}

const char *archive_released_name(struct selection *s, const struct index *x,
                                  const struct index_row *row)
{
    if (s->choice != NULL && (timeline_is_named(x, s->choice) ||
                              find_listed(x, s->choice) != NULL)) {
        s->choice = NULL;
    }
    for (size_t i = 0; row != NULL && i < x->count; i++) {
        if (x->rows[i].database == row->database && x->rows[i].timeline == 0) {
            index_id_text(x->rows[i].history, s->live);
            return x->rows[i].directory;
        }
    }
    return NULL;
}
