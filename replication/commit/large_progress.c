/* Describes a large commit for marmot status. */
#include <inttypes.h>
#include <stdio.h>

#include "replication/commit/proposals.h"

static void say(const char *what, uint64_t done, uint64_t total, char *out,
                size_t size)
{
    if (total == 0) {
        snprintf(out, size, "a large commit is being %s: %" PRIu64 " MB so far",
                 what, done / 1000000u);
    } else {
        snprintf(out, size, "a large commit is being %s: %u%% done", what,
                 (unsigned)(100 * done / total));
    }
}

void large_progress(const struct database *db, char *out, size_t size)
{
    const struct proposal *p = proposal_next(db, NULL);
    const struct pending *next = pending_first(db);

    out[0] = '\0';
    if (p != NULL && p->large != NULL && !p->accepted) {
        struct large_census c = p->large_env->count(p->large, db->group);

        say("stored on a majority", c.majority_bytes, p->complete ? c.bytes : 0,
            out, size);
    } else if (p != NULL && p->large != NULL && !p->chained) {
        snprintf(out, size, "a large commit is being written on other hosts");
    } else if (db->stats.large.is_applying) {
        say("written to the file", db->stats.large.done, db->stats.large.total,
            out, size);
    } else if (next != NULL && next->large.state == PENDING_LOADING) {
        snprintf(out, size, "a large commit is being verified");
    } else if (pending_awaits_parts(db)) {
        say("copied to this node", db->stats.large.done, db->stats.large.total,
            out, size);
    }
}
