/* Keeps a moved file in the mirror until it is stored under its new name.
 *
 * A file's *identity* survives a rename (tree.h). If a scan finds that a stored
 * file has left its path, it records a *departure* in the index. The departure
 * *holds* the entry: a change that would delete or replace the entry waits in
 * the state INDEX_HELD.
 *
 * After a survey (survey.c), each file is in the index of some directory, or in
 * a hint if it is unfinished. A departure is then *released* unless its file
 * waits to be stored somewhere.
 *
 * Files that have swapped their names hold each other. One of their entries is
 * then *parked*: it is copied to a spare name, which takes over the departure,
 * and is deleted like any other former name. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/path.h"
#include "hosting/mirror/state.h"

/* While files are queued, a survey ends after this many fruitless checks. */
#define MISSES_MAX 256
/* A longer chain of held files counts as a cycle. */
#define CHAIN_MAX 32
#define BATCH_PARKED 1024
#define SPARE_PREFIX ".marmot-moved-"

bool moves_hold(struct mirror *m, const char *path, bool is_directory)
{
    struct departure d;

    return index_find_holder(&m->index, path, is_directory, &d);
}

/* ---- finding a file ------------------------------------------------------ */

struct place {
    enum {
        PLACE_NONE,
        PLACE_UNFINISHED, /* Only a hint has the file. */
        PLACE_QUEUED,
        PLACE_STORED,
        PLACE_RETURNED /* It is at the path of its departure again. */
    } kind;
    struct mirror *directory; /* These two are valid for PLACE_QUEUED. */
    struct index_row row;
};

/* A row keeps its identity while another file is unfinished at its path. */
static bool has_its_file(const struct mirror *m, const struct index_row *row)
{
    const struct hint *h = watcher_find(&m->watcher, row->path);

    return row->state != INDEX_DELETED &&
           (h == NULL || h->identity == 0 || h->identity == row->identity);
}

/* Updates `place` if `o` has the file in a later stage. */
static void search(struct mirror *o, const char *own_path, int64_t identity,
                   struct place *place)
{
    struct index_row row = {.identity = identity};

    if (place->kind == PLACE_NONE &&
        watcher_has_identity(&o->watcher, identity)) {
        place->kind = PLACE_UNFINISHED;
    }
    while (place->kind != PLACE_RETURNED && index_next_link(&o->index, &row)) {
        if (!has_its_file(o, &row)) {
            continue;
        }
        if (own_path != NULL && strcmp(row.path, own_path) == 0) {
            place->kind = PLACE_RETURNED;
        } else if (row.digest != 0 &&
                   !index_has_departure(&o->index, row.path)) {
            place->kind = PLACE_STORED;
        } else if (row.state != INDEX_REFUSED && place->kind < PLACE_QUEUED) {
            *place = (struct place){PLACE_QUEUED, o, row};
        }
    }
}

static void locate(struct mirror *m, const struct departure *d,
                   struct place *place)
{
    place->kind = PLACE_NONE;
    search(m, d->path, d->identity, place);
    for (struct mirror *o = mirror_next(m); o != m; o = mirror_next(o)) {
        search(o, NULL, d->identity, place);
    }
}

/* Follows the departures that hold the file's new path, and so on. */
static bool is_in_cycle(const struct mirror *m, const struct departure *first,
                        struct place *place)
{
    struct departure d;

    for (int i = 0; i < CHAIN_MAX; i++) {
        if (place->kind != PLACE_QUEUED || place->row.state != INDEX_HELD ||
            !index_find_holder(&place->directory->index, place->row.path, false,
                               &d) ||
            d.is_in_cycle) {
            return false;
        }
        if (place->directory == m && d.number == first->number) {
            return true;
        }
        locate(place->directory, &d, place);
    }
    return true;
}

/* ---- releasing ----------------------------------------------------------- */

static bool has_failed(const struct mirror *m)
{
    const struct mirror *o = m;

    do {
        if (o->failure.set) {
            return true;
        }
    } while ((o = mirror_next(o)) != m);
    return false;
}

/* Returns true if the departure still holds its entry. */
static bool check_departure(struct mirror *m, struct departure *d)
{
    struct place place;

    locate(m, d, &place);
    if (has_failed(m)) {
        return true;
    }
    if (place.kind == PLACE_RETURNED) {
        index_remove_departure(&m->index, d->path);
        return false;
    }
    if (place.kind == PLACE_NONE || place.kind == PLACE_STORED) {
        index_release_departure(&m->index, d->path);
        return false;
    }
    if (is_in_cycle(m, d, &place)) {
        index_mark_cycle(&m->index, d->path);
    }
    m->survey.is_slow |=
        place.kind == PLACE_UNFINISHED ||
        (place.kind == PLACE_QUEUED && place.row.state != INDEX_SMALL &&
         place.row.state != INDEX_HELD);
    return true;
}

/* The newest come first, so that a large move does not hide a small change. */
static void release_departures(struct mirror *m, int64_t known_ms, int misses)
{
    struct departure d = {.number = INT64_MAX};

    while (misses > 0 && index_previous_departure(&m->index, &d)) {
        mirror_note_progress(m);
        misses -= d.since_ms >= known_ms || check_departure(m, &d);
    }
    m->survey.is_slow |= misses == 0;
}

static void requeue_rows(struct mirror *m, int misses)
{
    struct index_row row = {.path = ""};
    struct tree_file f;

    while (misses > 0 && index_next_held(&m->index, &row)) {
        mirror_note_progress(m);
        tree_stat(&m->tree, row.path, &f);
        if (moves_hold(m, row.path, S_ISDIR(f.st.st_mode))) {
            misses--;
            continue;
        }
        /* If the file has changed again, upload.c notices that. */
        row.state = f.error == ENOENT && f.signature == row.signature
                        ? INDEX_DELETED
                    : row.error != 0 ? INDEX_SMALL
                                     : index_queue_of(&f);
        index_put(&m->index, &row);
    }
}

bool moves_release(struct mirror *m, int64_t known_ms, bool is_busy)
{
    int misses = is_busy ? MISSES_MAX : INT_MAX;

    index_begin(&m->index);
    release_departures(m, known_ms, misses);
    requeue_rows(m, misses);
    return index_end(&m->index) && !has_failed(m);
}

/* ---- parking ------------------------------------------------------------- */

/* The spare name is in the top directory, which no change can replace. Only the
 * owner may read the file there, because its directory may be private. */
static void park(struct mirror *m, const struct departure *d)
{
    struct index_row row = {.state = INDEX_DELETED,
                            .since_ms = d->since_ms - UPLOAD_DELETE_MS};
    struct file_entry e;
    struct tree_file absent;

    if (files_db_get(&m->db, d->path, &e) && !S_ISDIR(e.mode)) {
        snprintf(row.path, sizeof row.path,
                 SPARE_PREFIX "%016" PRIx64 "-%.200s", (uint64_t)sql_random(),
                 path_name(d->path));
        memcpy(e.path, row.path, sizeof e.path);
        e.mode &= S_ISREG(e.mode) ? ~(int64_t)(S_IRWXG | S_IRWXO) : ~INT64_C(0);
        files_db_put(&m->db, &e);
        tree_stat(&m->tree, row.path, &absent);
        index_row_describe(&row, &absent);
        row.digest = file_entry_digest(&e);
        index_put(&m->index, &row);
        index_add_departure(&m->index, row.path, d->identity, d->since_ms);
    }
    index_release_departure(&m->index, d->path);
}

bool moves_must_park(struct mirror *m)
{
    struct departure d;

    return m->survey.has_scanned && index_find_cycle(&m->index, &d);
}

void moves_park(struct mirror *m)
{
    struct departure d;

    for (int i = 0; i < BATCH_PARKED && m->survey.has_scanned &&
                    index_find_cycle(&m->index, &d);
         i++) {
        park(m, &d);
    }
}
