/* The part of a database that only node/directory/ can see. */
#ifndef NODE_DIRECTORY_DB_STATE_H
#define NODE_DIRECTORY_DB_STATE_H

#include <stdint.h>

/* A rename that the file has yet to follow (relocate.c). */
struct db_relocation {
    uint64_t since_us; /* The file has had the wrong path since then. */
    uint64_t retry_us; /* A move has failed, and is repeated then. */
};

#endif
