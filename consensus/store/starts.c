#include "consensus/store/starts.h"

#include <string.h>

#include "wire/hello.h"

static bool has(const struct store_identity *id, uint64_t starts)
{
    for (unsigned i = 0; i < id->n_opened; i++) {
        if (id->opened[i] == starts) {
            return true;
        }
    }
    return false;
}

void starts_next(struct store_identity *id, uint64_t random)
{
    uint64_t mark = random & (((uint64_t)1 << STORE_START_BITS) - 1);

    if (!has(id, id->starts)) {
        id->n_opened = 0; /* A release without this list opened the store. */
    }
    if (id->n_opened == STORE_OPENED_MAX) {
        id->n_opened--;
        memmove(id->opened, id->opened + 1,
                id->n_opened * sizeof id->opened[0]);
    }
    id->starts = (store_start_count(id->starts) + 1) << STORE_START_BITS | mark;
    id->opened[id->n_opened++] = id->starts;
}

bool starts_are_older(uint64_t starts, uint64_t known)
{
    uint64_t count = store_start_count(starts);

    return count < store_start_count(known) ||
           (count == store_start_count(known) && starts != known);
}

uint64_t starts_remembered(const struct uuid *store, uint64_t starts)
{
    return hello_remembers(store, store_start_count(starts), starts);
}

bool starts_were_others(const struct store_identity *id, uint64_t features)
{
    for (unsigned i = 0; i < id->n_opened; i++) {
        if (hello_contradicts(starts_remembered(&id->store, id->opened[i]),
                              features)) {
            return true;
        }
    }
    return false;
}
