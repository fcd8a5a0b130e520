/* Builds the next record of the index. */
#ifndef NODE_ARCHIVE_DRAFT_H
#define NODE_ARCHIVE_DRAFT_H

#include "archive/index.h"

struct archiver;

struct draft_result {
    bool has_changes; /* The draft is worth appending. */
    bool is_partial;  /* The catalog must be compared again later. */
};

/* Replaces `out` with the draft. The node must have surveyed the archive. */
struct draft_result draft_record(struct archiver *a, struct index *out);
/* Returns the time before which `x` has every commit that this node knows. */
int64_t draft_complete_ms(const struct archiver *a, const struct index *x);
/* Returns a random id other than 0, for a history or a process. */
uint64_t draft_random_id(void);

#endif
