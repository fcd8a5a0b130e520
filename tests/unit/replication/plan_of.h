/* The plan for a database that has no file outside the test. Header only. */
#ifndef TESTS_UNIT_REPLICATION_PLAN_OF_H
#define TESTS_UNIT_REPLICATION_PLAN_OF_H

#include "replication/copy/plan.h"
#include "replication/database.h"

static inline struct plan plan_of(const struct database *db)
{
    struct copy_facts f = {.replica = db->env->replica,
                           .log_unread = !db->caught_up,
                           .enrolled = db->m != NULL,
                           .writer_waits = !list_empty(&db->waiters)};

    if (db->m != NULL) {
        f.empty = db->m->page_size == 0;
        f.frozen = db->m->frozen;
        f.position = db->m->position;
    }
    return copy_plan(&db->copy, &f);
}

#endif
