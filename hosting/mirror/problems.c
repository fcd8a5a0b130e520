/* Describes a directory's problems after each step, for `marmot status`. The
 * report has one text for each kind of problem, and keeps the first one found:
 *
 *   failed    the steps have failed for 3 s, or the disk takes no writes
 *   skipped   a file is not mirrored, or differs from the active host's
 *   lagging   changes wait or go unapplied for 30 s, or inotify fails
 *   saved     local files that the mirror lacks were moved to saved/
 *
 * Two flags also affect the supervisor. `incomplete` means that the mirror
 * lacks a file of this host. `lacks_space` makes the host offer its role to a
 * standby. */
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/disk.h"
#include "base/escape.h"
#include "hosting/mirror/state.h"

/* An election or a restart of the node causes shorter failures. */
#define FAILED_MS 3000

__attribute__((format(printf, 2, 3))) static void describe(char *text,
                                                           const char *format,
                                                           ...)
{
    va_list args;

    if (text[0] != '\0') {
        return;
    }
    va_start(args, format);
    vsnprintf(text, MIRROR_TEXT_BYTES, format, args);
    va_end(args);
    escape_text(text, MIRROR_TEXT_BYTES);
}

static const char *explain(int error)
{
    switch (error) {
    case EFBIG:
        return "it is larger than 1 GiB";
    case EDQUOT:
        return "the directory has more than 500,000 files";
    case ENAMETOOLONG:
        return "its path is longer than 1,024 bytes";
    case EXDEV:
        return "it is on another file system, which needs its own -files";
    case EBUSY:
        return "it is a SQLite database that no node replicates, and is open "
               "or needs a checkpoint of its -wal";
    default:
        return strerror(error);
    }
}

/* A socket, a pipe or a device has no content that the next host could miss. */
static void report_refused(struct mirror *m, struct mirror_report *report)
{
    struct index_row row;
    int count = index_count_refused(&m->index, ENXIO, &row);
    char others[48] = "";

    report->incomplete |= count > 0;
    if (count > 1) {
        snprintf(others, sizeof others, ". Nor %s %d more",
                 count == 2                ? "is"
                 : count < INDEX_COUNT_MAX ? "are"
                                           : "are at least",
                 count - 1);
    }
    if (count > 0) {
        describe(report->skipped,
                 "%s/%.150s is not mirrored: %s%s. Correct that, or add "
                 "-files-exclude",
                 m->root->path, row.path, explain((int)row.error), others);
    }
}

/* Earlier versions give these two paths a meaning, so they cannot be stored. */
static void report_reserved(const struct mirror *m, char *text)
{
    struct tree_file f;

    if (tree_stat(&m->tree, FILES_DB_TOP, &f) ||
        (tree_stat(&m->tree, TREE_IMPORT, &f) && f.st.st_size > 0)) {
        describe(text,
                 "%s/%s is not mirrored, because Marmot reserves that name. "
                 "Rename the file",
                 m->root->path, f.path);
    }
}

static void report_open(struct mirror *m, struct mirror_report *report)
{
    const struct hint *open = watcher_oldest_open(&m->watcher);

    if (open != NULL && (m->now_ms - open->since_ms >= MIRROR_LAGGING_MS ||
                         m->stage == STAGE_STOPPING)) {
        report->incomplete = true;
        describe(report->skipped,
                 "%s/%.150s is not mirrored: it stays open for writing, and "
                 "has changed recently. If the next host does not need it, add "
                 "-files-exclude",
                 m->root->path, open->path);
    }
}

/* While the program runs, its directory has the right attributes. */
static void report_flaws(struct mirror *m, char *text)
{
    static const char *const texts[] = {
        [FLAW_OUTDATED] =
            "is outdated, because its newer version could not be mirrored. On "
            "the active host, replace or delete the file, or touch it to keep "
            "this version",
        [FLAW_ACCOUNT] =
            "has an owner or a group that this host lacks. Create that user or "
            "group here",
        [FLAW_OWNER] =
            "cannot get the owner and group that it has on the active host. "
            "There, give it to the program's user, and to a group of that user",
        [FLAW_MODE] =
            "cannot get the mode that it has on the active host. Remove a "
            "file's set-id bits there, or run chmod here",
        [FLAW_ACL] =
            "lacks the access control list that it has on the active host. Set "
            "it here with setfacl, or use a group instead"};
    struct index_row row;

    if (index_find_flaw(&m->index, FLAW_OUTDATED, &row) &&
        row.error <= FLAW_ACL &&
        (row.error == FLAW_OUTDATED || !mirror_is_live(m))) {
        bool top = file_path_is_top(row.path);

        describe(text, "%s%s%.150s %s", m->root->path, top ? "" : "/",
                 top ? "" : row.path, texts[row.error]);
    }
}

static bool is_overdue(struct mirror *m, enum index_state state)
{
    struct index_row row;

    return index_oldest(&m->index, state, &row) &&
           m->now_ms - row.since_ms >= MIRROR_LAGGING_MS;
}

/* The supervisor logs each new text, so this one names no file. */
static void report_backlog(struct mirror *m, char *text)
{
    if (is_overdue(m, INDEX_SMALL) || is_overdue(m, INDEX_LARGE) ||
        is_overdue(m, INDEX_DELETED) || is_overdue(m, INDEX_CHANGING)) {
        describe(text,
                 "files of %s have waited more than %d s for the mirror. %s",
                 m->root->path, MIRROR_LAGGING_S,
                 m->db.head.complete ? "If this lasts, exclude large files "
                                       "that change often with -files-exclude"
                                     : "Wait until the import has finished");
    }
}

static void report_lagging(struct mirror *m, char *text)
{
    if (m->watcher.error != 0) {
        describe(
            text,
            "changes in %s are found late, because inotify fails: %s. Raise "
            "fs.inotify.max_user_watches and max_user_instances",
            m->root->path,
            m->watcher.error == ENOSPC ? "too few watches are left"
                                       : strerror(m->watcher.error));
    }
    if (m->now_ms - m->current_ms >= MIRROR_LAGGING_MS) {
        describe(text,
                 "%s has been behind the mirror for more than %d s. Wait until "
                 "this host has copied the files",
                 m->root->path, MIRROR_LAGGING_S);
    }
    if (m->request.phase >= MIRROR_RUNNING) {
        report_backlog(m, text);
    }
}

/* A program that cannot write its files causes no failure in the mirror. */
static void report_disk(struct mirror *m, struct mirror_report *report)
{
    struct statvfs fs;
    int rv = statvfs(m->root->path, &fs) == 0 ? disk_error(&fs) : 0;

    if (rv == 0) {
        m->full_ms = 0;
    } else if (m->full_ms == 0) {
        m->full_ms = m->now_ms;
    } else if (m->now_ms - m->full_ms >= FAILED_MS) {
        report->lacks_space = true;
        describe(report->failed, "the disk of %s is %s", m->root->path,
                 rv == -ENOSPC ? "full. Free some disk space"
                               : "read-only. Check the disk and its mount");
    }
}

/* Offers the role while a stop can still store everything. A large file could
 * fill every host's disk at that stop. A run that began without space offers
 * nothing, so the role does not circle among such hosts. */
static void report_reserve(struct mirror *m, struct mirror_report *report)
{
    struct failure failure = m->failure, ignored = {0};
    struct index_row row;

    if (m->request.phase != MIRROR_RUNNING || m->index.sql.db == NULL) {
        m->space_ms = 0;
    } else if (tree_check_space(&ignored, m->options->files_db, 0)) {
        m->space_ms = m->now_ms;
    } else if (m->space_ms != 0 && m->now_ms - m->space_ms >= FAILED_MS &&
               watcher_oldest_open(&m->watcher) == NULL) {
        bool has_large;

        m->failure.set = false; /* The pause must not suppress this query. */
        has_large = index_oldest(&m->index, INDEX_LARGE, &row);
        report->lacks_space |= sql_end(&m->index.sql) && !has_large;
        m->failure = failure;
    }
}

static void report_saved(struct mirror *m, char *text)
{
    const char *names = saved_list_important(&m->state, m->now_ms);
    bool saved = names[0] != '\0';

    if (saved || conversion_has_left_files(m)) {
        describe(text,
                 "%s%s/" SAVED_DIRECTORY
                 " has files that the mirror lacks%s%s; some may be outdated, "
                 "or this host's own. Copy one to the active host only if it "
                 "is missing or wrong there. Then delete that directory",
                 saved ? m->state.path : m->root->path,
                 saved ? "" : "/" MIRROR_STATE, saved ? ": " : "", names);
    }
}

void mirror_report_problems(struct mirror *m, struct mirror_report *report)
{
    report_disk(m, report);
    report_reserve(m, report);
    report_saved(m, report->saved);
    if (m->remounted && mirror_is_live(m)) {
        /* A failure would remain in status after the mount has returned. */
        report->remounted = report->incomplete = true;
        describe(report->skipped, "%s", m->failure.why);
    } else if (!m->failure.set) {
        report_refused(m, report);
        report_open(m, report);
        report_reserved(m, report->skipped);
        report_flaws(m, report->skipped);
        report_lagging(m, report->lagging);
        sql_end(&m->index.sql);
    } else if (m->now_ms - m->failed_ms >= FAILED_MS) {
        describe(report->failed, "%s", m->failure.why);
    }
}
