"""Reads copies of databases, and keeps the longest ledger of each identity.

The copies are live files, saved copies, backups and restores from the archive. The
oracle here is that every copy is intact, and that its ledger is a prefix of the one
true ledger of its identity.
"""

import contextlib
import pathlib
import re
import shutil
import sqlite3
import tempfile
import threading
from typing import NamedTuple

import schema
from diary import Finding

SAVED_COPY = re.compile(r".*\.db\.(before-marmot|dropped)-.*\d")


class Copy(NamedTuple):
    """The content of one database file."""

    identity: str | None = None  # It is None if the file is missing or has no tables.
    keys: tuple[str, ...] = ()
    corruption: str | None = None


@contextlib.contextmanager
def _snapshot(path):
    """Yields a read transaction, or None if the file is missing or has no tables."""
    if not path.exists():
        yield None
        return
    uri = f"file:{path}?mode=ro"
    db = sqlite3.connect(uri, uri=True, timeout=3, isolation_level=None)
    with contextlib.closing(db):
        db.execute("BEGIN")
        yield db if db.execute("SELECT 1 FROM sqlite_master").fetchall() else None


def read_identity(path):
    """Returns a file's identity, None if it has none, or the text of an error."""
    try:
        with _snapshot(path) as db:
            return db and db.execute("SELECT max(identity) FROM head").fetchone()[0]
    except sqlite3.Error as error:
        return f"error: {error}"


def read_copy(path):
    """Reads and checks a whole file."""
    try:
        with _snapshot(path) as db:
            return _read_tables(db) if db else Copy()
    except sqlite3.Error as error:
        return Copy(corruption=str(error))


def _read_tables(db):
    integrity = db.execute("PRAGMA integrity_check").fetchall()
    if integrity != [("ok",)]:
        return Copy(corruption=f"integrity_check reports {integrity[:3]}")
    state = schema.State(*db.execute(schema.READ_STATE).fetchone())
    rows = db.execute("SELECT * FROM ledger ORDER BY sequence").fetchall()
    if [row[0] for row in rows] != list(range(1, state.sequence + 1)):
        return Copy(corruption=f"the ledger is not numbered 1 to {state.sequence}")
    expected = [schema.OPENING_BALANCE] * schema.ACCOUNTS
    for _, _, payer, payee, amount in rows:
        expected[payer] -= amount
        expected[payee] += amount
    balances = db.execute("SELECT balance FROM bank ORDER BY account").fetchall()
    if [balance for (balance,) in balances] != expected:
        return Copy(corruption="the balances do not follow from the ledger")
    return Copy(state.identity, tuple(row[1] for row in rows))


class Ledgers:
    """Collects copies. Any thread may call learn()."""

    def __init__(self, diary, scratch):
        self.keys = {}  # An identity maps to the keys of its longest ledger.
        self._diary, self._scratch = diary, scratch
        self._seen = set()
        self._lock = threading.Lock()

    def learn(self, path, source, may_be_corrupt=False):
        """Checks the file at `path`, and returns its Copy. `source` describes it."""
        copy = read_copy(path)
        if copy.corruption and may_be_corrupt:
            self._diary.note("a saved copy is corrupt", f"{source}: {copy.corruption}")
        elif copy.corruption:
            self._diary.fault("a copy is corrupt", f"{source}: {copy.corruption}")
        elif copy.identity:
            with self._lock:
                self._diary.report(self._merge(copy, source))
        return copy

    def _merge(self, copy, source):
        known = self.keys.get(copy.identity, ())
        for sequence, (old, new) in enumerate(zip(known, copy.keys), 1):
            if old != new:
                detail = (
                    f"{source}: row {sequence} of {copy.identity} is {new}, not {old}"
                )
                return [Finding("a ledger has forked", detail)]
        self.keys[copy.identity] = max(known, copy.keys, key=len)
        return []

    def learn_saved_copies(self, host):
        """Learns the saved copies of a host that are new or have changed.

        They hold the last commits of deleted and replaced databases. A file that
        was saved after a power cut or on a full disk need not be intact."""
        for path in sorted(host.databases.iterdir()):
            if not SAVED_COPY.fullmatch(path.name):
                continue
            files = [f for f in (path, pathlib.Path(f"{path}-wal")) if f.exists()]
            version = tuple((file, file.stat().st_mtime_ns) for file in files)
            if version not in self._seen:
                self._seen.add(version)
                self._learn_duplicate(files, f"{path.name} on {host.name}")

    def _learn_duplicate(self, files, source):
        """Reads a duplicate, because SQLite would create files beside the original."""
        with tempfile.TemporaryDirectory(dir=self._scratch) as directory:
            duplicates = [shutil.copy(file, directory) for file in files]
            copy = self.learn(pathlib.Path(duplicates[0]), source, may_be_corrupt=True)
        self._diary.write(
            f"saved copy {source}: {copy.identity}, {len(copy.keys)} rows"
        )
