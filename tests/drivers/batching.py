"""Usage: batching.py INSTALLATION

Runs the manual's batching code for Node and Go on three nodes. Each program reads
lines of JSON. A line lists concurrent requests, and a request is a list of statements.
The program answers with an error message for each request, or "" for success.
"""

import contextlib
import json
import os
import pathlib
import subprocess
import sys

import manual
import marmot

SCHEMA = """
CREATE TABLE t(n INTEGER PRIMARY KEY, parent REFERENCES t DEFERRABLE INITIALLY DEFERRED);
INSERT INTO t VALUES(0, NULL)
"""
REQUESTS = 50
DUPLICATE = "INSERT INTO t VALUES(0, NULL)"
ENDS_THE_TRANSACTION = "INSERT OR ROLLBACK INTO t VALUES(0, NULL)"
PANICS = "panic"  # For Node, this is one more statement that fails.
FAILS_THE_COMMIT = "INSERT INTO t VALUES(-1, -2)"


def node_program():
    (code,) = manual.blocks("js")["DRIVERS.md#batch-concurrent-requests"]
    path = pathlib.Path("js/batch-manual.mjs")
    path.write_text(pathlib.Path("js/batch.mjs").read_text() + code)
    return ["node/bin/node", "--no-warnings", path]


def go_program():
    (code,) = manual.blocks("go")["DRIVERS.md#batch-concurrent-requests"]
    header = 'package main\nimport ("cmp"; "database/sql"; "fmt")\n'
    pathlib.Path("go/batch/manual.go").write_text(header + code)
    go = subprocess.check_output([marmot.ROOT / "scripts/get/go"], text=True).strip()
    build = [go, "build", "-C", "go", "-mod=mod", "-buildvcs=false", "-o", "../bin/batch"]
    subprocess.run([*build, "./batch"], env={**os.environ, "CGO_ENABLED": "0"}, check=True)
    return ["bin/batch"]


class Trial:
    def __init__(self, cluster, process):
        self.process, self.observer = process, cluster.session(2)
        self.next, self.committed = 1, [0]

    def position(self):
        return int(str(self.observer.value("PRAGMA marmot_position")).split(":")[0])

    def send(self, spoiled=(), spoiler=None):
        """Each request inserts a row, and the `spoiled` ones then run `spoiler`.
        Returns the failed requests, after checking that exactly the others have a row."""
        numbers = range(self.next, self.next + REQUESTS)
        self.next += REQUESTS
        requests = [
            [f"INSERT INTO t VALUES({n}, NULL)"] + [spoiler] * (i in spoiled)
            for i, n in enumerate(numbers)
        ]
        print(json.dumps(requests), file=self.process.stdin, flush=True)
        errors = json.loads(self.process.stdout.readline())
        assert not any("no such savepoint" in error for error in errors), errors
        self.committed += [n for n, error in zip(numbers, errors) if not error]
        assert self.observer.value("PRAGMA marmot_wait='now'") == "ok"
        assert self.observer.sql("SELECT n FROM t") == [[n] for n in self.committed], errors
        return {i for i, error in enumerate(errors) if error}

    def run(self):
        """Returns the number of commits for one set of requests."""
        assert self.send() == set()
        before, spoiled = self.position(), set(range(0, REQUESTS, 7))
        assert self.send(spoiled, DUPLICATE) == spoiled
        commits = self.position() - before
        assert commits <= REQUESTS / 3, commits
        assert self.send(spoiled, PANICS) == spoiled
        for spoiler in ENDS_THE_TRANSACTION, FAILS_THE_COMMIT:
            assert REQUESTS // 2 in self.send({REQUESTS // 2}, spoiler)
            assert self.send() == set()
        return commits


def main(installation):
    os.chdir(installation)
    for name, command in ("Node", node_program()), ("Go", go_program()):
        with contextlib.closing(marmot.Cluster(3)) as cluster:
            marmot.make_database(cluster[1].path(), SCHEMA)
            with marmot.spawn(
                [marmot.MARMOT, "run", "--", *command, cluster.start()[1].path()],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
            ) as process:
                commits = Trial(cluster, process).run()
        print(f"ok     batching in {name}: {REQUESTS} requests in {commits} commits")


if __name__ == "__main__":
    main(*sys.argv[1:])
