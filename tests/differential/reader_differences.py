"""The only differences between reading a copy and reading one plain file in WAL mode.

1. Late reads. A commit can reach the copy after COMMIT has returned.
2. The first copy. Until it is complete, a reader gets "database is locked", or "unable
   to open database file" if the file does not exist yet. If a program without Marmot
   may write the directory, it can create an empty database before the fetch begins, or
   after the node was killed during it.
3. Writes without Marmot. They fail with "database is locked" and not with "readonly" if
   the account may write the file. So does BEGIN IMMEDIATE. While the node is stopped,
   nothing prevents them.
4. Local commits. An account with only read permission can get SQLITE_READONLY_RECOVERY
   at the instant in which a program on the same host commits. That happens on one file
   too, but less often.

The read-only kinds of copy differ from each other in one way:

5. A write without Marmot after a kill. A replica saves the file before it repairs it. A
   follower has no log in which to locate its file, so it may undo the write in place.

Keep this list consistent with "Differences from one SQLite file" in COPIES.md.

For 1, readers.py waits until the reader has the last commit. The others follow.
"""

BUSY, CANTOPEN, READONLY_RECOVERY = 5, 14, 264


def permits_read_error(scenario, code, has_read):
    """`has_read` is true if an earlier query of this reader has returned rows."""
    if scenario.event == "first copy" and not has_read:
        return code in (BUSY, CANTOPEN)
    return (
        code == READONLY_RECOVERY
        and scenario.has_local_writer
        and scenario.access != "node's user"
    )


def permits_write_error(scenario, method, code):
    return code == BUSY and method == "plain" and scenario.may_write_file


def must_refuse_writes(scenario, method, node_is_running):
    if not scenario.may_write_file:
        return True
    return scenario.copy != "voter" and (method != "plain" or node_is_running)


def saves_write_after_kill(scenario):
    return not scenario.is_follower
