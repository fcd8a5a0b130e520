/* The rules for a server whose log was found to be corrupt.
 *
 * Such a server has forgotten an unknown number of entries that it acknowledged
 * and of votes that it cast. The store still knows a term above all the terms
 * that the server ever stored: the repair term.
 *
 * 1. The server starts in the repair term. It therefore cannot vote twice in a
 *    term or help a deposed leader to commit. Its answers also end the term of
 *    a leader that still counts on the lost entries.
 * 2. The server neither votes nor stands for election, because its log cannot
 *    prove which candidates have all committed entries.
 * 3. The server follows a leader as usual. Its acknowledgements count toward a
 *    majority: they describe what is on its disk now, in a term that it knows.
 * 4. The log is repaired once it durably has an entry of the repair term or a
 *    later one. The leader that created this entry was elected by a majority of
 *    intact logs, so it had every entry that was committed with the lost
 *    acknowledgements. By log matching (Raft paper, section 5.3), this server
 *    has them too. */
#include "consensus/event/server.h"

raft_term repair_begin(struct core *c)
{
    c->needs_repair = c->options.repair_term != 0;
    repair_check(c);
    return c->term < c->options.repair_term ? c->options.repair_term : c->term;
}

void repair_check(struct core *c)
{
    if (c->needs_repair && !c->installing &&
        core_term_of(c, c->stored) >= c->options.repair_term) {
        c->needs_repair = false;
    }
}

bool repair_drops(const struct core *c, const struct raft_message *m)
{
    return c->needs_repair &&
           (m->type == RAFT_REQUEST_VOTE || m->type == RAFT_TIMEOUT_NOW);
}

bool repair_may_stand(const struct core *c)
{
    return !c->needs_repair;
}

bool core_needs_repair(const struct core *c)
{
    return c->needs_repair;
}
