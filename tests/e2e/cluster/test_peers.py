"""One command line for every host: nodes find each other, and one cluster."""

import re
import socket
import uuid

import marmot
from case import ROWS
from members import FEW, SHARDS, MemberCase

import pane


class Peers(MemberCase):
    def hosts(self, n, expect=3, **options):
        """Nodes that are told no number; the test calls them 1 to n."""
        cluster = self.cluster(n, start=False, flags=FEW, **options)
        cluster.peers = ",".join(node.address() for node in cluster.nodes)
        for node in cluster.nodes:
            node.expect = expect
        return cluster

    def launch(self, node, *extra):
        return node.start_command(
            [
                node.program,
                "-peers",
                node.cluster.peers,
                "-expect",
                node.expect,
                "-bind",
                node.address(),
                "-bind-pane",
                f"localhost:{node.pane}",
                "-raft-path",
                node.raft,
                "-db-path",
                f"main={node.path()}",
                *node.cluster.flags,
                *extra,
            ]
        )

    def number(self, node):
        """The one that the cluster gave it, once it can write."""
        return int(node.wait_log(r"\bready node=(\d+)\b")[1])

    def test_three_found_one_cluster_and_start_again(self):
        cluster = self.hosts(3)
        marmot.make_database(cluster[2].path(), ROWS)
        for node in cluster.nodes:
            self.launch(node)
        numbers = {node: self.number(node) for node in cluster.nodes}
        self.assertEqual(list(numbers.values()), [1, 2, 3])
        for node in cluster.nodes:
            node.wait_log(r"\bready db=main\b")
            self.writes(
                cluster.session(node.id), f"INSERT INTO rows VALUES('host', {node.id})"
            )
        cluster.close_sessions()
        self.assertEqual(cluster.stop(), [0, 0, 0])
        for node in reversed(cluster.nodes):
            self.launch(node)
        for node in cluster.nodes:
            self.assertEqual(self.number(node), numbers[node])
            self.assertSees(node, [(1,), (2,), (3,)], "SELECT n FROM rows ORDER BY n")

    def test_the_ids_follow_the_list_and_an_unlisted_host_comes_last(self):
        cluster = self.hosts(5, expect=5)
        order = [cluster[n] for n in (4, 2, 5, 3, 1)]
        cluster.peers = ",".join(node.address() for node in order)
        self.launch(cluster[4], "-advertise", f"localhost:{cluster[4].port}")
        for node in order[1:]:
            self.launch(node)
        self.assertEqual([self.number(node) for node in order], [5, 1, 2, 3, 4])

    def test_hosts_with_different_lists_agree_on_the_ids(self):
        cluster = self.hosts(3)
        addresses = [node.address() for node in cluster.nodes]
        for first, node in enumerate(cluster.nodes):
            cluster.peers = ",".join(addresses[first:] + addresses[:first])
            self.launch(node)
        self.assertEqual(sorted(map(self.number, cluster.nodes)), [1, 2, 3])
        self.assertOneCluster(cluster.nodes)

    def test_no_id_is_used_again_after_a_removal_or_a_recovery(self):
        cluster = self.hosts(3)
        first, second, third = cluster.nodes
        for node in cluster.nodes:
            self.launch(node)
        self.assertEqual([self.number(node) for node in cluster.nodes], [1, 2, 3])
        third.stop()
        self.assertEqual(pane.command("remove", third.address(), node=first).returncode, 0)
        third.wipe()
        self.launch(third)
        self.assertEqual(self.number(third), 4)
        self.assertMembers(first, dict.fromkeys((1, 2, 4), "voter"))
        cluster.stop()
        done = marmot.run([marmot.MARMOT, "recover", "-yes", "-raft-path", first.raft])
        self.assertEqual(done.returncode, 0, done.stdout)
        second.wipe()
        for node, number in (first, 1), (second, 5):
            self.launch(node)
            self.assertEqual(self.number(node), number)

    def assertOneCluster(self, nodes):
        """All know the same cluster, by their files."""

        def known():
            known.ids = [
                re.findall(r"^cluster (\S+)", (node.raft / "members").read_text())[0]
                for node in nodes
            ]
            return all(uuid.UUID(text).int for text in known.ids)

        self.assertTrue(marmot.eventually(known), known.ids)
        self.assertEqual(len(set(known.ids)), 1, known.ids)

    def test_one_is_late_and_two_do_not_begin_without_it(self):
        cluster = self.hosts(3)
        secret = cluster.folder / "secret"
        secret.touch(0o600)
        secret.write_text("of no use to anybody else " * 2)
        cluster.flags = ["-secret-file", secret]
        first, second, late = cluster.nodes
        self.launch(late)
        self.launch(first)
        first.wait_log(r"waiting why=\"2 of 3 hosts answer at")
        self.assertFalse((first.raft / "members").exists())
        self.launch(second)
        self.assertEqual(sorted(map(self.number, cluster.nodes)), [1, 2, 3])
        self.assertOneCluster(cluster.nodes)

    def test_another_expect_is_told_and_founds_nothing(self):
        cluster = self.hosts(3)
        wrong = cluster[3]
        wrong.expect = 1
        for node in cluster.nodes[:2]:
            self.launch(node)
        cluster[1].wait_log(r"waiting why=\"2 of 3 hosts answer at")
        self.launch(wrong)
        cluster[1].wait_log(rf"{wrong.address()} has -expect 1, here it is 3")
        wrong.wait_log(r"has -expect 3, here it is 1")
        for node in cluster.nodes:
            self.assertFalse((node.raft / "members").exists())
        wrong.kill()
        wrong.expect = 3
        self.launch(wrong)
        self.assertEqual(sorted(map(self.number, cluster.nodes)), [1, 2, 3])
        self.assertOneCluster(cluster.nodes)

    def test_a_wiped_host_takes_its_place_and_a_fourth_one_follows(self):
        cluster = self.hosts(4)
        marmot.make_database(cluster[1].path(), ROWS)
        for node in cluster.nodes[:3]:
            self.launch(node)
        for node in cluster.nodes[:3]:
            self.number(node)
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('kept', 1)")
        more = pane.command("shards", 8, node=cluster[1])
        self.assertEqual(more.returncode, 0, more.stdout)
        lost = cluster[3]
        old = self.number(lost)
        lost.kill()
        lost.wipe()
        self.launch(lost)  # with the -shards of the beginning
        lost.wait_log(rf"waiting why=\".* belongs to node {old}, which was running")
        self.assertEqual(self.number(lost), 4)
        self.assertTrue(
            any(f"replacing node={old} " in node.log() for node in cluster.nodes)
        )
        self.assertVotes(lost, groups=8)
        self.assertSees(lost, [(1,)], "SELECT n FROM rows")
        self.launch(cluster[4])
        self.assertEqual(self.number(cluster[4]), 5)
        roles = dict.fromkeys({1, 2, 3, 4} - {old}, "voter")
        self.assertMembers(cluster[1], {**roles, 5: "replica"})
        self.assertOneCluster(cluster.nodes)

    def test_a_cluster_of_flags_is_entered(self):
        cluster = self.begin(1)
        node = cluster.add(2, [cluster[1]])
        cluster.peers, node.expect = cluster[1].address(), 3
        self.launch(node)
        self.assertEqual(self.number(node), 2)
        self.assertVotes(node)
        self.assertSees(node, [], "SELECT n FROM rows")

    def test_of_two_clusters_behind_one_list_none_is_entered(self):
        one, other = self.begin(1), self.begin(1)
        node = one.add(2, [one[1]])
        one.peers = f"{one[1].address()},{other[1].address()}"
        node.expect = 3
        self.launch(node)
        node.wait_log(r"two clusters answer at")
        self.assertTrue(node.running())
        self.assertFalse((node.raft / "members").exists())

    def test_hosts_whose_addresses_have_all_changed_find_each_other(self):
        cluster = self.hosts(3)
        for moved in False, True:
            for node in cluster.nodes:
                node.port = marmot.free_port() if moved else node.port
            cluster.peers = ",".join(n.address() for n in cluster.nodes)
            for node in cluster.nodes:
                self.launch(node)
            for node in cluster.nodes:
                self.number(node)
            self.assertOneCluster(cluster.nodes)
            cluster.stop()

    def test_founders_that_are_killed_go_on_where_they_were(self):
        cluster = self.hosts(3)
        for cut in "founding nodes=3", "started node=":
            for node in cluster.nodes:
                self.launch(node)
            self.assertTrue(
                marmot.eventually(lambda c=cut: any(c in n.log() for n in cluster.nodes))
            )
            for node in cluster.nodes:
                node.kill()
        for node in cluster.nodes:
            self.launch(node)
        self.assertEqual(sorted(map(self.number, cluster.nodes)), [1, 2, 3])
        self.assertOneCluster(cluster.nodes)

    def test_a_founder_that_promised_comes_when_the_others_have_begun(self):
        cluster = self.hosts(3)
        stores = sorted(str(uuid.uuid4()) for _ in cluster.nodes)
        promise = "".join(
            f"node {n.id} voter {store} {n.address()}\n"
            for n, store in zip(cluster.nodes, stores)
        )
        for node, store in zip(cluster.nodes, stores):
            node.raft.mkdir()
            for name in ["founding", "members"][: 1 if node.id == 3 else 2]:
                (node.raft / name).write_text(
                    f"cluster {uuid.UUID(int=0)}\nshards {SHARDS}\n"
                    f"store {store}\n{promise}"
                )
        marmot.make_database(cluster[1].path(), ROWS)
        for node in cluster.nodes[:2]:
            self.launch(node)
        for node in cluster.nodes[:2]:
            node.wait_log(r"\bready db=main\b")
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('early', 1)")
        self.assertOneCluster(cluster.nodes[:2])
        self.launch(cluster[3])
        self.assertEqual(self.number(cluster[3]), 3)
        self.assertVotes(cluster[3])
        self.assertSees(cluster[3], [(1,)], "SELECT n FROM rows")
        cluster[2].kill()
        self.writes(cluster.session(3), "INSERT INTO rows VALUES('late', 2)")
        self.assertOneCluster(cluster.nodes)
        self.assertFalse((cluster[3].raft / "founding").exists())

    def test_who_has_promised_or_asked_does_not_turn_to_something_else(self):
        cluster = self.begin(1)
        store = uuid.uuid4()
        said = f"cluster {uuid.UUID(int=0)}\nshards 4\nstore {store}\n"
        cluster.peers = cluster[1].address()
        for number, line, expected in (
            (2, f"node 1 voter {store} a:1", "has begun to create a"),
            (3, "joining", "no cluster answers at"),
        ):
            node = cluster.add(number, [cluster[1]])
            node.expect = 1
            node.raft.mkdir()
            (node.raft / "founding").write_text(f"{said}{line}\n")
            if line == "joining":
                cluster.peers = node.address()
            self.launch(node)
            node.wait_log(rf"waiting why=\".*{expected}")
            self.assertFalse((node.raft / "members").exists())
        self.assertMembers(cluster[1], {1: "voter"})

    def test_nothing_is_founded_beside_somebody_who_does_not_say_who_it_is(self):
        """As a node of an older version does not."""
        cluster = self.hosts(1, expect=1)
        with socket.create_server(("127.0.0.1", 0)) as older:
            address = f"127.0.0.1:{older.getsockname()[1]}"
            cluster.peers += f",{address}"
            self.launch(cluster[1])
            for _ in range(3):
                asked, _ = older.accept()
                asked.recv(4096)
                asked.close()
            cluster[1].wait_log(rf"{address} did not identify itself")
            self.assertFalse((cluster[1].raft / "members").exists())
        self.assertEqual(self.number(cluster[1]), 1)
