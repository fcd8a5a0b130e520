#include "node/follow/tenure.h"

#include "node/catalog/db_group.h"
#include "node/core/catalog.h"
#include "node/sessions/read_index.h"
#include "wire/placement.h"

/* A database that moves can be missing from all of a node's shards for a
 * moment, which must not look like the end of its tenure. */
bool follower_tenures_confirm(struct node *n, uint64_t moment_us)
{
    bool is_confirmed = db_group_absence_is_certain(n);

    for (unsigned i = 0; i < n->options->shards; i++) {
        is_confirmed &= read_index_confirm(&n->group[i], moment_us, NULL);
    }
    return is_confirmed;
}

uint64_t follower_tenure_of(const struct node *n, const char *name)
{
    const struct machine_db *db = catalog_lookup(n, name);
    unsigned home = placement_group(name, n->options->shards);

    return db != NULL ? db->tenure
                      : machine_reserved_tenure(&n->group[home].machine, name);
}

bool follower_token_has_ended(const struct node *n,
                              const struct follower_token *token)
{
    struct follower_names names = follower_names_of(token->names);

    while (follower_names_next(&names)) {
        if (tenure_grants(token->tenures[names.index],
                          follower_tenure_of(n, names.text))) {
            return false;
        }
    }
    return true;
}
