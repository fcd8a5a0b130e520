"""The node as a process of somebody's shell or service: who reads its log,
what is open and exported when it starts, and which signals it gets."""

import os
import pty
import signal
import socket
import struct
import subprocess
import termios
import time

import guest
import marmot
from case import ROWS, Case
from marmot import eventually

import pane


class Surroundings(Case):
    def start_with(self, node, **streams):
        """Start it with streams and an environment of the test's own."""
        streams = {"stdin": subprocess.DEVNULL, "env": marmot.environment(False),
                   **streams}
        node.spawn(node.command(), **streams)

    def unread_pipe(self):
        """The writing end of a pipe whose reader does not read."""
        reader, writer = os.pipe()
        self.addCleanup(os.close, reader)
        self.addCleanup(os.close, writer)
        return writer

    def fill(self, writer):
        """What is left of its 64 KiB, as some days of lines would."""
        os.set_blocking(writer, False)
        try:
            while True:
                os.write(writer, b"." * 512)
        except BlockingIOError:
            os.set_blocking(writer, True)

    def test_marmot_run_forwards_a_signal_that_arrives_while_it_starts(self):
        # A blocked signal stays pending across exec, but not across fork.
        sender = (
            "import os, signal, sys\n"
            "signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])\n"
            "os.kill(os.getpid(), signal.SIGTERM)\n"
            "os.execv(sys.argv[1], sys.argv[1:])"
        )
        program = "import signal; print(signal.sigtimedwait([signal.SIGTERM], 20))"
        run = marmot.MARMOT, "run", "--", marmot.PYTHON, "-c", program
        done = marmot.run([marmot.PYTHON, "-c", sender, *run])
        self.assertIn("si_signo=15", done.stdout)

    def test_the_signals_of_log_rotation_are_ignored(self):
        node = self.cluster(1)[1]
        node.process.send_signal(signal.SIGUSR1)
        node.process.send_signal(signal.SIGUSR2)
        self.assertEqual(node.stop(), 0)

    def test_a_log_that_nobody_reads(self):
        """The pipe is full: the node serves, and stops when it is told to."""
        node = self.cluster(1, start=False)[1]
        marmot.make_database(node.path(), ROWS)
        pipe = self.unread_pipe()
        self.start_with(node, stdout=pipe, stderr=pipe)
        # Until the node has claimed the file, a write would bypass it.
        self.assertTrue(eventually(
            lambda: os.path.exists(f"{node.path()}-marmot")))
        session = node.cluster.session(1)
        self.writes(session, "INSERT INTO rows VALUES('room', 1)")
        self.fill(pipe)
        self.writes(node.cluster.session(1),
                    "INSERT INTO rows VALUES('full', 1)")
        self.assertEqual(node.stop(15), 0)
        self.assertSees(node, [(2,)], "SELECT count(*) FROM rows")

    def test_a_stopped_terminal(self):
        """Ctrl-S at a node that the majority needs; Ctrl-Q brings the lines."""
        cluster = self.cluster(2, start=False)
        marmot.make_database(cluster[1].path(), ROWS)
        reader, terminal = pty.openpty()
        self.addCleanup(os.close, reader)
        self.addCleanup(os.close, terminal)
        os.set_blocking(reader, False)
        said = bytearray()

        def has_said(word):
            try:
                said.extend(os.read(reader, 65536))
            except BlockingIOError:
                pass
            return word in said

        cluster[1].start()
        self.start_with(cluster[2], stdout=terminal, stderr=terminal)
        self.assertTrue(eventually(lambda: has_said(b" ready node=2")), said)
        termios.tcflow(terminal, termios.TCOOFF)
        cluster[1].kill()
        cluster[1].start()
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('one', 1)")
        self.writes(cluster.session(2), "INSERT INTO rows VALUES('two', 1)")
        self.assertFalse(has_said(b"peer_down"), said)
        termios.tcflow(terminal, termios.TCOON)
        self.assertTrue(eventually(lambda: has_said(b"peer_down")), said)

    def test_closed_descriptors(self):
        """Started with 0, 1 and 2 closed: nothing of the node's gets those
        numbers, where any library might write a message into it."""
        node = self.cluster(1, start=False)[1]
        marmot.make_database(node.path(), ROWS)
        node.spawn(
            ["/bin/sh", "-c", 'exec "$0" "$@" <&- >&- 2>&-', *node.command()],
            env=marmot.environment(False))
        self.assertTrue(eventually(
            lambda: os.path.exists(f"{node.path()}-marmot")))
        self.writes(node.cluster.session(1), "INSERT INTO rows VALUES('a', 1)")
        files = f"/proc/{node.process.pid}/fd"
        for number in range(2):
            self.assertEqual(os.readlink(f"{files}/{number}"), "/dev/null")
        log = os.open(f"{files}/2", os.O_RDONLY | os.O_NONBLOCK)
        self.assertIn(b"started node=1", os.read(log, 65536))
        os.close(log)
        self.assertEqual(node.stop(), 0)

    def test_what_the_shell_exports_for_applications(self):
        """LD_PRELOAD and MARMOT_REQUIRE: the node and its commands start, and
        other libraries stay preloaded."""
        other = "libm.so.6"
        exported = {"LD_PRELOAD": f"{marmot.PRELOAD}:{other}",
                    "MARMOT_REQUIRE": "1"}
        node = self.cluster(1, start=False)[1]
        node.env = exported
        node.start().wait_ready()
        self.writes(node.cluster.session(1), ROWS)
        with open(f"/proc/{node.process.pid}/environ", "rb") as file:
            self.assertIn(f"LD_PRELOAD={other}".encode(),
                          file.read().split(b"\0"))
        copy = str(node.folder / "copy")
        for command in ["backup", "main", copy], ["restore", "main", copy]:
            done = marmot.run([marmot.MARMOT, *command,
                               "-pane", f"localhost:{node.pane}"], env=exported)
            self.assertEqual(done.returncode, 0, done.stdout)

    def test_no_descriptors_left(self):
        """A program that opens more than the node can take hears "locked", the
        log says why, and the other database and the pane are served."""
        cluster = self.cluster(1, start=False, databases=("main", "other"))
        node = cluster[1]
        for name in cluster.databases:
            marmot.make_database(node.path(name), ROWS)
        node.start_command(["sh", "-c", 'ulimit -n 128 && exec "$@"', "sh",
                            *node.command()]).wait_ready()
        held = []
        for _ in range(150):
            held.append(socket.socket(socket.AF_UNIX))
            held[-1].connect(node.path() + "-marmot")
        node.wait_log("connection_refused db=main .*descriptors.*LimitNOFILE")
        self.assertRefused(cluster.session(1, busy_ms=300),
                           "INSERT INTO rows VALUES('many', 1)")
        cluster.session(1, "other").sql("INSERT INTO rows VALUES('few', 1)")
        health = pane.ask(node, "/health")
        self.assertEqual(health.status, 200, health.body)
        for connection in held:
            connection.close()
        self.injects_failures = True  # The node had no descriptors left.
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('room', 1)")

    def test_a_program_does_not_fill_the_log(self):
        """One that says the same wrong thing again and again is heard once a
        second."""
        node = self.rows_cluster(1)[1]
        stranger = guest.Guest(node.path())
        started = time.monotonic()
        for _ in range(500):
            stranger.send(guest.HELLO, struct.pack("<QQII", 1, 1, 1, 0))
            stranger.receive()
            with socket.socket(socket.AF_UNIX) as noise:
                noise.connect(node.path() + "-marmot")
                noise.sendall(b"GET / HTTP/1.1\r\n\r\n")
        seconds = time.monotonic() - started
        for event in "file_moved", "session_dropped":
            node.wait_log(event)
            self.assertLessEqual(node.log().count(event), seconds + 2)


class Signals(Case):
    def test_hangup_is_an_orderly_stop(self):
        """The terminal was closed: status 0, and the log says what it was."""
        node = self.cluster(1, start=False)[1]
        marmot.make_database(node.path(), ROWS)
        # The tests themselves may run under nohup.
        node.start_command(["env", "--default-signal=HUP", *node.command()]).wait_ready()
        node.process.send_signal(signal.SIGHUP)
        self.assertEqual(node.wait_exit(), 0)
        self.assertRegex(node.log(), "(?i)signal.*hangup")
        self.assertRegex(node.log(), "stopped node=1")

    def test_nohup_stays_nohup(self):
        """Where SIGHUP is ignored at the start, it stays ignored."""
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        marmot.make_database(node.path(), ROWS)
        node.start_command(["nohup", *node.command()]).wait_ready()
        node.process.send_signal(signal.SIGHUP)
        time.sleep(0.5)
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('on', 1)")
        self.assertEqual(node.stop(), 0)
