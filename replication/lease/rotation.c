#include "replication/lease/rotation.h"

#include "replication/fsm/state_machine.h"

/* Returns the node that wrote `age` transactions before the newest, or 0. */
static uint64_t writer_of(const struct machine_db *m, unsigned age)
{
    struct token token;
    uint64_t hash;

    return age < m->position.txid &&
                   machine_token(m, m->position.txid - age, &token, &hash)
               ? token.node
               : 0;
}

/* Two equal rounds occur too often by chance, so a third must have begun. */
static bool repeats_after(const struct machine_db *m, unsigned period)
{
    for (unsigned age = 0; age <= period; age++) {
        if (writer_of(m, age) != writer_of(m, age + period)) {
            return false;
        }
    }
    return true;
}

uint64_t rotation_next(const struct machine_db *m)
{
    for (unsigned period = ROTATION_PERIOD_MAX; period >= 2; period--) {
        if (repeats_after(m, period)) {
            uint64_t next = writer_of(m, period - 1);

            return next != writer_of(m, 0) ? next : 0;
        }
    }
    return 0;
}
