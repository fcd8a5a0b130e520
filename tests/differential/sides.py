"""The two sides that execute a script: plain files, and a cluster of three nodes."""

import itertools
import os
import re
import shutil
import sqlite3
import time

import marmot
import tenants
from calls import FILES, LOCAL, Call, Connection, Result
from executors import METHODS, RETURNING_FIRST, ExecutionError, Executor
from permitted import BLOCKED_MS, REFUSAL_SECONDS

import pane

DEADLINE_MS = marmot.DEADLINE * 1000
# A node checkpoints after 0.7 s without a commit.
IDLE_SECONDS = 1
# A cluster keeps the databases of all its runs, so this bounds its memory.
RUNS_MAX = 100
# Each commit increments this field of the -shm file.
CHANGE_COUNTER = slice(8, 12)
NODE_ERROR = re.compile(r"^\S+ E |assertion_failed|apply_failed")


def own_calls(*calls):
    """Returns timed calls on a connection that belongs to the test itself."""
    connection = Connection(0, 0, 0)
    return [(Call(connection, call[0], call[1:]), DEADLINE_MS) for call in calls]


class Testbed:
    """A cluster and programs that run one script after another, on new databases."""

    def __init__(self, programs, flags=()):
        self.programs, self.executors, self.runs = programs, {}, 0
        self.has_reported_errors = False
        self.cluster = tenants.cluster(3, ["-shards", 2, "-idle-seconds", 0, *flags])
        self.plain = self.cluster.folder / "plain" / "host" / "databases"
        self.scratch = [self.plain, self.plain / LOCAL, self.directory(1) / LOCAL]
        for directory in self.scratch:
            directory.mkdir(parents=True)
        self.cluster.start()
        pane.placed_leaders(self.cluster[1])

    def directory(self, node):
        return tenants.folder(self.cluster[node])

    def begin_run(self, seed):
        """Deletes the unreplicated files, and returns a new prefix for file names."""
        for directory in self.scratch:
            for path in directory.iterdir():
                (shutil.rmtree if path.is_dir() else os.unlink)(path)
        self.runs += 1
        return f"seed{seed}-{self.runs}-"

    def executor(self, program, directory, method=None, process=0):
        key = program, directory, method, process
        if key not in self.executors:
            self.executors[key] = Executor(self.programs / program, directory, method)
        return self.executors[key]

    def close_executors(self):
        while self.executors:
            self.executors.popitem()[1].close()

    def close(self):
        self.close_executors()
        try:
            self.cluster.close()
        except AssertionError:
            if not self.has_reported_errors:
                raise

    def node_errors(self):
        """Returns the errors that the nodes have logged since the last call."""
        errors = []
        for node in self.cluster.nodes:
            text = node.log().rpartition("\n")[0]
            node.mark += len(text.encode())
            errors += [
                f"{line.partition(' ')[2]} (node {node.id})"
                for line in text.splitlines()
                if NODE_ERROR.search(line)
            ]
            if status := node.process.poll():
                errors.append(f"node {node.id} exited with {status}")
        self.has_reported_errors |= bool(errors)
        return errors

    def is_usable(self):
        return self.runs < RUNS_MAX and all(
            node.running() for node in self.cluster.nodes
        )


class Plain:
    """Runs all connections in one process that does not have Marmot's library."""

    def __init__(self, testbed, method, prefix):
        variant = RETURNING_FIRST if method == "preload" else None
        self.executor = testbed.executor(METHODS[method], testbed.plain, variant)
        self.directory, self.prefix = testbed.plain, prefix

    def execute(self, calls):
        timed = [(call, 0) for call in calls if call.operation != "idle"]
        results = self.executor.execute(self.prefix, timed)
        return [
            Result() if call.operation == "idle" else next(results) for call in calls
        ]

    def find_commits(self, calls, schema):
        """Executes the calls, and returns for each whether it committed to the schema."""
        index = self.directory / f"{FILES[schema]}-shm".replace("$", self.prefix)
        counters = [None]
        for call in calls:
            self.execute([call])
            counters.append(
                index.read_bytes()[CHANGE_COUNTER] if index.exists() else None
            )
        return [before != after for before, after in itertools.pairwise(counters)]

    def dump(self, path):
        """Returns the result of integrity_check, then the header, schema and rows."""
        calls = own_calls(("open", path, "ro"), ("dump",), ("close",))
        return list(self.executor.execute(self.prefix, calls))[1]


class Replicated:
    """Runs each connection in its process on its node."""

    def __init__(self, testbed, method, prefix, schemas):
        self.testbed, self.method = testbed, method
        self.prefix, self.schemas = prefix, schemas

    def path(self, node, schema):
        return self.testbed.directory(node) / FILES[schema].replace("$", self.prefix)

    def catch_up(self, node):
        """Waits until the node's files have every commit (permitted.py, item 1).

        The wait has its own process, so that it leaves the script's connections alone.
        """
        waiter = self.testbed.executor("shared", self.testbed.plain, "preload")
        wait = "sql", f"PRAGMA marmot_wait = 'now,{DEADLINE_MS}'"
        for schema in self.schemas:
            calls = own_calls(("open", self.path(node, schema), "rw"), wait, ("close",))
            results = list(waiter.execute(self.prefix, calls))
            if results[1].rows != "ok;":
                raise ExecutionError(f"node {node} does not catch up: {results}")

    def execute(self, timed_calls):
        """Yields the result of each (call, busy timeout in ms) pair."""

        def batch_of(pair):
            call, timeout_ms = pair
            return call.connection, call.operation == "idle", timeout_ms == BLOCKED_MS

        last_node, resume_at = None, {}
        for batch, group in itertools.groupby(timed_calls, batch_of):
            (node, process, _), idle, blocked = batch
            if idle:
                time.sleep(IDLE_SECONDS)
                yield from (Result() for _ in group)
                continue
            if last_node not in (None, node):
                self.catch_up(node)
            last_node = node
            program, directory = METHODS[self.method], self.testbed.directory(node)
            executor = self.testbed.executor(program, directory, self.method, process)
            if not blocked and executor in resume_at:
                time.sleep(max(0, resume_at.pop(executor) - time.monotonic()))
            yield from executor.execute(self.prefix, group)
            if blocked and self.method in REFUSAL_SECONDS:
                resume_at[executor] = time.monotonic() + REFUSAL_SECONDS[self.method]

    def pages(self, node, schema):
        try:
            return marmot.pages(self.path(node, schema))
        except sqlite3.Error as error:
            raise ExecutionError(
                f"cannot read the file of node {node}: {error}"
            ) from error
