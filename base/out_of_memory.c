#include "base/out_of_memory.h"

#include <stdlib.h>

#include "base/log.h"

#define LOG_WAIT_MS 1000u

void out_of_memory(size_t bytes)
{
    log_error(
        "out_of_memory",
        "bytes=%zu why=\"nothing is lost: start the node again, with more "
        "memory\"",
        bytes);
    log_finish(LOG_WAIT_MS);
    abort();
}

void *must_alloc(size_t size)
{
    void *p = calloc(1, size);

    if (p == NULL) {
        out_of_memory(size);
    }
    return p;
}

void *must_grow(void *old, size_t size)
{
    void *p = realloc(old, size);

    if (p == NULL) {
        out_of_memory(size);
    }
    return p;
}
