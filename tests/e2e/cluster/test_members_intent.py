"""Membership follows the operator's intent when hosts move, are copied or are
replaced."""

import os
import re
import shutil
import socket
import unittest

import marmot
from case import ROWS
from members import FEW, MemberCase

import pane

WITH_OWN_NAMES = """
for file in hosts resolv.conf nsswitch.conf; do mount --bind "$0/$file" /etc/$file; done
exec "$@"
"""


def health(node):
    """Returns the status and its reason, which are empty until the pane listens."""
    try:
        answer = pane.ask(node, "/health").json()
    except OSError:
        return "", ""
    return answer["status"], answer["why"] or ""


class IntentCase(MemberCase):
    def assertReports(self, node, status, why):
        marmot.eventually(lambda: health(node)[0] == status and re.search(why, health(node)[1]))
        self.assertRegex(": ".join(health(node)), f"^{status}: .*{why}")

    def assertHealthy(self, *nodes):
        for node in nodes:
            self.assertBecomes(lambda n=node: health(n)[0] in ("ok", "leader", "replica"), True)

    def insert(self, node, tag):
        self.writes(node.cluster.session(node.id), f"INSERT INTO rows VALUES('{tag}', 1)")


class PeersCase(IntentCase):
    """Hosts bind a wildcard, advertise a name, and list the first three."""

    def hosts(self, n):
        cluster = self.cluster(n, start=False)
        secret = cluster.folder / "secret"
        secret.touch(0o600)
        secret.write_text("of no use to anybody else " * 2)
        cluster.flags = [*FEW, "-secret-file", secret]
        return cluster

    def name(self, node):
        return f"localhost:{node.port}"

    def prefix(self, node):
        return []

    def launch(self, node, advertise=None, peers=None):
        peers = peers or ",".join(map(self.name, node.cluster.nodes[:3]))
        return node.start_command([
            *self.prefix(node), node.program, "-peers", peers,
            "-bind", f"0.0.0.0:{node.port}", "-advertise", advertise or self.name(node),
            "-bind-pane", f"localhost:{node.pane}", "-raft-path", node.raft,
            "-db-path", f"main={node.path()}", *node.cluster.flags])

    def run_all(self, *nodes, **flags):
        for node in nodes:
            self.launch(node, **flags)
        self.assertHealthy(*nodes)

    def production(self, n=3):
        cluster = self.hosts(n)
        marmot.make_database(cluster[1].path(), ROWS)
        self.run_all(*cluster.nodes[:3])
        self.insert(cluster[1], "before")
        for node in cluster.nodes[:3]:
            self.assertSees(node, [("before",)], "SELECT tag FROM rows")
        return cluster

    def manage(self, command, node, asked):
        done = pane.command(command, self.name(node), node=asked, timeout=90)
        self.assertEqual(done.returncode, 0, done.stdout)

    def assertJoinsAs(self, node, role):
        self.run_all(node)
        self.assertEqual(health(node)[0] == "replica", role == "replica")
        if role == "voter":
            self.insert(node, "joined")


class Rejoining(PeersCase):
    def hosts(self, n):
        cluster = super().hosts(n)
        cluster.flags.append("-rejoin")
        return cluster

    def assertRejoined(self, node, tags):
        node.wait_log("started node=4")
        self.assertHealthy(node)
        self.assertSees(node, [(tag,) for tag in tags], "SELECT tag FROM rows")
        self.assertEqual(list(node.folder.rglob("*.before-marmot-*")), [])
        node.cluster[1].kill()
        self.insert(node, "with its vote")

    def test_a_node_that_was_removed_while_stopped_returns_with_its_files(self):
        cluster = self.production()
        self.manage("demote", cluster[3], cluster[1])
        cluster[3].stop()
        self.manage("remove", cluster[3], cluster[1])
        self.insert(cluster[1], "meanwhile")
        self.launch(cluster[3])
        self.assertRejoined(cluster[3], ["before", "meanwhile"])

    @marmot.expensive
    def test_a_running_node_returns_and_its_program_continues(self):
        cluster = self.production()
        session = cluster.session(3)
        self.writes(session, "INSERT INTO rows VALUES('open', 1)")
        self.manage("remove", cluster[3], cluster[1])
        self.assertRejoined(cluster[3], ["before", "open"])
        self.writes(session, "INSERT INTO rows VALUES('still open', 1)")

    @marmot.expensive
    def test_the_recovery_of_another_node_resets_no_log(self):
        cluster = self.production()
        cluster.stop()
        done = marmot.run([marmot.MARMOT, "recover", "-yes", "-raft-path", cluster[1].raft])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.run_all(cluster[1])
        self.launch(cluster[3]).wait_log("was removed from this cluster")
        # The refusal is logged again after 10 s.
        self.assertBecomes(lambda: cluster[3].log().count(" refused node=") > 1, True)
        self.assertNotIn("rejoining", cluster[3].log())

    @marmot.expensive
    def test_a_node_with_expect_0_leaves_the_creation_to_the_others(self):
        cluster = self.hosts(4)
        everyone = ",".join(map(self.name, cluster.nodes))
        cluster[4].env = {"MARMOT_EXPECT": "0"}
        self.launch(cluster[4], peers=everyone)
        self.assertReports(cluster[4], "starting", "no cluster answers")
        for node in cluster[1], cluster[2]:
            self.launch(node, peers=everyone)
        self.assertReports(cluster[1], "starting", "2 of 3 hosts")
        self.run_all(cluster[3], peers=everyone)
        self.assertReports(cluster[4], "replica", "")


class Addresses(PeersCase):
    def test_all_addresses_change_and_the_list_has_only_one_host(self):
        cluster = self.production()
        cluster.stop()
        for node in cluster.nodes:
            node.port = marmot.free_port()
        self.run_all(*cluster.nodes, peers=self.name(cluster[1]))
        cluster[1].kill()
        self.insert(cluster[2], "moved")
        self.assertBecomes(lambda: "withheld" in (cluster[2].raft / "members").read_text(), False)

    def test_the_list_counts_if_the_advertised_addresses_lead_nowhere(self):
        cluster = self.production()
        cluster.stop()
        stale = {node: self.name(node) for node in cluster.nodes}
        for node in cluster.nodes:
            node.port = marmot.free_port()
        for node in cluster.nodes:
            self.launch(node, advertise=stale[node])
        self.assertHealthy(*cluster.nodes)

    @marmot.expensive
    def test_an_outdated_list_keeps_working(self):
        cluster = self.production()
        first, second, moved = cluster.nodes
        cluster.stop()
        self.run_all(first, second, peers="localhost:9")
        first.stop()
        moved.port = marmot.free_port()
        # The list leads to a stored member, which is down, under another name.
        self.run_all(moved, peers=first.address())
        self.insert(moved, "moved")

    @marmot.expensive
    def test_a_moved_node_with_a_wrong_list_names_the_remedy(self):
        cluster = self.production()
        moved = cluster[3]
        moved.stop()
        moved.port = marmot.free_port()
        self.launch(moved, peers="localhost:9")
        self.assertReports(moved, "no-quorum", "1 of 3 reachable")
        self.assertRegex(str(pane.ask(moved, "/health").json()["warnings"]),
                         "only at the addresses in -peers")
        moved.stop()
        self.run_all(moved)

    def restore(self, production):
        """Returns stopped hosts at other addresses, with copies of the volumes."""
        copies = self.hosts(3)
        for node in production.nodes:
            done = marmot.run(["cp", "-aT", node.folder, copies[node.id].folder])
            self.assertEqual(done.returncode, 0, done.stdout)
            record = copies[node.id].raft / "main.member"
            record.write_text(record.read_text().replace(node.path(), copies[node.id].path()))
        return copies

    @marmot.expensive
    def test_restored_volumes_find_each_other_and_never_dial_production(self):
        production = self.production()
        production.stop()
        copies = self.restore(production)
        with socket.create_server(("127.0.0.1", production[3].port)) as third:
            third.setblocking(False)
            for _ in range(2):  # At the second start, their addresses are stored.
                self.run_all(copies[1], copies[2])
                self.insert(copies[1], "copy")
                copies.stop()
            self.run_all(*copies.nodes)
            self.assertSees(copies[3], [(3,)], "SELECT count(*) FROM rows")
            self.assertRaises(BlockingIOError, third.accept)
        self.run_all(*production.nodes)
        self.insert(production[3], "live")
        self.assertSees(production[1], [("before",), ("live",)], "SELECT tag FROM rows")

    @marmot.expensive
    def test_production_does_not_adopt_a_copy_at_a_listed_address(self):
        production = self.production()
        production.stop()
        copy = self.restore(production)[3]
        self.launch(copy).wait_log("started node=")
        peers = ",".join(map(self.name, [*production.nodes, copy]))
        self.run_all(production[1], production[2], peers=peers)
        self.assertFalse(marmot.eventually(lambda: "peer_up" in copy.log(), 4))
        self.run_all(production[3])


@marmot.expensive
class Replacements(PeersCase):
    def test_a_copied_advertise_line_evicts_nobody(self):
        cluster = self.production(4)
        owner, newcomer = cluster[1], cluster[4]
        self.launch(newcomer, advertise=self.name(owner))
        newcomer.wait_log("belongs to node")
        owner.stop()
        newcomer.wait_log("once the cluster has reached this node")
        self.assertFalse(marmot.eventually((newcomer.raft / "members").exists, 3))
        self.run_all(owner)
        self.insert(owner, "back")
        newcomer.wait_log("which is running. Give this host its own address")

    def test_the_replacement_for_one_of_five_voters_votes(self):
        cluster = self.production(7)
        for node in cluster[4], cluster[5]:
            self.assertJoinsAs(node, "replica")
            self.manage("promote", node, cluster[1])
        cluster[3].kill()
        self.manage("remove", cluster[3], cluster[1])
        self.assertJoinsAs(cluster[6], "voter")
        cluster[4].kill()
        cluster[4].wipe()
        self.assertJoinsAs(cluster[4], "voter")
        self.assertJoinsAs(cluster[7], "replica")

    def test_moving_a_vote_leaves_no_vacancy(self):
        cluster = self.production(5)
        self.assertJoinsAs(cluster[4], "replica")
        self.manage("promote", cluster[4], cluster[1])
        self.manage("remove", cluster[3], cluster[1])
        cluster[3].kill()
        self.assertJoinsAs(cluster[5], "replica")


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class NamesWithoutDns(PeersCase):
    """A name that /etc/hosts lacks fails to resolve, as no name server runs."""

    def name(self, node):
        return f"db{node.id}:{node.port}"

    def prefix(self, node):
        names = " ".join(f"db{n.id}" for n in node.cluster.nodes)
        files = {"hosts": f"127.0.0.1 localhost {names}\n",
                 "nsswitch.conf": "hosts: files dns\n",
                 "resolv.conf": "nameserver 127.54.0.1\n"}
        for name, text in files.items():
            (node.folder / name).write_text(text, "utf-8")
        return ["unshare", "--mount", "sh", "-ec", WITH_OWN_NAMES, node.folder]

    def test_a_host_that_the_list_lacks_replaces_a_lost_one(self):
        cluster = self.production(4)
        peers, lost = ",".join(map(self.name, cluster.nodes[:3])), cluster[3]
        lost.kill()
        self.manage("remove", lost, cluster[1])
        cluster.forget(lost)
        self.run_all(cluster[4], peers=peers)
        self.assertVotes(cluster[4])
        cluster[2].kill()
        self.insert(cluster[4], "joined")

    def test_a_reinstalled_host_regains_its_vote(self):
        cluster = self.production()
        reinstalled = cluster[3]
        reinstalled.kill()
        reinstalled.wipe()
        self.run_all(reinstalled)
        self.assertVotes(reinstalled)
        cluster[2].kill()
        self.insert(reinstalled, "joined")
        self.assertSees(cluster[1], [("before",), ("joined",)], "SELECT tag FROM rows")


@marmot.expensive
@unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
class WithReleasedNodes(PeersCase):
    """The hosts from the third on run the previous release."""

    def hosts(self, n):
        cluster = super().hosts(n)
        for node in cluster.nodes[2:]:
            node.program = marmot.RELEASE / "marmot"
        return cluster

    def test_a_released_node_takes_the_place_of_its_lost_disk(self):
        cluster = self.production(4)
        # Without another released member, the cluster would enable new features.
        self.assertJoinsAs(cluster[4], "replica")
        cluster[3].kill()
        cluster[3].wipe()
        self.assertJoinsAs(cluster[3], "voter")

    def test_a_released_node_is_found_after_all_addresses_change(self):
        cluster = self.production()
        cluster.stop()
        for node in cluster.nodes:
            node.port = marmot.free_port()
        self.run_all(*cluster.nodes)
        cluster[1].kill()
        self.insert(cluster[3], "moved")


class Bootstrap(IntentCase):
    """Two of three hosts lose their Raft directories while the third is down."""

    def lose_two(self, archive=False, keep_files=False):
        cluster = self.cluster(3, start=False, flags=FEW)
        if archive:
            cluster.flags += ["-archive", cluster.folder / "archive"]
        marmot.make_database(cluster[1].path(), ROWS)
        cluster.start()
        self.insert(cluster[1], "kept")
        self.assertSees(cluster[3], [("kept",)], "SELECT tag FROM rows")
        if archive:
            self.assertBecomes((cluster.folder / "archive/@index").exists, True)
        cluster.close_sessions()
        cluster.stop()
        for node in cluster[1], cluster[2]:
            if keep_files:
                shutil.rmtree(node.raft)
            else:
                node.wipe()
            node.start()
        return cluster

    @marmot.expensive
    def test_wiped_nodes_with_an_archive_wait_and_the_remedy_works(self):
        cluster = self.lose_two(archive=True)
        wiped, survivor = cluster.nodes[:2], cluster[3]
        self.assertReports(wiped[0], "no-quorum", "the archive has an earlier cluster.*node 3")
        survivor.start()
        self.assertReports(survivor, "no-quorum", "empty Raft directories.*marmot recover here")
        for node in wiped:
            self.assertReports(node, "no-quorum", "marmot recover there")
            self.assertNotIn(" cluster id=", node.log())
        cluster.stop()
        done = marmot.run([marmot.MARMOT, "recover", "-yes", "-raft-path", survivor.raft])
        self.assertEqual(done.returncode, 0, done.stdout)
        survivor.start()
        for node in wiped:
            node.wipe()
            node.via = [survivor]
            self.assertSees(node.start(), [("kept",)], "SELECT tag FROM rows")

    def test_wiped_nodes_with_database_files_wait_until_all_have_started(self):
        cluster = self.lose_two(keep_files=True)
        self.assertReports(cluster[1], "no-quorum", "main.db belonged to an earlier cluster")
        cluster[3].wipe()
        self.assertSees(cluster[3].start(), [("kept",)], "SELECT tag FROM rows")

    @marmot.expensive
    def test_a_majority_starts_once_it_has_read_an_empty_archive(self):
        cluster = self.cluster(3, start=False, flags=FEW)
        archive = cluster.folder / "mount" / "archive"
        cluster.flags += ["-archive", archive]
        marmot.make_database(cluster[1].path(), ROWS)
        cluster[1].start()
        self.assertReports(cluster[2].start(), "no-quorum", "cannot tell whether the archive")
        archive.mkdir(parents=True)
        self.assertSees(cluster[2], [], "SELECT tag FROM rows")
        self.assertBecomes((archive / "@index").exists, True)
        cluster[2].stop()
        # The late founder finds its own cluster in the archive.
        self.assertHealthy(cluster[3].start())
        self.insert(cluster[3], "late")

    @marmot.expensive
    def test_both_sides_are_unhealthy_when_the_earlier_cluster_returns(self):
        cluster = self.lose_two()
        wiped, survivor = cluster.nodes[:2], cluster[3]
        self.assertHealthy(*wiped)
        survivor.start()
        for node in wiped:
            self.assertReports(node, "split", "node 3 .* earlier cluster.*marmot recover")
            self.assertEqual(pane.ask(node, "/health").status, 503)
        self.assertReports(survivor, "no-quorum", "marmot recover here")
        self.remove(survivor, wiped[0])
        self.assertHealthy(*wiped)


if __name__ == "__main__":
    unittest.main()
