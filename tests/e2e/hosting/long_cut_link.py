"""A singleton with -forward, and a standby that loses its link to the active host."""

import json
import os
import subprocess
import unittest

import marmot
from case import ROWS, Case
from marmot import eventually
from singleton import Supervisor

SERVER = marmot.PYTHON, "-m", "http.server", "-b", "127.0.0.1", "8000"


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class CutLink(Case):
    def network(self):
        """Returns the pid of a process that has a network of its own."""
        holder = marmot.spawn(
            ["unshare", "-n", "sh", "-c", "echo; exec sleep 900"], stdout=subprocess.PIPE
        )
        self.addCleanup(holder.communicate)
        self.addCleanup(holder.kill)
        holder.stdout.readline()
        return holder.pid

    def shell(self, network, line):
        done = marmot.run(["nsenter", "-n", "-t", network, "sh", "-ec", line])
        self.assertEqual(done.returncode, 0, done.stdout)

    def get(self, node, url):
        return marmot.run([*node.inside, "curl", "-s", "--noproxy", "*", "-m", 5, url]).stdout

    def health(self, node):
        return json.loads(self.get(node, f"localhost:{node.pane}/health") or "{}")

    def assertServes(self, node):
        self.assertTrue(eventually(lambda: "<html" in self.get(node, "localhost:8080/"), 60))
        self.assertTrue(eventually(lambda: self.health(node).get("why", "") is None, 60))

    def assertNoRoute(self, node, text):
        eventually(lambda: text in (self.health(node).get("why") or ""), 60, every=0.5)
        health = self.health(node)
        self.assertEqual(health["status"], "no-route", health)
        self.assertIn(text, health["why"])

    def start(self, node):
        node.start_command([*node.inside, *node.command()])

    def setUp(self):
        switch = self.network()
        self.shell(switch, "ip link add name bridge0 up type bridge")
        cluster = self.cluster(3, start=False)
        secret = cluster.folder / "secret"
        secret.touch(0o600)
        secret.write_text(marmot.run([marmot.MARMOT, "secret"]).stdout)
        cluster.flags += ["-shards", 1, "-secret-file", secret]
        self.nodes = cluster.nodes
        for node in self.nodes:
            node.network = self.network()
            node.inside = "nsenter", "-n", "-t", node.network
            node.address = lambda node=node: f"10.9.0.{node.id}:8610"
            peer = f"peer name eth0 netns {node.network}"
            self.shell(switch, f"ip link add v{node.id} master bridge0 up type veth {peer}")
            self.shell(node.network, f"ip address add 10.9.0.{node.id}/24 dev eth0")
            self.shell(node.network, "ip link set lo up; ip link set eth0 up")
        marmot.make_database(cluster[1].path(), ROWS)
        for node in self.nodes:
            self.start(node)

    def test_the_standby_fails_its_health_check_until_the_link_returns(self):
        leader, active, standby = self.nodes
        for node in active, leader, standby:
            node.wait_log("ready db=main")
            supervisor = Supervisor(
                node,
                *SERVER,
                flags=("-forward", "8080:8000"),
                launcher=(*node.inside, marmot.MARMOT),
            )
            self.addCleanup(supervisor.kill)
            self.assertServes(node)

        ends = (active, standby), (standby, active)
        for here, there in ends:  # The packets go to a hardware address that nothing has.
            self.shell(
                here.network, f"ip neighbor replace 10.9.0.{there.id} lladdr 2:0:0:0:0:9 dev eth0"
            )
        self.assertNoRoute(standby, "cannot forward to port 8080 of 10.9.0.2")
        self.assertServes(leader)
        self.assertServes(active)

        standby.stop()  # The node forgets the address of the active instance.
        self.start(standby)
        self.assertNoRoute(standby, "receives no reports from its active host")

        for here, there in ends:
            self.shell(here.network, f"ip neighbor delete 10.9.0.{there.id} dev eth0")
        self.assertServes(standby)


if __name__ == "__main__":
    unittest.main()
