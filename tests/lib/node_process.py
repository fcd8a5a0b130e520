"""Decides whether a node failed, even if its test never looked.

Every harness starts its nodes as a NodeProcess, and passes their problems and
those of their logs to require_none() when the test ends.
"""

import re
import signal
import subprocess

BUG = re.compile(r"assertion_failed|(?:Thread|Address|Leak)Sanitizer|runtime error:")
STOP_SIGNALS = {signal.SIGTERM, signal.SIGINT}


class NodeProcess(subprocess.Popen):
    """A process that records what could explain its exit, and dies with its parent.

    A test sets `exit_expected` if the node may exit by itself or with an error.
    That never excuses a crash."""

    def __init__(self, args, **options):
        self.exit_expected = False
        self.signals = set()  # The test sent these, or a failpoint may.
        if ":kill" in options.get("env", {}).get("MARMOT_FAIL", ""):
            self.signals.add(signal.SIGKILL)
        super().__init__(
            ["/usr/bin/setpriv", "--pdeathsig", "KILL", *map(str, args)], **options
        )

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
