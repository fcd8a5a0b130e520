"""A name server that never answers delays nothing that can do without it."""

import os
import socket
import unittest

import marmot
from case import Case

WITH_OWN_RESOLVER = """
for file in hosts resolv.conf nsswitch.conf; do mount --bind "$0/$file" /etc/$file; done
exec "$@"
"""


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class SilentDns(Case):
    def two_nodes(self):
        """Their names are in /etc/hosts. Other lookups hang for 150 seconds."""
        cluster = self.cluster(2, start=False)
        address = "127.53.{}.{}".format(*divmod(cluster[1].port, 256))
        self.server = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        self.server.bind((address, 53))
        self.server.settimeout(marmot.DEADLINE)
        files = {
            "hosts": "127.0.0.1 localhost db1.test db2.test\n",
            "nsswitch.conf": "hosts: files dns\n",
            "resolv.conf": f"nameserver {address}\noptions timeout:30 attempts:5\n",
        }
        for node in cluster.nodes:
            node.advertise = f"db{node.id}.test:{node.port}"
            for name, text in files.items():
                (node.folder / name).write_text(text, "utf-8")
        return cluster.nodes

    def launch(self, node, command):
        shell = "unshare", "--mount", "sh", "-ec", WITH_OWN_RESOLVER, node.folder
        return node.start_command([*shell, *command])

    def remove_names(self, node):
        os.truncate(node.folder / "hosts", len("127.0.0.1 localhost"))

    def test_discovery_continues_with_the_addresses_that_it_has(self):
        first, second = self.two_nodes()

        def command(node):
            return [
                *(node.program, "-peers", f"{first.advertise},{second.advertise}"),
                *("-expect", 2, "-bind", node.address(), "-raft-path", node.raft),
                *("-bind-pane", f"localhost:{node.pane}", "-db-path", node.path()),
            ]

        self.launch(first, command(first)).wait_log("1 of 2 hosts answer")
        self.remove_names(first)
        self.server.recv(512)
        self.launch(second, command(second))
        first.wait_log("peer_up")

    def test_nodes_restart_with_stored_addresses_and_stop(self):
        nodes = self.two_nodes()
        for node in nodes:
            self.launch(node, node.command())
        for node in nodes:
            self.assertTrue(marmot.eventually((node.raft / "addresses").exists))
        for node in nodes:
            node.stop()
            self.remove_names(node)
        for node in nodes:
            self.launch(node, node.command())
        self.server.recv(512)
        for node in nodes:
            node.wait_log("peer_up")
        self.assertEqual([node.stop() for node in nodes], [0, 0])


if __name__ == "__main__":
    unittest.main()
