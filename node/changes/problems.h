/* Totals over the schema reports of all databases (problems.c). */
#ifndef NODE_CHANGES_PROBLEMS_H
#define NODE_CHANGES_PROBLEMS_H

#include "base/list.h"

/* Part of struct node. It is valid only with -changes. */
struct changes_problems {
    struct list unreadable; /* These captures have an unreadable table. */
    /* matches[i] counts the databases that -changes-skip pattern i matches. */
    unsigned *matches;
    unsigned assumed; /* This many databases have an assumed name. */
};

#endif
