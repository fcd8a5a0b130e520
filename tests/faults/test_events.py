"""Change events on a node that is cut off in the middle of a commit."""

import lines
from case import ROWS, Case
from world import Cluster, marmot

from pane import status


class CutOff(Case):
    def write_until_compacted(self, session, nodes):
        """Compaction waits for the other voter's sync, which can take any time."""
        written = 0

        def has_only_new_entries():
            nonlocal written
            session.script("INSERT INTO rows VALUES('other', 0);" * 10)
            written += 10
            return all(g["log_entries"] < written for n in nodes for g in status(n)["groups"])

        self.assertTrue(marmot.eventually(has_only_new_entries))

    def test_a_commit_that_a_snapshot_replaces_has_its_events(self):
        cluster = Cluster(["main"], 3, hurt=False)
        self.addCleanup(cluster.close)
        marmot.make_database(cluster[1].path(), ROWS)
        writer, other = cluster[1], cluster[3]
        for node in cluster.nodes:
            node.start("-max-log-entries", 16, "-changes", node.folder / "changes")
        for node in cluster.nodes:
            node.wait_ready()
        self.assertTrue(marmot.eventually(lambda: cluster.leader("main") is other))
        inward = [(n.id, writer.id) for n in cluster.nodes if n is not writer]
        here = cluster.session(writer.id, busy_ms=20000)
        there = cluster.session(other.id, busy_ms=20000)
        self.writes(here, "BEGIN IMMEDIATE")
        here.sql("INSERT INTO rows VALUES('cut off', 1)")

        cluster.network.set("inward", inward, lose=True)
        here.send("sql", sql="COMMIT")
        self.assertSees(other, [("cut off",)], "SELECT tag FROM rows")
        cluster.network.set("outward", [(b, a) for a, b in inward], lose=True)
        other.wait_log(f"peer_down node={writer.id}")
        self.write_until_compacted(there, [cluster[2], other])
        cluster.network.clear("outward")
        cluster.network.clear("inward")
        here.receive()

        writer.wait_log("behind db=main")
        self.assertSamePages(cluster)
        events = lines.read(writer)
        self.assertIn({"tag": "cut off", "n": 1}, [e.get("after") for e in events])
        gaps = [e for e in events if e["op"] == "gap" and e["source"]["since"] > 0]
        self.assertEqual(gaps, [])
