/* Finds the timelines of other writers. */
#ifndef NODE_ARCHIVE_RIVALS_H
#define NODE_ARCHIVE_RIVALS_H

#include "archive/timeline.h"

struct archiver;

struct rivals {
    bool exist;
    bool are_unrestored; /* This cluster began empty beside their databases. */
    bool displaced_by_copy; /* The other writer has this cluster's id. */
    uint64_t older; /* A rival that began before this cluster's data, or 0. */
    /* This cluster's timeline at the last listing, or 0 if there was none. */
    uint64_t compared_with;
};

/* The part of an indexer's task that looks for rivals. */
struct rival_search {
    bool lists;        /* List all timelines. */
    bool checks_clone; /* List them only if a clone's timeline exists. */
    struct rivals found;
};

/* Returns the id of a cluster's next timeline. FORMATS.md defines the seed. */
uint64_t rivals_timeline_id(const struct uuid *cluster, uint64_t seed);

/* Call these before, in and after a task of the indexer. A search that fails
 * changes nothing. */
void rivals_plan_search(struct archiver *a, uint64_t interval_us);
void rivals_search(struct timeline_io *io, const struct index_header *own,
                   struct rival_search *search);
void rivals_take_search(struct archiver *a);

#endif
