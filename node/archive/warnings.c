/* Derives the archive's warnings from the archiver's state. A finding is a fact
 * that another file has recorded, such as the time at which it missed a file.
 * Nothing clears a finding: holds() decides at each request whether the cause
 * remains. A warning is logged when it begins to hold, and is shown as a
 * condition of the node for as long as it holds.
 *
 * A failure is an error of the indexer or of an upload. The last one of each
 * kind is kept, and each kind is logged at most every 10 minutes. The indexer's
 * failure lasts until the indexer succeeds, and that of an upload until its
 * database has left the backlog. The node then logs archive_resumed. */
#include "node/archive/warnings.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "archive/timestamp.h"
#include "base/log.h"
#include "node/archive/state.h"
#include "pane/conditions.h"

#define LOG_AGAIN_US 600000000u
/* A loss of files is shown at least this long, so that a monitor sees it. */
#define LOSS_SHOWN_US (20 * SECOND_US)
#define NOT_RESTORED CONDITION_ARCHIVE_NOT_RESTORED

static const struct {
    const char *event;
    enum condition condition;
} kinds[WARNINGS] = {
    [WARNING_CONFLICT] = {"archive_other_writer", CONDITION_ARCHIVE_CONFLICT},
    [WARNING_NOT_SHARED] = {"archive_not_shared", CONDITION_ARCHIVE_FAILING},
    [WARNING_LOSS] = {"archive_directory_changed", CONDITION_ARCHIVE_CHANGED},
    [WARNING_SWEEP] = {"archive_upkeep_failed", CONDITION_ARCHIVE_NOT_EXPIRING},
    [WARNING_BACKGROUND] = {"archive_upkeep_failed",
                            CONDITION_ARCHIVE_NOT_EXPIRING},
    [WARNING_NEW_TIMELINE] = {"archive_new_history", NOT_RESTORED},
    [WARNING_REPLACED] = {"archive_new_history", NOT_RESTORED},
    [WARNING_ADOPTION] = {"archive_nothing_restored", NOT_RESTORED},
    [WARNING_LACKS_COMMITS] = {"archive_nothing_restored", NOT_RESTORED},
    [WARNING_SKIPPED] = {"archive_nothing_restored", NOT_RESTORED},
    [WARNING_NOTHING_FOUND] = {"archive_nothing_restored", NOT_RESTORED}};

/* Returns true until any node has recorded a major file in place of the one
 * that failed. */
static bool lacks_major_file(const struct archiver *a)
{
    const struct tracked *t = tracked_find(a, &a->findings.background.db);

    return t != NULL && t->row != NULL &&
           t->row->progress.major == a->findings.background_major;
}

static bool holds(const struct archiver *a, enum archive_warning w)
{
    const struct findings *f = &a->findings;
    const struct indexer *k = &a->indexer;
    const struct tracked *oldest =
        TRACKED_AFTER(&a->behind, &a->behind, behind_link);
    uint64_t archived_us = MIN(
        k->verified_us, oldest != NULL ? oldest->behind_since_us : UINT64_MAX);

    switch (w) {
    case WARNING_CONFLICT:
        return k->rivals.exist;
    case WARNING_NOT_SHARED:
        return a->unseen_peers != 0;
    case WARNING_LOSS:
        return f->loss_us != 0 && archived_us < f->loss_us + LOSS_SHOWN_US;
    case WARNING_SWEEP:
        return f->sweep[0] != '\0' && !a->upkeep.has_swept &&
               f->expired_ms == k->table.header.expired_ms;
    case WARNING_BACKGROUND:
        return lacks_major_file(a);
    case WARNING_NEW_TIMELINE:
        return k->rivals.are_unrestored;
    case WARNING_REPLACED:
        return f->replaced_history != 0 &&
               index_find_history(&k->table, f->replaced_history) != NULL;
    case WARNING_ADOPTION:
        return f->adoption[0] != '\0';
    case WARNING_LACKS_COMMITS:
    case WARNING_SKIPPED:
        return f->db[w][0] != '\0';
    default:
        return archiver_now_us(a) < f->empty_until_us;
    }
}

static void describe_conflict(const struct archiver *a, char text[TEXT_MAX])
{
    const struct indexer *k = &a->indexer;
    uint64_t own = k->standing == STANDING_FOUNDER ? k->next_timeline
                                                   : k->table.header.timeline;

    if (k->standing == STANDING_DISPLACED) {
        snprintf(text, TEXT_MAX,
                 "the archive has newer transactions than this node, from %s. "
                 "This cluster archives its own commits in timeline %016" PRIx64
                 ". Stop the unwanted cluster, or give it another prefix",
                 k->rivals.displaced_by_copy
                     ? "a copy of this cluster or from before a rollback"
                     : "another cluster",
                 k->next_timeline);
    } else if (k->rivals.older != 0) {
        snprintf(
            text, TEXT_MAX,
            "this cluster began without the older data of another cluster in "
            "the archive, so a recovery would need a choice. "
            "To get the older data, recover on empty directories with "
            "-archive-restore=%016" PRIx64
            ". To keep this cluster's data and let the older data expire, "
            "restart this node with -archive-restore=%016" PRIx64
            ". If the other cluster still runs, use another prefix instead",
            k->rivals.older, own);
    } else {
        snprintf(text, TEXT_MAX,
                 "another cluster or a copy of this cluster also writes to the "
                 "archive, so a recovery would need a choice. To keep this "
                 "cluster's data, stop the other one, and restart this node "
                 "with -archive-restore=%016" PRIx64,
                 own);
    }
}

static void describe(const struct archiver *a, enum archive_warning w,
                     char text[TEXT_MAX])
{
    const struct findings *f = &a->findings;
    const char *db = f->db[w];
    char when[TIMESTAMP_BYTES];

    if (w == WARNING_CONFLICT) {
        describe_conflict(a, text);
    } else if (w == WARNING_NOT_SHARED) {
        snprintf(text, TEXT_MAX,
                 "this node cannot read what another node has archived. Mount "
                 "the same directory at %s on every host",
                 a->url);
    } else if (w == WARNING_LOSS) {
        snprintf(
            text, TEXT_MAX,
            "files were deleted or another directory has appeared at %s, so "
            "the node archives again what is missing. Check the mount and any "
            "rule that deletes files, and then run marmot verify -archive",
            a->url);
    } else if (w == WARNING_SWEEP) {
        snprintf(text, TEXT_MAX, "expired files may remain in the archive: %s",
                 f->sweep);
    } else if (w == WARNING_BACKGROUND) {
        snprintf(text, TEXT_MAX,
                 "commits are archived, but old files cannot expire, because a "
                 "periodic copy has failed for database %s",
                 f->background.text);
    } else if (w == WARNING_NEW_TIMELINE) {
        snprintf(
            text, TEXT_MAX,
            "this cluster began a new timeline in the archive, and the "
            "databases of another cluster there were not restored. If you need "
            "them, run marmot history %s, and marmot restore with -history ID",
            a->url);
    } else if (w == WARNING_REPLACED) {
        snprintf(text, TEXT_MAX,
                 "database %s replaces one in the archive that was not "
                 "restored. If you need its data, run within -archive-keep: "
                 "marmot restore %s %s -history %016" PRIx64,
                 db, db, a->url, f->replaced_history);
    } else if (w == WARNING_ADOPTION) {
        snprintf(text, TEXT_MAX, "%s", f->adoption);
    } else if (w == WARNING_LACKS_COMMITS) {
        snprintf(text, TEXT_MAX,
                 "the archive lacks the commits of %s from %s on, because "
                 "their upload did not finish. If a disk of the earlier "
                 "cluster survives, import the file from there",
                 db, timestamp_utc(f->lacking_ms, when));
    } else if (w == WARNING_SKIPPED) {
        snprintf(text, TEXT_MAX,
                 "%s was not restored, because the cluster may have dropped or "
                 "renamed it before this node joined. If you need it, use "
                 "marmot restore",
                 db);
    } else {
        snprintf(text, TEXT_MAX,
                 "-archive-restore found no database%s%s in %s. That is normal "
                 "for a first deployment. For a recovery, check the URL and "
                 "the mount, and repeat it with empty directories",
                 db[0] != '\0' ? " " : "", db,
                 a->auto_restores.slots[0].task.storage->url);
    }
}

void warnings_log(struct archiver *a, enum archive_warning w, const char *db)
{
    char text[TEXT_MAX];

    snprintf(a->findings.db[w], sizeof a->findings.db[w], "%s", db);
    a->findings.is_logged[w] = true;
    describe(a, w, text);
    log_warn(kinds[w].event, "db=%s why=\"%s\"", db[0] ? db : "-", text);
}

void warnings_add_conditions(const struct archiver *a, struct conditions *out)
{
    char text[TEXT_MAX];

    for (enum archive_warning w = 0; w < WARNINGS; w++) {
        if (holds(a, w)) {
            describe(a, w, text);
            conditions_add(out, kinds[w].condition, "%s", text);
        }
    }
}

void warnings_note_background(struct archiver *a, const struct tracked *t,
                              const char *why)
{
    struct archive_failure *f = &a->findings.background;

    a->failures++;
    f->db = t->uuid;
    snprintf(f->text, sizeof f->text, "%s: %s", t->name, why);
    a->findings.background_major = t->row != NULL ? t->row->progress.major : 0;
}

void warnings_note_failure(struct archiver *a, struct archive_failure *f,
                           const struct tracked *t, const char *why)
{
    a->failures++;
    f->at_us = archiver_now_us(a);
    f->db = t != NULL ? t->uuid : (struct uuid){{0}};
    snprintf(f->text, sizeof f->text, "%s %s: %s",
             t != NULL ? "database" : "any", t != NULL ? t->name : "database",
             why);
    if (f->logged_us == 0 || f->at_us - f->logged_us >= LOG_AGAIN_US) {
        f->logged_us = f->at_us;
        log_warn("archive_failed", "db=%s why=\"%s\"",
                 t != NULL ? t->name : "-", why);
    }
}

/* A failed upload counts until its database has left the backlog. The survey of
 * a recovery counts only for auto_restore_problem(). */
const char *warnings_failure(const struct archiver *a)
{
    const struct archive_failure *f = &a->upload_failure;
    const struct indexer *k = &a->indexer;
    const struct tracked *t = tracked_find(a, &f->db);

    if (k->failures > 0 && !(k->wants_survey && k->survey.recovers)) {
        return a->index_failure.text;
    }
    return t != NULL && !list_empty(&t->behind_link) &&
                   t->behind_since_us <= f->at_us
               ? f->text
               : NULL;
}

void warnings_log_changes(struct archiver *a)
{
    for (enum archive_warning w = 0; w < WARNINGS; w++) {
        if (!holds(a, w)) {
            a->findings.is_logged[w] = false;
        } else if (!a->findings.is_logged[w]) {
            warnings_log(a, w, "");
        }
    }
    if ((a->index_failure.logged_us != 0 || a->upload_failure.logged_us != 0) &&
        warnings_failure(a) == NULL) {
        a->index_failure.logged_us = a->upload_failure.logged_us = 0;
        log_info("archive_resumed", "url=%s", a->url);
    }
}
