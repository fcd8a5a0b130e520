/* The state of node/transfer/ that belongs to no single database. */
#ifndef NODE_TRANSFER_TRANSFERS_H
#define NODE_TRANSFER_TRANSFERS_H

#include "base/limits.h"
#include "node/transfer/image_pace.h"

struct transfers {
    struct image_pace pace; /* All copies share it, in both directions. */
    unsigned n_backups, n_fetches; /* So many are under way. */
    uint64_t n_installed;          /* So many fetches have been completed. */
    /* These peers were connected at the last tick. A 0 ends the list. */
    uint64_t reached[NODES_MAX];
};

#endif
