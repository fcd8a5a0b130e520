#include "tests/sim/key_map.h"

#include <stdlib.h>

#include "base/out_of_memory.h"

static size_t slot_for(const struct map *m, uint64_t key)
{
    size_t i = (size_t)(key * 0x9e3779b97f4a7c15u) & (m->cap - 1);

    while (m->slots[i].key != 0 && m->slots[i].key != key) {
        i = (i + 1) & (m->cap - 1);
    }
    return i;
}

static void map_grow(struct map *m)
{
    struct map bigger = {.cap = m->cap == 0 ? 1024 : 2 * m->cap, .n = m->n};

    bigger.slots = must_alloc(bigger.cap * sizeof *bigger.slots);
    for (size_t i = 0; i < m->cap; i++) {
        if (m->slots[i].key != 0) {
            bigger.slots[slot_for(&bigger, m->slots[i].key)] = m->slots[i];
        }
    }
    free(m->slots);
    *m = bigger;
}

uint64_t *map_at(struct map *m, uint64_t key, bool *is_new)
{
    size_t i;

    key += key == 0;
    if (2 * (m->n + 1) > m->cap) {
        map_grow(m);
    }
    i = slot_for(m, key);
    *is_new = m->slots[i].key == 0;
    m->n += *is_new;
    m->slots[i].key = key;
    return &m->slots[i].value;
}

uint64_t map_get(const struct map *m, uint64_t key)
{
    size_t i;

    key += key == 0;
    if (m->cap == 0) {
        return 0;
    }
    i = slot_for(m, key);
    return m->slots[i].key == 0 ? 0 : m->slots[i].value;
}
