"""Decides whether a node failed, even if its test never looked.

Every harness starts its nodes as a NodeProcess, and passes their problems and
those of their logs to require_none() when the test ends.
"""

import contextlib
import os
import pathlib
import re
import select
import signal
import subprocess
import uuid

BUG = re.compile(r"assertion_failed|(?:Thread|Address|Leak)Sanitizer|runtime error:")
STOP_SIGNALS = {signal.SIGTERM, signal.SIGINT}


class NodeProcess(subprocess.Popen):
    """A process that records what could explain its exit, and dies with its parent.

    A test sets `exit_expected` if the node may exit by itself or with an error.
    That never excuses a crash.

    Many tests change the files of a node that has exited. The process that keeps
    them locked for some seconds therefore ends too, unless `keeps_locks` is set."""

    def __init__(self, args, **options):
        self.exit_expected = self.keeps_locks = False
        self.token = uuid.uuid4().hex  # The node's keeper inherits it.
        options["env"] = {**options.get("env", os.environ), "TEST_NODE": self.token}
        self.signals = set()  # The test sent these, or a failpoint may.
        if ":kill" in options["env"].get("MARMOT_FAIL", ""):
            self.signals.add(signal.SIGKILL)
        super().__init__(
            ["/usr/bin/setpriv", "--pdeathsig", "KILL", *map(str, args)], **options
        )

    def keepers(self):
        """Returns the ids of this node's processes named marmot-locks."""
        found = []
        for pid in filter(str.isdigit, os.listdir("/proc")):
            facts = pathlib.Path("/proc", pid)
            with contextlib.suppress(OSError):
                is_keeper = (facts / "comm").read_bytes() == b"marmot-locks\n"
                if is_keeper and self.token.encode() in (facts / "environ").read_bytes():
                    found.append(int(pid))
        return found

    def kill_keepers(self):
        for pid in self.keepers():
            with contextlib.suppress(ProcessLookupError), open(os.pidfd_open(pid), "rb") as keeper:
                signal.pidfd_send_signal(keeper.fileno(), signal.SIGKILL)
                exit_watch = select.poll()
                exit_watch.register(keeper, select.POLLIN)
                exit_watch.poll(30000)

    def _note_exit(self, ask, *arguments):
        was_running = self.returncode is None
        status = ask(*arguments)
        if was_running and status is not None and not self.keeps_locks:
            self.kill_keepers()
        return status

    def poll(self):
        return self._note_exit(super().poll)

    def wait(self, timeout=None):
        return self._note_exit(super().wait, timeout)

    def send_signal(self, sig):
        if self.poll() is None:
            self.signals.add(sig)
        super().send_signal(sig)

    def problems(self):
        """Describes an unexplained exit, in a list that is otherwise empty."""
        status = self.poll()
        if status is None or -status in self.signals & {signal.SIGKILL, *STOP_SIGNALS}:
            return []
        if status < 0:
            return [f"died of {signal.Signals(-status).name}"]
        # A wrapper such as a shell reports a crash as 128 plus the signal.
        if self.exit_expected and status < 128:
            return []
        if status == 0 and self.signals & STOP_SIGNALS:
            return []
        return [f"exited unexpectedly with status {status}"]


def problems(name, processes, log):
    """Lists the unexplained exits of a node, and the first bug that its log reports."""
    found = [problem for process in processes for problem in process.problems()]
    if BUG.search(log):
        found.append(f"logged: {next(filter(BUG.search, log.splitlines()))}")
    return [f"{name} {problem}" for problem in found]


def require_none(found):
    if found:
        raise AssertionError("\n".join(found))
