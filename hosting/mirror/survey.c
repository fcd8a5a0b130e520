/* Looks at all directories of the process before one of them removes an entry.
 *
 * A *survey* scans the directories until none has seen a further rename. It
 * then knows where every file is, so moves.c can tell a move from a deletion.
 * If a directory cannot be scanned, the entries stay.
 *
 * A move between file systems is a copy and a deletion, and gives the file
 * another identity. upload.c therefore also stores each deletion after the
 * earlier files of all directories, whose ages the survey provides. */
#include <sys/param.h>

#include "hosting/mirror/state.h"

#define ROUNDS_MAX 8

static bool has_new_renames(struct mirror *m)
{
    struct mirror *o = m;
    bool has = false;

    do {
        watcher_read(&o->watcher, m->now_ms);
        has |= o->watcher.has_renames;
    } while ((o = mirror_next(o)) != m);
    return has;
}

/* Returns false if a directory cannot be scanned. */
static bool scan_directories(struct mirror *m)
{
    bool awaited = tickets_have_scanned(m);
    struct mirror *o = m;
    int rounds = 0;

    do {
        do {
            if (!mirror_scan_again(o, m->now_ms, awaited && o != m)) {
                return false;
            }
        } while ((o = mirror_next(o)) != m);
        m->survey.must_repeat = has_new_renames(m);
    } while (m->survey.must_repeat && ++rounds < ROUNDS_MAX);
    return true;
}

/* Returns the time before which every departure has had its new name scanned
 * too. Without inotify, that takes a later listing of all files. */
static int64_t known_until_ms(const struct mirror *m)
{
    int64_t known_ms = m->survey.must_repeat ? INT64_MIN : INT64_MAX;
    const struct mirror *o = m;

    do {
        if (o->watcher.needs_scan) {
            return INT64_MIN;
        }
        if (o->watcher.error != 0 && o->stage != STAGE_STOPPING) {
            known_ms = MIN(known_ms, o->listed_ms);
        }
    } while ((o = mirror_next(o)) != m);
    return known_ms;
}

static void note_other_queues(struct mirror *m)
{
    struct survey *s = &m->survey;

    for (struct mirror *o = mirror_next(m); o != m; o = mirror_next(o)) {
        int64_t queued_ms = upload_oldest_ms(o);
        int64_t small_ms = upload_oldest_awaited_ms(o, INDEX_SMALL);
        int64_t large_ms = upload_oldest_awaited_ms(o, INDEX_LARGE);

        s->queued_ms = MIN(s->queued_ms, queued_ms);
        s->large_ms = MIN(s->large_ms, large_ms);
        s->awaited_ms = MIN(s->awaited_ms, MIN(small_ms, large_ms));
    }
}

static void survey(struct mirror *m)
{
    bool is_busy;

    if (!scan_directories(m)) {
        tickets_rescan(m);
        return;
    }
    note_other_queues(m);
    is_busy =
        m->survey.queued_ms != INT64_MAX || upload_oldest_ms(m) != INT64_MAX;
    m->survey.has_scanned = moves_release(m, known_until_ms(m), is_busy);
}

static bool needs_survey(struct mirror *m)
{
    struct departure d = {.number = INT64_MAX};
    struct index_row row;
    bool needs = index_previous_departure(&m->index, &d) ||
                 index_oldest(&m->index, INDEX_HELD, &row) ||
                 index_oldest(&m->index, INDEX_DELETED, &row);

    return sql_end(&m->index.sql) && needs;
}

static bool has_same_request(const struct mirror *m, const struct mirror *o)
{
    return m->request.run == o->request.run &&
           m->request.phase == o->request.phase &&
           m->request.crashed == o->request.crashed;
}

/* A directory that cannot use the files database can still be scanned, so the
 * survey sets the failures of the others aside. */
bool survey_directories(struct mirror *m)
{
    bool had_failed[MIRROR_DIRECTORIES_MAX] = {false};
    struct mirror *o;
    unsigned i;

    if (!needs_survey(m)) {
        return false;
    }
    for (o = mirror_next(m); o != m; o = mirror_next(o)) {
        if (!has_same_request(m, o)) {
            tickets_rescan(m);
            return true;
        }
    }
    for (i = 0, o = mirror_next(m); o != m; o = mirror_next(o)) {
        had_failed[i++] = o->failure.set;
        o->failure.set = false;
    }
    survey(m);
    for (i = 0, o = mirror_next(m); o != m; o = mirror_next(o)) {
        sql_end(&o->index.sql);
        o->failure.set = had_failed[i++];
    }
    return m->survey.has_scanned && m->survey.must_repeat;
}
