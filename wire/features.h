/* Optional capabilities of a node, as a set of 64 bits.
 *
 * The hello has space for bits 3 to 11, and EXTENSION_FEATURES
 * (wire/extension.h) announces the rest. To add a feature, define the next free
 * bit and add it to features_supported().
 * node/core/features.h tells whether a peer or the whole cluster supports it.
 * FORMATS.md, "Features", lists the bits. */
#ifndef WIRE_FEATURES_H
#define WIRE_FEATURES_H

#include <stdint.h>

/* The node understands a lease that is returned together with a commit. */
#define FEATURE_EARLY_RETURN (UINT64_C(1) << 3)

/* The node reads ENTRY_FEATURES, ENTRY_CHANGE and snapshots of version 3. */
#define FEATURE_CATALOG (UINT64_C(1) << 4)

/* The node reads ENTRY_SINGLETON, enrolments with permissions, and snapshots of
 * version 4. */
#define FEATURE_APPLICATIONS (UINT64_C(1) << 5)

/* The node reads MESSAGE_REPORT_CHANGES, and expects MESSAGE_PUBLISHERS only
 * for databases that have events to deliver. */
#define FEATURE_REPORT_CHANGES (UINT64_C(1) << 6)

/* The node identifies rows by primary key, which changes how it numbers the
 * change events of a transaction. */
#define FEATURE_KEYED_EVENTS (UINT64_C(1) << 7)

/* The node sends MESSAGE_DURABLE. */
#define FEATURE_DURABLE (UINT64_C(1) << 8)

/* With -db-dir, the node hosts databases that have escaped file names. */
#define FEATURE_FILE_NAMES (UINT64_C(1) << 9)

/* The node applies pages with the encoding PAGE_COPY. */
#define FEATURE_PAGE_COPY (UINT64_C(1) << 10)

/* The node reads MESSAGE_EXTENSION, and sets of 64 feature bits. */
#define FEATURE_EXTENSION (UINT64_C(1) << 11)

/* The node reads renames with a path and snapshots of version 5. */
#define FEATURE_FILES (UINT64_C(1) << 12)

/* The node sends EXTENSION_SINGLETON, and lets a recreated database continue
 * the generations of its singleton role. */
#define FEATURE_SINGLETON_HOSTS (UINT64_C(1) << 14)

/* The node counts vacant votes, and reads snapshots of version 6. */
#define FEATURE_VACANCIES (UINT64_C(1) << 15)

/* The node reads ENTRY_EPOCH, stamped entries and snapshots of version 8, and
 * stamps the writes of singletons. */
#define FEATURE_EPOCHS (UINT64_C(1) << 17)

/* The node keeps its supervisors from taking a role during maintenance. */
#define FEATURE_MAINTENANCE (UINT64_C(1) << 18)

/* The node reads CHANGE_FORMER_NAME and snapshots of version 9. */
#define FEATURE_FORMER_NAMES (UINT64_C(1) << 19)

/* The node reads ENTRY_REPLACE_HOLDER. */
#define FEATURE_REPLACE_HOLDER (UINT64_C(1) << 20)

/* The node reads CHANGE_CHMOD and snapshots of version 10. */
#define FEATURE_CHMOD (UINT64_C(1) << 21)

/* The node reads ENTRY_FOLLOWER_TOKEN, ENTRY_ROLE_MOVE and snapshots of
 * version 11. */
#define FEATURE_FOLLOWERS (UINT64_C(1) << 22)

/* The node remembers a commit index that arrives before its sync has ended. */
#define FEATURE_COMMIT_NOTICE (UINT64_C(1) << 23)

/* The node reads pages with the encoding PAGE_PATCH. */
#define FEATURE_PAGE_PATCH (UINT64_C(1) << 24)

/* The node reads ENTRY_NAME_RESERVATION and snapshots of version 12. */
#define FEATURE_NAME_RESERVATIONS (UINT64_C(1) << 25)

/* Every peer has these, because VERSION_OLDEST_PEER does. */
#define FEATURES_BASE                                                  \
    (FEATURE_EARLY_RETURN | FEATURE_CATALOG | FEATURE_APPLICATIONS |   \
     FEATURE_REPORT_CHANGES | FEATURE_KEYED_EVENTS | FEATURE_DURABLE | \
     FEATURE_FILE_NAMES | FEATURE_PAGE_COPY | FEATURE_EXTENSION |      \
     FEATURE_FILES | FEATURE_SINGLETON_HOSTS | FEATURE_VACANCIES |     \
     FEATURE_EPOCHS | FEATURE_MAINTENANCE | FEATURE_FORMER_NAMES |     \
     FEATURE_REPLACE_HOLDER | FEATURE_CHMOD | FEATURE_FOLLOWERS |      \
     FEATURE_COMMIT_NOTICE | FEATURE_PAGE_PATCH)

/* The other bits of the hello's field have other meanings (wire/hello.h). */
#define FEATURES_IN_HELLO UINT64_C(0xff8)

/* Returns all features that this program supports. */
uint64_t features_supported(void);

#endif
