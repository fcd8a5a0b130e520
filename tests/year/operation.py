"""The record of one transaction, which a client writes and the oracles read."""

import dataclasses
import json

from schema import State

# The outcomes of an operation or a chore.
OK = "ok"
REFUSED = "refused"  # The request must never take effect.
UNKNOWN = "unknown"  # The request may or may not take effect.

MARMOT_IOERR_UNKNOWN = 51210


@dataclasses.dataclass
class Operation:
    """One transaction. Times are seconds since the epoch."""

    key: str  # It is unique in the run, and is the key of the ledger row.
    host: str
    kind: str  # This is a key of connections.KINDS.
    database: str
    action: str  # This is a transaction of client.py.
    began: float
    ended: float | None = None
    outcome: str = UNKNOWN
    stage: str = "open"  # The last stage reached: open, begin, inside or commit.
    connection: str | None = None  # The key of the connection's first operation.
    saw: State | None = None
    saw_again: State | None = None  # A long read repeats its query.
    quick_check: str | None = None
    wrote: tuple[str, int] | None = None  # The identity and the row's sequence.
    error: str | None = None
    code: int = 0  # SQLite's extended result code.

    def encode(self):
        return json.dumps(vars(self)).encode() + b"\n"

    @classmethod
    def decode(cls, line):
        fields = json.loads(line)
        for name in "saw", "saw_again":
            fields[name] = fields[name] and State(*fields[name])
        fields["wrote"] = fields["wrote"] and tuple(fields["wrote"])
        return cls(**fields)


def read_all(directory):
    """Returns the operations of all clients.

    A client records an operation before it begins and after it ends. If the client
    was killed in between, only the first record exists, with an unknown outcome."""
    operations = {}
    for path in directory.iterdir():
        for line in path.read_text().splitlines(keepends=True):
            if line.endswith("\n"):
                operation = Operation.decode(line)
                operations[operation.key] = operation
    return list(operations.values())
