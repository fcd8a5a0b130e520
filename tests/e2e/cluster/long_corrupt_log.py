"""A node whose Raft log is corrupt does not vote until it is repaired."""

import marmot
from case import Case

import pane

ROWS = 30
COUNT = "SELECT count(*) FROM rows"


class CorruptLog(Case):
    def write_rows(self, cluster):
        session = cluster.session(1)
        for n in range(ROWS):
            self.writes(session, f"INSERT INTO rows VALUES('row', {n})")
        cluster.close_sessions()

    def start_corrupt(self, node):
        """Overwrites the node's ring and starts the node."""
        with open(node.raft / "store.ring", "r+b") as ring:
            ring.write(bytes((node.raft / "store.ring").stat().st_size))
        node.start().wait_log("log_corrupt")

    def assertCorrupt(self, node, advice):
        health = pane.ask(node, "/health")
        self.assertEqual((health.status, health.json()["status"]), (503, "log-corrupt"))
        self.assertIn(advice, health.json()["why"])
        self.assertEqual(len(list(node.raft.glob("corrupt-*/store.ring"))), 1)

    def test_the_cluster_waits_for_the_intact_log(self):
        cluster = self.rows_cluster(3)
        cluster[3].stop()
        self.write_rows(cluster)
        cluster[1].kill()
        cluster[2].kill()
        self.start_corrupt(cluster[2])
        cluster[2].kill()
        cluster[2].start().wait_log("log_corrupt")
        cluster[3].start()
        self.assertRefused(cluster.session(3), "INSERT INTO rows VALUES('early', 0)")
        self.assertCorrupt(cluster[2], "Start all other nodes")
        cluster[1].start()
        cluster[2].wait_log("log_repaired")
        for node_id in 1, 2, 3:
            self.assertSees(cluster[node_id], [(ROWS,)], COUNT)
        cluster[1].kill()
        self.writes(cluster.session(2), "INSERT INTO rows VALUES('late', 0)")

    def test_a_single_node_waits_for_recover(self):
        cluster = self.rows_cluster(1)
        node = cluster[1]
        self.write_rows(cluster)
        node.kill()
        self.start_corrupt(node)
        self.assertCorrupt(node, "run marmot recover")
        self.assertNotRegex(node.log(), r"leader shard=\d+ node=1")
        node.stop()
        done = marmot.run(
            [marmot.MARMOT, "recover", "-raft-path", node.raft, "-node-id", "1", "-yes"]
        )
        self.assertEqual(done.returncode, 0, done.stdout)
        node.start().wait_ready()
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('late', 0)")
        self.assertSees(node, [(ROWS + 1,)], COUNT)
