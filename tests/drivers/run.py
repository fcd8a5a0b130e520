"""Usage: run.py INSTALLATION [PART-OF-A-NAME]...

Runs scenario.py with the drivers of table.py. Each driver has its own database
in one cluster, so all of them go through the same restart and the same outage.
Every node must have all acknowledged rows, and the healthy cluster must cause no more
errors than the plain file. The table of DRIVERS.md must agree with the programs, and
with the report of marmot doctor -run.
"""

import contextlib
import json
import os
import re
import sqlite3
import subprocess
import sys
import time

import marmot
import table
from scenario import Deployment, tags_in

import pane

OUTAGE_SECONDS = 10
HOLD_SECONDS = 1


def check_libsql_after_busy(deployment, replicated):
    """On a plain file, the driver commits nothing after SQLITE_BUSY. Marmot prevents that."""
    path, patient = deployment.paths[0], deployment.programs[0]
    hasty = deployment.start(path, NO_TIMEOUT="1")
    hasty.call("exec", "SELECT * FROM t")
    with marmot.Session(path, preload=replicated) as holder:
        holder.sql("BEGIN IMMEDIATE")
        hasty.send("exec", "UPDATE t SET note = 'busy'")
        assert "SQLITE_BUSY" in hasty.receive()[1]
        patient.send("add", "waited")
        time.sleep(HOLD_SECONDS)
        holder.sql("ROLLBACK")
        assert patient.receive() == (True, "waited")
    deployment.acknowledged.add("waited")
    hasty.call("exec", "INSERT INTO t(tag) VALUES('after busy')")
    if replicated:
        deployment.acknowledged.add("after busy")
    assert ("after busy" in tags_in(path)) == replicated
    deployment.programs.pop().close()
    deployment.write_everywhere()


class Trial:
    def __init__(self, driver, cluster):
        file = re.sub(r"\W+", "-", driver.name).strip("-") + ".db"
        copies = [str(node.folder / "dbs" / file) for node in cluster.nodes]
        self.driver = driver
        self.nodes = cluster.nodes
        self.plain = Deployment(driver, [str(cluster.folder / file)] * 3, False)
        self.replicated = Deployment(driver, copies, True)
        self.healthy_errors = None
        self.failure = None

    def step(self, name, action):
        if self.failure is None:
            try:
                action(self)
            except (AssertionError, OSError, sqlite3.Error, marmot.SqlError,
                    subprocess.SubprocessError) as error:
                self.failure = f"{name}: {error!r}"

    def run_healthy(self):
        for deployment in self.plain, self.replicated:
            replicated = deployment is self.replicated
            deployment.create()
            deployment.migrate()
            deployment.write_concurrently()
            deployment.read_while_others_write()
            deployment.back_up(f"{self.plain.paths[0]}.backup{replicated:d}")
            if self.driver.name == "@libsql/client":
                check_libsql_after_busy(deployment, replicated)
        self.plain.close()
        self.healthy_errors = len(self.replicated.errors)
        assert self.healthy_errors <= len(self.plain.errors), self.replicated.errors

    def check_table(self):
        """The program creates a database, as on its first run."""
        path = self.replicated.paths[0].replace(".db", "-doctor.db")
        done = subprocess.run(
            [marmot.MARMOT, "doctor", "-run", "-json", "-pane", f"localhost:{self.nodes[0].pane}",
             *self.driver.command, path],
            input="exec CREATE TABLE t(a)\nexec INSERT INTO t VALUES(1)\n",
            capture_output=True, text=True, timeout=120, check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        seen = json.loads(done.stdout)["databases"][path]
        expected = self.driver.method, self.driver.group_commit, 2
        assert (seen["method"], seen["group_commit"], seen["commits"]) == expected, seen
        assert (seen["no_vfs_reason"] is None) == (seen["method"] == "vfs"), seen

    def recover(self):
        self.replicated.collect_writes()
        self.replicated.write_everywhere()

    def close(self):
        self.replicated.close()
        for node, path in zip(self.nodes, self.replicated.paths):
            refusals = re.findall(f"write_refused path={path} .*", node.log(whole=True))
            assert not refusals, refusals

    def summary(self):
        if self.failure:
            return f"FAILED {self.driver.name}: {self.failure}"
        return (
            f"ok     {self.driver.name:25} {self.driver.method:4} "
            f"{len(self.replicated.acknowledged)} rows; "
            f"errors: {len(self.plain.errors)} plain, {self.healthy_errors} healthy, "
            f"{len(self.replicated.errors) - self.healthy_errors} during faults"
        )


def start(nodes):
    for node in nodes:
        (node.folder / "dbs").mkdir(exist_ok=True)
        node.start("-db-dir", node.folder / "dbs")
    for node in nodes:
        node.wait_ready()
    pane.placed_leaders(nodes[0])


def run(cluster, trials):
    def each(name, action):
        began = time.monotonic()
        for trial in trials:
            trial.step(name, action)
        print(f"{name}: {time.monotonic() - began:.0f} s", flush=True)

    start(cluster.nodes)
    each("healthy cluster", Trial.run_healthy)
    each("doctor -run", Trial.check_table)

    each("writes at a restart", lambda trial: trial.replicated.send_writes(4))
    cluster[1].stop()
    each("writes without a node", lambda trial: trial.replicated.send_writes())
    start([cluster[1]])
    each("after the restart", Trial.recover)

    for node in cluster.nodes[1:]:
        node.kill()
    each("reads in an outage", lambda trial: trial.replicated.read())
    each("writes in an outage", lambda trial: trial.replicated.send_writes())
    time.sleep(OUTAGE_SECONDS)
    start(cluster.nodes[1:])
    each("after the outage", Trial.recover)
    each("closing", Trial.close)


def main(installation, *parts):
    os.chdir(installation)
    drivers = [d for d in table.drivers() if not parts or any(p in d.name for p in parts)]
    with contextlib.closing(marmot.Cluster(3, databases=())) as cluster:
        trials = [Trial(driver, cluster) for driver in drivers]
        run(cluster, trials)
    for trial in trials:
        print(trial.summary())
    failed = sum(trial.failure is not None for trial in trials)
    print(f"{len(trials) - failed} passed, {failed} failed")
    return failed > 0 or not trials


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
