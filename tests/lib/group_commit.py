"""Writers whose transactions form a chain."""

import re
import signal
import unittest

import marmot
from failpoints import FailCase
from marmot import eventually

from pane import ask

needs_vfs = unittest.skipIf(marmot.VIA, "system calls alone make no chains")


def chained(session):
    return int(re.search(r"chained=(\d+)", session.value("PRAGMA marmot_status"))[1])


@needs_vfs
class ChainCase(FailCase):
    """`second` has begun upon a commit of `first` that no majority has."""

    def signal_others(self, number):
        for node in self.others:
            node.process.send_signal(number)

    def chain(self, node_rules=None, rules=None, begin=("BEGIN IMMEDIATE",), **options):
        self.begin = begin  # Its last statement takes the write lock.
        self.nodes = cluster = self.fail_cluster()
        self.node, *self.others = cluster.nodes
        if node_rules:
            self.node_armed = self.restart_with(self.node, node_rules)
        self.first = self.fail_session(cluster, self.node, busy_ms=20000)
        self.second, self.armed_second = self.fail_session(
            cluster, self.node, ",".join(filter(None, [
                "guest.chained:1+:delay=1", rules])), busy_ms=20000, **options)
        self.armed_second.on()
        self.assertTrue(eventually(self.try_to_chain, 60))

    def try_to_chain(self):
        """The lease lasts 0.3 s, which a busy machine may let pass."""
        self.writes(self.first, "DELETE FROM rows")
        self.first.script("BEGIN IMMEDIATE; INSERT INTO rows VALUES('first', 1)")
        for statement in self.begin[:-1]:
            self.second.sql(statement)
        self.second.send("sql", sql=self.begin[-1])
        self.assertTrue(eventually(self.one_waits))
        self.signal_others(signal.SIGSTOP)
        self.first.send("sql", sql="COMMIT")
        if eventually(self.armed_second.acted, 1, every=0.01):
            self.second.receive()
            return True
        self.signal_others(signal.SIGCONT)
        self.first.receive()
        self.second.receive()
        self.second.sql("ROLLBACK")
        self.armed_second.forget()
        return False

    def one_waits(self):
        [database] = ask(self.node, "/status").json()["databases"]
        return database["writing"]["waiting"] == 1

    def write(self):
        self.second.sql("INSERT INTO rows SELECT 'second', max(n) + 1 FROM rows")

    def both_commit(self):
        self.second.send("sql", sql="COMMIT")
        self.signal_others(signal.SIGCONT)
        self.first.receive()
        self.second.receive()

    def lose_first(self):
        """The others never hear of it, and write something else."""
        for node in self.nodes.nodes:
            node.kill()
        for node in self.others:
            node.start()
        self.writes(self.nodes.session(2), "INSERT INTO rows VALUES('other', 1)")
        self.node.start()
        self.assertRaises(marmot.SqlError, self.first.receive)
