"""The only differences between a replicated database and a plain WAL file.

1. Late reads. A commit can reach the file of another node after COMMIT has returned.
2. Lock waits. Taking a free write lock can need the network, and so a busy timeout.
3. Checkpoints. Each node has its own WAL and also checkpoints it. The frame counts
   therefore differ, and so do the readers for which a checkpoint has to wait.
4. Modes. journal_mode is always WAL, and locking_mode is always NORMAL.

For 1, the test runs marmot_wait before it continues on another node. For 4, the
generator requests no other mode. The functions below implement 2 and 3.
"""

from calls import BUSY, OK, TXN_READ, TXN_WRITE

# The busy timeout of a call that has to wait for another connection in vain.
BLOCKED_MS = 2


def others(step, state):
    """Returns the other connections that have this state on a checkpoint's database."""
    schema = step.call.arguments[0]
    return [
        c for c, result in step.others.items() if result.transaction(schema) == state
    ]


def has_local_reader(step):
    return any(c.node == step.call.connection.node for c in others(step, TXN_READ))


def busy_timeout_ms(step, patience_ms):
    blocked = step.expected.code == BUSY
    if step.call.operation == "checkpoint":
        blocked = has_local_reader(step) or others(step, TXN_WRITE)
    return BLOCKED_MS if blocked else patience_ms


def same_checkpoint(step, actual):
    """Returns true if the rows of a checkpoint differ only as item 3 permits."""
    call, expected, _ = step
    if call.operation != "checkpoint" or not expected.code == actual.code == OK:
        return False
    mode = call.arguments[1]
    plain_busy, plain_frames, _ = map(int, expected.rows.rstrip(";").split("|"))
    busy, frames, copied = map(int, actual.rows.rstrip(";").split("|"))
    if plain_frames < 0 or not 0 <= copied <= frames:
        return False
    if mode == "PASSIVE" or others(step, TXN_WRITE):
        return busy == plain_busy
    if busy:
        return has_local_reader(step)
    return copied == frames and (mode != "TRUNCATE" or frames == 0)
