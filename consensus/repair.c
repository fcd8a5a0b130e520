/* Reports a corrupt log and records the end of its repair. Each shard repairs
 * its own log; consensus/event/repair.c has the rules. */
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/out_of_memory.h"
#include "consensus/groups_internal.h"

static bool all_repaired(const struct groups *g)
{
    for (unsigned i = 0; i < g->options.shards; i++) {
        if (core_needs_repair(g->groups[i]->core)) {
            return false;
        }
    }
    return true;
}

static const char *next_step(const struct groups *g)
{
    if (g->n_voters == 1 && g->voters[0] == g->options.node_id) {
        return "No other voter can repair it. To continue with what is left, "
               "stop this node and run marmot recover";
    }
    return "This node does not vote or lead until its peers have repaired the "
           "log. Start all other nodes. If too few of them are intact to form "
           "a majority, stop all nodes and run marmot recover on the one with "
           "the newest data";
}

bool groups_log_corrupt(const struct groups *g, char *why, size_t size)
{
    if (g->identity.repair_term == 0) {
        return false;
    }
    snprintf(why, size, "the Raft log in %s is corrupt: %s. %s",
             g->options.path, g->identity.corruption, next_step(g));
    return true;
}

void repair_report(const struct groups *g)
{
    char why[TEXT_MAX];

    if (groups_log_corrupt(g, why, sizeof why)) {
        log_error("log_corrupt", "why=\"%s\"", why);
    }
}

static void free_write(struct store_write *write)
{
    free(write);
}

void repair_record_end(struct groups *g)
{
    struct store_write *write = must_alloc(sizeof *write);

    write->kind = STORE_REPAIRED;
    write->done = free_write;
    store_push(g->store, write);
}

void repair_tick(struct groups *g)
{
    if (g->identity.repair_term == 0 || !all_repaired(g)) {
        return;
    }
    repair_record_end(g);
    g->identity.repair_term = 0;
    log_warn("log_repaired",
             "path=%s why=\"the peers have repaired the Raft log (%s). Check "
             "the disk, then delete the saved files\"",
             g->options.path, g->identity.corruption);
}
