"""Supervises one program of faults.py, and compares its reports with the database.

A request is an `order` or a `returning` of scenario.py. Its outcome is what the
program has reported, and decides which rows the request may have:

    committed   The program answered `ok`. All rows exist, with the id that it got.
    failed      The program reported an error, or rolled back. No row exists.
    unknown     The error means an unknown outcome (GUARANTEES.md), or the program
                exited before it answered. All rows exist, or none.

If an error says "(audited)", the program has written one more row after its COMMIT failed,
and before any ROLLBACK. That row has the tag "TAG audit", and must exist.
"""

import collections
import contextlib
import dataclasses
import itertools
import os
import re
import select
import signal
import subprocess
import time

import marmot

ANSWER_SECONDS = 90
RESTART_STATUS = 75
UNKNOWN = re.compile("disk I/O error|out of memory")
ANSWER = re.compile(r"(ok|error) ([^\s:]+):? ?(.*)")
ROWS = {"order": 2, "returning": 1}


class Violation(Exception):
    """`kind` is the word in the table of results."""

    def __init__(self, kind, detail):
        super().__init__(detail)
        self.kind = kind


@dataclasses.dataclass
class Request:
    verb: str
    tag: str
    rejected: bool  # The application rolls this order back.
    outcome: str = None
    text: str = ""  # The id or the error that the program has reported.

    def has_worked(self):
        return "rejected" in self.text if self.rejected else self.outcome == "committed"

    def check(self, ids_by_tag):
        ids = ids_by_tag[self.tag]
        seen = f"{self.verb} {self.tag} is {self.outcome} ({self.text}), and has the rows {ids}"
        if self.rejected and ids:
            raise Violation("KEPT", f"although it was rolled back, {seen}")
        if self.outcome == "failed" and ids:
            raise Violation("KEPT", seen)
        if len(ids) not in (0, ROWS[self.verb]):
            raise Violation("PARTIAL", seen)
        if self.outcome == "committed" and (not ids or (self.text and int(self.text) != ids[0])):
            raise Violation("LOST", seen)
        if "(audited)" in self.text and not ids_by_tag[f"{self.tag} audit"]:
            raise Violation("LOST", f"the audit row is missing: {seen}")


class Application:
    """One program and its requests. `directory` has their files and the log."""

    def __init__(self, setup, path, directory):
        self.setup, self.path, self.directory = setup, path, directory
        self.process, self.restarts = None, 0
        self.may_restart = False  # The current fault may end the program with status 75.
        self.requests, self.unanswered = [], {}
        self.numbers = itertools.count()
        self.gate = None  # The descriptor of the FIFO at which an order waits.
        directory.mkdir()

    def start(self):
        """A hundred programs must not starve the nodes, so they get a lower priority."""
        with open(self.directory / "log", "a") as log:
            self.process = marmot.spawn_cheaply(
                ["nice", *self.setup.command, self.path], env=self.setup.environment(), bufsize=0,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, process_group=0,
            )

    def signal(self, number):
        if self.process.poll() is None:
            os.killpg(self.process.pid, number)

    def stop(self):
        """Kills the program, and forgets its requests."""
        if self.process:
            self.signal(signal.SIGKILL)
            self.process.communicate()
        self.release()
        self.process, self.requests, self.unanswered = None, [], {}

    def send(self, verb="order", rejected=False, gated=False):
        file = self.directory / str(next(self.numbers))
        if gated:
            os.mkfifo(file)
        else:
            file.write_text("reject" * rejected)
        request = Request(verb, str(file), rejected)
        self.requests.append(request)
        self.unanswered[request.tag] = request
        with contextlib.suppress(BrokenPipeError):  # receive() notices the exit.
            self.process.stdin.write(f"{verb} {file}\n".encode())
        return request

    def hold(self, rejected=False):
        """Sends an order, and returns when that waits between its two rows."""
        request = self.send(rejected=rejected, gated=True)

        def is_waiting():
            with contextlib.suppress(OSError):  # The FIFO has no reader yet.
                self.gate = os.open(request.tag, os.O_WRONLY | os.O_NONBLOCK)
            return self.gate is not None

        deadline = time.monotonic() + ANSWER_SECONDS
        while not is_waiting():
            self.await_answer(request, 0.05)
            if request.outcome or time.monotonic() > deadline:
                raise Violation("STUCK", f"order {request.tag} has no first row: {request.text}")
        os.write(self.gate, b"reject" * rejected)

    def release(self):
        if self.gate is not None:
            os.close(self.gate)
            self.gate = None

    def has_answer(self, seconds):
        poll = select.poll()
        poll.register(self.process.stdout, select.POLLIN)
        return bool(poll.poll(seconds * 1000))

    def receive(self):
        """Waits for one answer, or for an exit."""
        if not self.has_answer(ANSWER_SECONDS):
            raise Violation("STUCK", f"no answer to {list(self.unanswered)}")
        line = self.process.stdout.readline().decode()
        if not line.endswith("\n"):
            self.restart()
            return
        with open(self.directory / "log", "a") as log:
            log.write(line)
        answer = ANSWER.match(line)
        if not answer or answer[2] not in self.unanswered:
            raise Violation("EXIT", f"the program printed {line!r}")
        request = self.unanswered.pop(answer[2])
        request.text = answer[3]
        if answer[1] == "ok":
            request.outcome = "committed"
        else:
            request.outcome = "unknown" if UNKNOWN.search(request.text) else "failed"

    def restart(self):
        self.process.communicate(timeout=marmot.DEADLINE)
        status = self.process.returncode
        if status != RESTART_STATUS or not self.may_restart:
            log = (self.directory / "log").read_text(errors="replace")
            raise Violation("EXIT", f"the program exited with status {status}: {log[-600:]}")
        while self.unanswered:
            request = self.unanswered.popitem()[1]
            request.outcome, request.text = "unknown", "the program exited"
        self.restarts += 1
        self.start()

    def await_answer(self, request, seconds):
        """Returns when the request has its answer, or when the time has passed."""
        deadline = time.monotonic() + seconds
        while not request.outcome and self.has_answer(max(0, deadline - time.monotonic())):
            self.receive()

    def collect(self):
        """Receives all answers. A broken connection can block the others for their
        whole busy timeout, so this also checks the local file while it waits."""
        deadline = time.monotonic() + ANSWER_SECONDS
        while self.unanswered:
            if self.has_answer(1) or time.monotonic() > deadline:
                self.receive()
            else:
                self.check(self.path)

    def check(self, path):
        ids = collections.defaultdict(list)
        for row_id, tag in marmot.read_plain(path, "SELECT id, tag FROM t ORDER BY id"):
            ids[tag].append(row_id)
        for request in self.requests:
            if request.outcome:
                request.check(ids)
