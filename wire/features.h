/* Optional capabilities of a node, as bits of the hello's `features` field.
 *
 * To add a feature, define its bit (1 to 11) and add it to FEATURES_SUPPORTED.
 * node/core/features.h tells whether a peer or the whole cluster supports it.
 * docs/FORMATS.md, "Features", lists the bits. */
#ifndef WIRE_FEATURES_H
#define WIRE_FEATURES_H

/* The node understands a lease that is returned together with a commit. */
#define FEATURE_EARLY_RETURN (1u << 3)

/* The node reads ENTRY_FEATURES, ENTRY_CHANGE and snapshots of version 3. */
#define FEATURE_CATALOG (1u << 4)

/* The node reads ENTRY_SINGLETON, enrolments with permissions, and snapshots of
 * version 4. */
#define FEATURE_APPLICATIONS (1u << 5)

/* The node reads MESSAGE_REPORT_CHANGES, and expects MESSAGE_PUBLISHERS only
 * for databases that have events to deliver. */
#define FEATURE_REPORT_CHANGES (1u << 6)

/* The node identifies rows by primary key, which changes how it numbers the
 * change events of a transaction. */
#define FEATURE_KEYED_EVENTS (1u << 7)

/* The node sends MESSAGE_DURABLE. */
#define FEATURE_DURABLE (1u << 8)

/* With -db-dir, the node hosts databases that have escaped file names. */
#define FEATURE_FILE_NAMES (1u << 9)

/* The node applies pages with the encoding PAGE_COPY. */
#define FEATURE_PAGE_COPY (1u << 10)

/* All features that this program supports. */
#define FEATURES_SUPPORTED                                           \
    (FEATURE_CATALOG | FEATURE_REPORT_CHANGES | FEATURE_DURABLE |    \
     FEATURE_FILE_NAMES | FEATURE_KEYED_EVENTS | FEATURE_PAGE_COPY | \
     FEATURE_APPLICATIONS | FEATURE_EARLY_RETURN)

#endif
