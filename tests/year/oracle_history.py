"""Judges what the clients and backups were told against the ledgers.

This module reads no files and no clock, so test_history.py can give it any history.
Each oracle takes a History and yields findings.
"""

import bisect
import collections
import dataclasses
import functools
from typing import NamedTuple

import schema
from connections import KINDS
from diary import Finding, clock
from operation import OK, REFUSED

COMMITS_MIN = 50
CORRUPTION_CODES = (11, 19, 26)  # SQLITE_CORRUPT, SQLITE_CONSTRAINT and SQLITE_NOTADB
READ_WITH_LOCK = ("immediate", "locked_read", "rollback")
WAIT_FOR_LOCK = ("immediate", "autocommit")
LAG_SECONDS_MAX = 5  # This is how old a read may be once the cluster has settled.


class Backup(NamedTuple):
    """A backup that succeeded without a warning."""

    source: str
    began: float
    expected: str  # The identity that the name had during the backup.
    identity: str | None
    rows: int


@dataclasses.dataclass
class History:
    """Everything that the oracles know about a run."""

    operations: list
    ledgers: dict  # An identity maps to the keys of its longest ledger.
    ended: dict  # An identity maps to a time at which it no longer had a name.
    backups: list
    kinds: list  # These kinds of client should have run.
    settled_at: (
        float | None
    )  # No event followed. It is None if the cluster is unhealthy.

    @functools.cached_property
    def commits(self):
        """The acknowledged commits, in the order of their acknowledgement."""
        commits = (op for op in self.operations if op.outcome == OK and op.wrote)
        return sorted(commits, key=lambda op: op.ended)

    @functools.cached_property
    def reads(self):
        """The operations that read a state, in the order in which they began."""
        return sorted((op for op in self.operations if op.saw), key=lambda op: op.began)

    @functools.cached_property
    def _acknowledgements(self):
        """For each identity, lists (time, highest sequence acknowledged by then)."""
        steps = collections.defaultdict(lambda: [(float("-inf"), 0)])
        for op in self.commits:
            identity, sequence = op.wrote
            steps[identity].append((op.ended, max(sequence, steps[identity][-1][1])))
        return steps

    def acknowledged_before(self, identity, time):
        """Returns the highest sequence that any client knew as committed at `time`."""
        steps = self._acknowledgements[identity]
        return steps[bisect.bisect_left(steps, (time,)) - 1][1]

    def has_row(self, identity, sequence, key):
        keys = self.ledgers.get(identity, ())
        return 0 < sequence <= len(keys) and keys[sequence - 1] == key


def _finding(what, op):
    fields = " ".join(
        f"{name}={clock(value) if name in ('began', 'ended') else value}"
        for name, value in vars(op).items()
        if value is not None
    )
    return Finding(what, fields)


def _final_reads(history):
    """Provisional results count only if their transaction has committed."""
    return [
        op for op in history.reads if op.outcome == OK or not KINDS[op.kind].provisional
    ]


def acknowledged_commits_survive(history):
    for op in history.commits:
        identity, sequence = op.wrote
        if history.has_row(identity, sequence, op.key):
            continue
        if identity in history.ended:
            yield _finding("an acknowledged commit is in no saved copy", op)
        else:
            yield _finding("an acknowledged commit is lost", op)


def removed_databases_take_no_commits(history):
    for op in history.commits:
        if op.began > history.ended.get(op.wrote[0], float("inf")):
            yield _finding("a commit went to a database that was gone", op)


def refused_commits_are_absent(history):
    present = {key for keys in history.ledgers.values() for key in keys}
    for op in history.operations:
        if op.outcome == REFUSED and op.key in present:
            yield _finding("a refused commit is present", op)


def programs_see_intact_databases(history):
    """A constraint can fail only if a transaction wrote on top of old data."""
    for op in history.operations:
        if op.code & 0xFF in CORRUPTION_CODES or op.quick_check not in (None, "ok"):
            yield _finding("a program saw corruption", op)
        if op.database == schema.MAIN and "no such" in (op.error or ""):
            yield _finding("a program saw an empty database", op)


def reads_see_one_state(history):
    for op in history.reads:
        if (
            op.saw.total != schema.TOTAL
            or op.saw.last_row != op.saw.sequence
            or op.saw_again not in (None, op.saw)
        ):
            yield _finding("a read mixed two states", op)


def reads_see_committed_states(history):
    for op in _final_reads(history):
        saw = op.saw
        if saw.sequence and not history.has_row(saw.identity, saw.sequence, saw.key):
            yield _finding("a read saw a commit that no copy has", op)


def connections_never_go_back(history):
    latest = {}
    for op in _final_reads(history):
        view = op.connection, op.saw.identity
        if op.saw.sequence < latest.get(view, 0):
            yield _finding("a connection went back in time", op)
        latest[view] = op.saw.sequence


def the_write_lock_sees_every_commit(history):
    for op in history.reads:
        required = history.acknowledged_before(op.saw.identity, op.began)
        if op.action in READ_WITH_LOCK and op.saw.sequence < required:
            yield _finding("the write lock showed old data", op)


def backups_are_current(history):
    for backup in history.backups:
        required = history.acknowledged_before(backup.identity, backup.began)
        if backup.identity != backup.expected:
            detail = f"{backup.source} is {backup.identity}, not {backup.expected}"
            yield Finding("a backup has another database", detail)
        elif backup.rows < required:
            detail = f"{backup.source} has {backup.rows} of {required} rows"
            yield Finding("a backup lacks commits", detail)


def connections_recover(history):
    """After the last event, no open connection may stay broken or old.

    Only plain reads and writes that wait for the lock count, because the other
    transactions can fail in a healthy cluster."""
    if history.settled_at is None:
        return
    required = history.acknowledged_before(
        schema.MAIN_IDENTITY, history.settled_at - LAG_SECONDS_MAX
    )
    attempts = collections.defaultdict(list)
    for op in history.operations:
        late = op.began > history.settled_at and op.database == schema.MAIN
        must_work = op.action in WAIT_FOR_LOCK or not KINDS[op.kind].writes
        if late and must_work and op.connection:
            attempts[op.connection].append(op)
    for ops in attempts.values():
        bad = [op for op in ops if op.error or (op.saw and op.saw.sequence < required)]
        if len(bad) == len(ops) > 1:
            yield _finding("a connection does not recover", bad[-1])


def every_client_worked(history):
    """The other oracles would accept a run in which nothing happened."""
    if len(history.commits) < COMMITS_MIN:
        yield Finding("too few commits succeeded", len(history.commits))
    for kind in history.kinds:
        evidence = history.commits if KINDS[kind].writes else history.reads
        if not any(op.kind == kind for op in evidence):
            yield Finding("a kind of client never succeeded", kind)


ORACLES = (
    acknowledged_commits_survive,
    removed_databases_take_no_commits,
    refused_commits_are_absent,
    programs_see_intact_databases,
    reads_see_one_state,
    reads_see_committed_states,
    connections_never_go_back,
    the_write_lock_sees_every_commit,
    backups_are_current,
    connections_recover,
    every_client_worked,
)


def check(history):
    """Returns the findings of all oracles."""
    return [finding for oracle in ORACLES for finding in oracle(history)]
