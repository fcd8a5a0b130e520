"""The only differences between a replicated database and a plain WAL file.

1. Late reads. A commit can reach the file of another node after COMMIT has returned.
2. The write lock. Taking it can need a busy timeout even if it is free. While another
   node has it, a stale snapshot can give SQLITE_BUSY_SNAPSHOT instead of SQLITE_BUSY.
   An SQLite without the VFS can get SQLITE_BUSY for 0.2 s after a refusal.
3. Checkpoints. Each node has its own WAL, and also checkpoints it. That changes the
   frame counts, the readers that block a checkpoint, the snapshots that a program's
   reset of the WAL invalidates, and whether mmap_size can change during a read.
   File sizes, and the settings that control them, also differ.
4. Modes. journal_mode is always WAL, and locking_mode is always NORMAL.
5. RETURNING. With LD_PRELOAD and a shared SQLite, such a statement outside a
   transaction runs to its end in its first step.
6. Files. The node undoes a deletion that the extension cannot see, and the VFS has
   another name.

Keep this list consistent with "Differences from one SQLite file" in TRANSACTIONS.md.

For 1, the test runs marmot_wait before it continues on another node. For 4, the
generator requests no other mode. For 5, executor.c does the same on the plain side.
For 6, files.py omits the extension.
The code below implements 2 and 3. A `trace` is the list of steps up to the one that
differs. commits(schema) returns, for each step, whether it committed to that schema
on the plain side.
"""

import re

from calls import BUSY, BUSY_SNAPSHOT, DONE, FILES, OK, ROW, TXN_READ, TXN_WRITE

# The busy timeout of a call that has to wait for another connection in vain.
BLOCKED_MS = 2
# A program pauses this long between such a call and one that must not be blocked.
REFUSAL_SECONDS = {"system-calls": 0.2, "run": 0.2}


def nodes_with(step, schema, state):
    """Returns the nodes on which another connection has this transaction state."""
    return {
        c.node
        for c, result in step.others.items()
        if result.transaction(schema) == state
    }


def checkpoint_obstacles(step):
    """Returns whether any node has a writer, and whether this node has a reader."""
    node, schema = step.call.connection.node, step.call.arguments[0]
    writers = nodes_with(step, schema, TXN_WRITE)
    return bool(writers), node in nodes_with(step, schema, TXN_READ)


def busy_timeout_ms(step, patience_ms):
    blocked = step.expected.code == BUSY
    if step.call.operation == "checkpoint":
        blocked = any(checkpoint_obstacles(step))
    return BLOCKED_MS if blocked else patience_ms


def is_valid_checkpoint(step, actual):
    mode, (writer, reader) = step.call.arguments[1], checkpoint_obstacles(step)
    plain_busy, plain_frames, _ = map(int, step.expected.rows.rstrip(";").split("|"))
    busy, frames, copied = map(int, actual.rows.rstrip(";").split("|"))
    if plain_frames < 0 or not 0 <= copied <= frames:
        return False
    if mode == "PASSIVE" or writer:
        return busy == plain_busy
    if busy:
        return reader
    return copied == frames and (mode != "TRUNCATE" or frames == 0)


def other_rows(step, actual):
    """Returns true if the cluster may return these rows."""
    if not step.expected.code == actual.code == OK:
        return False
    if step.call.operation == "checkpoint":
        return is_valid_checkpoint(step, actual)
    # SQLite keeps the old size while it uses a mapped page, and never maps the WAL.
    pragma = re.search(r"PRAGMA (\w+)\.mmap_size", str(step.call))
    return bool(pragma) and actual.transaction(pragma[1]) >= TXN_READ


def during_snapshot(trace, schema):
    """Returns the indexes of others' steps during the caller's read transaction."""
    indexes, since_own_step = [], []
    for index in reversed(range(len(trace) - 1)):
        call, result, _ = trace[index]
        if call.operation == "idle":
            continue
        if call.connection != trace[-1].call.connection:
            since_own_step.append(index)
        elif result.transaction(schema) == TXN_READ:
            indexes, since_own_step = indexes + since_own_step, []
        else:
            break
    return indexes


def other_busy_code(trace, actual, commits):
    """Returns true if the cluster reports a snapshot that is indeed stale."""
    step = trace[-1]
    return (step.expected.code, actual.code) == (BUSY, BUSY_SNAPSHOT) and any(
        nodes_with(step, schema, TXN_WRITE) - {step.call.connection.node}
        and any(commits(schema)[i] for i in during_snapshot(trace, schema))
        for schema in FILES
    )


def can_reset_wal(step, schema):
    """A writer resets the WAL at its first spill, even if it then rolls back."""
    call, result, _ = step
    if call.operation == "checkpoint":
        return call.arguments[:2] == (schema, "TRUNCATE")
    return (
        call.operation == "backup_into"
        or result.transaction(schema) == TXN_WRITE
        or result.code not in (OK, ROW, DONE, BUSY, BUSY_SNAPSHOT)
    )


def reset_on_one_side(trace, actual, commits):
    """Returns true if a reset of the WAL, and no commit, made one snapshot stale."""
    call, expected, _ = trace[-1]
    if (expected.code == BUSY_SNAPSHOT) == (actual.code == BUSY_SNAPSHOT):
        return False
    for schema in FILES:
        indexes = during_snapshot(trace, schema)
        nodes = {
            trace[i].call.connection.node
            for i in indexes
            if can_reset_wal(trace[i], schema)
        }
        if actual.code == BUSY_SNAPSHOT:
            nodes &= {call.connection.node}
        if nodes and not any(commits(schema)[i] for i in indexes):
            return True
    return False
