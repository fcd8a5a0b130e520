/* A voter's lease request is the second vote in the proof of leadership.
 *
 * Three voters and a replica. Time passes in ticks, on clocks that agree: the
 * code adds a margin for their rates. A request may arrive at any later time, at
 * any node that believes that it leads. Leases of one term exclude each other
 * through the leader's table, so only leases of different terms are compared.
 *
 * | here  | in the code                                  |
 * |-------|----------------------------------------------|
 * | ask   | replication/lease/lease.c ask                |
 * | grant | node/cluster/leases.c proves_leadership      |
 * | wait  | node/cluster/leases.c leases_leader_changed  |
 *
 * Checked:
 *   P1 no lease is valid once the leader of a later term may grant one
 *
 * Each NO_ takes one rule away:
 *   NO_ASK_TERM   the request may be from another term
 *   NO_OTHER      the leader's own request counts
 *   NO_VOTER      a replica's request counts
 *   NO_ASK_CLOCK  the lease runs from the grant instead of the request
 */
#define VOTERS 3
#define N 4
#define TERMS 3
#define LEASE 2

byte term[N];
bool leads[N];
byte wait[N];             /* A new leader grants nothing for so many ticks. */
byte asked_term[N], left[N];    /* These describe the node's last request. */
byte lease_term[N];       /* It was granted in this term, or 0. */
byte open_term;           /* The highest term whose leader may grant. */
hidden byte k;

#define A (_pid / N)
#define B (_pid % N)

#ifdef NO_ASK_TERM
#define SAME_TERM true
#else
#define SAME_TERM (asked_term[B] == term[A])
#endif
#ifdef NO_OTHER
#define OTHER true
#else
#define OTHER (A != B)
#endif
#ifdef NO_VOTER
#define VOTER true
#else
#define VOTER (B < VOTERS)
#endif

inline tick()
{
    for (k : 0 .. N - 1) {
        wait[k] = (wait[k] > 0 -> wait[k] - 1 : 0);
        left[k] = (left[k] > 0 -> left[k] - 1 : 0);
        lease_term[k] = (left[k] > 0 -> lease_term[k] : 0);
        open_term = (leads[k] && wait[k] == 0 && term[k] > open_term
                     -> term[k] : open_term)
    }
}

inline check()
{
    for (k : 0 .. N - 1) {
        assert(lease_term[k] == 0 || lease_term[k] >= open_term)    /* P1 */
    }
    skip
}

active [N * N] proctype pair()
{
end:
    do
    :: d_step { _pid == 0 -> tick(); check() }
    :: d_step { A != B && A < VOTERS && B < VOTERS && term[A] < TERMS &&
        term[B] <= term[A] ->
        term[A]++; term[B] = term[A]; leads[A] = true; leads[B] = false;
        wait[A] = LEASE; wait[B] = 0 }
    :: d_step { leads[A] && term[B] < term[A] ->
        term[B] = term[A]; leads[B] = false; wait[B] = 0 }
    :: d_step { A == B ->
        asked_term[A] = term[A]; left[A] = LEASE; lease_term[A] = 0 }
    :: d_step { leads[A] && wait[A] == 0 && SAME_TERM && OTHER && VOTER ->
#ifdef NO_ASK_CLOCK
        left[B] = LEASE;
#endif
        lease_term[B] = (left[B] > 0 -> term[A] : 0);
        check() }
    od
}
