/* The tenures (wire/tenure.h) of a shard's names.
 *
 * 1. An enrollment or a rename begins a new tenure.
 * 2. A database that is renamed over another inherits that database's tenure.
 * 3. A drop that prepares an import *reserves* the tenure in its drop record.
 *    The next database of that name inherits it, if it is enrolled with
 *    content. An empty database is not the import, but a program's new file.
 * 4. A database keeps its tenure when it moves to another shard under its name.
 *
 * A reservation is used at most once. If it is lost, the tenure ends.
 *
 * Release 1.3.0 neither computes nor stores tenures, so the rules apply only
 * from the entry that enables FEATURE_TENURES in this shard's own log. Nodes
 * may differ in drop records from before that entry, but those reserve nothing,
 * and are always evicted first. */
#include <string.h>
#include <xxhash.h>

#include "base/bytes.h"
#include "replication/fsm/state_machine_internal.h"
#include "wire/features.h"

bool machine_has_tenures(const struct machine *m)
{
    return (m->features & FEATURE_TENURES) != 0;
}

uint64_t machine_new_tenure(const struct machine *m, const struct uuid *db,
                            uint32_t group, uint64_t move)
{
    uint8_t bytes[sizeof db->b + sizeof move + sizeof group];

    if (!machine_has_tenures(m)) {
        return TENURE_INITIAL;
    }
    memcpy(bytes, db->b, sizeof db->b);
    put_le64(bytes + sizeof db->b, move);
    put_le32(bytes + sizeof db->b + sizeof move, group);
    return XXH3_64bits(bytes, sizeof bytes) | TENURE_GENERATED;
}

static struct catalog_drop *find_reservation(struct machine *m,
                                             const char *name)
{
    for (unsigned i = 0; i < m->catalog.n_drops; i++) {
        struct catalog_drop *d = &m->catalog.drops[i];

        if (d->tenure != TENURE_NONE && strcmp(d->name, name) == 0) {
            return d;
        }
    }
    return NULL;
}

uint64_t machine_reserved_tenure(struct machine *m, const char *name)
{
    const struct catalog_drop *d = find_reservation(m, name);

    return d != NULL ? d->tenure : TENURE_NONE;
}

uint64_t machine_take_reserved_tenure(struct machine *m, const char *name)
{
    struct catalog_drop *d = find_reservation(m, name);
    uint64_t tenure = TENURE_NONE;

    if (d != NULL) {
        tenure = d->tenure;
        d->tenure = TENURE_NONE;
    }
    return tenure;
}

void machine_end_foreign_tenures(struct machine *m)
{
    for (unsigned i = 0; i < m->catalog.n_drops; i++) {
        if (!machine_is_home(m, m->catalog.drops[i].name)) {
            m->catalog.drops[i].tenure = TENURE_NONE;
        }
    }
}
