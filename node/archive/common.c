/* The archiver's timer, its record of failures, and the description of a
 * history. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/timestamp.h"
#include "base/log.h"
#include "node/archive/internal.h"
#include "node/directory/location.h"

#define FIRST_PAUSE_US 250000u
#define PAUSE_DOUBLINGS_MAX 6u
#define LOG_AGAIN_US 600000000u
#define GRACE_MS INT64_C(21600000)

int64_t archiver_grace_ms(const struct archiver *a)
{
    int64_t keep_ms = (int64_t)a->options->keep_ms;

    return keep_ms < GRACE_MS ? keep_ms : GRACE_MS;
}

int64_t archiver_expired_ms(const struct archiver *a)
{
    return timestamp_now() - (int64_t)a->options->keep_ms -
           archiver_grace_ms(a);
}

uint64_t archiver_after_at_most(const struct archiver *a, uint64_t ms)
{
    return archiver_now_us(a) +
           1000 * (ms < a->options->keep_ms ? ms : a->options->keep_ms);
}

bool archiver_set_text(char **owned, const char *text)
{
    bool differs = *owned == NULL || text == NULL ? *owned != text
                                                  : strcmp(*owned, text) != 0;

    free(*owned);
    *owned = text != NULL ? strdup(text) : NULL;
    return differs;
}

void archiver_wake_at(struct archiver *a, uint64_t us)
{
    uint64_t now = archiver_now_us(a);

    us = us > now ? us : now;
    if (!a->stopped && (a->timer_us == 0 || us < a->timer_us)) {
        a->timer_us = us;
        uv_update_time(a->node->loop);
        /* A timer of 0 ms that restarts itself would starve the loop. */
        uv_timer_start(&a->timer, a->tick, (us - now) / 1000 + 1, 0);
    }
}

/* ---- failures ------------------------------------------------------------ */

void archiver_failed(struct archiver *a, const struct tracked *t,
                     bool of_storage, const char *why)
{
    uint64_t now = archiver_now_us(a);
    char text[STORAGE_WHY_BYTES + DB_NAME_MAX + 16];

    a->failures++;
    if (of_storage) {
        unsigned doublings = a->storage_failures++;
        a->relieved = false;
        a->paused_until_us =
            now + ((uint64_t)FIRST_PAUSE_US
                   << (doublings < PAUSE_DOUBLINGS_MAX ? doublings
                                                       : PAUSE_DOUBLINGS_MAX));
    }
    if (a->problem == NULL || now - a->logged_us >= LOG_AGAIN_US) {
        a->logged_us = now;
        log_warn("archive_failed", "db=%s why=\"%s\"", t->name, why);
    }
    snprintf(text, sizeof text, "database %s: %s", t->name, why);
    (void)archiver_set_text(&a->problem, text);
    a->problem_of = of_storage ? 0 : t->place;
}

/* `t` has been archived by any node, or has left. With NULL, a request of this
 * node has succeeded. */
void archiver_succeeded(struct archiver *a, const struct tracked *t)
{
    if (t == NULL) {
        a->storage_failures = 0;
        a->paused_until_us = 0;
        a->succeeded_us = archiver_now_us(a);
    }
    if (a->problem != NULL && a->problem_of == (t == NULL ? 0 : t->place)) {
        (void)archiver_set_text(&a->problem, NULL);
        log_info("archive_resumed", "url=%s", a->url);
    }
}

/* ---- warnings ------------------------------------------------------------ */

void archiver_notice(struct archiver *a, enum archive_notice kind,
                     const char *db, const char *format, ...)
{
    static const char *const events[NOTICES] = {
        [NOTICE_NOT_SHARED] = "archive_not_shared",
        [NOTICE_OTHER_DIRECTORY] = "archive_directory_changed",
        [NOTICE_NEW_HISTORY] = "archive_new_history",
        [NOTICE_OTHER_WRITER] = "archive_other_writer",
        [NOTICE_NOTHING_RESTORED] = "archive_nothing_restored",
        [NOTICE_AMBIGUOUS] = "archive_restore_failed"};
    char text[TEXT_MAX];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    log_warn(events[kind], "db=%s why=\"%s\"", db, text);
    if (a->notices[kind] == NULL) {
        (void)archiver_set_text(&a->notices[kind], text);
    }
}

/* After a rename, the local file can still have its old path, for example on a
 * full disk. The history of the new name must get the catalog's path. */
static const char *file_of(const struct archiver *a, const struct tracked *t)
{
    const struct database *db = t->db;

    return db->m != NULL && strcmp(t->name, db->m->name) == 0 &&
                   location_is_outdated(a->node, db)
               ? db->m->path
               : location_relative(a->node, db->path);
}

void tracked_describe(const struct archiver *a, const struct tracked *t,
                      struct history *out)
{
    const char *file = file_of(a, t);
    struct uuid cluster = groups_cluster(a->node->groups);

    *out = (struct history){.began_ms = t->began_ms};
    snprintf(out->name, sizeof out->name, "%s", t->name);
    snprintf(out->id, sizeof out->id, "%016" PRIx64,
             history_branch_id(t->base, t->branch));
    snprintf(out->old_name, sizeof out->old_name, "%s",
             t->old_name != NULL ? t->old_name : "");
    uuid_text(&cluster, out->cluster);
    if (t->db->m != NULL) {
        out->access = machine_access(t->db->m);
    }
    if (file != NULL) {
        snprintf(out->file, sizeof out->file, "%.*s", HISTORY_FILE_BYTES - 1,
                 file);
    }
}
