/* Archives mirrored files after the rows that refer to them.
 *
 * A singleton's commit follows its files, so any later state of the files
 * database has them. After the snapshots of other databases, the node confirms
 * that it has applied all earlier commits, and archives each files database up
 * to there. The other uploads wait for that, so that one record names them all.
 * They wait for a limited time, because a files database can be very large. */
#ifndef NODE_ARCHIVE_FILES_ORDER_H
#define NODE_ARCHIVE_FILES_ORDER_H

#include <stdint.h>

struct archiver;
struct tracked;

/* The times are those of snapshots, and do not increase down this list. */
struct files_order {
    uint64_t read_us;      /* This is the last one. */
    uint64_t asked_us;     /* The shards are asked to confirm this one. */
    uint64_t confirmed_us; /* The files databases have their `files_below`. */
    uint64_t covered_us;   /* They are uploaded up to there. */
    uint64_t moment_us;    /* This is `asked_us` for read_index_confirm(). */
};

void files_order_note_snapshot(struct archiver *a, const struct tracked *t);

/* Call this before uploads are started. */
void files_order_step(struct archiver *a);

/* Returns true if no other upload has to precede that of a files database. */
bool files_order_is_last(const struct archiver *a);

/* Returns true if other uploads wait for this files database. */
bool files_order_needs(const struct tracked *t);

/* Returns true if the next record must leave out t->stored. */
bool files_order_holds(struct archiver *a, const struct tracked *t);

#endif
