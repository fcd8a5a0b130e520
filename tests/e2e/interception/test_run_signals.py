"""Each signal reaches a program under marmot run exactly once."""

import contextlib
import fcntl
import os
import pathlib
import pty
import select
import shlex
import signal
import subprocess
import termios
import time

import marmot
from case import Case
from singleton import descendants, send

# Real-time signals are queued, so a duplicate cannot merge with the original.
COUNTED, MARK = signal.SIGRTMIN + 2, signal.SIGRTMIN + 3
# Prints the number of each signal. With "leave", it has its own process group.
# With "worker", the main process exits on SIGTERM, and its child goes on.
PROGRAM = """
import os, signal, sys
awaited = signal.valid_signals() - {signal.SIGCHLD}
signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
if "leave" in sys.argv:
    os.setpgid(0, 0)
if "worker" in sys.argv and os.fork() != 0:
    os._exit(signal.sigwait([signal.SIGTERM]) and 0)
os.write(1, b"pid %d\\n" % os.getpid())
while True:
    os.write(1, b"%d\\n" % signal.sigwait(awaited))
"""


class Running:
    """The program under `launcher`, in a session with its own terminal."""

    def __init__(self, launcher, *options, quoted=False):
        program = [marmot.PYTHON, "-S", "-c", PROGRAM, *options]
        self.terminal, inside = pty.openpty()
        self.process = subprocess.Popen(
            [*map(str, launcher), *([shlex.join(program)] if quoted else program)],
            stdin=inside,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            bufsize=0,
            env=marmot.environment(False),
            start_new_session=True,
            preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0),  # noqa: PLW1509
        )
        os.close(inside)
        self.pid = self.process.pid

    def line(self):
        if not select.select([self.process.stdout], [], [], marmot.DEADLINE)[0]:
            raise AssertionError("no signal arrives")
        return self.process.stdout.readline().decode()

    def await_start(self):
        self.program = int(self.line().removeprefix("pid "))

    def received(self):
        """Returns the signals so far. The mark is forwarded after all of them."""
        first = int(self.line())
        os.kill(self.pid, MARK)
        return [first, *iter(lambda: int(self.line()), MARK)]

    def signal_cgroup(self, number, busy_seconds=0):
        """Like systemd, this begins with the main process."""
        others = sorted(descendants(self.pid))
        os.kill(self.pid, number)
        until = time.monotonic() + busy_seconds
        while time.monotonic() < until:
            pass
        send(others, number)

    def hang_up(self):
        os.close(self.terminal)
        self.terminal = None

    def close(self):
        if self.process.poll() is None:
            send([self.pid, *descendants(self.pid)], signal.SIGKILL)
        self.process.wait()
        self.process.stdout.close()
        if self.terminal is not None:
            self.hang_up()


class Signals(Case):
    def launcher(self):
        return [marmot.MARMOT, "run", "--"]

    def start(self, *options, launcher=None, quoted=False):
        running = Running(launcher or self.launcher(), *options, quoted=quoted)
        self.addCleanup(running.close)
        running.await_start()
        return running

    def check_each_target(self, running):
        for number in COUNTED, signal.SIGHUP, signal.SIGCONT, signal.SIGTERM:
            for name, sender in (
                ("process", lambda n: os.kill(running.pid, n)),
                ("group", lambda n: os.killpg(running.pid, n)),
                ("cgroup", running.signal_cgroup),
            ):
                sender(number)
                self.assertEqual(running.received(), [number], name)

    def test_for_the_process_the_group_and_the_cgroup(self):
        self.check_each_target(self.start())

    def test_for_a_program_that_has_left_the_group(self):
        self.check_each_target(self.start("leave"))

    def test_from_a_sender_that_is_slow_to_reach_the_program(self):
        running = self.start()
        running.signal_cgroup(COUNTED, busy_seconds=0.2)
        self.assertEqual(running.received(), [COUNTED])

    def test_from_the_terminal(self):
        running = self.start()
        for key, number in (b"\x1a", signal.SIGTSTP), (b"\x03", signal.SIGINT):
            os.write(running.terminal, key)
            self.assertEqual(running.received(), [number])
        running.hang_up()  # The kernel signals only the session's leader.
        self.assertCountEqual(
            {*running.received()} - {signal.SIGCONT}, [signal.SIGHUP]
        )

    def test_for_every_process_named_marmot(self):
        running = self.start()
        for pid in running.pid, *descendants(running.pid):
            with contextlib.suppress(FileNotFoundError):
                names = [pathlib.Path(f"/proc/{pid}/{f}") for f in ("comm", "cmdline")]
                if any(b"marmot" in name.read_bytes() for name in names):
                    os.kill(pid, COUNTED)
        self.assertEqual(running.received(), [COUNTED])


class SignalsWithoutTheFilter(Signals):
    def launcher(self):
        return [marmot.PYTHON, marmot.ROOT / "tests/lib/old_kernel.py", *super().launcher()]


class SingletonSignals(Signals):
    def launcher(self):
        node = self.rows_cluster(1)[1]
        return [marmot.MARMOT, "run", "-singleton", node.path(), "--"]

    def test_a_worker_gets_one_sigterm_although_the_main_process_exits(self):
        launcher = self.launcher()
        for target in "process", "group", "cgroup":
            running = self.start("worker", launcher=launcher)
            front = descendants(running.pid)[0]
            if target == "cgroup":
                running.signal_cgroup(signal.SIGTERM)
            else:
                (os.killpg if target == "group" else os.kill)(running.pid, signal.SIGTERM)
            self.assertEqual(int(running.line()), signal.SIGTERM, target)
            self.assertBecomes(lambda pid=front: os.path.exists(f"/proc/{pid}"), False)
            time.sleep(0.2)  # A second SIGTERM would follow the exit at once.
            os.kill(running.program, MARK)
            self.assertEqual(int(running.line()), MARK, target)
            os.kill(running.program, signal.SIGKILL)
            running.process.wait(marmot.DEADLINE)


class ExecSignals(Case):
    start = Signals.start

    def test_the_application_of_a_node(self):
        node = self.cluster(1, start=False)[1]
        running = self.start(launcher=[*node.command(), "-exec"], quoted=True)
        _node, *application = descendants(running.pid)
        for others in [], application:
            send([running.pid, *others], COUNTED)
            self.assertEqual(running.received(), [COUNTED])
