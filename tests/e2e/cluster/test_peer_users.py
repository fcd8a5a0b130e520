"""Without a secret, a node's peers must belong to its own user or to root."""

import os
import shutil
import socket
import struct
import subprocess
import unittest

import manual
import marmot
from case import ROWS, Case
from secret_files import put, secret
from skips import no_ipv6, no_user_namespaces
from users import GROUP, OTHER, SERVICE, acting_as, as_user

import pane

ROOT = 0
REMEDY = r"marmot secret > FILE.*-secret-file FILE"
PACKET_REFUSED = 2
HEADER = struct.Struct("<IBB10x")  # length, version, kind

# Prints the first bytes of each connection.
LISTENER = """
import os, socket, sys
user, family, host, port = sys.argv[1:]
os.setuid(int(user))
listener = socket.create_server((host, int(port)), family=int(family))
listener.settimeout(30)
print("listening", flush=True)
while True:
    with listener.accept()[0] as connection:
        print(connection.recv(100), flush=True)
"""


def refusal(own, peer):
    return (rf"a node of user {own} needs a secret for a peer that belongs to "
            rf"user {peer}\. .*{REMEDY}")


@unittest.skipIf(os.geteuid() != 0, "needs root, to start programs as others")
class UsersCase(Case):
    family, host, written = socket.AF_INET, "127.0.0.1", "127.0.0.1"

    def prepare(self, founders=1):
        """Returns a cluster that has not started. Node 1 brings a row."""
        cluster = self.cluster(founders, start=False, flags=["-shards", "1"])
        cluster.folder.chmod(0o755)
        shutil.copy(marmot.MARMOT, cluster.folder / "marmot")
        marmot.make_database(cluster[1].path(), f"{ROWS}; INSERT INTO rows VALUES('a', 1)")
        for node in cluster.nodes:
            self.place(node)
        return cluster

    def place(self, node):
        node.address = lambda: f"{self.written}:{node.port}"
        node.program = node.cluster.folder / "marmot"
        return node

    def replica(self, cluster):
        return self.place(cluster.add(2, [cluster[1]], "replica"))

    @staticmethod
    def start(node, user, *flags, wrapper=()):
        for path in node.folder, *node.folder.iterdir():
            os.chown(path, user, GROUP)
        return node.start_command([*as_user(user), *wrapper, *node.command(*flags)])

    def answer_to(self, user, node):
        """Returns what the node sends to a program that speaks first."""
        with acting_as(user):
            client = self.enterContext(socket.socket(self.family))
        client.settimeout(marmot.DEADLINE)
        client.connect((self.host, node.port))
        client.sendall(b"not a packet of the protocol")
        with client.makefile("rb") as stream:
            return stream.read()

    def assertRefuses(self, node, user, pattern):
        answer = self.answer_to(user, node)
        length, _, kind = HEADER.unpack_from(answer)
        self.assertEqual((kind, len(answer)), (PACKET_REFUSED, HEADER.size + length))
        self.assertRegex(answer[HEADER.size:].decode(), pattern)

    def assertReplicates(self, replica):
        self.assertSees(replica.wait_ready(), [("a", 1)], "SELECT * FROM rows")


class OverIPv4(UsersCase):
    def test_a_node_of_the_same_user_joins(self):
        cluster = self.prepare()
        self.start(cluster[1], SERVICE).wait_ready()
        self.assertReplicates(self.start(self.replica(cluster), SERVICE))

    def test_a_node_of_another_user_cannot_join(self):
        cluster = self.prepare()
        first = self.start(cluster[1], SERVICE).wait_ready()
        # With -insecure, the intruder makes no check of its own.
        intruder = self.start(self.replica(cluster), OTHER, "-insecure")
        self.assertExits(intruder, refusal(SERVICE, OTHER))
        first.wait_log(f"stranger_dropped .*{refusal(SERVICE, OTHER)}")
        (shown,) = manual.blocks("text")["PEERS.md#without-a-secret"]
        shown = shown.replace("1000", str(SERVICE)).replace("1001", str(OTHER))
        self.assertIn(shown.strip().removesuffix("..."), first.log())
        self.assertEqual(len(pane.status(first)["peers"]), 1)
        self.assertFalse(os.path.exists(intruder.path()))

    def test_root_is_accepted_but_accepts_only_root(self):
        cluster = self.prepare()
        first = self.start(cluster[1], SERVICE).wait_ready()
        self.assertReplicates(self.start(self.replica(cluster), ROOT, "-insecure"))
        self.assertRefuses(first, OTHER, refusal(SERVICE, OTHER))
        self.assertRefuses(self.start(self.prepare()[1], ROOT).wait_ready(),
                           SERVICE, refusal(ROOT, SERVICE))

    def test_a_node_sends_nothing_to_a_listener_of_another_user(self):
        for way, event in ("-bootstrap", "refused"), ("-join", "joining"), ("-peers", "waiting"):
            with self.subTest(way):
                cluster = self.prepare(2)
                node, absent = cluster.nodes
                listener = self.listen_as(OTHER, absent.port)
                if way == "-join":
                    node.via = [absent]
                self.start_by(way, node, absent)
                self.assertEqual(listener.readline(), "b''\n")
                node.wait_log(f"{event} .*{refusal(SERVICE, OTHER)}")

    def listen_as(self, user, port):
        """Returns the output of a new LISTENER."""
        program = marmot.spawn(
            [marmot.PYTHON, "-c", LISTENER, user, int(self.family), self.host, port],
            stdout=subprocess.PIPE, text=True)
        self.addCleanup(program.communicate)
        self.addCleanup(program.kill)
        self.assertEqual(program.stdout.readline(), "listening\n")
        return program.stdout

    def start_by(self, way, node, other):
        if way != "-peers":
            return self.start(node, SERVICE)
        node.command = lambda: [
            node.program, "-peers", f"{node.address()},{other.address()}", "-expect", "2",
            "-bind", node.address(), "-bind-pane", "none", "-raft-path", node.raft,
            "-db-path", node.path()]
        self.start(node, SERVICE).wait_log("meeting ")
        self.assertRefuses(node, OTHER, refusal(SERVICE, OTHER))
        return node


@unittest.skipIf(no_ipv6(), "this host has no IPv6")
class OverIPv6(OverIPv4):
    family, host, written = socket.AF_INET6, "::1", "[::1]"


class WithoutTheCheck(UsersCase):
    def test_insecure_accepts_any_user(self):
        cluster = self.prepare()
        self.start(cluster[1], SERVICE, "-insecure").wait_ready()
        self.assertReplicates(self.start(self.replica(cluster), OTHER, "-insecure"))

    def test_a_secret_lets_two_users_share_a_cluster(self):
        cluster, shared = self.prepare(), secret()
        for node, user in (cluster[1], SERVICE), (self.replica(cluster), OTHER):
            path = put(node.folder / "secret", shared)
            self.start(node, user, "-secret-file", path).wait_ready()
        self.assertReplicates(cluster[2])


class UnknownUsers(UsersCase):
    @unittest.skipIf(no_user_namespaces(), "users may not create namespaces here")
    def test_a_user_outside_the_namespace_is_not_the_user_nobody(self):
        wrapper = "unshare", "--map-user=65534", "--map-group=65534"
        node = self.start(self.prepare()[1], SERVICE, wrapper=wrapper).wait_ready()
        self.assertRefuses(node, OTHER, f"has an unknown user .*{REMEDY}")

    def network(self):
        """Returns a command prefix for a new network, and the network's pid."""
        holder = marmot.spawn(["unshare", "-n", "sh", "-c", "echo; exec sleep 900"],
                              stdout=subprocess.PIPE)
        self.addCleanup(holder.communicate)
        self.addCleanup(holder.kill)
        holder.stdout.readline()
        return ["nsenter", "-n", "-t", holder.pid], holder.pid

    def test_a_peer_on_another_host_needs_insecure_on_both(self):
        (here, _), (there, pid) = self.network(), self.network()
        marmot.run([*here, "ip", "link", "add", "v", "type", "veth", "peer", "name", "v", "netns", pid])
        for inside, number in (there, 1), (here, 2):
            script = f"ip address add 10.9.0.{number}/24 dev v; ip link set v up; ip link set lo up"
            done = marmot.run([*inside, "sh", "-ec", script])
            self.assertEqual(done.returncode, 0, done.stdout)
        cluster = self.prepare()
        replica = self.replica(cluster)
        cluster[1].address = lambda: "10.9.0.1:8610"
        self.start(cluster[1], ROOT, "-insecure", wrapper=there).wait_ready()
        self.start(replica, ROOT, wrapper=here).wait_log(f"joining .*on another host.*{REMEDY}")
        replica.kill()
        self.assertReplicates(self.start(replica, ROOT, "-insecure", wrapper=here))
