"""A witness, and a replica that writes. long_topologies.py has the failures."""

import marmot
from case import ROWS, Case
from marmot import eventually
from witness import with_witness

import pane
from pane import command


class Topologies(Case):
    def test_two_witnesses_that_join_together_both_vote(self):
        cluster = self.rows_cluster(1, flags=("-shards", "2"))
        witnesses = [cluster.add(i, [cluster[1]], "witness") for i in (2, 3)]
        for node in witnesses:
            node.start()
        for node in witnesses:  # A voter is starting until it votes in every shard.
            node.wait_log(r"\bstarted node=")
            self.assertBecomes(lambda node=node: pane.ask(node, "/health").json()["why"], None)

    def test_a_witness_votes_and_neither_hosts_nor_leads(self):
        cluster = with_witness(self, ("-shards", "3"))
        self.assertTrue(eventually(
            lambda: pane.leaders(cluster[1]) == {0: 1, 1: 2, 2: 1}))
        self.assertTrue(eventually(
            lambda: "witness" in command("status", node=cluster[1]).stdout))
        self.assertBecomes(lambda: pane.status(cluster[1])["health"]["warnings"], [])
        self.assertTrue(eventually(
            lambda: "2 of 2" in command("status", node=cluster[1]).stdout))
        for words, node in ((("attach", f"main={cluster[3].path()}"), 3),
                            (("move", "0", "3"), 1)):
            refused = command(*words, node=cluster[node])
            self.assertEqual(refused.returncode, 1)
            self.assertIn("is a witness", refused.stdout)
        cluster[1].kill()
        self.writes(cluster.session(2), "INSERT INTO rows VALUES('a', 1)")
        self.assertEqual(list(cluster[3].folder.glob("*.db*")), [])

    def test_a_replica_writes_through_but_creates_nothing(self):
        cluster = self.rows_cluster(1, replicas=1, databases=("main", "new"),
                                    flags=("-write-through",))
        self.writes(cluster.session(2), "INSERT INTO rows VALUES('a', 1)")
        self.assertEqual(marmot.read_plain(cluster[2].path(), "SELECT n FROM rows"),
                         [(1,)])
        self.assertSees(cluster[1], [(1,)], "SELECT n FROM rows")
        self.assertRefused(cluster.session(2, "new"), ROWS, "SQLITE_READONLY")
