/* The first failure of a sequence of operations.
 *
 * The databases and the tree of one directory share a `struct failure`. Once it
 * is set, their queries find nothing and their changes do nothing. A caller can
 * therefore check once at the end, and a failed lookup never deletes a file. */
#ifndef HOSTING_MIRROR_FAILURE_H
#define HOSTING_MIRROR_FAILURE_H

#include "hosting/contract/mirror_control.h"

struct failure {
    bool set;
    char why[MIRROR_TEXT_BYTES];
};

/* Does nothing if `f` is already set. Returns false. */
bool failure_set(struct failure *f, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
