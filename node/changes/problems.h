/* What the schema reports of all databases add up to (problems.c). */
#ifndef NODE_CHANGES_PROBLEMS_H
#define NODE_CHANGES_PROBLEMS_H

#include "base/list.h"

/* Part of struct node. It is valid only with -changes. */
struct changes_problems {
    struct list unreadable; /* These captures have an unreadable table. */
    unsigned
        *matches; /* Each -changes-skip pattern matches so many databases. */
    unsigned assumed; /* So many databases have an assumed name. */
};

#endif
