"""A chmod that restricts a database reaches all hosts, and one that widens it does not."""

import os
import time
import unittest

import marmot
from managed_paths import PathsCase

SUFFIXES = "", "-wal", "-shm", "-marmot", "-marmot-slot"


def mode(node):
    return os.stat(node.path()).st_mode & 0o777


def open_to_others(node):
    paths = [node.path() + suffix for suffix in SUFFIXES]
    return [path for path in paths if os.path.exists(path) and os.stat(path).st_mode & 0o077]


class Chmod(PathsCase):
    def setUp(self):
        self.addCleanup(os.umask, os.umask(0o022))

    def commit(self, cluster, *readers):
        """Returns when the readers have applied all earlier entries."""
        with marmot.Session(cluster[1].path(), busy_ms=20000) as session:
            session.script("CREATE TABLE IF NOT EXISTS t(a); INSERT INTO t VALUES(1)")
            count = session.value("SELECT count(*) FROM t")
        for node in readers or cluster.nodes:
            self.assertSees(node, [(count,)], "SELECT count(*) FROM t")

    def test_it_reaches_running_stopped_and_new_hosts(self):
        cluster = self.cluster(3, flags=("-max-log-entries", 32))
        one, two, three = cluster.nodes
        self.commit(cluster)
        three.stop()
        os.chmod(one.path(), 0o600)
        self.commit(cluster, two)
        self.assertEqual(open_to_others(two), [])
        self.assertBecomes(lambda: open_to_others(one), [])
        for _ in range(80):  # The others learn of the chmod from a snapshot.
            self.commit(cluster, one)
        three.start().wait_ready()
        four = cluster.add(4, [one]).start().wait_ready()
        self.commit(cluster)
        for node in three, four:
            self.assertBecomes(lambda node=node: open_to_others(node), [])

    def test_it_is_noticed_after_a_start(self):
        cluster = self.cluster(2, replicas=1)
        self.commit(cluster)
        for node, stricter in (cluster[2], 0o640), (cluster[3], 0o600):
            node.stop()
            os.chmod(node.path(), stricter)
            node.start()
            self.assertBecomes(lambda: list(map(mode, cluster.nodes)), [stricter] * 3)

    def test_the_placeholder_of_a_replica_restricts_nothing(self):
        cluster = self.cluster(2, replicas=1)
        self.assertBecomes(lambda: os.path.exists(cluster[3].path()), True)
        with marmot.Session(cluster[1].path(), busy_ms=20000) as session:
            session.script("BEGIN IMMEDIATE; ROLLBACK")  # This enrolls the empty database.
        cluster[3].wait_log(r"\bready db=main\b")
        time.sleep(1)  # The node examines its files four times a second.
        self.commit(cluster)
        self.assertEqual(list(map(mode, cluster.nodes)), [0o644] * 3)

    def test_a_wider_mode_stays_on_its_host_until_the_next_restriction(self):
        cluster = self.cluster(3)
        one, two, _ = cluster.nodes
        self.commit(cluster)
        os.chmod(one.path(), 0o600)
        self.assertBecomes(lambda: list(map(mode, cluster.nodes)), [0o600] * 3)
        os.chmod(two.path(), 0o644)
        for node in cluster.nodes:
            node.stop()
            node.start().wait_ready()
        self.commit(cluster)
        self.assertEqual(list(map(mode, cluster.nodes)), [0o600, 0o644, 0o600])
        os.chmod(one.path(), 0o644)
        self.commit(cluster)
        os.chmod(one.path(), 0o600)
        self.assertBecomes(lambda: mode(two), 0o600)

    def test_a_private_subdirectory_makes_the_copies_private(self):
        cluster = self.directories(2)
        self.start(cluster.nodes)
        one, two = cluster.nodes
        for name, permissions in ("private", 0o700), ("later", 0o755):
            (one.dbs / name).mkdir(permissions)
            with marmot.Session(one.dbs / name / "app.db", busy_ms=20000) as session:
                session.script("CREATE TABLE t AS SELECT 1")

        def copy_mode(name):
            path = two.dbs / name / "app.db"
            return path.stat().st_mode & 0o777 if path.exists() else None

        self.assertBecomes(lambda: copy_mode("later"), 0o644)
        self.assertEqual(copy_mode("private"), 0o600)
        (one.dbs / "later").chmod(0o750)
        self.assertBecomes(lambda: copy_mode("later"), 0o640)

    def test_the_umask_of_a_node_is_no_chmod(self):
        cluster = self.cluster(2, start=False)
        cluster[1].start()
        os.umask(0o077)
        cluster[2].start().wait_ready()
        os.umask(0o022)
        self.commit(cluster)
        member = cluster[2].raft / "main.member"
        self.assertBecomes(lambda: "chmod 0 600" in member.read_text(), True)
        self.commit(cluster)
        self.assertEqual(list(map(mode, cluster.nodes)), [0o644, 0o600])


if __name__ == "__main__":
    unittest.main()
