"""Change events on a node that is cut off in the middle of a commit."""

import time

import lines
from case import ROWS, Case
from world import Cluster, marmot


class CutOff(Case):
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
        for _ in range(6):  # Compaction waits for the other voter's reports.
            there.script("INSERT INTO rows VALUES('other', 0);" * 10)
            time.sleep(0.15)
        cluster.network.clear("outward")
        cluster.network.clear("inward")
        here.receive()

        writer.wait_log("behind db=main")
        self.assertSamePages(cluster)
        events = lines.read(writer)
        self.assertIn({"tag": "cut off", "n": 1}, [e.get("after") for e in events])
        gaps = [e for e in events if e["op"] == "gap" and e["source"]["since"] > 0]
        self.assertEqual(gaps, [])
