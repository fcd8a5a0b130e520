/* Earlier faults of a file's life cycle, put back at the link. */
#include <string.h>

#include "node/catalog/detach.h"
#include "node/copy/member_file.h"
#include "node/copy/save_dropped.h"
#include "replication/fsm/state_machine_internal.h"

#include "tests/sim/sim.h"
#include "tests/sim/wrap.h"
#include "vfs/file/base_files.h"
#include "vfs/file/stamp.h"

WRAP(bool, save_dropped_needs_copy, (const struct database *db));
WRAP(void, save_dropped,
     (const struct node *, const struct database *, bool, char[PATH_MAX]));
WRAP(void, detach_begin, (struct database *, enum removal, const char *));
WRAP(int, apply_sync_all, (struct apply * a));
WRAP(enum foreign_write, stamp_compare, (const struct apply *a));
WRAP(int, base_files_open, (const char *path, struct base_files *f));
WRAP(void, machine_gone, (struct machine * m, struct machine_db *db));

static bool is(enum sim_mutant mutant)
{
    return sim_now->plan.mutant == mutant;
}

bool sim_save_dropped_needs_copy(const struct database *db)
{
    return !is(MUTANT_DROPPED_IN_TWO) && real_save_dropped_needs_copy(db);
}

/* The node could die between the two steps, and enroll the file again. */
void sim_save_dropped(const struct node *n, const struct database *db,
                      bool stays, char aside[PATH_MAX])
{
    if (is(MUTANT_FORGET_FIRST)) {
        member_file_forget(n->options, db->name);
        faults_rare_moment(sim_node_of(db->env->data));
    }
    real_save_dropped(n, db, stays, aside);
}

void sim_detach_begin(struct database *db, enum removal removal,
                      const char *successor)
{
    if (is(MUTANT_FETCHED_STAYS) && removal == REMOVAL_DROP &&
        !db->copy.record.member && db->copy.state != DB_READY) {
        removal = REMOVAL_DROP_FOREIGN;
    }
    real_detach_begin(db, removal, successor);
}

int sim_apply_sync_all(struct apply *a)
{
    return is(MUTANT_ENROLL_UNSYNCED) ? 0 : real_apply_sync_all(a);
}

enum foreign_write sim_stamp_compare(const struct apply *a)
{
    enum foreign_write found = real_stamp_compare(a);

    return is(MUTANT_HIDDEN_OVERWRITE) && found != FOREIGN_NONE
               ? FOREIGN_TOUCHED
               : found;
}

int sim_base_files_open(const char *path, struct base_files *f)
{
    int rv = real_base_files_open(path, f);

    if (is(MUTANT_IDENTITY_BY_PATH)) {
        memset(f->before, 0, sizeof f->before);
    }
    return rv;
}

void sim_machine_gone(struct machine *m, struct machine_db *db)
{
    if (is(MUTANT_ABSENT_IS_DROPPED)) {
        machine_drop_db(m, db);
    } else {
        real_machine_gone(m, db);
    }
}
