/* Group commit: writers of one node build upon transactions that are on their
 * way (replication/commit/chain.h, vfs/chain/guest_chain.c).
 *
 * A session is offered a turn, reads the transactions that the file lacks from
 * the chain buffer, takes a snapshot of the file, and then takes its ticket from
 * the turn word (turns.pml has those steps). It proposes, or has only read.
 * The log accepts a proposal when its base is the last that it accepted, at any
 * later time; it may judge one in vain before its base is there. Other nodes
 * commit in between. The file gets what the node has read of the log and
 * nothing else. The node dies at any step and forgets what it had not sent: who
 * waits is told by the next one, which fences (replication/commit/resume.c).
 * commit.pml and slot.pml look closer at a single transaction.
 *
 * Checked:
 *   H1 told "committed": it is in the log; told "failed": it never will be
 *   H2 a view shows one history
 *   H3 what is accepted was built on what was accepted before it
 *   H4 told "committed": the file has it
 *   H5 at rest everybody has an answer
 *
 * Each of these takes one rule away:
 *   NO_WITHDRAW  an offer stays when its chain is broken
 *   NO_TOKEN     a position does not say which transaction has led to it
 *   NO_FILE      the answer does not wait for the applier
 *   NO_OUTCOME   who has only read does not ask what became of that
 *   NO_FENCE     a new node lets the undecided be
 *   HASTY        judged in vain is taken for the end
 */
#ifndef DEATHS
#define DEATHS 1
#endif

#define S 3 /* sessions; each has one transaction, whose token is its number */
#define FOREIGN 9

byte pos, hist[9];                /* the log */
byte base[S + 1], at_base[S + 1]; /* the token there, and its position */
bool held[S + 1], sent[S + 1], in_vain[S + 1], refused[S + 1];
byte foreign = 1, deaths = DEATHS, done;

byte at, file;       /* what the node has read of the log; and appended */
byte tip, branch[9]; /* the history that the chain stands for */
byte writer, ticket;
bool chain;

#ifdef NO_TOKEN
#define FITS(t) true
#else
#define FITS(t) (hist[pos] == base[t])
#endif
#define ACCEPTABLE(t) (sent[t] && pos == at_base[t] && FITS(t))
#define BROKEN (chain && (at > tip || hist[at] != branch[at]))
/* By what the session knows of its own chain. */
#define ASTRAY (at >= sure && (at >= txid -> hist[txid] != about : \
                               hist[at] != mine[at]))

proctype proposal(byte t)
{
end:
    do
    :: d_step { held[t] -> held[t] = false; sent[t] = true }
    :: d_step { ACCEPTABLE(t) ->
        assert(!refused[t]);                                    /* H1 */
        assert(hist[pos] == base[t]);                           /* H3 */
        pos++;
        hist[pos] = t }
#ifdef HASTY
    :: d_step { sent[t] && pos < at_base[t] -> in_vain[t] = true }
#endif
    od
}

proctype node()
{
    byte t;
end:
    do
    :: d_step { foreign > 0 -> foreign--; pos++; hist[pos] = FOREIGN }
    :: d_step { at < pos ->
        at++;
#ifndef NO_WITHDRAW
        ticket = (BROKEN -> 0 : ticket)
#endif
        }
    :: d_step { file < at -> file = at }
    :: d_step { writer == 0 && chain && (BROKEN || file == tip) ->
        chain = false }
    :: d_step { deaths > 0 ->
        deaths--;
        for (t : 1 .. S) { held[t] = false };
        writer = 0;
        ticket = 0;
        chain = false }
    od
}

proctype session(byte s)
{
    byte i, mine[9], sure, txid, about, life;

again:
    atomic { writer == 0 && (chain -> !BROKEN : file == at) ->
        if
        :: !chain -> for (i : 0 .. at) { branch[i] = hist[i] }; tip = at
        :: else
        fi;
        for (i : 0 .. tip) { mine[i] = branch[i] };
        chain = true;
        sure = file;
        txid = tip;
        life = deaths;
        writer = s;
        ticket = s };
    i = file;
    if
    :: d_step { ticket == s ->
        ticket = 0;
        assert(i <= txid && hist[i] == mine[i]);                /* H2 */
        i = 0 }
    :: atomic { ticket != s -> writer = (writer == s -> 0 : writer);
        goto again }
    fi;
    atomic {
        if
        :: life == deaths ->
            base[s] = mine[txid];
            at_base[s] = txid;
            held[s] = true;
            txid++;
            tip = txid;
            mine[txid] = s;
            branch[tip] = s
        :: true /* it has only read */
        fi;
        about = mine[txid];
        writer = (writer == s -> 0 : writer) };
    do
#ifdef NO_OUTCOME
    :: about != s -> assert(hist[txid] == about); break        /* H1 */
#endif
#ifdef NO_FILE
    :: atomic { at >= txid && hist[txid] == about ->
#else
    :: atomic { file >= txid && hist[txid] == about ->
#endif
        assert(file >= txid);                                   /* H4 */
        break }
    :: atomic { ASTRAY || in_vain[s] ->
        assert(hist[txid] != about);                            /* H1 */
        refused[s] = true;
        break }
#ifndef NO_FENCE
    :: d_step { life != deaths && at == pos && at < txid && !ASTRAY ->
        pos++;
        hist[pos] = FOREIGN }
#endif
    od;
    done++
}

init
{
    atomic {
        run node();
        run proposal(1); run proposal(2); run proposal(3);
        run session(1); run session(2); run session(3)
    }
    timeout;
    assert(done == S)                                           /* H5 */
}
