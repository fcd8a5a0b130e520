"""Lost disks beside a witness, and writers behind slow links.

$MARMOT_ROWS (100) is the number of 60 kB rows that are written before each loss.
"""

import os
import threading
import time

import marmot
from case import ROWS, Case
from marmot import eventually
from proxy import Network
from witness import with_witness

import pane
from pane import command

COUNT = int(os.environ.get("MARMOT_ROWS", "100"))
INSERT = "INSERT INTO rows VALUES(randomblob(60000), 1)"
ADD = "UPDATE rows SET n = n + 1"


class LostDisk(Case):
    """The log is compacted all the time, so only files and the log that is kept
    for an absent host can save the rows."""

    def lose(self, lost, absent=None):
        cluster = with_witness(
            self, ("-shards", "2", "-max-log-bytes", "1M"))
        left = 2 if lost == 1 else 1
        session = cluster.session(2 if lost == 2 else 1)
        for written in range(COUNT):
            if absent and written == COUNT // 2:
                cluster[absent].kill()
            self.writes(session, INSERT)
        cluster[lost].kill()
        cluster.close_sessions()
        cluster[lost].wipe()
        if absent:
            cluster[absent].start()
        self.assertSees(cluster[left], [(COUNT,)], "SELECT count(*) FROM rows")
        session = cluster.session(left)
        self.writes(session, INSERT)

        done = command("remove", str(lost), node=cluster[left])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.writes(session, INSERT)
        new = cluster.add(4, [cluster[left]], cluster[lost].role).start()
        cluster.forget(cluster[lost])
        self.assertTrue(eventually(lambda: new.wait_ready() and all(
            g["role"] == "voter" for g in pane.status(new)["groups"])))
        self.writes(session, INSERT)
        for node in cluster.nodes:
            if node.role != "witness":
                self.assertSees(node, [(COUNT + 3,)], "SELECT count(*) FROM rows")
                self.assertIntact(node)

    def test_the_first_host(self):
        self.lose(1)

    def test_the_second_host(self):
        self.lose(2)

    def test_the_witness(self):
        self.lose(3)

    def test_the_only_host_that_was_up(self):
        self.lose(1, absent=2)

    def test_the_witness_while_a_host_was_down(self):
        self.lose(3, absent=2)


class FarNodes(Case):
    def far(self, voters, replicas, one_way):
        """Starts a cluster whose last node is far away."""
        cluster = self.cluster(voters, replicas=replicas, start=False,
                               flags=("-shards", "1", "-write-through"))
        self.network = Network(cluster.nodes)
        self.addCleanup(self.network.close)
        marmot.make_database(cluster[1].path(),
                             ROWS + "; INSERT INTO rows VALUES('a', 0)")
        cluster.start()
        self.writes(cluster.session(1), "UPDATE rows SET tag = 'b'")
        self.network.set("far", self.network.links(voters + replicas), latency=one_way)
        return cluster

    def take_turns(self, cluster):
        done, errors = [], []

        def write(session):
            end = time.monotonic() + 6
            try:
                while time.monotonic() < end:
                    session.sql(ADD)
                    done.append(session)
            except marmot.SqlError as error:
                errors.append(error)

        sessions = [cluster.session(1), cluster.session(len(cluster.nodes))]
        threads = [threading.Thread(target=write, args=(s,)) for s in sessions]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        self.assertEqual(errors, [])
        self.assertGreaterEqual(min(done.count(s) for s in sessions), 4)
        for node in cluster.nodes:
            self.assertSees(node, [(len(done),)], "SELECT n FROM rows")

    def test_a_far_voter_takes_turns(self):
        self.take_turns(self.far(3, 0, 0.06))

    def test_a_far_replica_takes_turns(self):
        cluster = self.far(3, 1, 0.01)
        self.take_turns(cluster)
        self.writes(cluster.session(1), "UPDATE rows SET n = 0")
        self.network.set("far", self.network.links(4), latency=0.1)
        self.take_turns(cluster)

    def test_a_far_transaction_outlives_the_leader(self):
        cluster = self.far(3, 1, 0.04)
        far, near = cluster.session(4), cluster.session(2)
        self.writes(far, "BEGIN IMMEDIATE")
        far.sql(ADD)
        self.network.set("cut", self.network.links(4), drop=True)
        cluster[pane.leaders(cluster[3])[0]].kill()
        near.send("sql", sql=ADD, parameters=())
        time.sleep(1.5)  # This is the length of the partition.
        self.network.clear("cut")
        far.sql("COMMIT")
        near.receive()
        self.assertSees(cluster[4], [(2,)], "SELECT n FROM rows")

    def test_health_says_when_a_replica_is_too_far(self):
        cluster = self.far(1, 1, 0.16)
        self.assertTrue(eventually(
            lambda: pane.status(cluster[2])["health"]["status"] == "locked"))
        self.assertIn("a round trip to the voters takes",
                      pane.status(cluster[2])["health"]["why"])
        self.assertRefused(cluster.session(2, busy_ms=100), ADD)

    def test_a_copy_arrives_over_one_megabit_while_the_log_keeps_coming(self):
        cluster = self.cluster(1, replicas=1, start=False, flags=("-shards", "1"))
        network = Network(cluster.nodes)
        self.addCleanup(network.close)
        network.set("slow", network.links(2), rate=125000)
        marmot.make_database(
            cluster[1].path(), ROWS + "; INSERT INTO rows VALUES(randomblob(1500000), 1)")
        cluster.start(timeout=60)
        self.assertSamePages(cluster)
        self.assertEqual(cluster[1].log().count("image_sending"), 1)
        self.assertNotIn("leader shard=0 node=0", cluster[2].log())
