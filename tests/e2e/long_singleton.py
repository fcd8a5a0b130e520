"""A singleton under kills, pauses and partitions, for $MARMOT_SINGLETON_SECONDS
(default 60) and until every fault has occurred. Prints the takeover times."""

import collections
import contextlib
import itertools
import os
import random
import signal
import sqlite3
import statistics
import time
import unittest

import marmot
from case import Case
from marmot import eventually
from partition import Network
from singleton import TABLE, Supervisor, active_nodes, send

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


if __name__ == "__main__":
    unittest.main()
