/* Large transactions: their pages are in parts files, outside the Raft log.
 *
 * There are three voters, and with WITNESS the last one has no database file.
 * Nodes 0 and 1 each propose a transaction upon the same base, and a small
 * transaction may win that base too. Transaction t is the one of node t. The
 * nodes copy its parts file from each other, sync it and report it.
 *
 * Rule 1. The proposer sends the log entry only when a majority has reported a
 * complete, synced file. It may abort only if it has never sent the entry.
 *
 * Rule 2. A node deletes a complete file only
 *   (a) after the proposer's abort,
 *   (b) when its state machine shows that another transaction has won, or
 *   (c) when the transaction is accepted, and enough database files have synced
 *       it, including the node's own.
 *
 * A message is a flag that stays set once it has been sent. Its receiver may
 * act on it at any later time, and repeatedly. Until then the message is late
 * or lost, and it still arrives after its sender has lost its disk. Any node
 * may lack disk space, so a proposer may abort whenever rule 1 allows it. An
 * incomplete file may be deleted at any time, and counts as no file.
 *
 * A crash is a power loss: unsynced files vanish, the state machine replays the
 * log, and the node's proposal is forgotten. A node that loses its disk returns
 * with an empty one.
 *
 * Checked:
 *   F1 an accepted transaction is in a synced file on a surviving disk
 *   F2 a transaction that has failed with an abort is never accepted
 *   F3 at rest, no parts file remains once the position has moved
 *   F4 at rest, every database file has the accepted transaction
 *
 * Each NO_ takes one rule away:
 *   NO_MAJORITY  the entry is sent after one report
 *   NO_SYNC      a parts file is reported before it is synced
 *   NO_KEEP      a complete file is deleted after a timeout
 *   NO_ENOUGH    a node deletes its file once its own database file is synced,
 *                and a witness at once. Without a witness the model holds,
 *                because each node exchanges one synced copy for another.
 *   NO_HOSTS     a witness counts as a synced database file
 *   NO_UNSENT    the proposer may abort after it has sent the entry
 *   NO_LOSER     the files of a transaction that has lost are kept
 */
#ifndef PROPOSERS
#define PROPOSERS 2
#endif
#ifndef CRASHES
#define CRASHES 1
#endif
#define N 3
#define MAJORITY 2
#define SMALL 2   /* the winner is a transaction without a parts file */
#define NOBODY 3  /* the position has not moved */

#ifdef WITNESS
#define HOSTS(n) (n != 2)
#else
#define HOSTS(n) true
#endif

#define ABSENT 0
#define WRITTEN 1
#define SYNCED 2

typedef transaction {
    byte file[N];       /* the parts file of each node */
    bool reported[N];   /* message: this node's file is complete and synced */
    bool sent;          /* message: the log entry */
    bool aborted;       /* message: the abort; the program has an error */
    bool waiting        /* the proposer still has the proposal */
};
transaction txn[2];
byte winner = NOBODY;
bool applied[N];        /* this node's state machine shows the winner */
byte database[N];       /* the winner's pages in each database file */
bool durable[N];        /* message: this database file has synced them */
byte crashes = CRASHES, disk_losses = 1;

#define REPORTS(t) (txn[t].reported[0] + txn[t].reported[1] + txn[t].reported[2])
#define ANY_FILE(t, state) (txn[t].file[0] >= state || \
                            txn[t].file[1] >= state || txn[t].file[2] >= state)
#define ANY_DATABASE(state) (database[0] >= state || database[1] >= state || \
                             database[2] >= state)
#define DONE(n) (!HOSTS(n) || database[n] == SYNCED)
#define SEES_WON(n, t) (applied[n] && winner == t)
#define SEES_LOST(n, t) (applied[n] && winner != t)

#ifdef NO_MAJORITY
#define MAY_SEND(t) (REPORTS(t) >= 1)
#else
#define MAY_SEND(t) (REPORTS(t) >= MAJORITY)
#endif

#ifdef NO_UNSENT
#define MAY_ABORT(t) true
#else
#define MAY_ABORT(t) (!txn[t].sent)
#endif

/* With a witness, the two hosts are both a majority and all hosts. */
#ifdef NO_ENOUGH
#define ENOUGH true
#elif defined(NO_HOSTS)
#define ENOUGH (durable[0] + durable[1] + 1 >= MAJORITY)
#else
#define ENOUGH (durable[0] + durable[1] + durable[2] >= MAJORITY)
#endif

#define OBSOLETE(n, t) (SEES_WON(n, t) && ENOUGH && DONE(n))
#ifdef NO_KEEP
#define MAY_DELETE(n, t) (!applied[n] || SEES_LOST(n, t) || OBSOLETE(n, t))
#elif defined(NO_LOSER)
#define MAY_DELETE(n, t) (txn[t].aborted || OBSOLETE(n, t))
#else
#define MAY_DELETE(n, t) (txn[t].aborted || SEES_LOST(n, t) || OBSOLETE(n, t))
#endif

/* A late announcement starts a copy even after the abort. */
#define MAY_COPY(n, t) (txn[t].file[n] == ABSENT && ANY_FILE(t, WRITTEN) && \
                        !SEES_LOST(n, t) && !OBSOLETE(n, t))

inline check_copies()
{
    assert(winner >= SMALL ||
           ANY_FILE(winner, SYNCED) || ANY_DATABASE(SYNCED))    /* F1 */
}

/* Reports matter only while they can still cause the first send. Clearing them
 * afterwards keeps the search small. */
#define COUNTS_REPORTS(t) (txn[t].waiting && !txn[t].sent)

inline clear_reports(t)
{
    txn[t].reported[0] = false;
    txn[t].reported[1] = false;
    txn[t].reported[2] = false
}

inline end_proposal(t)
{
    txn[t].waiting = false;
    clear_reports(t)
}

/* Every later entry fails the compare-and-swap (commit.pml), so neither
 * proposal matters any more. */
inline decide(w)
{
    winner = w;
    txn[0].sent = false;
    txn[1].sent = false;
    end_proposal(0);
    end_proposal(1)
}

inline survive(state, kept)
{
    state = (state == SYNCED -> kept : ABSENT)
}

/* Synced files have the state `kept` afterwards. */
inline restart(n, kept)
{
    survive(txn[0].file[n], kept);
    survive(txn[1].file[n], kept);
    survive(database[n], kept);
    applied[n] = false;
    if
    :: n < PROPOSERS -> end_proposal(n)
    :: else
    fi;
    check_copies()
}

proctype proposer(byte t)
{
end:
    do
    :: d_step { COUNTS_REPORTS(t) && MAY_SEND(t) ->
        txn[t].sent = true; clear_reports(t) }
    :: d_step { txn[t].waiting && MAY_ABORT(t) ->
        txn[t].aborted = true; end_proposal(t) }
    /* The entry reaches the log. */
    :: d_step { txn[t].sent ->
        assert(!txn[t].aborted);                                /* F2 */
        decide(t); check_copies() }
    od
}

proctype parts_file(byte n; byte t)
{
end:
    do
    :: d_step { MAY_COPY(n, t) ->
        txn[t].file[n] = WRITTEN;
#ifdef NO_SYNC
        txn[t].reported[n] = COUNTS_REPORTS(t)
#endif
    }
    :: d_step { txn[t].file[n] == WRITTEN ->
        txn[t].file[n] = SYNCED; txn[t].reported[n] = COUNTS_REPORTS(t) }
    :: d_step { txn[t].file[n] != ABSENT && MAY_DELETE(n, t) ->
        txn[t].file[n] = ABSENT; check_copies() }
    od
}

proctype node(byte n)
{
end:
    do
    :: d_step { winner != NOBODY && !applied[n] -> applied[n] = true }
    /* The node applies its parts file, or fetches the pages. */
    :: d_step { HOSTS(n) && applied[n] && winner < SMALL &&
                database[n] == ABSENT &&
                (txn[winner].file[n] != ABSENT || ANY_DATABASE(WRITTEN)) ->
        database[n] = WRITTEN }
    :: d_step { database[n] == WRITTEN ->
        database[n] = SYNCED; durable[n] = true }
    od
}

/* The faults stop at any time, so that the nodes come to rest. */
proctype faults(byte n)
{
end:
    do
    :: d_step { crashes > 0 -> crashes--; restart(n, SYNCED) }
    :: d_step { disk_losses > 0 -> disk_losses--; restart(n, ABSENT) }
    :: d_step { crashes + disk_losses > 0 -> crashes = 0; disk_losses = 0 }
    od
}

proctype small_transaction()
{
end:
    do
    :: d_step { winner == NOBODY -> decide(SMALL) }
    od
}

/* Nothing else can move, so the position has moved. */
proctype rest()
{
    timeout;
    assert(!ANY_FILE(0, WRITTEN) && !ANY_FILE(1, WRITTEN));     /* F3 */
    assert(winner == SMALL || (DONE(0) && DONE(1) && DONE(2)))  /* F4 */
}

init
{
    byte n, t;

    atomic {
        for (t : 0 .. PROPOSERS - 1) {
            txn[t].waiting = true;
            txn[t].file[t] = WRITTEN;
            run proposer(t);
            for (n : 0 .. N - 1) {
                run parts_file(n, t)
            }
        }
        for (n : 0 .. N - 1) {
            run node(n);
            run faults(n)
        }
        run small_transaction();
        run rest()
    }
}
