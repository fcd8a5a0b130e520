"""Real members and renames fill the lists of BOUNDS.md."""

import shutil

import marmot
from case import ROWS
from marmot import eventually
from members import MemberCase
from sharding import names

import pane

NODES_MAX = 64
RENAMES_MAX = 1000


class FullLists(MemberCase):
    def start(self, n, program=marmot.MARMOT):
        self.hosts = self.cluster(n, start=False, flags=["-shards", "1", "-max-log-bytes", "1MiB"])
        marmot.make_database(self.hosts[1].path(), ROWS)
        for node in self.hosts.nodes:
            node.program = program
        self.hosts.start()

    def add_and_remove_replicas(self, ids):
        replicas = [self.hosts.add(i, [self.hosts[1]], "replica") for i in ids]
        for node in replicas:
            node.program = self.hosts[1].program
            node.start()
        for node in replicas:
            node.wait_log(r"\bready db=main\b")
        self.assertTrue(eventually(lambda: all(
            copy["state"] == "ready" for copy in pane.status(self.hosts[1])["databases"][0]["copies"])))
        for node in replicas:
            self.remove(node, self.hosts[1])
            node.kill()
            self.hosts.forget(node)
            shutil.rmtree(node.raft)

    def test_holders_that_filled_the_list_in_version_1_2_0_are_replaced(self):
        self.start(3, marmot.release("1.2.0") / "marmot")
        for first in range(4, NODES_MAX + 1, 8):
            self.add_and_remove_replicas(range(first, first + 8))
        self.hosts[3].kill()
        self.remove(self.hosts[3], self.hosts[1])
        self.hosts.forget(self.hosts[3])
        self.hosts.stop()
        for node in self.hosts.nodes:
            node.program = marmot.MARMOT
        self.hosts.start()
        new = self.join(self.hosts, 100)
        new.wait_log(r"\bready db=main\b")
        self.assertVotes(new, 1)
        self.hosts[2].kill()
        self.writes(self.hosts.session(1), "INSERT INTO rows VALUES('upgraded', 1)")
        self.assertSees(new, [(1,)], "SELECT count(*) FROM rows")

    def ask(self, *words):
        done = pane.command(*words, node=self.hosts[1])
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_a_shard_keeps_the_first_name_of_a_database_that_is_renamed_often(self):
        self.start(1)
        node = self.hosts[1]
        self.hosts.databases = []
        self.ask("rename", "main", "n1")
        node.stop()  # Without its flag, no node would record the name again.
        node.start("-db-path", f"n1={node.path()}").wait_ready()
        for i in range(1, RENAMES_MAX):
            self.ask("rename", f"n{i}", f"n{i + 1}")
        last = f"n{RENAMES_MAX}"
        refused = pane.command("rename", last, "final", node=node)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("cannot record another former name", refused.stdout)

        # PATHS.md releases a name like this.
        self.ask("attach", f"n5={node.path('n5')}")
        with self.hosts.session(1, "n5", busy_ms=30000) as session:
            session.sql("CREATE TABLE t(a)")
        self.ask("drop", "-yes", "n5")
        self.ask("rename", last, "final")

        self.hosts.databases = ["main"]
        new = self.join(self.hosts, 2).wait_ready()
        self.assertSees(new, [(0,)], "SELECT count(*) FROM rows")
        self.assertEqual(list(names(node)), ["final"])
