/* A history is one database in one cluster. Within it, a txid names one state.
 */
#ifndef NODE_CORE_HISTORY_H
#define NODE_CORE_HISTORY_H

#include <xxhash.h>

#include "wire/ids.h"

/* The result is the same on all nodes. It changes with `marmot recover`, and
 * when a database is dropped and created again. */
static inline uint64_t history_of(const struct uuid *cluster,
                                  const struct uuid *db)
{
    const struct uuid both[2] = {*cluster, *db};

    return XXH3_64bits(both, sizeof both);
}

#endif
