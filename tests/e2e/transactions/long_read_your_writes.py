"""Write on one node and read on another at once, MARMOT_ROUNDS (10,000) times
for each kind of program. No read may be stale.

better-sqlite3 and modernc.org/sqlite are built under build/suites."""

import os
import subprocess
import unittest

import installation
import marmot
from failpoints import FailCase
from reads import ReadsCase, timeouts

ROUNDS = int(os.environ.get("MARMOT_ROUNDS", "10000"))
WORK = installation.WORK / "programs"

# Each program runs one statement a line, and prints the value that it returns.
PYTHON = """
import sqlite3, sys
db = sqlite3.connect(sys.argv[1], timeout=20, isolation_level=None)
for line in sys.stdin:
    for row in db.execute(line).fetchall():
        print(row[0], flush=True)
"""
NODE = """
const db = new (require('better-sqlite3'))(process.argv[1], { timeout: 20000 });
require('readline').createInterface({ input: process.stdin }).on('line', (line) => {
  const statement = db.prepare(line);
  statement.reader ? console.log(statement.pluck().get()) : statement.run();
});
"""
GO = """package main

import (
	"bufio"
	"database/sql"
	"fmt"
	"os"
	"strings"

	_ "modernc.org/sqlite"
)

func main() {
	db, err := sql.Open("sqlite", os.Args[1]+"?_pragma=busy_timeout(20000)")
	for lines := bufio.NewScanner(os.Stdin); err == nil && lines.Scan(); {
		var n int
		if !strings.HasPrefix(lines.Text(), "SELECT") {
			_, err = db.Exec(lines.Text())
		} else if err = db.QueryRow(lines.Text()).Scan(&n); err == nil {
			fmt.Println(n)
		}
	}
	if err != nil {
		panic(err)
	}
}
"""


def build_node():
    if not (WORK / "node_modules" / "better-sqlite3").exists():
        WORK.mkdir(parents=True, exist_ok=True)
        installation.need("npm", "install", "--prefix", WORK, "better-sqlite3@12")


def build_go():
    folder = WORK / "rounds"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "main.go").write_text(GO)
    if not (folder / "go.sum").exists():
        (folder / "go.mod").unlink(missing_ok=True)
        installation.need("go", "mod", "init", "rounds", cwd=folder)
        installation.need("go", "get", "modernc.org/sqlite", cwd=folder)
    installation.need("go", "build", "-o", "rounds", ".", cwd=folder, CGO_ENABLED=0)
    return folder / "rounds"


class Rounds(ReadsCase, FailCase):
    def start(self, command, node, preload):
        process = marmot.spawn(
            [*command, node.path()], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            text=True, bufsize=1,
            env=marmot.environment(preload, NODE_PATH=WORK / "node_modules"))
        self.addCleanup(process.communicate)
        return process

    def value(self, process, statement="SELECT count(*) FROM rows;"):
        print(statement, file=process.stdin)
        return int(process.stdout.readline())

    def play(self, command, preload=True, cluster=None, plain_readers=False):
        """The writers take turns, and both other nodes are read."""
        cluster = cluster or self.rows_cluster(3)
        writers = [self.start(command, node, preload) for node in cluster.nodes]
        readers = writers
        if plain_readers:
            readers = [self.start(command, node, False) for node in cluster.nodes]
        self.value(writers[0], "INSERT INTO rows VALUES('a', 0);\nSELECT 1;")
        for reader in readers:
            self.value(reader)
        for node in cluster.nodes:
            self.assertWaitsFor(node, {1, 2, 3} - {node.id})
        stale = 0
        for n in range(1, ROUNDS + 1):
            here = n // 50 % 3
            self.value(writers[here], f"UPDATE rows SET n = {n};\nSELECT 1;")
            for step in (1, 2) if n % 2 else (2, 1):
                stale += self.value(readers[(here + step) % 3],
                                    "SELECT n FROM rows;") != n
        expired = sum(timeouts(node) for node in cluster.nodes)
        self.assertEqual(stale, 0, f"{expired} waits ran out")

    def built(self, build):
        try:
            return build()
        except installation.MissingError as error:
            raise unittest.SkipTest(str(error)) from None

    def test_python(self):
        self.play([marmot.PYTHON, "-c", PYTHON])

    def test_better_sqlite3(self):
        self.built(build_node)
        self.play(["node", "-e", NODE])

    def test_pure_go_under_marmot_run(self):
        self.play([marmot.MARMOT, "run", "--", self.built(build_go)], preload=False)

    def test_plain_sqlite3(self):
        self.play(["sqlite3", "-batch", "-cmd", ".timeout 20000"], plain_readers=True)

    def test_python_with_a_slow_disk_on_one_node(self):
        cluster = self.fail_cluster()
        self.restart_with(cluster[3], "store.begin:1+:delay=2").on()
        self.play([marmot.PYTHON, "-c", PYTHON], cluster=cluster)


if __name__ == "__main__":
    unittest.main()
