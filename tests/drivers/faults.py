"""Usage: faults.py INSTALLATION [PART-OF-A-NAME]...

Runs the setups of fault_setups.py through faults, and prints a table of the results.
A setup is a driver with one integration method. Each has its own database in one
cluster, and its program runs on node 1, so all go through each fault together.

    crash      The node is killed inside a transaction, and another host writes.
    cut        The node is cut off. A COMMIT reaches the others, but gets no answer.
    returning  The node is cut off just before an INSERT ... RETURNING outside a
               transaction. Another host takes the same id.
    outage     The node is cut off between transactions until the busy timeout has passed.
               The next requests arrive while the node recovers.
    stop       The node is stopped until the busy timeout has passed.
    lock       The program is frozen inside a transaction, and loses the write lock.

After each fault, every connection must work again, and every node must have the
rows that the program has reported (fault_oracle.py). A cell of the table is one of:

    ok         The reports are true. `ok, 75` means that the program was restarted.
    LOST       A request was reported as committed, but its rows or its id are wrong.
    KEPT       A request was reported as failed or was rolled back, but it has rows.
    PARTIAL    Only a part of a transaction is stored.
    STUCK      Requests still fail or hang after the fault.
    EXIT       The program exited, and was not allowed to.
    NO EXIT    The program was not restarted, although the manual promises that.
    MISSED     The fault has not failed any request, so it has tested nothing.
    ERROR      The program did not work before the fault, or the test itself has failed.

The setups of fault_setups.UNSAFE pass only if they give a wrong result.
$FAULTS selects faults, as in FAULTS='crash lock'.
"""

import concurrent.futures
import contextlib
import os
import re
import signal
import sqlite3
import subprocess
import sys
import time

import fault_setups
import marmot
import proxy
from fault_oracle import ANSWER_SECONDS, Application, Violation
from scenario import CREATE, tags_in

import pane

IDLE_SECONDS = 2
WRITE_TIMEOUT_MS = 60000
READY_SECONDS = 90
# A node that keeps failing gets its shards back after up to 160 s (consensus/links.c).
PROBATION_SECONDS = 200
# A round has one order for each connection of a pool. The application rejects these.
REJECTED, ACCEPTED, MIXED = [True] * 4, [False] * 4, [False, True] * 2
# A pool may need one error to notice each broken connection. Some connections go wrong
# only after a rollback, so that comes first.
ROUNDS_WITH_ERRORS = (REJECTED, ACCEPTED)
ROUNDS_WITHOUT_ERRORS = (MIXED, REJECTED, ACCEPTED)


class Trial:
    """One setup. After a violation it sits out the fault, and then starts again."""

    def __init__(self, setup, cluster):
        name = re.sub(r"\W+", "-", setup.name).strip("-")
        self.setup = setup
        self.paths = [str(node.folder / "dbs" / f"{name}.db") for node in cluster.nodes]
        self.app = Application(setup, self.paths[0], cluster.folder / name)
        self.cells, self.violations = {}, {}
        self.first = 0  # The index of the first request of the current fault.
        self.was_hit = False  # The current fault has failed a request.
        self.markers = 0
        self.excused = set(setup.unreliable)  # The manual allows wrong results in these faults.

    def step(self, fault, action):
        if fault in self.violations:
            return
        try:
            action(self)
        except (Violation, OSError, sqlite3.Error, subprocess.SubprocessError) as error:
            self.violations[fault] = error
            self.cells[fault] = getattr(error, "kind", "ERROR")
            self.app.stop()

    def write_on(self, node_id, sql):
        done = marmot.cli(self.paths[node_id - 1], sql, timeout_ms=WRITE_TIMEOUT_MS, timeout=120)
        if done.returncode != 0:
            raise Violation("STUCK", f"node {node_id} cannot write: {done.stdout}")

    def write_marker(self, node_id=2):
        self.markers += 1
        self.write_on(node_id, f"INSERT INTO t(tag) VALUES('marker {self.markers}')")

    def work(self, rejections=MIXED):
        """Runs overlapping orders, and returns those that have not worked."""
        requests = [self.app.send(rejected=rejected) for rejected in rejections]
        self.app.collect()
        self.app.check(self.paths[0])
        return [request for request in requests if not request.has_worked()]

    def prepare(self, fault):
        if self.app.process is None:
            self.app.start()
        self.app.restarts, self.app.may_restart = 0, fault in self.setup.may_restart
        if failed := self.work():
            raise Violation("ERROR", f"before the fault: {failed[0].text}")
        self.first = len(self.app.requests)

    def hold(self):
        """One order waits inside its transaction, and two more wait for that one."""
        self.app.hold()
        self.app.send()
        self.app.send(rejected=True)

    def hold_before_returning(self):
        """The order keeps the write lock on this node for the next request."""
        self.app.hold(rejected=True)
        self.app.send("order" if "MANUAL_COMMIT" in self.setup.variables else "returning")

    def await_failure(self, seconds):
        """Waits for the answer to the first request that should commit."""
        self.app.await_answer(self.during_fault()[0], seconds)

    def during_fault(self):
        return [request for request in self.app.requests[self.first :] if not request.rejected]

    def resume(self):
        self.app.collect()
        self.was_hit = any(request.outcome != "committed" for request in self.during_fault())
        for rejections in ROUNDS_WITH_ERRORS:
            self.work(rejections)

    def verify(self, fault):
        for rejections in ROUNDS_WITHOUT_ERRORS:
            if failed := self.work(rejections):
                raise Violation("STUCK", f"{failed[0].tag}: {failed[0].text}")
        self.write_marker()
        for path in self.paths:
            if not marmot.eventually(lambda path=path: f"marker {self.markers}" in tags_in(path)):
                raise Violation("STUCK", f"{path} has not caught up")
            self.app.check(path)
        self.cells[fault] = "ok, 75" if self.app.restarts else "ok"
        if fault in self.setup.must_restart and not self.app.restarts:
            raise Violation("NO EXIT", "the program has written again without a restart")
        if not self.was_hit:
            raise Violation("MISSED", "every request has committed")
        audited = any("(audited)" in request.text for request in self.during_fault())
        if fault == "crash" and "AUDIT" in self.setup.variables and not audited:
            raise Violation("MISSED", "the write after the failed COMMIT has not succeeded")

    def passed(self):
        """A setup that the manual calls unsafe must show that in each of its faults."""
        unsafe = self.setup.unsafe
        wrong = {fault for fault, cell in self.cells.items() if cell in fault_setups.WRONG}
        if unsafe:
            return self.violations.keys() <= wrong and set(unsafe) & self.cells.keys() <= wrong
        return self.violations.keys() <= wrong & self.excused


def start(node):
    (node.folder / "dbs").mkdir(exist_ok=True)
    node.start("-db-dir", node.folder / "dbs", "-idle-seconds", IDLE_SECONDS)


class Run:
    def __init__(self, cluster, network, threads, trials):
        self.cluster, self.network, self.threads = cluster, network, threads
        self.trials, self.local = trials, cluster[1]
        self.fault = None

    def each(self, action):
        list(self.threads.map(lambda trial: trial.step(self.fault, action), self.trials))

    def release(self):
        """This uses no threads, so that all orders continue at nearly the same time."""
        for trial in self.trials:
            trial.app.release()

    def crash(self):
        self.each(Trial.hold)
        self.local.kill()
        self.each(Trial.write_marker)
        start(self.local)
        self.local.wait_log(r"\bleader\b")  # It is ready only when the transactions have ended.
        self.release()

    def cut(self):
        self.each(Trial.hold)
        self.network.set("cut", [(2, 1), (3, 1)], lose=True)
        self.release()
        time.sleep(1)
        self.network.set("cut", self.network.links(1), lose=True)
        self.outlast_cut()

    def returning(self):
        self.each(Trial.hold_before_returning)
        self.network.set("cut", self.network.links(1), lose=True)
        self.release()
        self.outlast_cut()

    def outage(self):
        self.network.set("cut", self.network.links(1), lose=True)
        self.each(Trial.write_marker)  # Node 1 no longer has the write lock.
        self.each(lambda trial: trial.app.send())
        self.outlast_cut()

    def outlast_cut(self):
        self.each(Trial.write_marker)
        self.each(lambda trial: trial.await_failure(ANSWER_SECONDS))
        self.network.clear("cut")

    def stop(self):
        self.local.stop()
        self.each(lambda trial: [trial.app.send() for _ in range(2)])
        self.each(lambda trial: trial.await_failure(ANSWER_SECONDS))
        start(self.local)

    def lock(self):
        self.each(Trial.hold)
        self.each(lambda trial: trial.app.signal(signal.SIGSTOP))
        self.each(Trial.write_marker)
        self.each(lambda trial: trial.app.signal(signal.SIGCONT))
        self.release()

    def run(self, faults):
        for node in self.cluster.nodes:
            start(node)
        for node in self.cluster.nodes:
            node.wait_ready()
        pane.placed_leaders(self.local)
        list(self.threads.map(lambda trial: trial.write_on(1, CREATE), self.trials))
        for fault in faults:
            began, self.fault = time.monotonic(), fault
            self.each(lambda trial: trial.prepare(self.fault))
            getattr(self, fault)()
            self.local.wait_ready(READY_SECONDS)
            self.each(Trial.resume)
            # The return of a leader is a further event that can fail a commit.
            pane.placed_leaders(self.local, PROBATION_SECONDS)
            self.each(lambda trial: trial.verify(self.fault))
            print(f"{fault}: {time.monotonic() - began:.0f} s", flush=True)


def report(trials, faults):
    width = max(len(trial.setup.name) for trial in trials)

    def row(name, cells, verdict):
        print(f"{name:{width}}  {''.join(f'{cell:11}' for cell in cells)}{verdict}".rstrip())

    row("driver and method", faults, "")
    for trial in trials:
        verdict = "unsafe, as documented" if trial.setup.unsafe or trial.excused else ""
        row(trial.setup.name, map(trial.cells.get, faults), verdict if trial.passed() else "FAILED")
    failed = [trial.setup.name for trial in trials if not trial.passed()]
    for trial in trials:
        for fault, error in trial.violations.items() if not trial.passed() else ():
            print(f"{trial.setup.name}: {fault}: {error}")
    names = [f"FAIL driver-faults: {name}\n" for name in failed]
    counts = f"driver-faults {len(trials) - len(failed)} {len(failed)} 0\n"
    for variable, text in ("MARMOT_FAILED", "".join(names)), ("MARMOT_COUNTS", counts):
        with open(os.environ.get(variable, os.devnull), "a") as file:
            file.write(text)
    print(f"driver-faults: {len(trials) - len(failed)} passed, {len(failed)} failed")


def main(installation, *parts):
    fault_setups.check_manual()
    os.chdir(installation)
    faults = os.environ.get("FAULTS", "").split() or fault_setups.FAULTS
    setups = [s for s in fault_setups.setups() if not parts or any(p in s.name for p in parts)]
    if not setups or not set(faults) <= set(fault_setups.FAULTS):
        sys.exit(__doc__)
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(contextlib.closing(marmot.Cluster(3, databases=())))
        network = stack.enter_context(contextlib.closing(proxy.Network(cluster.nodes)))
        # A program dies with the thread that has started it, so the threads last.
        threads = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(setups)))
        trials = [Trial(setup, cluster) for setup in setups]
        for trial in trials:
            stack.callback(trial.app.stop)
        print(f"After a failure, the logs and databases stay in {cluster.folder}.", flush=True)
        cluster.failed = True
        Run(cluster, network, threads, trials).run(faults)
        cluster.failed = not all(trial.passed() for trial in trials)
    report(trials, faults)
    return cluster.failed


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
