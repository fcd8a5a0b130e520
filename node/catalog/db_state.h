/* The part of a database that only node/catalog/ can see. */
#ifndef NODE_CATALOG_DB_STATE_H
#define NODE_CATALOG_DB_STATE_H

#include <stdint.h>

#include "base/list.h"

/* Its place in the lists of descriptors.h. */
struct db_descriptors {
    struct database *db;
    struct list open, mapped;
    uint32_t used_tick;
};

#endif
