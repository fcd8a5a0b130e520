"""One node of a cluster older than 1.3.0 is upgraded by mistake."""

import marmot
from released import NEW_LIBRARY, ReleasedCluster

import pane

REMEDY = "stop all nodes and upgrade them together, or upgrade one at a time to 1.3.0 first"


class Mistake(ReleasedCluster):
    """The other nodes have a writer each."""

    version, reported = "1.2.0", "1.2 or earlier"
    flags = ("-max-log-entries", 64)

    def upgrade_one(self, leads):
        leader = pane.placed_leaders(self.released[1])[0]
        node = self.released[leader if leads else leader % 3 + 1]
        self.others = [other for other in self.released.nodes if other is not node]
        for other in self.others:
            self.start_writers(other, "old")
        self.wait_for_commits()
        self.replace(node, marmot.MARMOT)
        return node

    def replace(self, node, program):
        self.assertEqual(node.stop(), 0)
        node.program = program
        return node.start()

    def assertRefusesOthers(self, node):
        for other in self.others:
            refusal = f"node {other.id} runs version {self.reported}, .*{REMEDY}"
            node.wait_log(f"peer_refused .*{refusal}")
            other.wait_log(f"refused_by_peer .*{refusal}")
        self.assertBecomes(lambda: REMEDY in str(pane.status(node)["health"]["why"]), True)
        said = pane.command("status", node=node).stdout
        self.assertIn(f"runs version {self.reported}, which is too old", said)
        self.assertNotIn("marmot recover", said)
        self.wait_for_commits()
        for other in self.others:
            self.assertEqual(pane.ask(other, "/health").status, 200)
        self.assertNotIn(f"ready node={node.id}", node.log())

    def assertKeepsAllRows(self):
        self.wait_for_commits()
        for name, tag, outcome in self.finish_writers():
            for node in self.released.nodes:
                self.assertHolds(node, tag, outcome, name)


class Version120(Mistake):
    def goes_back(self, leads):
        node = self.upgrade_one(leads)
        self.assertRefusesOthers(node)
        self.replace(node, self.before).wait_ready()
        self.assertKeepsAllRows()

    def test_the_leader_is_refused_and_goes_back(self):
        self.goes_back(leads=True)

    def test_a_follower_is_refused_and_goes_back(self):
        self.goes_back(leads=False)

    def test_an_upgraded_majority_says_to_upgrade_the_rest(self):
        first, second, last = self.released.nodes
        for node in first, second:
            self.replace(node, marmot.MARMOT)
        second.wait_ready()
        advice = "Upgrade it now. The upgraded nodes have a majority"
        self.assertBecomes(lambda: advice in pane.command("status", node=second).stdout, True)
        self.assertNotIn("is not connected", pane.command("status", node=second).stdout)
        self.replace(last, marmot.MARMOT).wait_ready()
        self.start_writers(last, "new", NEW_LIBRARY)
        self.assertKeepsAllRows()

    def test_the_upgrade_continues_through_1_3_0(self):
        node = self.upgrade_one(leads=True)
        self.assertRefusesOthers(node)
        for each in node, *self.others:
            self.replace(each, marmot.release("1.3.0") / "marmot").wait_ready()
            self.wait_for_commits()
        self.start_writers(node, "new", NEW_LIBRARY)
        self.refused_tags = {f"old{other.id}" for other in self.others}
        for each in node, *self.others:
            self.replace(each, marmot.MARMOT).wait_ready()
            self.wait_for_commits()
        self.assertKeepsAllRows()


class Version050(Mistake):
    version = "0.5.0"

    def test_its_hello_is_refused(self):
        self.assertRefusesOthers(self.upgrade_one(leads=False))


class BehindVersion130(ReleasedCluster):
    """Of five voters, one has 1.3.0 and leads, and three have 1.2.0."""

    version, voters, flags = "1.2.0", 5, ("-shards", 1)

    def test_the_upgraded_node_enables_nothing_through_that_leader(self):
        nodes = self.released.nodes
        leader = self.released[pane.placed_leaders(nodes[0])[0]]
        upgraded, *old = (node for node in nodes if node is not leader)
        self.start_writers(old[0], "old")
        for node, program in (leader, marmot.release("1.3.0") / "marmot"), (upgraded, marmot.MARMOT):
            self.assertEqual(node.stop(), 0)
            node.program = program
            node.start().wait_ready()
            self.assertEqual(pane.placed_leaders(leader)[0], leader.id)
        # A node proposes features once a second.
        self.assertFalse(marmot.eventually(lambda: not all(n.running() for n in old), 5))
        self.wait_for_commits()
