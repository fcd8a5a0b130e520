/* Turns that the writers of a chain pass to each other (vfs/shared/turn_word.h,
 * replication/commit/chain_direct.c). chain.pml covers the answers to sessions
 * and a crash of the node.
 *
 * A session reserves the turn by itself, reads the chain buffer and the file in
 * separate steps, takes the turn, and passes it with one more record. The node
 * receives records at any later time, and may refuse any of them. Another node
 * commits once. The model has one chain, and the file follows the log as soon
 * as the node has read it.
 *
 * Checked:
 *   T1 only one session has taken the turn
 *   T2 a session that takes the turn has a view of one history
 *   T3 an accepted transaction follows the transaction that it has read
 *   T4 after the node has stopped the turns, no turn or record is left unseen
 *
 * Each of these takes one rule away:
 *   NO_WITHDRAW  a reservation survives a commit of another node
 *   NO_SUCCESSOR the node proposes the records that follow a refused one
 *   NO_COUNT     the node stops without comparing the count of records
 */
#define S 3 /* Each session has one transaction, whose token is its number. */
#define FOREIGN 9
#define NOWHERE 255 /* No proposal leads to this position. */

mtype = { VACANT, RESERVED, TAKEN };
mtype turn = VACANT; /* These four are the turn word. */
bool open;
byte holder, records;

byte buffer[S + 1]; /* Record n, from 1, is the token of txid n. */
byte has_read[S + 1], writers;

byte pos, hist[S + 2]; /* These are the log. */
byte file;             /* The node has applied the log up to here. */
bool foreign = true;

byte received, tip; /* The node's chain ends with the token `tip`. */
byte base[S + 1];
bool sent[S + 1], running, broken;

#define RESERVED_BY(s) (turn == RESERVED && holder == s)
#define ACCEPTABLE(t) (sent[t] && hist[pos] == base[t])

inline withdraw()
{
    open = false;
    if
    :: turn == RESERVED -> turn = VACANT; holder = 0
    :: else
    fi
}

inline accept(t)
{
    assert(hist[pos] == has_read[t]);                           /* T3 */
    pos++;
    hist[pos] = t
}

active proctype raft_log()
{
end:
    do
    :: d_step { ACCEPTABLE(1) -> accept(1) }
    :: d_step { ACCEPTABLE(2) -> accept(2) }
    :: d_step { ACCEPTABLE(3) -> accept(3) }
    :: d_step { foreign -> foreign = false; pos++; hist[pos] = FOREIGN }
    od
}

active proctype node()
{
end:
    do
    :: d_step { !open && !broken && tip != NOWHERE ->
        running = true;
        open = true }
    :: open -> open = false /* A session waits in the node's queue. */
    :: d_step { turn == RESERVED -> withdraw() }
    :: d_step { running && received < records && tip != NOWHERE ->
        received++;
        base[buffer[received]] = tip;
        tip = buffer[received];
        sent[tip] = true }
    :: d_step { running && received < records -> /* The node refuses it. */
        received++;
#ifndef NO_SUCCESSOR
        tip = NOWHERE
#endif
        }
    :: d_step { file < pos ->
        if
        :: hist[file + 1] == FOREIGN ->
            broken = true;
#ifndef NO_WITHDRAW
            withdraw()
#endif
        :: else
        fi;
        file++ }
#ifdef NO_COUNT
    :: d_step { running && !open && turn == VACANT ->
#else
    :: d_step { running && !open && turn == VACANT && received == records ->
#endif
        running = false }
    od
}

proctype session(byte s)
{
    byte txid, about, snapshot;

end:
    atomic { turn == VACANT && open ->
        turn = RESERVED;
        holder = s;
        txid = records };
    about = buffer[txid];
    snapshot = file;
    if
    :: d_step { RESERVED_BY(s) ->
        turn = TAKEN;
        writers++;
        assert(writers == 1);                                   /* T1 */
        assert(snapshot <= txid && hist[snapshot] == buffer[snapshot]); /* T2 */
        snapshot = 0 }
    :: atomic { !RESERVED_BY(s) -> txid = 0; about = 0; snapshot = 0; goto end }
    fi;
    d_step { buffer[txid + 1] = s; has_read[s] = about };
    d_step { writers--; records = txid + 1; turn = VACANT; holder = 0 }
}

init
{
    atomic { run session(1); run session(2); run session(3) };
end:
    atomic { !running && (turn != VACANT || received < records) ->
        assert(false) }                                         /* T4 */
}
