/* The archive's warnings and failures, for the log and the conditions. */
#ifndef NODE_ARCHIVE_WARNINGS_H
#define NODE_ARCHIVE_WARNINGS_H

#include "archive/storage.h"
#include "base/limits.h"
#include "wire/ids.h"

struct archiver;
struct conditions;
struct tracked;

enum archive_warning {
    WARNING_CONFLICT,     /* A rival timeline exists. */
    WARNING_NOT_SHARED,   /* A peer writes to another directory. */
    WARNING_LOSS,         /* Files have disappeared from the archive. */
    WARNING_SWEEP,        /* Expired files cannot be deleted. */
    WARNING_BACKGROUND,   /* A background upload has failed. */
    WARNING_NEW_TIMELINE, /* The cluster began empty beside older data. */
    WARNING_REPLACED,     /* A database took the name of an unrestored one. */
    /* Data that a recovery lacked stays missing, so these three never end. */
    WARNING_ADOPTION,      /* An archive without an index was incomplete. */
    WARNING_LACKS_COMMITS, /* The lost cluster had not finished an upload. */
    WARNING_SKIPPED,       /* former_names.c could not decide about a name. */
    WARNING_NOTHING_FOUND, /* -archive-restore found no database. */
    WARNINGS
};

/* The last failure of one kind. warnings_failure() tells if it still counts. */
struct archive_failure {
    char text[STORAGE_WHY_BYTES + DB_NAME_MAX + 16];
    struct uuid db;
    uint64_t at_us, logged_us;
};

/* The last finding of each kind. The file that makes a finding sets its fields,
 * which are zero until then, and never clears them. */
struct findings {
    char db[WARNINGS][DB_NAME_MAX + 1]; /* The database concerned, or "". */
    bool is_logged[WARNINGS];
    uint64_t loss_us;          /* When files were found to be missing. */
    uint64_t empty_until_us;   /* The end of WARNING_NOTHING_FOUND. */
    uint64_t replaced_history; /* The subject of WARNING_REPLACED. */
    int64_t lacking_ms;        /* The time of the first commit that was lost. */
    char adoption[STORAGE_WHY_BYTES]; /* The warning of released_adopt(). */
    char sweep[STORAGE_WHY_BYTES];    /* Why a sweep has failed. */
    int64_t expired_ms; /* The table's `expired_ms` at that failure. */
    /* The last failure of a background upload, and the row's `major` then. */
    struct archive_failure background;
    uint64_t background_major;
};

/* Logs the warnings that have begun, and the end of a failure. */
void warnings_log_changes(struct archiver *a);
/* Logs an occurrence at once, so that each database gets its line. Record the
 * finding first. `db` may be "". */
void warnings_log(struct archiver *a, enum archive_warning w, const char *db);
void warnings_add_conditions(const struct archiver *a, struct conditions *out);

/* Counts, records and logs a failure. `t` may be NULL. */
void warnings_note_failure(struct archiver *a, struct archive_failure *f,
                           const struct tracked *t, const char *why);
/* Counts and records the failure of a background upload. */
void warnings_note_background(struct archiver *a, const struct tracked *t,
                              const char *why);
/* Returns why the node cannot archive now, or NULL. */
const char *warnings_failure(const struct archiver *a);

#endif
