/* What the checker remembers by a number. */
#ifndef TESTS_CLUSTER_KEY_MAP_H
#define TESTS_CLUSTER_KEY_MAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* From 64-bit keys to 64-bit values; a value of 0 is none. */
struct map {
    struct {
        uint64_t key, value;
    } * slots;
    size_t n, cap; /* a power of two */
};

uint64_t *map_at(struct map *m, uint64_t key, bool *is_new);
uint64_t map_get(const struct map *m, uint64_t key);

#endif
