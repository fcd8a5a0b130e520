"""marmot run -singleton, and marmot switchover. The cases that wait for a lease
to expire are in long_singleton.py."""

import os
import signal
import unittest

import marmot
from case import Case
from marmot import eventually
from singleton import TABLE, Supervisor, active_nodes, role

import pane

GENERATIONS = "SELECT DISTINCT generation, node FROM log ORDER BY rowid"
# Ignores SIGTERM, and so does its child.
STUBBORN = "trap '' TERM; sleep 600 & echo child $!; wait"


class Singleton(Case):
    def supervise(self, node, *command, **options):
        supervisor = Supervisor(node, *command, **options)
        self.addCleanup(supervisor.kill)
        return supervisor

    def assertRole(self, node, /, **expected):
        eventually(lambda: expected.items() <= role(node).items())
        self.assertLessEqual(expected.items(), role(node).items())

    def test_the_role_moves_after_an_exit_and_a_switchover(self):
        """The database does not exist until the first instance creates it."""
        cluster = self.cluster(3)
        first = self.supervise(cluster[1])
        self.assertRole(cluster[1], code=200, node=1, generation=1)
        second = self.supervise(cluster[2], database=cluster[2].path())
        self.assertRole(cluster[2], code=503, node=1, here="standby")
        self.assertSees(cluster[3], [(1, 1)], GENERATIONS)
        self.assertIn(
            "singleton main: active on node 1, generation 1; this host is standby",
            pane.command("status", node=cluster[2]).stdout,
        )

        os.kill(first.program(), signal.SIGUSR1)
        self.assertEqual(first.process.wait(marmot.DEADLINE), -signal.SIGUSR1)
        self.assertSees(cluster[3], [(1, 1), (2, 2)], GENERATIONS)

        self.supervise(cluster[3])
        self.assertRole(cluster[3], here="standby")
        done = pane.command("switchover", "main", "3", node=cluster[1])
        node = f"node 3 ({cluster[3].address()})"
        self.assertEqual(done.stdout, f"main: {node} has the role, generation 3\n")
        self.assertSees(cluster[1], [(1, 1), (2, 2), (3, 3)], GENERATIONS)
        self.assertRole(cluster[2], here="standby", node=3)
        self.assertRole(cluster[3], code=200)
        self.assertEqual(active_nodes(cluster.nodes), [cluster[3]])
        second.process.terminate()
        self.assertEqual(second.process.wait(marmot.DEADLINE), -signal.SIGTERM)

    def test_the_program_survives_a_restart_and_a_refused_switchover(self):
        cluster = self.rows_cluster(3)
        self.assertIn(
            "no active instance",
            pane.command("switchover", "main", node=cluster[2]).stdout,
        )
        only = self.supervise(cluster[1], "sleep", 600)
        self.assertRole(cluster[1], code=200)
        self.assertTrue(eventually(lambda: len(only.pids()) == 4))
        program = only.program()
        cluster[1].stop()
        cluster[1].start()
        self.assertRole(cluster[1], code=200)
        for target, why in ("9", "no node"), ("2", "no standby accepted"):
            done = pane.command("switchover", "main", target, node=cluster[2])
            self.assertEqual(done.returncode, 1)
            self.assertIn(why, done.stdout)
        self.assertRole(cluster[1], code=200, generation=1)
        self.assertEqual(only.program(), program)
        self.assertEqual(pane.ask(cluster[1], "/health?singleton=other").status, 404)

    def test_an_older_generation_is_killed_and_cannot_write(self):
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), TABLE)
        cluster.start()
        first = self.supervise(cluster[1], "sh", "-c", STUBBORN, flags=["-timeout", 1])
        self.assertTrue(eventually(lambda: "child" in first.log()))
        processes = first.pids()[1:]
        uuid = pane.status(cluster[1])["databases"][0]["uuid"]
        # This session stands for a process of generation 1 that has escaped.
        old = cluster.session(1, env={"MARMOT_SINGLETON": f"1:{uuid}"})
        old.sql("BEGIN IMMEDIATE")
        old.sql("INSERT INTO log VALUES(1, 1, 0)")

        self.supervise(cluster[2])
        self.assertRole(cluster[2], here="standby")
        self.assertEqual(
            pane.command("switchover", "main", node=cluster[3]).returncode, 0
        )
        self.assertEqual([p for p in processes if os.path.exists(f"/proc/{p}")], [])
        self.assertSees(cluster[2], [(2, 2)], GENERATIONS, timeout=20)
        self.assertRefused(old, "COMMIT", "SQLITE_READONLY")
        self.assertRefused(old, "DELETE FROM log", "SQLITE_READONLY")
        self.assertIn("lost the singleton role", old.value("PRAGMA marmot_status"))
        self.writes(cluster.session(1, busy_ms=20000), "CREATE TABLE others(a)")


if __name__ == "__main__":
    unittest.main()
