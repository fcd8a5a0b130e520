/* Early commit: a follower counts an entry as committed without being told.
 *
 * Raft with three voters. A log is in memory first and on the disk later, and a
 * crash loses the difference. An election is one step of a majority. The leader
 * announces how far its log is stored, and the follower may act on that at any
 * later time. Changes of membership are left to the simulation.
 *
 * With NOTICE, the leader instead commits with a majority, and names its commit
 * index to a follower that may not have the entry yet. The follower remembers
 * the highest such index of any leader.
 *
 * | here     | in the code                                     |
 * |----------|-------------------------------------------------|
 * | announce | consensus/early_commit.c early_commit_announce  |
 * | notice   | consensus/group.c may_tell                      |
 * | commit   | consensus/event/core.c core_commit_early        |
 *
 * Checked:
 *   E1 two nodes never commit different entries at one index
 *   E2 a node is never asked to truncate what it has committed
 *
 * Each NO_ takes one rule away:
 *   NO_LEADER_SYNC   the leader announces entries that it has not stored
 *   NO_FOLLOWER_SYNC the follower counts entries that it has not stored
 *   NO_ENTRY_TERM    the entry may be of an earlier term (Raft, figure 8)
 *   NO_OWN_TERM      the follower may have moved on to a later term
 *   NO_MAJORITY      there are five voters
 *   NO_NOTICE_TERM   a notice also commits entries of earlier terms
 */
#ifdef NO_NOTICE_TERM
#define NOTICE
#endif
#ifdef NO_MAJORITY
#define N 5
#else
#define N 3
#endif
#ifndef TERMS
#define TERMS 4
#endif
#ifndef ENTRIES
#define ENTRIES 2
#endif

byte term[N], length[N], stored[N], committed[N];
bool leads[N];
byte log[N * ENTRIES];    /* An entry is its term. */
byte chosen[ENTRIES];
byte told_term[N], told_index[N];
byte crashes = 1;
hidden byte k, sure;

#define AT(n, i) log[(n) * ENTRIES + (i) - 1]
#define LAST(n) (length[n] == 0 -> 0 : AT(n, length[n]))
#define VOTES(v, c) (term[v] < TERMS && (LAST(c) > LAST(v) || \
    (LAST(c) == LAST(v) && length[c] >= length[v])))
#define MAX(a, b) ((a) > (b) -> (a) : (b))
#define MIN(a, b) ((a) < (b) -> (a) : (b))
#ifdef NO_LEADER_SYNC
#define ANNOUNCED(n) length[n]
#else
#define ANNOUNCED(n) stored[n]
#endif
#ifdef NO_FOLLOWER_SYNC
#define BOTH(n) MIN(told_index[n], length[n])
#else
#define BOTH(n) MIN(told_index[n], stored[n])
#endif
#if defined(NO_NOTICE_TERM)
#define MATCHES(n) true
#elif defined(NOTICE)
#define MATCHES(n) (AT(n, BOTH(n)) == term[n])
#elif defined(NO_ENTRY_TERM) /* The follower still has the leader's own entry. */
byte told_entry[N];
#define MATCHES(n) (BOTH(n) == told_index[n] && AT(n, BOTH(n)) == told_entry[n])
#else
#define MATCHES(n) (AT(n, BOTH(n)) == told_term[n])
#endif
#if defined(NO_OWN_TERM) || defined(NOTICE)
#define IN_TERM(n) true
#else
#define IN_TERM(n) (term[n] == told_term[n])
#endif

inline cut(n, keep)
{
    do
    :: length[n] > keep -> AT(n, length[n]) = 0; length[n]--
    :: else -> break
    od;
    stored[n] = MIN(stored[n], keep)
}

/* The follower gets the next entry that it lacks. */
inline replicate(from, to)
{
    term[to] = term[from];
    leads[to] = false;
    k = 1;
    do
    :: k <= length[from] && k <= length[to] && AT(to, k) == AT(from, k) -> k++
    :: else -> break
    od;
    if
    :: k <= length[from] ->
        assert(k > committed[to]);      /* E2 */
        cut(to, k - 1);
        length[to] = k;
        AT(to, k) = AT(from, k)
    :: else
    fi
}

inline commit(n)
{
    do
    :: committed[n] < sure ->
        k = committed[n];
        assert(chosen[k] == 0 || chosen[k] == AT(n, k + 1));    /* E1 */
        chosen[k] = AT(n, k + 1);
        committed[n]++
    :: else -> break
    od;
    skip
}

/* Each process is what one node does by itself or with one peer. */
#define A (_pid / (N - 1))
#define B ((A + 1 + _pid % (N - 1)) % N)
#define C ((B + 1) % N)
#define SHARED MIN(stored[A], stored[B])
#define ALONE (_pid % (N - 1) == 0)
#ifdef NO_MAJORITY /* Two candidates are enough. */
#define THIRD_VOTE ((A == 0 || A == 2) && B == A + 1 && VOTES(C, A))
#else
#define THIRD_VOTE true
#endif

active [N * (N - 1)] proctype pair()
{
end:
    do
    :: d_step { term[A] < TERMS && VOTES(B, A) && THIRD_VOTE ->
#ifdef NO_MAJORITY
        term[A] = MAX(term[A], term[C]);
        term[C] = MAX(term[A], term[B]) + 1; leads[C] = false;
#endif
        term[A] = MAX(term[A], term[B]) + 1; term[B] = term[A];
        leads[A] = true; leads[B] = false }
    :: d_step { leads[A] && term[B] <= term[A] -> replicate(A, B) }
#ifdef NOTICE
    :: d_step { leads[A] && term[B] == term[A] && SHARED > committed[A] &&
        AT(A, SHARED) == term[A] && AT(B, SHARED) == term[A] ->
        sure = SHARED; commit(A) }
    :: d_step { leads[A] && term[B] <= term[A] &&
        committed[A] > told_index[B] ->
        term[B] = term[A]; leads[B] = false; told_index[B] = committed[A] }
#else
    :: d_step { leads[A] && ANNOUNCED(A) > 0 ->
        told_term[B] = term[A]; told_index[B] = ANNOUNCED(A)
#ifdef NO_ENTRY_TERM
        ; told_entry[B] = AT(A, ANNOUNCED(A))
#endif
        }
#endif
    :: d_step { ALONE && leads[A] && length[A] < ENTRIES ->
        length[A]++; AT(A, length[A]) = term[A] }
    :: d_step { ALONE && stored[A] < length[A] -> stored[A]++ }
    :: d_step { ALONE && BOTH(A) > committed[A] && IN_TERM(A) && MATCHES(A) ->
        sure = BOTH(A); commit(A) }
    :: d_step { ALONE && crashes > 0 && stored[A] < length[A] ->
        crashes--; cut(A, stored[A]); leads[A] = false; committed[A] = 0 }
    od
}
