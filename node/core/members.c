#include "node/core/members.h"

struct groups_member *member_find(const struct node *n, uint64_t id)
{
    for (unsigned i = 0; i < n->n_members; i++) {
        if (n->members[i].id == id) {
            return (struct groups_member *)&n->members[i];
        }
    }
    return NULL;
}

bool member_reached(const struct node *n, uint64_t id)
{
    return id == n->env.node_id ||
           (n->groups != NULL && groups_is_connected(n->groups, id));
}

bool member_is_read_only(const struct node *n, uint64_t id)
{
    const struct groups_member *m = member_find(n, id);

    return m != NULL && m->replica && n->groups != NULL &&
           !groups_writes_through(n->groups, id);
}

bool member_is_due(const struct node *n, uint64_t id, unsigned round,
                   uint64_t period_us)
{
    return n->groups == NULL || groups_is_due(n->groups, id, round, period_us);
}

const char *member_label(const struct node *n, uint64_t id,
                         char out[NODE_LABEL_BYTES])
{
    const struct groups_member *m = member_find(n, id);

    return address_label(id, m != NULL ? m->address : NULL, out);
}
