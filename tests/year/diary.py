"""The record of a run: what happened, in order, and what the oracles found."""

import collections
import threading
import time
from typing import NamedTuple

from marmot import eventually


class Finding(NamedTuple):
    """One violation, or one remarkable observation."""

    what: str  # The same text for all findings of one kind.
    detail: object
    fails: bool = True  # False marks a note, which does not fail the run.


def clock(seconds):
    """Formats a time of day in UTC, as the nodes' logs do."""
    milliseconds = int(seconds % 1 * 1000)
    return f"{time.strftime('%H:%M:%S', time.gmtime(seconds))}.{milliseconds:03}"


def lasting(problem, seconds):
    """Polls problem() until it returns a false value, or the time has passed.

    Returns the last value, so a true result describes a problem that did not end."""
    last = None

    def ended():
        nonlocal last
        last = problem()
        return not last

    eventually(ended, seconds, every=0.5)
    return last


class Diary:
    """Appends timed lines to a file, and collects findings and counts.

    Every method may be called from any thread."""

    def __init__(self, path):
        self.path = path
        self.findings = []
        self.counts = collections.defaultdict(collections.Counter)
        self._began = time.monotonic()
        self._lock = threading.Lock()

    def write(self, text):
        """Adds an entry. Its further lines are indented."""
        entry = text.replace("\n", "\n" + " " * 17)
        with self._lock, self.path.open("a") as file:
            print(clock(time.time()), entry, file=file)

    def progress(self, text):
        """Adds an entry, and prints it too."""
        self.write(text)
        print(f"{time.monotonic() - self._began:6.0f} s  {text}", flush=True)

    def count(self, group, name, amount=1):
        with self._lock:
            self.counts[group][name] += amount

    def report(self, findings):
        for finding in findings:
            self.findings.append(finding)
            label = "FAULT" if finding.fails else "NOTE"
            self.write(f"{label} {finding.what}: {finding.detail}")

    def fault(self, what, detail):
        self.report([Finding(what, detail)])

    def note(self, what, detail):
        self.report([Finding(what, detail, fails=False)])

    def failed(self):
        return any(finding.fails for finding in self.findings)

    def summary(self):
        """Yields lines with the counts, and the first finding of each kind."""
        for group, counts in sorted(self.counts.items()):
            items = (f"{name} {count}" for name, count in sorted(counts.items()))
            yield f"{group}: {', '.join(items)}"
        kinds = collections.defaultdict(list)
        for finding in self.findings:
            kinds[finding.fails, finding.what].append(finding.detail)
        for (fails, what), details in sorted(kinds.items()):
            label, length = ("FAULT", 1000) if fails else ("NOTE", 200)
            yield f"{label} {what} ({len(details)}): {str(details[0])[:length]}"
