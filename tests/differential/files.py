"""Random file operations on random hosts, compared with one plain directory.

After each operation, the calling host must show the plain directory's databases at
once, and the other hosts after a short time (permitted.py, item 1). A write to a
new copy follows without that wait.
"""

import itertools
import random

import marmot
from calls import LOCAL, Call, Connection, Difference, Script, Step
from comparison import NODES, contrast, kind_of, mismatch, node_differences
from executors import EXTENSION_METHODS, METHODS, ExecutionError
from sides import DEADLINE_MS, Plain, own_calls

FLAGS = "-db-exclude", "*.tmp"
# The loadable extension does not see a program's rename or delete.
FILE_METHODS = [method for method in METHODS if method not in EXTENSION_METHODS]
OPERATIONS = 14
LOG_LINES = 20
NAMES = "$a.db", "$b.db", "$c d.db"
OUTSIDE = f"{LOCAL}/$x.db", f"{LOCAL}/$y.db"


class Generator:
    """Tracks which files exist, so that most operations succeed."""

    def __init__(self, seed):
        self.random, self.calls = random.Random(seed), []
        self.files, self.tenant, self.node = set(), "$t0", 1

    def emit(self, operation, *arguments):
        self.calls.append(Call(Connection(self.node, 0, 0), operation, arguments))

    def any_name(self):
        inside = [f"{self.tenant}/{name}" for name in ("a.db", "b.db")]
        return self.random.choice([*NAMES, *NAMES, *inside, *OUTSIDE])

    def source(self):
        if self.files and self.random.random() < 0.9:
            return self.random.choice(sorted(self.files))
        return self.any_name()

    def write(self, name=None):
        name = name or self.random.choice([self.source, self.any_name])()
        page_size = self.random.choice([1024, 4096, 4096])
        self.emit("write", name, page_size, self.random.choice([10, 3000, 40000]))
        self.files.add(name)

    def rename(self, source=None):
        source, target = source or self.source(), self.any_name()
        replaces = source.endswith(".tmp") or self.random.random() < 0.8
        self.emit("rename", source, target, "replace" if replaces else "keep")
        if source in self.files and (replaces or target not in self.files):
            self.files = self.files - {source} | {target}

    def build(self):
        name = self.random.choice(["$new.db", "$new.tmp"])
        self.write(name)
        self.rename(name)

    def copy(self):
        source, target = self.source(), self.any_name()
        if self.random.random() < 0.6:
            self.write(source)
        if source in self.files:
            self.emit("copy", source, target)
            self.files.add(target)
            if self.random.random() < 0.5:
                self.node = self.random.choice(NODES)
                self.write(target)

    def deliver(self):
        name = self.random.choice(NAMES)
        self.emit("deliver", name, self.random.choice(["-wal", "-journal"]))
        self.files.add(name)

    def delete(self):
        name = self.source()
        self.emit("remove", name)
        self.files.discard(name)

    def change_tenant(self):
        old, self.tenant = self.tenant, f"$t{len(self.calls)}"
        inside = sorted(name for name in self.files if name.startswith(old + "/"))
        self.files -= set(inside)
        if inside and self.random.random() < 0.6:
            self.emit("rename", old, self.tenant, "replace")
            self.files |= {name.replace(old, self.tenant) for name in inside}
        elif inside:
            for name in [*inside, old]:
                self.emit("remove", name)


def generate(seed):
    g = Generator(seed)
    actions = [g.write, g.rename, g.build, g.copy, g.delete, g.change_tenant, g.deliver]
    for action in g.random.choices(actions, [4, 4, 2, 2, 2, 2, 1], k=OPERATIONS):
        g.node = g.random.choice(NODES)
        action()
    return Script([], [], g.calls)


def delivery(name, suffix):
    """Copies a database and its log in mid-transaction, as rsync does."""
    source, temporary = f"{LOCAL}/$source", f"{LOCAL}/$part"
    return [
        ("open", source, "rw"),
        ("sql", "CREATE TABLE t(id INTEGER PRIMARY KEY, v)"),
        ("sql", f"PRAGMA journal_mode = {'WAL' if suffix == '-wal' else 'DELETE'}"),
        ("sql", "INSERT INTO t(v) VALUES(bytes(1, 200000))"),
        ("sql", "PRAGMA cache_size = 2"),
        ("sql", "BEGIN"),
        ("sql", "UPDATE t SET v = bytes(2, 200000)"),
        ("copy", source, temporary),
        ("rename", temporary, name, "replace"),
        ("copy", source + suffix, temporary),
        ("rename", temporary, name + suffix, "replace"),
        ("close",),
        ("remove", source),
        ("open", name, "rw"),
        ("dump",),
        ("close",),
    ]


def expand(call, method):
    """Returns the executor's calls for one operation."""
    name, *rest = call.arguments
    if call.operation == "deliver":
        return delivery(name, *rest)
    if call.operation == "write":
        return [
            ("open", name, "rw"),
            ("sql", f"PRAGMA page_size = {rest[0]}"),
            ("sql", "CREATE TABLE IF NOT EXISTS t(id INTEGER PRIMARY KEY, v)"),
            ("sql", f"INSERT INTO t(v) SELECT bytes(count(*), {rest[1]}) FROM t"),
            ("close",),
        ]
    if call.operation == "copy" and method == "run":  # See NODE-RULES.md.
        checkpoint = "checkpoint", "main", "FULL", "api"
        return [
            ("open", name, "rw"),
            ("dump",),
            checkpoint,
            ("close",),
            ("copy", name, *rest),
        ]
    return [(call.operation, name, *rest)]


def part_mismatch(part, expected, actual):
    """A checkpoint's frame counts may differ, but a copy needs it to complete."""
    if part.operation != "checkpoint":
        return mismatch(expected, actual)
    complete = actual.code == 0 and actual.rows.startswith("0|")
    return None if complete else "the checkpoint did not complete"


def writes_to_copy(call, following):
    return (
        following is not None
        and (call.operation, following.operation) == ("copy", "write")
        and call.arguments[1] == following.arguments[0]
    )


class Comparison:
    """One run of a script, with the attributes of comparison.Comparison."""

    def __init__(self, testbed, method, seed, script, patience_ms=DEADLINE_MS):
        self.differences, self.trace, self.diverged = [], [], False
        self.testbed, self.method, self.seconds = testbed, method, patience_ms / 1000
        self.prefix = testbed.begin_run(seed)
        self.plain = Plain(testbed, method, self.prefix)
        try:
            for call, following in itertools.pairwise([*script.body, None]):
                self.old_inodes = self.target_inodes(call)
                difference = self.execute(call)
                if not difference and not writes_to_copy(call, following):
                    difference = self.compare_hosts(call)
                if difference:
                    self.differences.append(difference)
                    break
        except ExecutionError as error:
            self.differences.append(Difference(kind_of(str(error)), f"{call}: {error}"))
            testbed.close_executors()
        self.differences += node_differences(testbed)

    def paths(self, directory, call):
        names = [name for name in map(str, call.arguments) if "$" in name]
        return [directory / name.replace("$", self.prefix) for name in names]

    def target_inodes(self, call):
        """Returns the inode of the file that the call may replace, on each side."""
        if call.operation not in ("rename", "deliver"):
            return {}
        directories = self.testbed.plain, *map(self.testbed.directory, NODES)
        targets = [self.paths(directory, call)[-1] for directory in directories]
        return {path: path.stat().st_ino for path in targets if path.is_file()}

    def execute(self, call):
        directory = self.testbed.directory(call.connection.node)
        # A directory without databases is not replicated.
        for path in self.paths(directory, call) + self.paths(self.testbed.plain, call):
            path.parent.mkdir(exist_ok=True)
        calls = own_calls(*expand(call, self.method))
        program = self.testbed.executor(METHODS[self.method], directory, self.method)
        expected = list(self.plain.executor.execute(self.prefix, calls))
        actual = list(program.execute(self.prefix, calls))
        self.trace.append(Step(call, expected[-1], {}))
        for (part, _), one, other in zip(calls, expected, actual, strict=True):
            if kind := part_mismatch(part, one, other):
                log = self.testbed.cluster[call.connection.node].log().splitlines()
                detail = "\n  ".join(
                    [f"{call}: {part}{contrast(one, other)}", *log[-LOG_LINES:]]
                )
                return Difference(f"{call.operation}: {kind}", detail)
        return None

    def listing(self, directory):
        paths = [
            *directory.glob(f"{self.prefix}*"),
            *directory.glob(f"{self.prefix}*/*"),
        ]
        names = (str(path.relative_to(directory)) for path in paths)
        return sorted(name for name in names if name.endswith(".db"))

    def view(self, directory, call):
        """Returns the names of all databases, and the state of those in the call."""
        touched = [
            inner
            for path in self.paths(directory, call)
            for inner in ([path] if path.suffix else sorted(path.glob("*.db")))
            if inner.suffix == ".db"
        ]
        # A replacement can have the same rows as the old file.
        replaced = [
            path.stat().st_ino != self.old_inodes[path]
            for path in touched
            if path in self.old_inodes
        ]
        rows = [path.exists() and self.plain.dump(path).rows for path in touched]
        return self.listing(directory), replaced, rows

    def compare_hosts(self, call):
        expected = self.view(self.testbed.plain, call)
        # A read-only dump leaves sidecars, which would make rmdir fail.
        for wal in self.testbed.plain.glob(f"{self.prefix}*/*-wal"):
            if wal.stat().st_size == 0:
                wal.unlink()
                wal.with_suffix(".db-shm").unlink(missing_ok=True)
        caller = call.connection.node
        for node in sorted(NODES, key=lambda node: node != caller):
            directory = self.testbed.directory(node)

            def same(directory=directory):
                try:
                    return self.view(directory, call) == expected
                except FileNotFoundError:  # The node has just removed a directory.
                    return False

            if not (same() or node != caller and marmot.eventually(same, self.seconds)):
                host = "the calling" if node == caller else "another"
                actual = self.view(directory, call)
                detail = f"{call}\n  plain:  {expected}\n  node {node}: {actual}"
                return Difference(
                    f"{call.operation}: other files on {host} host", detail
                )
        return None
