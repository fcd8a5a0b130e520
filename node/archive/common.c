/* The archiver's timer, and its record of problems. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/bytes.h"
#include "base/log.h"
#include "node/archive/internal.h"

#define FIRST_PAUSE_US UINT64_C(125000)
#define PAUSE_DOUBLINGS_MAX 7u
#define LOG_AGAIN_US 600000000u
#define NOT_RESTORED_MS 3600000u

void archiver_wake_at(struct archiver *a, uint64_t us)
{
    uint64_t now = archiver_now_us(a);

    us = MAX(us, now);
    if (!a->stopped && us != UINT64_MAX &&
        (a->timer_us == 0 || us < a->timer_us)) {
        a->timer_us = us;
        uv_update_time(a->node->loop);
        /* A timer of 0 ms that restarts itself would starve the loop. */
        uv_timer_start(&a->timer, a->tick, (us - now) / 1000 + 1, 0);
    }
}

void archiver_record_by(struct archiver *a, uint64_t us)
{
    if (us < a->indexer.record_us) {
        a->indexer.record_us = us;
        archiver_wake_at(a, us);
    }
}

void archiver_poll_now(struct archiver *a)
{
    if (a->indexer.poll_us != 0) {
        a->indexer.poll_us = 0;
        archiver_wake_at(a, 0);
    }
}

uint64_t archiver_interval_us(const struct archiver *a)
{
    uint64_t us = a->options->every_ms * 1000;

    return atomic_load(&a->expects_stop) ? MIN(us, SECOND_US) : us;
}

uint64_t archiver_retry_us(const struct archiver *a, unsigned failures)
{
    bool programs_wait = a->restores_own && !a->auto_restores.is_loaded;
    uint64_t longest_us =
        programs_wait ? SECOND_US : MAX(archiver_interval_us(a), SECOND_US);

    return archiver_now_us(a) +
           MIN(FIRST_PAUSE_US << MIN(failures, PAUSE_DOUBLINGS_MAX),
               longest_us);
}

uint64_t archiver_random_id(void)
{
    struct uuid random = {{0}};

    (void)uuid_random(&random); /* The node has checked it at its start. */
    return MAX(get_le64(random.b), 1);
}

/* ---- problems ------------------------------------------------------------ */

bool archiver_set_text(char **owned, const char *text)
{
    bool differs = *owned == NULL || text == NULL ? *owned != text
                                                  : strcmp(*owned, text) != 0;

    free(*owned);
    *owned = text != NULL ? strdup(text) : NULL;
    return differs;
}

void archiver_failed(struct archiver *a, enum archive_problem kind,
                     const struct tracked *t, const char *why)
{
    uint64_t now = archiver_now_us(a);
    char text[STORAGE_WHY_BYTES + DB_NAME_MAX + 16];

    a->failures++;
    if (a->problems[kind] == NULL || now - a->logged_us >= LOG_AGAIN_US) {
        a->logged_us = now;
        log_warn("archive_failed", "db=%s why=\"%s\"",
                 t != NULL ? t->name : "-", why);
    }
    snprintf(text, sizeof text, "%s %s: %s", t != NULL ? "database" : "any",
             t != NULL ? t->name : "database", why);
    (void)archiver_set_text(&a->problems[kind], text);
}

void archiver_succeeded(struct archiver *a, enum archive_problem kind)
{
    if (archiver_set_text(&a->problems[kind], NULL) &&
        a->problems[PROBLEM_INDEX] == NULL &&
        a->problems[PROBLEM_UPLOAD] == NULL) {
        log_info("archive_resumed", "url=%s", a->url);
    }
}

void archiver_notice(struct archiver *a, enum archive_notice kind,
                     const char *db, const char *format, ...)
{
    static const char *const events[NOTICES] = {
        [NOTICE_NOT_SHARED] = "archive_not_shared",
        [NOTICE_OTHER_DIRECTORY] = "archive_directory_changed",
        [NOTICE_NEW_HISTORY] = "archive_new_history",
        [NOTICE_INCOMPLETE] = "archive_nothing_restored",
        [NOTICE_NOTHING_RESTORED] = "archive_nothing_restored"};
    char text[TEXT_MAX];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (a->notices[kind] == NULL || strcmp(a->notices[kind], text) != 0) {
        log_warn(events[kind], "db=%s why=\"%s\"", db, text);
    }
    if (a->notices[kind] == NULL || kind == NOTICE_NOT_SHARED) {
        (void)archiver_set_text(&a->notices[kind], text);
    }
    a->noticed_us[kind] = archiver_now_us(a);
}

void archiver_expire_notices(struct archiver *a)
{
    uint64_t lifetime_us = 1000 * MIN(a->options->keep_ms, NOT_RESTORED_MS);
    uint64_t end_us = a->noticed_us[NOTICE_NOTHING_RESTORED] + lifetime_us;

    if (archiver_now_us(a) >= end_us) {
        (void)archiver_set_text(&a->notices[NOTICE_NOTHING_RESTORED], NULL);
    } else if (a->notices[NOTICE_NOTHING_RESTORED] != NULL) {
        archiver_wake_at(a, end_us);
    }
}

void archiver_notice_loss(struct archiver *a)
{
    archiver_notice(
        a, NOTICE_OTHER_DIRECTORY, "-",
        "files were deleted or another directory has appeared at %s, so the "
        "node archives again what is missing. Check the mount and any rule "
        "that deletes files, and then run marmot verify -archive",
        a->url);
}
