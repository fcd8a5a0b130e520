/* The situations in which a check of the simulator does not apply.
 *
 * exemptions.c lists each with its class and reason. A check may tolerate a
 * broken rule only by calling exempt(), so that the list is complete and a run
 * can count or deny each entry. */
#ifndef TESTS_SIM_EXEMPTIONS_H
#define TESTS_SIM_EXEMPTIONS_H

#include <stdbool.h>

struct sim;

enum exemption {
    EXEMPT_NONE,
    /* Class A */
    EXEMPT_REPLACED_LOG,
    EXEMPT_MOVED_DATABASE,
    EXEMPT_LEFT_BEHIND,
    EXEMPT_CORRUPT_LOG,
    EXEMPT_UNRECORDED_DETACH,
    EXEMPT_SAVED_WITH_WAL,
    EXEMPT_FIRST_COMMIT,
    EXEMPT_DROPPED_OUTCOME,
    EXEMPT_FORGOTTEN_OUTCOME,
    EXEMPT_LATE_MIRROR,
    EXEMPT_DROPPED_ROLE,
    EXEMPT_UNSTORED_TERM,
    /* Class B */
    EXEMPT_OTHER_FILE,
    /* Class C */
    EXEMPT_TAMPERED,
    EXEMPT_RENAMED_LINK,
    EXEMPT_FORGED_LEASE,
    EXEMPT_REORDERED,
    EXEMPT_FAILED_SYNC,
    EXEMPT_FORGOTTEN_DROP,
    EXEMPT_UNRECORDED_NAME,
    EXEMPT_MOVED_WHILE_BLOCKED,
    EXEMPT_APPLIED_AFTER_DROP,
    EXEMPT_ATTACHED_AFTER_DROP,
    EXEMPTIONS
};

struct exemption_entry {
    const char *name;
    char class;
    const char *reason;
};

extern const struct exemption_entry exemptions[EXEMPTIONS];

/* Returns true, and counts the use, if the exemption `applies` and the run's
 * plan does not deny it. If possible, call it only once a rule is broken. */
bool exempt(struct sim *s, enum exemption e, bool applies);

/* Returns EXEMPT_NONE if no exemption has this name. */
enum exemption exemption_named(const char *name);

#endif
