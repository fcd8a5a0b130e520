"""What replicas cost the cluster, and what status says about them."""

import json
import re
import time

import marmot
from case import ROWS
from marmot import eventually
from members import MemberCase
from proxy import Network
from singleton import Supervisor

import pane


def conditions(node):
    return {one["name"]: one["text"] for one in pane.status(node)["health"]["conditions"]}


def connected(node):
    return sum(peer["connected"] for peer in pane.status(node)["peers"])


class Replicas(MemberCase):
    def with_replicas(self, voters, count, *flags):
        """The replicas join a cluster that has a database."""
        cluster = self.begin(voters, flags)
        for node in [self.join(cluster, voters + 1 + i, role="replica") for i in range(count)]:
            node.wait_log(r"\bready db=main\b")
        return cluster

    def test_one_voter_does_not_call_identical_copies_missing(self):
        cluster = self.with_replicas(1, 2)
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('a', 1)")
        self.assertTrue(eventually(lambda: pane.status(cluster[1])["databases"][0]["single_copy"]))
        for node in cluster.nodes:
            self.assertBecomes(lambda node=node: list(conditions(node)), ["few-voters"])

    def test_first_copies_come_from_different_sources(self):
        cluster = self.with_replicas(3, 0)
        voters = list(cluster.nodes)

        def sent():
            return [pane.status(node)["databases"][0]["counts"]["images_sent"] for node in cluster.nodes]

        self.assertBecomes(lambda: sum(sent()), 2)
        before = sent()
        for node in [self.join(cluster, 4 + i, voters, "replica") for i in range(9)]:
            node.wait_log(r"\bready db=main\b")
        after = sent()
        after[0] -= before[0]
        self.assertLessEqual(max(after), 5, after)

    def test_one_command_removes_the_replicas_that_are_down(self):
        cluster = self.with_replicas(3, 5)
        for node_id in 3, 5, 6, 7, 8:
            cluster[node_id].kill()
        self.assertBecomes(lambda: connected(cluster[1]), 3)

        def remove(*words, asked=1):
            return pane.command("remove", *words, node=cluster[asked])

        self.assertIn("No replica has been down for 1h", remove("-down-for", "1h").stdout)
        self.assertIn("Run the command on a voter", remove("-down-for", "1s", asked=4).stdout)
        self.assertEqual(remove("-down-for", "1s", 4).returncode, 2)
        self.assertEqual(remove("-down-for", "soon").returncode, 2)
        self.assertIn("not a member, so no node was removed", remove(7, 99, 8).stdout)
        self.assertIn("localhost:1 is not a member", remove(7, "localhost:1").stdout)
        self.assertEqual(list(map(json.loads, remove("-json", 7, 8, 7).stdout.splitlines())),
                         [{"removed": 7}, {"removed": 8}])
        time.sleep(1)
        done = remove("-down-for", "1s")
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertCountEqual(re.findall(r"node (\d+).* is no longer a member", done.stdout), ["5", "6"])
        self.assertMembers(cluster[1], {1: "voter", 2: "voter", 3: "voter", 4: "replica"})

    def test_a_full_cluster_names_the_limit_and_the_remedy(self):
        cluster = self.cluster(1, replicas=63, start=False, flags=["-shards", "1"])
        marmot.make_database(cluster[1].path(), ROWS)
        cluster[1].start().wait_ready()
        self.assertTrue(eventually(lambda: "member-limit" in conditions(cluster[1])))
        self.assertRegex(conditions(cluster[1])["member-limit"], "64 members.*marmot remove -down-for")
        self.assertRegex(conditions(cluster[1])["replica-down"], "and 55 more are not connected.*marmot remove")
        new = self.join(cluster, 65, role="replica")
        self.assertExits(new, "64 members, which is the limit.*marmot remove -down-for")
        time.sleep(1)
        done = pane.command("remove", "-down-for", "1s", node=cluster[1])
        self.assertEqual(done.stdout.count("is no longer a member"), 63, done.stdout)
        new.start().wait_log(r"\bready db=main\b")
        self.assertNotIn("member-limit", conditions(cluster[1]))

    def test_replicas_know_each_others_standbys_over_stretched_links(self):
        """Six other replicas get each report every 3 s, although it expires after 2 s elsewhere."""
        cluster = self.with_replicas(1, 7, "-write-through")
        for node in cluster.nodes:
            self.addCleanup(Supervisor(node, "sleep", "600").kill)

        def standbys():
            return [role["standbys"] for role in pane.status(cluster[8])["singletons"]]

        self.assertBecomes(standbys, [7])
        for _ in range(40):
            time.sleep(0.25)
            self.assertEqual(standbys(), [7])

    def test_status_names_the_distant_host_that_commits_wait_for(self):
        cluster = self.cluster(1, replicas=2, start=False, flags=["-shards", "1"])
        network = Network(cluster.nodes)
        self.addCleanup(network.close)
        network.set("far", network.links(1), latency=0.02)
        marmot.make_database(cluster[1].path(), ROWS)
        for node in [cluster[1].start(), cluster[2].start(), cluster[3].start("-write-through")]:
            node.wait_ready()
        self.assertTrue(eventually(lambda: all("distant-host" in conditions(cluster[i]) for i in (1, 3))))
        self.assertRegex(
            conditions(cluster[1])["distant-host"],
            r"^commits here wait for node 3\b[^,]*, and take at least [4-9]\d ms, [^.]*trip\. .*-read-your-writes never",
        )
        self.assertRegex(conditions(cluster[3])["distant-host"], r"wait for this host, and take at least [4-9]\d ms")
        self.assertNotIn("distant-host", conditions(cluster[2]))
        cluster[3].stop()
        cluster[3].start("-write-through", "-read-your-writes", "never").wait_ready()
        time.sleep(4)
        self.assertNotIn("distant-host", conditions(cluster[1]) | conditions(cluster[3]))
