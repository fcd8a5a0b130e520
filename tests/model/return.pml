/* A node returns the lease together with its last proposal.
 *
 * Any number of nodes and one database. The log is a position that a transaction
 * advances if it was built on that position. Proposals and fences arrive at any
 * time; one that is lost is proposed again as long as its node lives. The
 * holder reads the log at its own pace, from where it ended at the grant.
 * The lease goes round, and a node that dies loses it, in doubt.
 *
 * | here          | in the code                                   |
 * |---------------|-----------------------------------------------|
 * | give back     | replication/lease/lease.c return_with_commit  |
 * | doubt, fence  | replication/lease/handover.c                  |
 * | acknowledge   | replication/lease/lease.c lease_answer_wait   |
 *
 * Checked:
 *   R1 a lock shows every transaction that was acknowledged before
 *   R2 a transaction that a later lock did not show never commits
 *   R3 a transaction fails only if some node has died
 *
 * Each NO_ takes one rule away:
 *   NO_BOUND     the release says that nothing is outstanding
 *   NO_LAST      the release names the first transaction of a chain
 *   NO_PATIENCE  the next holder fences without waiting for that transaction
 *   NO_RESOLVED  a holder that is still in doubt releases as if it were not
 */
#ifndef TXNS
#define TXNS 4
#endif
#define UNKNOWN 99        /* A doubt that only a fence can end. */

byte pos, acked;
bool held;
byte doubt;               /* 0, UNKNOWN, or the position that ends it */
byte at;                  /* The holder has read the log so far. */
byte fence, old_fence;    /* These are bases plus one, or 0 without a fence. */
bool fencing;             /* The holder has sent a fence. */
byte deaths = 1, fences = 2;

/* Transactions 0 to made - 1. One in a chain follows only its predecessor. */
byte made, base[TXNS];
bool open[TXNS], chained[TXNS], accepted[TXNS], absent[TXNS];
byte first, last;         /* The positions that the holder's chain leads to. */
hidden byte k;

#define RESOLVED (doubt == 0 || (!fencing && at >= doubt))
#if defined(NO_BOUND)
#define BOUND 0
#elif defined(NO_LAST)
#define BOUND first
#else
#define BOUND last
#endif
#ifdef NO_PATIENCE
#define IMPATIENT true
#else
#define IMPATIENT (deaths == 0)
#endif

inline give_back(d)
{
    doubt = d; held = false; fencing = false; first = 0; last = 0; at = 0;
    old_fence = (fence != 0 -> fence : old_fence);
    fence = 0
}

inline write()
{
    chained[made] = last > at;
    base[made] = (chained[made] -> last : at);
    assert(base[made] >= acked);        /* R1 */
    for (k : 0 .. TXNS - 1) {
        absent[k] = absent[k] || (open[k] && base[k] >= base[made])
    }
    first = (chained[made] -> first : base[made] + 1);
    last = base[made] + 1;
    open[made] = true;
    made++
}

active proctype nodes()
{
end:
    do
    :: d_step { !held -> held = true; at = pos }
    :: d_step { held && at < pos -> at++ }
    :: d_step { held && RESOLVED && made < TXNS -> write() }
    :: d_step { held && last > at -> give_back(BOUND) }
    :: d_step { held && last <= at && RESOLVED -> give_back(0) }
#ifdef NO_RESOLVED
    :: d_step { held && !RESOLVED -> give_back(0) }
#else
    :: d_step { held && !RESOLVED && IMPATIENT -> give_back(UNKNOWN) }
    :: d_step { held && !RESOLVED && !fencing -> give_back(doubt) }
#endif
    :: d_step { held && !RESOLVED && IMPATIENT && fence == 0 && fences > 0 ->
        fences--; fence = at + 1; fencing = true }
    :: d_step { fence == pos + 1 -> pos++; at = pos; doubt = 0; fence = 0 }
    :: d_step { fence != 0 && fence <= pos -> fence = 0 }
    :: d_step { old_fence == pos + 1 -> pos++; old_fence = 0 }
    :: d_step { deaths > 0 && held -> deaths--; give_back(UNKNOWN) }
    :: d_step { deaths > 0 -> deaths-- }
    od
}

#define T (_pid - 1)

/* Its node acknowledges a transaction as soon as it is accepted. */
active [TXNS] proctype transaction()
{
end:
    do
    :: d_step { open[T] && base[T] == pos && (!chained[T] || accepted[T - 1]) ->
        assert(!absent[T]);             /* R2 */
        pos++; acked = pos; open[T] = false; accepted[T] = true }
    :: d_step { open[T] && base[T] < pos ->
        assert(deaths == 0);            /* R3 */
        open[T] = false }
    od
}
