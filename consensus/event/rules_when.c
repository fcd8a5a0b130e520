/* The rules (rules.c) that only make a leader wait. */
#include "consensus/event/server.h"

/* R10, replication.c:485: TimeoutNow is sent when the heir has what one answer
 * was about; it ignores it when it lacks more. */
bool rules_may_hand_over(const struct core *c, raft_id id)
{
    raft_index match;

    return raft_match_index(&c->raft, id, &match) == 0 && match == core_last(c);
}

/* R11, raft.c:611: with a spare that was something else before the next timeout
 * is always in the past, and at each one who has not answered since the last is
 * taken for lost. */
bool rules_may_time_out(const struct core *c, raft_time now)
{
    return !core_leads(c) ||
           now - c->timed_out >= c->host->options.heartbeat_ms;
}

/* R13, timeout.c:52: a voter that an entry demotes or removes never stands
 * again, though the entry may be gone with its leader. */
bool rules_may_leave(const struct core *c, raft_index index,
                     const struct raft_entry *e)
{
    return e->type != RAFT_CHANGE || index <= c->stored;
}
