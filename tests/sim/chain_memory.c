#include "tests/sim/chain_memory.h"

#include <stdlib.h>
#include <string.h>

#include "node/sessions/server.h"

struct chain_memory {
    struct chain_buffer buffer; /* It must be the first field. */
    unsigned references;
};

struct chain_buffer *chain_memory_hold(struct chain_buffer *b)
{
    ((struct chain_memory *)b)->references++;
    return b;
}

void chain_memory_drop(struct chain_buffer *b)
{
    struct chain_memory *m = (struct chain_memory *)b;

    if (m != NULL && --m->references == 0) {
        free(m);
    }
}

struct chain_buffer *server_new_chain_buffer(struct database *db)
{
    struct chain_memory *m =
        aligned_alloc(_Alignof(struct chain_memory), sizeof *m);

    (void)db;
    if (m == NULL) {
        return NULL;
    }
    memset(m, 0, sizeof *m);
    return chain_memory_hold(&m->buffer);
}

void server_free_chain_buffer(struct database *db)
{
    chain_memory_drop(db->chain.direct.buffer);
}
