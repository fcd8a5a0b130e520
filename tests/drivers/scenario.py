"""What each driver has to do, on three hosts and on one plain file.

A program in programs/ opens a database, and reads one command per line. It
answers each with `ok VALUE` or `error ARGUMENT: MESSAGE`.

    exec SQL   Runs a statement.
    add TAG    In one transaction, counts the rows of t and inserts (TAG, count).
               The value is TAG. A program with a pool runs these concurrently.
    open SQL   Fetches the first row of a query, and keeps the cursor open.
    drain      Fetches the other rows. The value is the number of all rows.

faults.py uses two more commands. Their value is FILE, and the id of the first row
if the program knows it.

    order FILE      In one transaction, inserts a row with the tag FILE, reads that
                    file, and inserts a second row. If the file is not empty, the
                    program rolls back instead. A pool runs these concurrently.
    returning FILE  Inserts one such row with RETURNING, outside a transaction. The
                    program fetches only that row, or all rows if $FETCH is `all`.

If $EXTENSION is set, the program loads that library and uses vfs=marmot.
"""

import itertools
import select
import sqlite3
import subprocess

import marmot

ANSWER_SECONDS = 90
ROUNDS = 25
OVERLAPPING = 4
CREATE = "CREATE TABLE t(id INTEGER PRIMARY KEY, tag TEXT, seen INTEGER)"
MIGRATIONS = (
    "ALTER TABLE t ADD COLUMN note TEXT",
    "UPDATE t SET note = hex(randomblob(3000))",
    "CREATE UNIQUE INDEX tags ON t(tag)",
)


def tags_in(path):
    try:
        return {tag for (tag,) in marmot.read_plain(path, "SELECT tag FROM t")}
    except sqlite3.OperationalError:
        return set()


class Program:
    def __init__(self, command, env):
        self.process = marmot.spawn(
            command, env=env, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )

    def send(self, verb, argument=""):
        self.process.stdin.write(f"{verb} {argument}\n".encode())

    def receive(self):
        output = self.process.stdout
        assert select.select([output], [], [], ANSWER_SECONDS)[0], "no answer"
        status, _, value = output.readline().decode().strip().partition(" ")
        assert status in ("ok", "error"), f"the program failed: {status} {value}"
        return status == "ok", value

    def call(self, verb, argument=""):
        self.send(verb, argument)
        ok, value = self.receive()
        assert ok, f"{verb} {argument}: {value}"
        return value

    def close(self):
        try:
            self.process.communicate(timeout=marmot.DEADLINE)
        finally:
            self.process.kill()


class Deployment:
    """One program for each of `paths`, which are the copies of one database."""

    def __init__(self, driver, paths, replicated):
        supervised = replicated and driver.method == "run"
        self.command = [marmot.MARMOT, "run", "--"] * supervised + driver.command
        self.env = marmot.environment(replicated and not supervised)
        self.paths = paths
        self.programs, self.unanswered = [], []
        self.acknowledged, self.errors = set(), []
        self.tags = (f"row{n}" for n in itertools.count())

    def start(self, path, **variables):
        self.programs.append(Program([*self.command, path], self.env | variables))
        return self.programs[-1]

    def add(self, program):
        self.acknowledged.add(program.call("add", next(self.tags)))

    def send_writes(self, count=1):
        for program in self.programs * count:
            program.send("add", next(self.tags))
            self.unanswered.append(program)

    def collect_writes(self):
        while self.unanswered:
            ok, value = self.unanswered.pop().receive()
            (self.acknowledged.add if ok else self.errors.append)(value)

    def verify(self, paths=None):
        for path in paths or self.paths:
            marmot.eventually(lambda path=path: self.acknowledged <= tags_in(path))
            missing = self.acknowledged - tags_in(path)
            assert not missing, f"{path} lacks {len(missing)} acknowledged rows"
            stale = marmot.read_plain(path, "SELECT tag FROM t WHERE seen != id - 1")
            assert not stale, f"these transactions read old data: {stale}"
            assert marmot.read_plain(path, "PRAGMA integrity_check") == [("ok",)], path

    def create(self):
        first = self.start(self.paths[0])
        first.call("exec", CREATE)
        first.call("exec", "PRAGMA journal_mode=WAL")
        self.add(first)
        self.verify()
        for path in self.paths[1:]:
            self.add(self.start(path))

    def migrate(self):
        for statement in MIGRATIONS:
            self.programs[1].call("exec", statement)
        self.write_everywhere()
        for program in self.programs:
            program.call("exec", "UPDATE t SET note = '' WHERE note IS NULL")

    def write_everywhere(self):
        for program in self.programs:
            self.add(program)
        self.verify()

    def write_concurrently(self):
        for _ in range(ROUNDS):
            self.send_writes(OVERLAPPING)
            self.collect_writes()
        self.verify()

    def read_while_others_write(self):
        reader, *writers = self.programs
        before = len(tags_in(self.paths[0]))
        reader.call("open", "SELECT id FROM t")
        for writer in writers * 3:
            self.add(writer)
        self.verify()
        assert int(reader.call("drain")) == before, "the cursor lost its snapshot"

    def read(self):
        for program in self.programs:
            program.call("open", "SELECT id FROM t")
            assert int(program.call("drain")) >= len(self.acknowledged)

    def back_up(self, target):
        """A backup beside the database is replicated too."""
        beside = [f"{path}.copy" for path in self.paths]
        self.programs[2].call("exec", "PRAGMA wal_checkpoint(TRUNCATE)")
        for path in target, beside[2]:
            self.programs[2].call("exec", f"VACUUM INTO '{path}'")
        self.verify([target, *beside])

    def close(self):
        while self.programs:
            self.programs.pop().close()
