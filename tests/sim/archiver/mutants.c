/* Former faults of the archiver, which the runs must detect. */
#include "archive/timestamp.h"
#include "node/archive/state.h"
#include "node/core/group_state.h"
#include "tests/sim/archiver/run.h"
#include "tests/sim/wrap.h"

enum run_mutant run_mutant;

WRAP(struct tracked *, tracked_update,
     (struct archiver * a, const struct group_state *g,
      const struct machine_db *m, const struct machine_accept *accept));

/* This mutant ignores that a restarted node can read a database's old shard
 * after its new one. */
static void take_name(struct tracked *t, const struct group_state *g,
                      const struct machine_db *m)
{
    bool is_from_snapshot = m->position.txid > t->txid && m->restored;

    t->renamed_ms = timestamp_now();
    memmove(t->lost_names + 1, t->lost_names,
            sizeof t->lost_names - sizeof *t->lost_names);
    t->lost_names[0] = (struct lost_name){
        hash_text(t->name),
        g->caught_up && !is_from_snapshot ? t->renamed_ms : 0};
    memcpy(t->name, m->name, sizeof t->name);
}

struct tracked *sim_tracked_update(struct archiver *a,
                                   const struct group_state *g,
                                   const struct machine_db *m,
                                   const struct machine_accept *accept)
{
    struct tracked *t = tracked_find(a, &m->uuid);

    if (run_mutant == RUN_REPLAY_RENAMES && t != NULL && accept == NULL &&
        strcmp(t->name, m->name) != 0) {
        take_name(t, g, m);
    }
    return real_tracked_update(a, g, m, accept);
}

WRAP(void, past_names_add,
     (struct archiver * a, const struct tracked *t, int64_t ended_ms));

void sim_past_names_add(struct archiver *a, const struct tracked *t,
                        int64_t ended_ms)
{
    if (run_mutant != RUN_NO_PAST_NAMES) {
        real_past_names_add(a, t, ended_ms);
    }
}
