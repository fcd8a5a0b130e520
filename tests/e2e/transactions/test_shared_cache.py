"""Connections that share a page cache keep their transactions apart."""

import subprocess
import unittest

import marmot
from case import ROWS
from failpoints import ALL, FailCase

# Each connection writes to its own database. Preparing the COMMIT makes the first
# connection the latest user of both caches.
TWO_WRITERS = """
import sqlite3, sys
def connect():
    db = sqlite3.connect(f"file:{sys.argv[1]}?cache=shared", uri=True, timeout=20,
                         isolation_level=None)
    db.execute("ATTACH ? AS other", (f"file:{sys.argv[2]}?cache=shared",))
    return db
first, second = connect(), connect()
first.executescript("BEGIN; INSERT INTO main.rows VALUES('first', 1)")
second.executescript("BEGIN; INSERT INTO other.rows VALUES('second', 1)")
first.execute("COMMIT")
print("committed", flush=True)
input()
try:
    second.execute("COMMIT")
except sqlite3.Error as error:
    print(error.sqlite_errorcode)
"""


class SharedCache(FailCase):
    @unittest.skipIf(marmot.VIA, "a failed write has one code")
    def test_a_commit_does_not_include_the_transaction_of_another_connection(self):
        cluster = self.cluster(1, databases=("main", "other"), start=False)
        node = cluster[1]
        for name in cluster.databases:
            marmot.make_database(node.path(name), ROWS)
        cluster.start()
        program = marmot.spawn([marmot.PYTHON, "-c", TWO_WRITERS, node.path(), node.path("other")],
                               env=marmot.environment(True), text=True,
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(program.kill)
        self.assertEqual(program.stdout.readline(), "committed\n")
        node.kill()
        # SQLITE_ABORT_ROLLBACK, because no part of the second transaction has committed.
        self.assertEqual(program.communicate("\n", 60)[0].strip(), "516")
        node.start().wait_ready()
        self.assertSees(node, [("first", 1)], ALL)
        self.assertSees(node, [], ALL, "other")
