"""The calls and results that the parts of the differential test exchange."""

from typing import NamedTuple

OK, BUSY, ROW, DONE, BUSY_SNAPSHOT = 0, 5, 100, 101, 517
TXN_READ, TXN_WRITE = 1, 2

# The replicated files, by schema name. Each run replaces "$" with its own prefix.
FILES = {"main": "$main.db", "aux": "$aux.db"}
# This directory is not replicated, and the programs of all nodes share it.
LOCAL = "../../local"


class Connection(NamedTuple):
    node: int
    process: int
    number: int

    def __str__(self):
        return f"node{self.node}/p{self.process}/c{self.number}"


class Call(NamedTuple):
    """An operation of executor.c, or "idle", which lets the nodes' timers expire."""

    connection: Connection
    operation: str
    arguments: tuple = ()

    def __str__(self):
        return " ".join(map(str, (self.connection, self.operation, *self.arguments)))


class Script(NamedTuple):
    """`setup` creates the files of `schemas`, and is never minimized."""

    schemas: list
    setup: list
    body: list

    def calls(self):
        # If a read-only connection closes last, the next one recovers the WAL. SQLite
        # 3.40 can then lose commits that followed a ROLLBACK TO.
        modes = {
            c.connection: c.arguments[1] for c in self.body if c.operation == "open"
        }
        connections = sorted(
            {call.connection for call in self.body},
            key=lambda c: (modes.get(c) != "ro", c),
        )
        return self.setup + self.body + [Call(c, "close") for c in connections]


class Result(NamedTuple):
    rows: str = ""
    code: int = OK
    message: str = ""
    state: str = ""
    log: tuple = ()

    def transaction(self, schema):
        """Returns sqlite3_txn_state() after the call, or -1 without that schema."""
        return int(dict(pair.split("=") for pair in self.state.split()).get(schema, -1))


class Step(NamedTuple):
    """A call, its result on the plain side, and the other connections' last results."""

    call: Call
    expected: Result
    others: dict


class Difference(NamedTuple):
    """Differences of the same `kind` probably have the same cause."""

    kind: str
    detail: str
