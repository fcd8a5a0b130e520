"""READY=1 reaches a service manager whose queue is full, as systemd's can be under load."""

import contextlib
import socket
import subprocess
import time

import marmot
from case import Case

STALL_SECONDS = 3
PROGRAM = """
import os, socket, sys
if sys.argv[1] == "main" or os.fork() == 0:
    socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
    print("sent", flush=True)
os.read(0, 1)
"""


class BusyManager(Case):
    def full_queue(self, folder):
        """Returns the manager's socket, which accepts nothing until it is read."""
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind(str(folder / "notify"))
        manager.settimeout(marmot.DEADLINE)
        with contextlib.suppress(BlockingIOError):
            while True:
                with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as other:
                    other.sendto(b"STATUS=another service", socket.MSG_DONTWAIT, manager.getsockname())
        return manager

    def await_ready(self, manager):
        time.sleep(STALL_SECONDS)
        while manager.recv(4096) != b"READY=1":
            pass

    def start(self, manager, *words):
        process = marmot.spawn(
            [marmot.MARMOT, "run", *words],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=marmot.environment(False, NOTIFY_SOCKET=manager.getsockname()),
        )
        self.enterContext(process)
        self.addCleanup(process.terminate)
        return process

    def start_program(self, sender):
        manager = self.full_queue(self.cluster(1, start=False)[1].folder)
        process = self.start(manager, "--", marmot.PYTHON, "-S", "-c", PROGRAM, sender)
        self.assertEqual(process.stdout.readline(), b"sent\n")
        return manager, process

    def test_a_node_becomes_ready(self):
        node = self.cluster(1, start=False)[1]
        manager = self.full_queue(node.folder)
        node.start_command(["env", f"NOTIFY_SOCKET={manager.getsockname()}", *node.command()])
        self.assertBecomes(lambda: "ready node=1" in node.log(), True)
        self.await_ready(manager)
        node.wait_ready()

    def test_a_program_becomes_ready(self):
        self.await_ready(self.start_program("main")[0])

    def test_a_child_of_a_program_reports_that_it_is_ready(self):
        self.await_ready(self.start_program("child")[0])

    def test_a_singleton_becomes_ready(self):
        node = self.rows_cluster(1)[1]
        manager = self.full_queue(node.folder)
        process = self.start(manager, "-singleton", node.path(), "--", "sh", "-c", "echo started; exec cat")
        self.assertEqual(process.stdout.readline(), b"started\n")
        self.await_ready(manager)

    def test_signals_reach_the_program_meanwhile(self):
        _, process = self.start_program("main")
        process.terminate()
        self.assertEqual(process.wait(marmot.DEADLINE), -15)
