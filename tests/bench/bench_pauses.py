#!/usr/bin/python3
"""Measures how long an application pauses when a host is added or lost.

fetch      A fourth voter joins and fetches a large database, while a program
           on the sending node commits 200 times a second. The result is the
           longest commit until 2 s after the new copy is ready.
singleton  The host of a singleton vanishes without closing its connections.
           The result is the time until the next instance has committed.

The nodes have the settings of `marmot init`, but `singleton` has no TLS, because
its proxy must read the handshake. The files are in $TMPDIR. MARMOT_BUILD
selects another build. scripts/bench measures a killed leader, as workload F.
"""

import argparse
import contextlib
import json
import os
import pathlib
import sqlite3
import statistics
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "lib"))
import marmot
from proxy import Network
from secret_files import use_guide_settings
from singleton import TABLE, Supervisor, role

import pane

COPY_TIMEOUT = 600
# Updates three random rows every 5 ms until its input ends, and then prints the
# duration of each commit.
WRITER = """
import json, random, select, sqlite3, sys, time
db = sqlite3.connect(sys.argv[1], timeout=60, isolation_level=None)
rows, durations, due = range(1, int(sys.argv[2]) + 1), [], time.monotonic()
while not select.select([0], [], [], max(0, due - time.monotonic()))[0]:
    began = time.monotonic()
    db.execute("UPDATE big SET v = randomblob(950) WHERE id IN (?, ?, ?)",
               random.sample(rows, 3))
    durations.append(time.monotonic() - began)
    due += 0.005
print(json.dumps(durations))
"""


def wait_for(check, what):
    value = marmot.eventually(check)
    if not value:
        raise TimeoutError(f"timed out waiting for {what}")
    return value


def command(node, *words):
    done = pane.command(*words, node=node)
    if done.returncode != 0:
        raise RuntimeError(done.stdout)


def fetch_once(cluster, node_id, rows):
    sender = cluster[1]
    newcomer = cluster.add(node_id, [sender])
    os.sync()
    with marmot.spawn(
        [marmot.PYTHON, "-c", WRITER, sender.path(), rows],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env=marmot.environment(True),
    ) as writer:
        time.sleep(2)
        began = time.monotonic()
        newcomer.start().wait_log(r"\bready db=main\b", COPY_TIMEOUT)
        seconds = time.monotonic() - began
        time.sleep(2)
        durations = sorted(json.loads(writer.communicate()[0]))
    command(sender, "remove", node_id)
    newcomer.kill()
    cluster.forget(newcomer)
    newcomer.wipe()
    p99_ms = durations[len(durations) * 99 // 100] * 1000
    details = f"{len(durations)} commits, p99 {p99_ms:.1f} ms, copied in {seconds:.1f} s"
    return durations[-1], details


def fetch(options):
    rows = options.megabytes * 1000
    with contextlib.closing(use_guide_settings(marmot.Cluster(3))) as cluster:
        marmot.make_database(
            cluster[1].path(),
            f"""PRAGMA journal_mode=off;
            CREATE TABLE big(id INTEGER PRIMARY KEY, v);
            WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < {rows})
            INSERT INTO big SELECT i, randomblob(950) FROM n""",
        )
        cluster.start(COPY_TIMEOUT)
        for i in range(options.rounds):
            yield fetch_once(cluster, 4 + i, rows)


def has_committed(node, generation):
    query = "SELECT 1 FROM log WHERE generation >= ? LIMIT 1"
    with contextlib.suppress(sqlite3.OperationalError):
        return bool(marmot.read_plain(node.path(), query, generation))
    return False


def lose_host(stack, delay):
    """The lost host also leads the shard, as a host that writes normally does."""
    cluster = marmot.Cluster(3, flags=["-read-your-writes", "serving"])
    stack.callback(cluster.close)
    network = stack.enter_context(contextlib.closing(Network(cluster.nodes)))
    active, standby = cluster[1], cluster[2]
    marmot.make_database(active.path(), TABLE)
    cluster.start()
    command(active, "move", pane.status(active)["databases"][0]["shard"], active.id)
    supervisors = []
    for node in cluster.nodes:
        supervisors.append(Supervisor(node))
        stack.callback(supervisors[-1].kill)
        wait_for(lambda: has_committed(standby, 1), "the first instance")
    wait_for(lambda: role(active).get("standbys") == 2, "two standbys")
    time.sleep(delay)
    began = time.monotonic()
    network.set("cut", network.links(active.id), drop=True)
    active.kill()
    supervisors[0].kill()
    wait_for(lambda: has_committed(standby, 2), "the next instance")
    return time.monotonic() - began, f"node {role(standby)['node']} took over"


def singleton(options):
    for i in range(options.rounds):
        with contextlib.ExitStack() as stack:
            # Each round meets another phase of the lease's renewals.
            yield lose_host(stack, 2 + i / options.rounds)


def main():
    workloads = {"fetch": fetch, "singleton": singleton}
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("workload", nargs="+", choices=workloads)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--megabytes", type=int, default=2000)
    options = parser.parse_args()
    marmot.FAST_FOLDER = None  # The disk is part of the measurement.
    for name in options.workload:
        pauses = []
        for seconds, details in workloads[name](options):
            print(f"{name}: {seconds:.3f} s ({details})", flush=True)
            pauses.append(seconds)
        print(
            f"{name}: median {statistics.median(pauses):.3f} s,"
            f" range {min(pauses):.3f} to {max(pauses):.3f} s",
            flush=True,
        )


if __name__ == "__main__":
    main()
