#include "node/core/catalog.h"

#include <string.h>

struct database *catalog_find(const struct node *n, const char *name)
{
    for_each_database (db, n) {
        if (strcmp(db->name, name) == 0) {
            return db;
        }
    }
    return NULL;
}

struct database *catalog_find_uuid(const struct node *n,
                                   const struct uuid *uuid)
{
    for_each_database (db, n) {
        if (db->m != NULL && uuid_equal(&db->m->uuid, uuid)) {
            return db;
        }
    }
    return NULL;
}

struct group_state *catalog_group(const struct node *n, const char *name)
{
    for (unsigned i = 0; i < n->options->shards; i++) {
        if (machine_find(&n->group[i].machine, name) != NULL) {
            return &n->group[i];
        }
    }
    return NULL;
}
