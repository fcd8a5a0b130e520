/* The simulator's disk, network and file system call these for its checks and
 * faults, which know three databases only. No node joins or has -changes. */
#pragma GCC diagnostic ignored "-Wunused-parameter"
#include "node/changes/changes.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/sim.h"

/* NOLINTBEGIN(misc-unused-parameters) */
void check_change(struct sim_node *n, unsigned group, uint64_t index,
                  const struct raft_entry *e)
{
}

void check_written(struct sim_node *n, unsigned group, uint64_t index,
                   uint64_t before, const struct raft_entry *e)
{
}

void check_snapshot(struct sim_node *n, unsigned group,
                    const struct store_snapshot *s, bool received)
{
}

void check_voted(struct sim_node *n, unsigned group, uint64_t term,
                 uint64_t vote)
{
}

void check_listens(struct sim_node *n, const struct sim_node *peer)
{
}

void node_start_after(struct sim_node *n, uint64_t us)
{
}

void files_note_synced(struct sim_node *n)
{
}

void files_note_failed_sync(struct sim_node *n, const struct inode *i)
{
}

void files_note_unlink(struct sim_node *n, const char *name)
{
}

void files_note_rename(struct sim_node *n, struct inode *i, const char *to)
{
}

void changes_see(const struct database *db, struct pane_database *out)
{
}

bool files_are_intact(const struct sim *s)
{
    return true;
}

struct inode *file_inode(struct file *f, enum file_part part)
{
    return NULL;
}
/* NOLINTEND(misc-unused-parameters) */
