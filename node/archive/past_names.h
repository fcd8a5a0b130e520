/* Names that a database got and lost between two records. */
#ifndef NODE_ARCHIVE_PAST_NAMES_H
#define NODE_ARCHIVE_PAST_NAMES_H

#include "archive/index.h"

struct archiver;
struct tracked;

struct past_name {
    struct uuid uuid;
    char name[DB_NAME_MAX + 1];
    struct index_time began;
    int64_t ended_ms;
};

struct past_names {
    struct past_name *list; /* Owned, oldest first. */
    size_t count;
};

/* Call this when the database loses t->name. */
void past_names_add(struct archiver *a, const struct tracked *t,
                    int64_t ended_ms);
/* Call this after indexer.table has changed. */
void past_names_forget_recorded(struct archiver *a);

#endif
