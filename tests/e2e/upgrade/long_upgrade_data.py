"""The data directories of a release open whole. `make upgrade-stopped` selects the release."""

import unittest

import marmot
import tenants
from case import Case

import pane

# These are the databases at the end, with their files.
FILES = {"store": "main", "extra": "extra", "t0.db": "tenants/t0", "shop": "tenants/t1"}


@unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
class DataDirectories(Case):
    def assertLists(self, node, names):
        def listed():
            return {db["name"]: db["copy"]["state"] for db in pane.status(node)["databases"]}

        self.assertBecomes(listed, dict.fromkeys(names, "ready"))

    def released_command(self, node, *words):
        done = marmot.run([node.program, *words, "-pane", f"127.0.0.1:{node.pane}"])
        self.assertEqual(done.returncode, 0, done.stdout)

    def insert(self, node, value):
        for file in FILES.values():
            with marmot.Session(node.path(file), busy_ms=30000) as app:
                app.script(f"INSERT INTO t VALUES({value})")

    def upgrade(self, stop):
        """Node 3 is stopped first, and misses a rename, a drop and commits."""
        cluster = self.cluster(3, flags=["-shards", 2], start=False)
        first = cluster[1]
        for node in cluster.nodes:
            tenants.use_folder(node)
        self.use_release(cluster.nodes, marmot.RELEASE)
        tenants.make_files(first, 3)
        for file in "main", "extra":
            marmot.make_database(first.path(file), "CREATE TABLE t(a)")
        cluster.start()
        for node in reversed(cluster.nodes):
            self.released_command(node, "attach", f"extra={node.path('extra')}")
        for node in cluster.nodes:
            self.assertLists(node, ["main", "extra", "t0.db", "t1.db", "t2.db"])
        self.insert(first, 1)
        self.released_command(first, "rename", "main", "store")
        stop(cluster[3])
        self.insert(first, 2)
        self.released_command(first, "rename", "t1.db", "shop")
        self.released_command(first, "drop", "t2.db", "-yes")
        self.assertLists(first, FILES)
        for node in cluster[1], cluster[2]:
            stop(node)
        self.use_release(cluster.nodes)
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.wait_log("ready node=")
        self.insert(cluster[3], 3)
        for node in cluster.nodes:
            self.assertLists(node, FILES)
            for file in FILES.values():
                self.assertSees(node, [(1,), (2,), (3,)], "SELECT a FROM t", file)
            self.assertEqual({path.stem for path in node.raft.glob("*.member")}, set(FILES))
            self.assertEqual(list(node.folder.rglob("*.before-marmot-*")), [])
            self.assertFalse((tenants.folder(node) / "t2.db").exists())

    def test_after_a_stop(self):
        self.upgrade(marmot.Node.stop)

    def test_after_a_crash(self):
        self.upgrade(marmot.Node.kill)
