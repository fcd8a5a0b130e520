/* The rules (rules.c) that only make a leader wait. */
#include "consensus/event/server.h"

/* R10, replication.c:485: C-Raft sends TimeoutNow once the target has
 * acknowledged one message. The target ignores TimeoutNow if it lacks later
 * entries. */
bool rules_may_hand_over(const struct core *c, raft_id id)
{
    raft_index match;

    return raft_match_index(&c->raft, id, &match) == 0 && match == core_last(c);
}

/* R11, raft.c:611: after a server is demoted to a spare, the next timeout is
 * always in the past. Each timeout treats the servers that have not answered
 * since the previous one as unreachable. */
bool rules_may_time_out(const struct core *c, raft_time now)
{
    return !core_leads(c) ||
           now - c->timed_out >= c->host->options.heartbeat_ms;
}

/* R13, timeout.c:52: a voter that an entry demotes or removes never starts an
 * election again, although the entry may be lost with its leader. */
bool rules_may_leave(const struct core *c, raft_index index,
                     const struct raft_entry *e)
{
    return e->type != RAFT_CHANGE || index <= c->stored;
}
