"""Whole upgrades under load. `make upgrade` and `make upgrade-stopped` select the release."""

import re

import marmot
from released import NEW_LIBRARY, ReleasedCluster

import pane

# These are the features 20 to 24.
FEATURES_OF_1_3 = 0b11111 << 20


class UnderLoad(ReleasedCluster):
    schema = "CREATE TABLE rows(tag, n, payload); CREATE INDEX tags ON rows(tag, n)"
    # Every tenth row takes several pages.
    insert = "INSERT INTO rows VALUES(?1, ?2, randomblob(iif(?2 % 10, 9, 9000)))"
    databases = ("main", "other")
    flags = ("-shards", 2, "-max-log-entries", 64)

    def setUp(self):
        super().setUp()
        for node in self.released.nodes:
            self.start_writers(node, "old")
        self.wait_for_commits()

    def upgrade_node(self, node, stop):
        stop(node)
        self.wait_for_commits()
        node.program = marmot.MARMOT
        node.start().wait_ready()
        self.start_writers(node, "new", NEW_LIBRARY)
        self.wait_for_commits()

    def stop_cleanly(self, node):
        self.assertEqual(node.stop(), 0)

    def assertDurable(self):
        """The rows survive a crash of all nodes, and reach a node that joins."""
        cluster, outcomes = self.released, self.finish_writers()
        self.use_release(cluster.nodes)
        for node in cluster.nodes:
            node.kill()
        cluster.start()
        cluster.add(9, cluster.nodes[:1]).start().wait_ready()
        for name in self.databases:
            self.writes(cluster.session(9, name), "INSERT INTO rows(n) VALUES(0)")
            self.assertSamePages(cluster, name)
            self.assertIntact(cluster[9], name)
        for name, tag, outcome in outcomes:
            for node in cluster.nodes:
                self.assertHolds(node, tag, outcome, name)
        done = pane.command("verify", node=cluster[1])
        self.assertEqual(done.returncode, 0, done.stdout)


class Rolling(UnderLoad):
    def upgrade(self, stop):
        for node in self.released.nodes:
            self.upgrade_node(node, stop)
        self.assertDurable()

    def test_each_node_stops_and_returns_upgraded(self):
        self.upgrade(self.stop_cleanly)
        self.assertEqual(list(self.released.folder.glob("*/*.before-marmot-*")), [])

    def test_each_node_is_killed_and_returns_upgraded(self):
        self.upgrade(marmot.Node.kill)


class RollingWithoutOneMember(UnderLoad):
    """Version 1.3.0 does not enable its own features until that member has connected."""

    absent = 1

    def test_an_upgraded_follower_changes_the_catalog(self):
        cluster = self.released
        leader = cluster[pane.placed_leaders(cluster[1])[0]]
        first, second = (node for node in cluster.nodes if node is not leader)

        def enabled():
            return pane.status(leader)["node"]["features"] & FEATURES_OF_1_3

        self.assertEqual(enabled(), 0)
        self.upgrade_node(first, self.stop_cleanly)
        self.assertBecomes(enabled, FEATURES_OF_1_3)
        marmot.make_database(first.path("third"), "CREATE TABLE t AS SELECT 1")
        for node in first, leader:
            done = pane.command("attach", f"third={node.path('third')}", node=node)
            self.assertEqual(done.returncode, 0, done.stdout)
        self.assertSees(leader, [(1,)], "SELECT * FROM t", "third")
        self.assertEqual(pane.leaders(first)[0], leader.id)
        for node in second, leader:
            self.upgrade_node(node, self.stop_cleanly)
        absent = cluster.gone.pop()
        absent.program = marmot.MARMOT
        cluster.nodes.append(absent.start().wait_ready())
        self.assertDurable()


class Stopped(UnderLoad):
    """The writers keep the release's library, which the new nodes refuse if it is too old."""

    def upgrade(self, stop):
        stop(self.released)
        for node in self.released.nodes:
            node.program = marmot.MARMOT
        self.released.start()
        version = re.search(r"(\d+)\.(\d+)", marmot.run([self.before, "version"]).stdout)
        if not version or (int(version[1]), int(version[2])) < (1, 3):  # 0.1.0 prints none.
            self.refused_tags = {tag for _, _, tag, _ in self.writers}
            for node in self.released.nodes:
                node.wait_log("library_too_old")
        self.start_writers(self.released[1], "new", NEW_LIBRARY)
        self.wait_for_commits()
        self.assertDurable()

    def test_after_a_clean_stop(self):
        self.upgrade(lambda cluster: self.assertEqual(cluster.stop(), [0, 0, 0]))

    def test_after_a_kill(self):
        self.upgrade(lambda cluster: [node.kill() for node in cluster.nodes])
