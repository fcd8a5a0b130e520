"""marmot run -singleton -forward."""

import os
import socket
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor

import marmot
from case import Case
from marmot import eventually
from ports import free_port
from singleton import Supervisor, role

import pane

# Listens once a file exists. It sends its node's id, and then echoes its input.
SERVER = """
import os, resource, socketserver, sys, time
node, port, gate = sys.argv[1:]
print("open files:", resource.getrlimit(resource.RLIMIT_NOFILE)[0], flush=True)
class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        self.request.sendall(node.encode())
        while data := self.request.recv(65536):
            self.request.sendall(data)
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address, request_queue_size = True, 128
while not os.path.exists(gate):
    time.sleep(0.02)
Server(("127.0.0.1", int(port)), Echo).serve_forever()
"""

# Connects from and to one address, and prints the client address that REPORTER sees.
VISITOR = """
import socket, sys
source, port = sys.argv[1:]
with socket.create_connection((source, port), 20, (source, 0)) as client:
    print(client.recv(100).decode())
"""
REPORTER = """
import socket, sys
ip, port = sys.argv[1:]
family = socket.AF_INET6 if ":" in ip else socket.AF_INET
server = socket.create_server((ip, int(port)), family=family)
while True:
    client, address = server.accept()
    with client:
        client.send(address[0].encode())
"""


def read_all(client):
    with client.makefile("rb") as stream:
        return stream.read()


class Forwarding(Case):
    def supervise(self, node, ip="", limits="256:4096"):
        node.front, back = free_port(), free_port()
        supervisor = Supervisor(
            node,
            *(marmot.PYTHON, "-S", "-c", SERVER, node.id, back, node.folder / "listen"),
            flags=["-forward", f"{ip}{node.front}:{back}"],
            launcher=["prlimit", f"--nofile={limits}", marmot.MARMOT],
        )
        self.addCleanup(supervisor.kill)
        self.assertTrue(eventually(lambda: role(node).get("here")), supervisor.log())
        self.assertTrue(eventually(lambda: role(node)["node"]))
        return supervisor

    def connect(self, node):
        address = "127.0.0.1", node.front
        return self.enterContext(socket.create_connection(address, marmot.DEADLINE))

    def request(self, node):
        client = self.connect(node)
        client.sendall(b"?")
        client.shutdown(socket.SHUT_WR)
        return client

    def test_every_host_serves_and_connections_wait_for_a_takeover(self):
        one, two, three = self.rows_cluster(3).nodes
        first, second = self.supervise(one), self.supervise(two, "127.0.0.1:")
        waiting = [self.request(one), self.request(two)]
        first.process.terminate()
        self.assertBecomes(lambda: role(three)["node"], 2)
        self.supervise(three)
        waiting.append(self.request(three))
        for node in two, three:
            (node.folder / "listen").touch()
        self.assertEqual([read_all(client) for client in waiting], [b"2?"] * 3)
        first.process.wait(marmot.DEADLINE)
        self.assertIn("open files: 256", second.log())

        client, data = self.connect(three), os.urandom(20 << 20)
        with ThreadPoolExecutor() as pool:
            echoed = pool.submit(read_all, client)
            client.sendall(data)
            client.shutdown(socket.SHUT_WR)
            self.assertTrue(echoed.result() == b"2" + data)

        two.stop()
        self.assertEqual(read_all(self.request(three)), b"2?")
        two.start()
        second.kill()
        self.assertEqual(read_all(self.request(three)), b"3?")

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_only_a_local_client_looks_local(self):
        setup = (
            "ip link set lo up; ip address add 10.77.0.1/32 dev lo; "
            "ip address add fd77::1/128 dev lo nodad; echo; exec sleep 900"
        )
        network = marmot.spawn(["unshare", "-n", "sh", "-ec", setup], stdout=subprocess.PIPE)
        self.addCleanup(network.communicate)
        self.addCleanup(network.kill)
        network.stdout.readline()
        inside = "nsenter", "-n", "-t", network.pid
        node = self.cluster(1, start=False)[1]
        node.start_command([*inside, *node.command()]).wait_log("ready node=1")
        for local, remote in ("127.0.0.1", "10.77.0.1"), ("::1", "fd77::1"):
            supervisor = Supervisor(
                node,
                *(marmot.PYTHON, "-S", "-c", REPORTER, local, 8000),
                flags=["-forward", "8080:8000"],
                launcher=[*inside, marmot.MARMOT],
            )
            self.addCleanup(supervisor.kill)

            def visit(source):
                return marmot.run([*inside, marmot.PYTHON, "-S", "-c", VISITOR, source, 8080]).stdout.strip()

            self.assertBecomes(lambda: visit("127.0.0.1"), local)
            self.assertEqual([visit(ip) for ip in ("::1", "10.77.0.1", "fd77::1")], [local, remote, remote])
            supervisor.process.terminate()
            supervisor.process.wait(marmot.DEADLINE)

    def test_connections_beyond_the_limit_wait(self):
        one, two = self.rows_cluster(2).nodes
        (one.folder / "listen").touch()
        self.supervise(one)
        self.supervise(two, limits="64:64")
        for client in [self.connect(two) for _ in range(70)]:
            self.assertEqual(client.recv(1), b"1")
            client.close()

    @marmot.expensive
    def test_a_standby_without_a_route_fails_its_health_check(self):
        one, two = self.rows_cluster(2).nodes
        (two.folder / "listen").touch()
        without_port = Supervisor(one, "sleep", 600)
        self.addCleanup(without_port.kill)
        self.assertBecomes(lambda: role(one)["code"], 200)
        self.supervise(two)
        self.assertTrue(eventually(lambda: pane.ask(two, "/health").status == 503, 60))
        health = pane.ask(two, "/health").json()
        self.assertEqual(health["status"], "no-route")
        self.assertIn("has no port to forward to", health["why"])
        self.assertEqual(pane.ask(one, "/health").status, 200)
        self.assertEqual(pane.ask(two, "/health?check=reads").status, 200)
        done = pane.command("backup", "-all", two.folder / "backup", node=two)
        self.assertEqual(done.returncode, 0, done.stdout)
        without_port.process.terminate()
        self.assertEqual(read_all(self.request(two)), b"2?")
        self.assertBecomes(lambda: pane.ask(two, "/health").status, 200)

    def test_wrong_or_occupied_ports_are_refused(self):
        node = self.rows_cluster(1)[1]
        for words in ("-forward", "1:2"), ("-singleton", "main", "-forward", "2:2"):
            done = pane.command("run", *words, "--", "true")
            self.assertEqual(done.returncode, 2)
            self.assertIn("two different ports", done.stdout)
        only = Supervisor(node, flags=["-forward", f"{node.pane}:{free_port()}"])
        self.addCleanup(only.kill)
        self.assertEqual(only.process.wait(marmot.DEADLINE), 1)
        self.assertRegex(only.log(), f"cannot listen on port {node.pane}: .* in use")


if __name__ == "__main__":
    unittest.main()
