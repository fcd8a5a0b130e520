"""The history of takeovers and switchovers, in status and in the log."""

import signal
import time
import unittest

import marmot
from case import Case
from singleton import Supervisor, role

import pane


def history(node):
    """Oldest first. A move is complete when its pause is known."""
    return [
        (m["kind"], m["cause"], m["from"], m["to"], m["pause_seconds"] is not None)
        for m in reversed(pane.status(node)["role_moves"])
    ]


class History(Case):
    def supervise(self, cluster, *nodes):
        """The first one gets the role."""
        supervisors = {}
        for node in nodes:
            supervisors[node.id] = Supervisor(node, "sleep", 600)
            self.addCleanup(supervisors[node.id].kill)
            self.assertBecomes(lambda: role(nodes[0]).get("running"), True)
        for node in cluster.nodes:
            self.assertBecomes(lambda node=node: (role(node)["standbys"], role(node)["running"]), (len(nodes) - 1, True))
        return supervisors

    def switch_over(self, node, to):
        self.assertEqual(pane.ask(node, f"/switchover/main?to={to}", "POST").status, 202)
        self.assertBecomes(lambda: (role(node)["node"], role(node)["running"]), (to, True))

    def test_it_survives_the_lost_host_and_a_restart_of_all(self):
        cluster = self.rows_cluster(3)
        supervisors = self.supervise(cluster, cluster[1], cluster[2])
        self.switch_over(cluster[3], 2)
        moves = [("switchover", "requested", 1, 2, True)]
        self.assertBecomes(lambda: history(cluster[2]), moves)

        since, lost_at = len(cluster[3].log()), time.time()
        supervisors[2].kill()
        cluster[2].kill()
        moves.append(("takeover", "lost", 2, 1, True))
        self.assertBecomes(lambda: history(cluster[3]), moves)
        takeover = pane.status(cluster[3])["role_moves"][0]
        self.assertTrue(lost_at <= takeover["time"] <= time.time(), takeover)
        self.assertTrue(4 < takeover["pause_seconds"] < time.time() - lost_at + 2, takeover)
        self.assertRegex(cluster[3].log(), r" W takeover db=main node=1 former=2 cause=lost\n")
        self.assertNotRegex(cluster[3].log()[since:], r"leader shard=\d+ node=2 ")
        self.assertIn("takeover", [e["event"] for e in pane.status(cluster[3])["overview"]["events"]])
        line = r"\d:\d\d takeover of main from 2 to 1: the host stopped responding; pause [\d.]+ s\n"
        self.assertRegex(pane.command("status", node=cluster[3]).stdout, line + "$")
        self.assertRegex(pane.command("status", "-all", node=cluster[3]).stdout, line + ".* switchover of main from 1 to 2")

        supervisors[1].kill()
        cluster[2].start().wait_ready()
        self.assertBecomes(lambda: history(cluster[2]), moves)
        cluster.stop()
        cluster.start()
        for node in cluster.nodes:
            self.assertBecomes(lambda node=node: history(node), moves)
        self.assertNotIn(" W takeover ", cluster[3].log())

    def test_a_program_that_exits_is_a_takeover(self):
        cluster = self.rows_cluster(3)
        self.supervise(cluster, cluster[1], cluster[2])[1].process.terminate()
        self.assertBecomes(lambda: history(cluster[3]), [("takeover", "stopped", 1, 2, True)])
        self.assertBecomes(lambda: "not reporting" in pane.command("status", node=cluster[1]).stdout, True)

    def test_a_frozen_holder_logs_the_takeover_afterwards(self):
        cluster = self.rows_cluster(3)
        self.supervise(cluster, cluster[1], cluster[2])
        cluster[1].process.send_signal(signal.SIGSTOP)
        self.addCleanup(cluster[1].process.send_signal, signal.SIGCONT)
        self.assertBecomes(lambda: history(cluster[3]), [("takeover", "lost", 1, 2, True)])
        cluster[1].process.send_signal(signal.SIGCONT)
        for node in cluster.nodes:
            self.assertBecomes(lambda node=node: node.log().count(" W takeover db=main node=2 former=1 cause=lost\n"), 1)

    def test_a_program_that_never_works_is_a_takeover_without_a_known_pause(self):
        cluster = self.rows_cluster(3)
        for node in cluster[1], cluster[2]:
            flags = "-check", marmot.free_port(), "-grace", "3s"
            self.addCleanup(Supervisor(node, "sleep", 600, flags=flags).kill)
            self.assertBecomes(lambda: role(cluster[3]).get("node"), 1)
        self.assertBecomes(lambda: history(cluster[3])[:1], [("takeover", "failed", 1, 2, False)])

    def test_a_start_on_another_host_after_maintenance_is_a_switchover(self):
        cluster = self.rows_cluster(3)
        supervisors = self.supervise(cluster, cluster[1], cluster[2])
        self.assertEqual(pane.command("stop", "main", node=cluster[3]).returncode, 0)
        supervisors[1].kill()
        pane.command("resume", "main", node=cluster[3])
        self.assertBecomes(lambda: history(cluster[3]), [("switchover", "maintenance", 1, 2, True)])

    @unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
    def test_a_move_during_an_upgrade_reaches_the_last_node_afterwards(self):
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), "CREATE TABLE t(a)")
        cluster[3].program = marmot.RELEASE / "marmot"
        cluster.start()
        self.supervise(cluster, cluster[1], cluster[2])
        self.switch_over(cluster[3], 2)
        moves = [("switchover", "requested", 1, 2, True)]
        self.assertBecomes(lambda: history(cluster[1]), moves)
        self.switch_over(cluster[3], 1)
        moves.append(("switchover", "requested", 2, 1, True))
        self.assertBecomes(lambda: history(cluster[1]), moves)
        cluster[3].stop()
        cluster[3].program = cluster[1].program
        cluster[3].start().wait_ready()
        self.assertBecomes(lambda: history(cluster[3]), moves)
