/* A piece of work in the archive other than an upload. upkeep.c runs it. */
#ifndef NODE_ARCHIVE_CHORE_H
#define NODE_ARCHIVE_CHORE_H

#include "node/archive/internal.h"

enum chore_kind {
    CHORE_END,
    CHORE_PRUNE,
    CHORE_SWEEP,
    CHORE_CONFIRM,
    CHORE_CREATE_DIRECTORY
};

struct chore {
    struct list link;
    enum chore_kind kind;
    struct history history; /* A sweep uses only its cluster. */
    struct uuid db;         /* The history of this database ends. */
    /* This file is to be confirmed, or the history ends at this point. */
    struct archive_progress progress;
    uint64_t ended_us;
    bool made_anew; /* Another database is about to take the name. */
    bool resumed;   /* A later ending of the same history follows this one. */
    bool loaded;    /* The ending happened before this process started. */
    uint64_t file;  /* The ending is saved under this number; or 0. */
};

static inline struct chore *chore_of(const struct list *link)
{
    return LIST_ENTRY(link, struct chore, link);
}

struct chore *chore_new(void);
/* Queues a new chore, which the caller then describes. */
struct chore *chore_add(struct archiver *a, enum chore_kind kind);
/* Frees a chore that need not be repeated after a restart. */
void chore_finish(struct archiver *a, struct chore *c);

#endif
