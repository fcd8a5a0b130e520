"""A request for the write lock is not mistaken for a retry of an expired wait."""

import unittest

import marmot
from case import Case

PROGRAM = """
import sqlite3, sys
for number in range(10):
    path = f"{sys.argv[1]}/{number}.db"
    first, second = (sqlite3.connect(path, timeout=30, isolation_level=None) for _ in "12")
    for table in "of_new_database", "of_existing_database":
        first.executescript(f"BEGIN IMMEDIATE; CREATE TABLE {table}(a)")
        try:
            second.executescript("PRAGMA busy_timeout=10; BEGIN IMMEDIATE")
            sys.exit("two connections have the write lock")
        except sqlite3.OperationalError:
            second.execute("PRAGMA busy_timeout=0")
        first.execute("COMMIT")
        second.executescript("BEGIN IMMEDIATE; COMMIT")
"""


class ExpiredTimeout(Case):
    @unittest.skipIf(marmot.VIA, "system calls alone do not show a busy handler")
    def test_the_lock_is_granted_after_the_same_thread_has_released_it(self):
        node = self.cluster(1, databases=(), start=False)[1]
        directory = node.folder / "data"
        directory.mkdir()
        node.start("-db-dir", directory)
        node.wait_log(r"\bcluster id=")
        done = marmot.run([marmot.PYTHON, "-S", "-c", PROGRAM, directory], True)
        self.assertEqual(done.returncode, 0, done.stdout)
