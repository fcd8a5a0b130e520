"""Copies of running hosts boot at other addresses."""

import os
import signal
import unittest

import marmot
from members import FEW, MemberCase

import pane

IS_A_COPY = r"is a copy of the Raft directory of node \d"


class Clones(MemberCase):
    def clone(self, production):
        """Returns a stopped cluster that has a snapshot of each host's disk."""
        self.writes(production.session(1), "INSERT INTO rows VALUES('before', 1)")
        clones = self.cluster(3, flags=FEW, start=False)
        for node in production.nodes:
            self.assertSees(node, [("before",)], "SELECT tag FROM rows")
            self.assertBecomes(lambda node=node: [
                peer["id"] for peer in pane.status(node)["peers"]
                if not peer["connected"] and not peer["self"]], [])
            os.kill(node.process.pid, signal.SIGSTOP)
            done = marmot.run(["cp", "-aT", node.folder, clones[node.id].folder])
            os.kill(node.process.pid, signal.SIGCONT)
            self.assertEqual(done.returncode, 0, done.stdout)
            # A real clone has the same paths on another machine.
            record = clones[node.id].raft / "main.member"
            record.write_text(record.read_text().replace(node.path(), clones[node.id].path()))
        return clones

    def test_clones_stop_and_stay_out_while_the_original_is_down(self):
        production = self.begin(3)
        clones = self.clone(production)
        writer = self.writer(production, production[1], "live", 2)
        for clone in clones.nodes:
            clone.start()
        for clone in clones.nodes:
            self.assertExits(clone, IS_A_COPY)
            self.assertNotIn("peer_up", clone.log())
            self.assertRegex("".join(node.log() for node in production.nodes),
                             rf"duplicate_node node={clone.id} .*{clone.address()}")
        self.assertWrote(production, writer)

        self.assertEqual(production[1].stop(), 0)
        self.assertExits(clones[1].start(), IS_A_COPY)
        production[1].start().wait_ready()
        self.writes(production.session(1), "INSERT INTO rows VALUES('after', 1)")
        self.assertSamePages(production)

        production.stop()
        done = marmot.run([marmot.MARMOT, "recover", "-yes", "-raft-path", clones[1].raft])
        self.assertEqual(done.returncode, 0, done.stdout)
        clones[1].start().wait_ready()
        self.writes(clones.session(1), "INSERT INTO rows VALUES('recovered', 1)")

    def test_cleanup_of_a_copy_on_the_same_host_spares_the_original(self):
        for flag, value in ("-db-dir", "dbs"), ("-db-path", "dbs/a.db"):
            with self.subTest(flag=flag):
                cluster = self.cluster(1, databases=(), start=False)
                node, copy = cluster[1], cluster.folder / "copy"
                (node.folder / "dbs").mkdir()
                marmot.make_database(node.path("dbs/a"), "CREATE TABLE t(a)")
                node.start(flag, node.folder / value).wait_ready()
                self.writes(cluster.session(1, "dbs/a"), "INSERT INTO t VALUES(1)")
                done = pane.command("attach", f"b={node.path('b')}", node=node)
                self.assertEqual(done.returncode, 0, done.stdout)
                self.assertEqual(node.stop(), 0)
                marmot.run(["cp", "-aT", node.folder, copy])
                before = sorted(node.folder.rglob("*"))
                done = pane.command("-cleanup", flag, copy / value,
                                    "-raft-path", copy / node.raft.name)
                self.assertEqual(done.returncode, 0, done.stdout)
                self.assertEqual(sorted(node.folder.rglob("*")), before)
                self.assertEqual(list(copy.glob("dbs/*-marmot*")), [])

    def test_a_staging_copy_is_another_cluster(self):
        production = self.begin(3)
        staging = self.clone(production)
        done = marmot.run(staging[1].command("-cleanup"))
        self.assertEqual(done.returncode, 0, done.stdout)
        staging[2].wipe()
        staging[3].wipe()
        staging.start()
        self.writes(staging.session(2), "INSERT INTO rows VALUES('staging', 1)")
        self.writes(production.session(2), "INSERT INTO rows VALUES('live', 1)")
        self.assertSees(staging[3], [("before",), ("staging",)], "SELECT tag FROM rows")
        self.assertSees(production[3], [("before",), ("live",)], "SELECT tag FROM rows")
        self.assertNotEqual(pane.status(staging[1])["node"]["cluster"],
                            pane.status(production[1])["node"]["cluster"])


if __name__ == "__main__":
    unittest.main()
