#include "node/cluster/grant_index.h"

#include "node/core/group_state.h"
#include "wire/entry.h"

#define SKIPPED_MAX 32u

/* The state machine accepts no entry that would lower a generation. */
static bool keeps_generation(struct machine *m, const struct entry_singleton *e)
{
    const struct machine_db *db = machine_find_uuid(m, &e->db);

    return db != NULL && db->singleton.generation == e->role.generation;
}

/* A part has no effect until its transaction follows. Any other entry that the
 * leader has `applied` is about to reach the holder anyway. */
static bool may_skip(struct group_state *g, const struct uuid *db,
                     struct piece entry, bool applied)
{
    unsigned kind = entry.len == 0 ? 0 : entry_kind_of(entry.bytes, entry.len);
    struct entry e;

    if (kind == ENTRY_PART) {
        return true;
    }
    if (applied || (kind != ENTRY_TXN && kind != ENTRY_SINGLETON) ||
        entry_decode(entry.bytes, entry.len, &e) != 0) {
        return false;
    }
    return kind == ENTRY_TXN ? !uuid_equal(&e.txn.db, db)
                             : keeps_generation(&g->machine, &e.singleton);
}

uint64_t grant_index(struct group_state *g, const struct uuid *db)
{
    const struct groups *groups = g->node->groups;
    uint64_t index = groups_last_index(groups, g->group);
    uint64_t applied = groups_applied(groups, g->group);

    for (unsigned i = 0; i < SKIPPED_MAX; i++, index--) {
        if (!may_skip(g, db, groups_command(groups, g->group, index),
                      index <= applied)) {
            break;
        }
    }
    return index;
}
