#include "node/leftovers.h"

#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/process_facts.h"
#include "base/process_tree.h"
#include "vfs/file/lock_keeper.h"

/* The node can start its keeper at any time, and does not stay its parent. */
static bool is_keeper(pid_t pid)
{
    struct process_facts facts;

    return process_facts_get(pid, &facts) &&
           strcmp(facts.name, LOCK_KEEPER_NAME) == 0;
}

void leftovers_init(struct leftovers *l)
{
    l->n_spared = 0;
    for_each_descendant (p, getpid(), NULL) {
        if (is_keeper(p.pid)) {
            continue;
        }
        if (l->n_spared < LEFTOVERS_SPARED_MAX) {
            l->spared[l->n_spared] = p.pid;
        }
        l->n_spared++;
    }
}

unsigned leftovers_signal(const struct leftovers *l, int number)
{
    unsigned count = 0;

    if (l->n_spared > LEFTOVERS_SPARED_MAX) {
        return 0;
    }
    for_each_descendant (p, getpid(), NULL) {
        count += !process_is_within(p.pid, l->spared, l->n_spared) &&
                 !is_keeper(p.pid) && kill(p.pid, number) == 0;
    }
    return count;
}
