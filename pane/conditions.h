/* The table of everything that can be wrong with a node or its cluster.
 *
 * The verdict, /health, the metrics, `marmot status` and the dashboard all
 * derive from one set of conditions. The node collects the set from its current
 * state for each request, so a condition ends when its cause does. */
#ifndef PANE_CONDITIONS_H
#define PANE_CONDITIONS_H

#include "pane/pane.h"
#include "pane/summary.h"

enum severity {
    SEVERITY_UNHEALTHY, /* Programs cannot rely on this node. */
    SEVERITY_DEGRADED,  /* This node works, but a promise is not kept. */
    SEVERITY_WARNING,   /* An operator should act; the verdict is unaffected. */
    SEVERITY_NOTICE     /* No action may be needed. */
};

/* Conditions are shown in this order: by severity, and a cause before its
 * effects. The numbers are neither stored nor sent. */
enum condition {
    CONDITION_STOPPING,
    CONDITION_REMOVED,
    CONDITION_DISK_FULL,
    CONDITION_DISK_HANGS,
    CONDITION_LOG_CORRUPT,
    CONDITION_NO_QUORUM,
    CONDITION_NO_LEADER,
    CONDITION_SPLIT,
    CONDITION_DISK_FAILING,
    CONDITION_LOCKED,
    CONDITION_LAGGING,
    CONDITION_STARTING,
    CONDITION_NOT_CONNECTED,
    CONDITION_NO_ROUTE,
    CONDITION_MAJORITY_DOWN,
    CONDITION_APPLICATION_DOWN,
    CONDITION_APPLICATION_OUTAGE,

    CONDITION_APPLICATION_STOPPED,
    CONDITION_APPLICATION_DIFFERS,
    CONDITION_APPLICATION_UNWATCHED,
    CONDITION_APPLICATION_FAULT,
    CONDITION_APPLICATION_STARTING,
    CONDITION_SINGLETON_CRASHING,
    CONDITION_SINGLETON_DOWN,
    CONDITION_SINGLETON_UNREACHABLE,
    CONDITION_VOTER_DOWN,
    CONDITION_REPLICA_DOWN,
    CONDITION_PEER_REFUSES,
    CONDITION_PEER_TOO_OLD,
    CONDITION_VOTER_MISSING,
    CONDITION_WRITERS_BLOCKED,
    CONDITION_ONE_COPY,
    CONDITION_ONE_DISK,
    CONDITION_NOT_HOSTED,
    CONDITION_UNUSED_DATABASE,
    CONDITION_COPY_LAGGING,
    CONDITION_COPY_MISSING,
    CONDITION_OUT_OF_STEP,
    CONDITION_ARCHIVE_BEHIND,
    CONDITION_ARCHIVE_FAILING,
    CONDITION_ARCHIVE_RESTORE_WAITING,
    CONDITION_PUBLISHER_STALLED,
    CONDITION_CHANGES_FAILING,
    CONDITION_TABLE_UNREADABLE,
    CONDITION_SINGLETON_NO_STANDBY,
    CONDITION_APPLICATION_ONE_HOST,
    CONDITION_APPLICATION_START_FAILED,
    CONDITION_APPLICATION_OUTDATED,
    CONDITION_FILES_FAILED,
    CONDITION_FILES_SKIPPED,
    CONDITION_FILES_LAGGING,
    CONDITION_LIMIT_REACHED,

    CONDITION_LOG_NOT_APPLIED,
    CONDITION_DATABASE_REPLACED,
    CONDITION_SAVED_COMMITS,
    CONDITION_DELETION_UNDONE,
    CONDITION_FILES_SAVED,
    CONDITION_NOT_REPLICATED,
    CONDITION_ARCHIVE_STRETCHED,
    CONDITION_ARCHIVE_CONFLICT,
    CONDITION_ARCHIVE_NOT_RESTORED,
    CONDITION_ARCHIVE_CHANGED,
    CONDITION_ARCHIVE_NOT_EXPIRING,
    CONDITION_DROP_UNACKNOWLEDGED,
    CONDITION_FEW_VOTERS,
    CONDITION_MEMBER_LIMIT,
    CONDITION_PEER_NOT_LISTED,
    CONDITION_LOOPBACK_ADDRESS,
    CONDITION_SINGLETON_HOST_UNFIT,
    CONDITION_COMPANION_OUTDATED,
    CONDITION_NOT_WATCHED,
    CONDITION_LIMIT_NEAR,
    CONDITION_WAL_GROWING,
    CONDITION_WRITER_UNOBSERVED,
    CONDITION_WRITE_REFUSED,
    CONDITION_PROGRAM_RESTARTED,
    CONDITION_LOCAL_DATABASE,
    CONDITION_LOCAL_FILES,
    CONDITION_HARD_LINK,
    CONDITION_SKIP_PATTERN,
    CONDITION_FLAG_IGNORED,
    CONDITION_DATABASE_WAITING,
    CONDITION_SAVED_COPIES,

    CONDITION_WITHOUT_MARMOT,
    CONDITION_OTHER_FILES,
    CONDITION_DISTANT_HOST,
    CONDITIONS
};

struct condition_info {
    const char *name; /* It appears in JSON and metrics, and never changes. */
    const char *cause, *remedy;
    enum severity severity;
    /* /health reports this status, if it is one that answers 503. */
    enum pane_health status;
    /* The messages give more exact advice, so `remedy` is not appended. */
    bool own_advice;
};

#define CONDITION_MESSAGES_MAX 20u
#define CONDITION_TEXT_BYTES (TEXT_MAX + 512)

/* The conditions that hold. All zeros is an empty set. */
struct conditions {
    struct occurrences {
        unsigned count; /* This includes those without a message. */
        unsigned n_messages;
        char *messages[CONDITION_MESSAGES_MAX]; /* They are owned. */
    } of[CONDITIONS];
};

const struct condition_info *condition_info(enum condition c);
const char *severity_name(enum severity severity);

/* Adds one occurrence. The message names what is affected. Its first sentence
 * can become the verdict's text, and its last one has no period. */
void conditions_add(struct conditions *found, enum condition c,
                    const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Counts further occurrences of a condition that has a message already. */
void conditions_add_more(struct conditions *found, enum condition c,
                         unsigned more);
void conditions_close(struct conditions *found);

bool conditions_has(const struct conditions *found, enum condition c);
/* Returns the most severe condition that fails /health, or CONDITIONS. */
enum condition conditions_failing(const struct conditions *found);
/* Returns the verdict, and its reason unless it is healthy. */
enum grade conditions_verdict(const struct conditions *found, char *text,
                              size_t size);

/* These write text for a condition that holds: its first message with the
 * number of others, the same with the remedy, and one message with the remedy.
 */
void conditions_reason(const struct conditions *found, enum condition c,
                       char *out, size_t size);
void conditions_line(const struct conditions *found, enum condition c,
                     char *out, size_t size);
void conditions_message(const struct conditions *found, enum condition c,
                        unsigned index, char *out, size_t size);

#endif
