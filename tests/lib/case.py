"""What all end-to-end tests share: clusters that end with the test, and
assertions about replicas."""

import re
import sqlite3
import unittest

import marmot
import pane
from marmot import DEADLINE, eventually

ROWS = "CREATE TABLE rows(tag, n)"


def same_bytes(one, other):
    with open(one, "rb") as a, open(other, "rb") as b:
        while (part := a.read(1 << 16)) == b.read(1 << 16):
            if not part:
                return True
    return False


class Case(unittest.TestCase):
    # A test sets this for failures that Cluster.had_failure() cannot see.
    injects_failures = False

    def cluster(self, *args, start=True, **options):
        cluster = marmot.Cluster(*args, **options)
        self.addCleanup(cluster.close)
        return cluster.start() if start else cluster

    def rows_cluster(self, n=3, **options):
        """A running cluster whose database `main` has the table `rows`."""
        cluster = self.cluster(n, start=False, **options)
        marmot.make_database(cluster[1].path(), ROWS)
        return cluster.start()

    def assertSees(self, node, expected, statement, name="main",
                   timeout=DEADLINE):
        """A stock reader on that node comes to see these rows."""
        seen = None

        def check():
            nonlocal seen
            try:
                seen = marmot.read_plain(node.path(name), statement)
            except sqlite3.OperationalError as error:
                seen = error
            return seen == expected

        if not eventually(check, timeout):
            self.fail(f"node {node.id}: {statement!r} gives {seen!r}, "
                      f"not {expected!r}")

    def assertBecomes(self, look, expected):
        """Polls look() until it returns `expected`. A file or a table that look()
        reads may still be on its way to a follower."""
        seen = None

        def check():
            nonlocal seen
            try:
                seen = look()
            except sqlite3.OperationalError as error:
                if not str(error).startswith(("unable to open", "no such table")):
                    raise
                seen = error
            return seen == expected

        eventually(check)
        self.assertEqual(seen, expected)

    def wait_compacted(self, cluster, followers=None):
        """Wait until the logs of all running nodes are within -max-log-entries.

        Compaction runs on a timer, so it can begin after the last commit. Every
        running node must be needed for a majority, because a leader may keep
        more entries for a follower that lags. Otherwise, name the followers to
        wait for."""
        limit = int(cluster.flags[cluster.flags.index("-max-log-entries") + 1])
        running = followers or [node for node in cluster.nodes if node.running()]
        self.assertBecomes(lambda: [
            (node.id, group) for node in running
            for group in pane.status(node)["groups"]
            if group["log_entries"] > limit or group["applied"] < group["last"]], [])

    def assertSamePages(self, cluster, name="main", timeout=DEADLINE):
        """Every node's copy comes to hold the same bytes, WAL included.

        Only for a database nobody writes to meanwhile."""
        differs = None

        def check():
            nonlocal differs
            first = None
            for node in cluster.nodes:
                try:
                    pages = marmot.pages(node.path(name))
                except (sqlite3.OperationalError, MemoryError) as error:
                    differs = f"node {node.id}: {error}"
                    return False
                first = pages if first is None else first
                if pages != first:
                    differs = (f"node {node.id} has {len(pages)} bytes, "
                               f"the first one {len(first)}")
                    return False
            return True

        if not eventually(check, timeout, every=0.1):
            self.fail(f"copies of {name} differ: {differs}")

    def assertIntact(self, node, name="main"):
        self.assertEqual(
            marmot.read_plain(node.path(name), "PRAGMA integrity_check"),
            [("ok",)], f"node {node.id}")

    def assertSameFiles(self, cluster, name="main"):
        """After the orderly stop, with no program left: byte-identical files
        and nothing in a WAL."""
        cluster.close_sessions()
        self.assertEqual(cluster.stop(), [0] * len(cluster.nodes))
        first = cluster.nodes[0].path(name)
        for node in cluster.nodes:
            self.assertTrue(same_bytes(first, node.path(name)),
                            f"the file of node {node.id} is not as the first")
            for wal in node.folder.glob(f"{name}.db-wal"):
                self.assertEqual(wal.stat().st_size, 0, str(wal))
        self.assertIntact(cluster[1], name)

    def assertRefused(self, session, statement, name="SQLITE_BUSY"):
        """The statement fails with that error; returns the SqlError."""
        if marmot.VIA and name == "SQLITE_ABORT_ROLLBACK":
            name = "SQLITE_IOERR_WRITE"  # all that a write can say
        with self.assertRaises(marmot.SqlError) as caught:
            session.sql(statement)
        self.assertEqual(caught.exception.name, name, str(caught.exception))
        return caught.exception

    def use_release(self, nodes, directory=None):
        """The nodes and all later sessions get this release, or else this build."""
        self.addCleanup(setattr, marmot, "PRELOAD", marmot.PRELOAD)
        marmot.PRELOAD = (directory or marmot.BUILD) / marmot.PRELOAD.name
        for node in nodes:
            node.program = directory / "marmot" if directory else marmot.MARMOT

    def assertExits(self, node, pattern, status=1):
        """The node gives up with this status and says why."""
        self.assertEqual(node.wait_exit(), status, node.log())
        self.assertRegex(node.log(), re.compile(pattern, re.I))

    def assertTurnedAway(self, node, pattern):
        """The other nodes will not talk to this one, and it says why. It goes
        on trying, for what is wrong may be put right on their side."""
        node.wait_log(rf"(?i)refused .*why=.*({pattern})")
        self.assertTrue(node.running())
        self.assertNotIn(f"ready node={node.id}", node.log())

    def writes(self, session, statement, timeout=DEADLINE):
        """Runs a write that may have to wait for `timeout` seconds.

        A healthy cluster must accept the first attempt. After an injected failure,
        the write is repeated on BUSY or ABORT."""
        if self.injects_failures or any(c.had_failure() for c in marmot.live):
            self._retry(session, statement, timeout)
            return
        before = session.value("PRAGMA busy_timeout")
        session.sql(f"PRAGMA busy_timeout = {max(before, int(timeout * 1000))}")
        session.sql(statement)
        session.sql(f"PRAGMA busy_timeout = {before}")

    def _retry(self, session, statement, timeout):
        error = None

        def attempt():
            nonlocal error
            try:
                session.sql(statement)
                return True
            except marmot.SqlError as failure:
                error = failure
                if not failure.name.startswith(("SQLITE_BUSY", "SQLITE_ABORT")):
                    raise
                return False

        if not eventually(attempt, timeout):
            self.fail(f"{statement!r} was never accepted: {error}")


class SharedCase(Case):
    """Tests on one cluster that none of them stops or breaks.

    Subclasses name the databases, and in `prepared` the script that makes the
    file on node 1 before the start; the others are created by an application.
    """

    databases = ("main",)
    prepared = {}

    @classmethod
    def setUpClass(cls):
        cls.shared = marmot.Cluster(3, databases=cls.databases)
        cls.addClassCleanup(cls.shared.close)
        for name, script in cls.prepared.items():
            marmot.make_database(cls.shared[1].path(name), script)
        cls.shared.start()

    def session(self, node_id, name="main", **options):
        session = marmot.Session(self.shared[node_id].path(name), **options)
        self.addCleanup(session.close)
        return session
