"""A singleton under kills, pauses and partitions, for $MARMOT_SINGLETON_SECONDS
(default 60) and until every fault has occurred. Prints the takeover times."""

import collections
import contextlib
import itertools
import os
import random
import signal
import socket
import sqlite3
import statistics
import time
import unittest

import browser
import marmot
from case import Case
from marmot import eventually
from partition import Network
from singleton import TABLE, Supervisor, active_nodes, role, send

import pane

SECONDS = float(os.environ.get("MARMOT_SINGLETON_SECONDS", "60"))
# The promised seconds from a fault to the first commit of the next instance.
LIMITS = {
    "program killed": 2,
    "switchover": 2,
    "supervisor killed": 10,
    "host killed": 10,
    "host paused": 10,
    "supervisor paused": 10,
    "application paused": 10,
    "node paused": 10,
    "partition": 10,
}


class Faults(Case):
    def setUp(self):
        self.hosts = self.cluster(3, start=False)
        self.network = Network(self.hosts)
        self.addCleanup(self.network.close)
        marmot.make_database(self.hosts[1].path(), TABLE)
        self.supervisors = {}
        self.addCleanup(lambda: [s.kill() for s in self.supervisors.values()])
        self.restart_missing()

    def restart_missing(self):
        for node in self.hosts.nodes:
            if not node.running():
                node.start(*self.network.flags(node))
            if node not in self.supervisors or not self.supervisors[node].pids():
                self.supervisors[node] = Supervisor(node)

    @staticmethod
    def query(node, statement, *parameters):
        try:
            return marmot.read_plain(node.path(), statement, *parameters)
        except sqlite3.OperationalError:
            return []

    def settle(self):
        """Waits until all nodes follow one instance; returns it and its generation."""
        since = time.time()
        latest = "SELECT node, generation FROM log WHERE time > ? ORDER BY rowid DESC"

        def settled():
            self.restart_missing()
            rows = [self.query(n, latest + " LIMIT 1", since) for n in self.hosts.nodes]
            if not rows[0] or rows != rows[:1] * 3:
                return None
            node = self.hosts[rows[0][0][0]]
            idle = all(
                len(s.pids()) == 1 for n, s in self.supervisors.items() if n != node
            )
            return idle and active_nodes(self.hosts.nodes) == [node] and rows[0][0]

        state = eventually(settled, 60, every=0.2)
        self.assertTrue(state, [s.log() for s in self.supervisors.values()])
        time.sleep(1 + random.random())  # faults hit at any point between renewals
        return self.hosts[state[0]], state[1]

    @contextlib.contextmanager
    def fault(self, kind, node):
        supervisor = self.supervisors[node]
        paused = {
            "host paused": [node.process.pid, *supervisor.pids()],
            "supervisor paused": [supervisor.process.pid],
            "application paused": supervisor.pids(),
            "node paused": [node.process.pid],
        }.get(kind, [])
        send(paused, signal.SIGSTOP)
        if kind == "program killed":
            os.kill(supervisor.program(), signal.SIGKILL)
        elif kind == "switchover":
            self.assertEqual(
                pane.command("switchover", "main", node=node).returncode, 0
            )
        elif kind == "supervisor killed":
            supervisor.process.kill()
        elif kind == "host killed":
            self.network.cut_off.add(node)  # the peers see no closed connection
            node.kill()
            supervisor.kill()
        elif kind == "partition":
            self.network.cut_off.add(node)
        try:
            yield
        finally:
            self.network.cut_off.clear()
            # The program resumes first, and tries to commit before it is killed.
            for pid in reversed(paused):
                send([pid], signal.SIGCONT)
                time.sleep(0.2)

    def takeover(self, kind):
        node, generation = self.settle()
        other = next(n for n in self.hosts.nodes if n != node)
        first = "SELECT time FROM log WHERE generation > ? ORDER BY rowid LIMIT 1"
        began = time.time()
        with self.fault(kind, node):
            rows = eventually(lambda: self.query(other, first, generation))
            self.assertTrue(rows, f"no takeover after {kind}")
            if kind in ("partition", "node paused"):
                self.assertEqual(len(self.supervisors[node].pids()), 1)
        successor, _ = self.settle()
        self.assertNotEqual(successor, node, f"the role moved back after {kind}")
        return rows[0][0] - began

    def test_instances_never_interleave(self):
        times, end = collections.defaultdict(list), time.monotonic() + SECONDS
        for kind in itertools.cycle(random.sample(list(LIMITS), len(LIMITS))):
            if time.monotonic() > end and len(times) == len(LIMITS):
                break
            times[kind].append(self.takeover(kind))
        node, _ = self.settle()
        rows = self.query(node, "SELECT generation, node FROM log ORDER BY rowid")
        runs = [generation for (generation, _), _ in itertools.groupby(rows)]
        print(f"\n{len(rows)} commits by {len(runs)} instances")
        print("fault                count  median s  max s  limit s")
        for kind, limit in LIMITS.items():
            middle, most = statistics.median(times[kind]), max(times[kind])
            print(f"{kind:20} {len(times[kind]):5} {middle:9.2f} {most:6.2f} {limit:8}")
        self.assertEqual(runs, sorted(set(runs)))
        self.assertGreater(len(runs), len(LIMITS))
        self.assertEqual([k for k in LIMITS if max(times[k]) > LIMITS[k]], [])


class Changes(Case):
    def supervise(self, node, *command, **options):
        supervisor = Supervisor(node, *command, **options)
        self.addCleanup(supervisor.kill)
        return supervisor

    def assertActive(self, node, name="main"):
        self.assertTrue(eventually(lambda: role(node, name)["code"] == 200))

    def test_the_role_survives_compaction_a_move_and_a_restart(self):
        cluster = self.rows_cluster(3, flags=["-max-log-entries", 64])
        active = self.supervise(cluster[1])
        self.assertActive(cluster[1])
        self.assertSees(cluster[2], [(1,)], "SELECT 1 FROM log LIMIT 1")
        program = active.program()
        cluster[3].stop()
        self.assertSees(
            cluster[2], [(1,)], "SELECT count(*) > 150 FROM log", timeout=90
        )
        cluster[3].start().wait_ready()
        shard = pane.status(cluster[1])["databases"][0]["shard"]
        done = pane.command("rename", "main", "renamed", node=cluster[2])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertActive(cluster[1], "renamed")
        self.assertNotEqual(pane.status(cluster[1])["databases"][0]["shard"], shard)
        time.sleep(9)  # longer than a lease from the old shard
        self.assertEqual(active.program(), program)
        self.assertEqual(role(cluster[3], "renamed")["generation"], 1)

    def test_a_program_with_its_own_sqlite_is_fenced(self):
        """Its writes go through the supervisor of system calls."""
        cluster = self.rows_cluster(3)
        insert = "INSERT INTO rows VALUES('old', 1)"
        loop = f'while :; do sqlite3 {cluster[1].path()} "{insert}"; sleep 0.1; done'
        old = self.supervise(cluster[1], "env", "-i", "sh", "-c", loop)
        self.assertSees(cluster[2], [(1,)], "SELECT 1 FROM rows LIMIT 1")
        old.process.send_signal(signal.SIGSTOP)
        self.supervise(cluster[2], "sleep", 600)
        self.assertActive(cluster[2])
        count = marmot.read_plain(cluster[2].path(), "SELECT count(*) FROM rows")
        errors = old.log().count("Error")
        self.assertTrue(eventually(lambda: old.log().count("Error") > errors + 3))
        self.assertSees(cluster[1], count, "SELECT count(*) FROM rows", timeout=1)

    def test_a_standby_is_a_ready_service(self):
        cluster = self.rows_cluster(2)
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind(str(cluster.folder / "notify"))
        manager.settimeout(marmot.DEADLINE)
        self.supervise(cluster[1])
        self.assertActive(cluster[1])
        env = {"NOTIFY_SOCKET": cluster.folder / "notify"}
        standby = self.supervise(cluster[2], env=env)
        self.assertEqual(manager.recv(100), b"READY=1")
        self.assertEqual(manager.recv(100), b"STATUS=standby, node 1 has the role")
        standby.process.send_signal(signal.SIGHUP)
        self.assertEqual(
            pane.command("switchover", "main", node=cluster[1]).returncode, 0
        )
        self.assertActive(cluster[2])
        standby.process.terminate()
        self.assertEqual(standby.process.wait(marmot.DEADLINE), -signal.SIGTERM)
        self.assertActive(cluster[1])

    @unittest.skipUnless(browser.program(), "chromium is not installed")
    def test_the_dashboard_shows_the_role(self):
        node = self.rows_cluster(1)[1]
        self.supervise(node, "sleep", 600)
        page = browser.Browser()
        self.addCleanup(page.close)
        page.open(f"http://127.0.0.1:{node.pane}/")
        table = "document.getElementById('singletons')?.innerText"
        self.assertTrue(page.wait(rf"/main\s+active\s+1\s+1\s+active/.test({table})"))

    @unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
    def test_the_program_starts_after_the_last_upgrade(self):
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), TABLE)
        cluster[3].program = marmot.RELEASE / "marmot"
        cluster.start()
        supervisors = [
            self.supervise(node, database=node.path()) for node in cluster.nodes[1:]
        ]
        for supervisor, why in zip(supervisors, ("upgrade the other", "too old")):
            self.assertTrue(eventually(lambda s=supervisor, why=why: why in s.log()))
        self.assertEqual(active_nodes(cluster.nodes[:2]), [])
        cluster[3].stop()
        cluster[3].program = marmot.MARMOT
        cluster[3].start()
        self.assertSees(cluster[1], [(1,)], "SELECT DISTINCT generation FROM log")


if __name__ == "__main__":
    unittest.main()
