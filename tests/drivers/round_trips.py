"""Usage: round_trips.py INSTALLATION [PART-OF-A-NAME]...

Measures the commits per round trip of twelve writers on the leader, with the
programs of table.py. The round trip of 20 ms leaves the processors mostly idle.
Each figure is the median of interleaved rounds. The exit status is 1 if a driver
takes part and has less than 0.8 of the figure of Python with the shared SQLite.
"""

import contextlib
import os
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import marmot
import proxy
import table
from scenario import CREATE, Program

import pane

WRITERS, COMMITS, ROUNDS = 12, 25, 5
ROUND_TRIP = 0.02
SHARE_MIN = 0.8
REFERENCE, EXTENSION = "Python sqlite3", "the extension"
DRIVERS = "apsw", "mattn/go-sqlite3", "rusqlite", "sqlite-jdbc", EXTENSION
# A transaction of "order" inserts two rows.
WORKLOADS = {"one statement": ("exec", "INSERT INTO t(tag) VALUES('row')"), "transaction": ("order", os.devnull)}
TAKE_NO_PART = {("sqlite-jdbc", "transaction")}


def start_cluster(stack):
    cluster = stack.enter_context(contextlib.closing(marmot.Cluster(3, flags=["-shards", "1"])))
    network = stack.enter_context(contextlib.closing(proxy.Network(cluster.nodes)))
    marmot.make_database(cluster[1].path(), CREATE)
    cluster.start()
    pane.command("move", "0", "1", node=cluster[1])
    if not marmot.eventually(lambda: pane.leaders(cluster[1])[0] == 1):
        raise RuntimeError("node 1 does not lead")
    network.set("far", [(a, b) for a in network.ids for b in network.ids], latency=ROUND_TRIP / 2)
    return cluster[1].path()


def start_writers(stack, name, path):
    is_extension = name == EXTENSION
    command = table.PROGRAMS[REFERENCE if is_extension else name][1].split()
    command[1:1] = ["--enable-native-access=ALL-UNNAMED"] * (command[0] == "java")
    env = marmot.environment(not is_extension, EXTENSION=f"{marmot.EXTENSION}.so" if is_extension else None)
    writers = [stack.enter_context(contextlib.closing(Program([*command, path], env))) for _ in range(WRITERS)]
    for workload in WORKLOADS.values():
        commits_per_round_trip(writers, workload, 5)
    return writers


def commits_per_round_trip(writers, workload, commits):
    """Each writer gets its next command when it has answered the last one."""

    def write(writer):
        for _ in range(commits):
            writer.call(*workload)

    began = time.monotonic()
    with ThreadPoolExecutor(len(writers)) as pool:
        list(pool.map(write, writers))
    return len(writers) * commits * ROUND_TRIP / (time.monotonic() - began)


def main(installation, *parts):
    os.chdir(installation)
    names = [REFERENCE, *(name for name in DRIVERS if not parts or any(part in name for part in parts))]
    figures = {(name, title): [] for name in names for title in WORKLOADS}
    with contextlib.ExitStack() as stack:
        path = start_cluster(stack)
        writers = {name: start_writers(stack, name, path) for name in names}
        for _ in range(ROUNDS):
            for (name, title), found in figures.items():
                found.append(commits_per_round_trip(writers[name], WORKLOADS[title], COMMITS))
    medians = {key: statistics.median(found) for key, found in figures.items()}
    shares = {(name, title): median / medians[REFERENCE, title] for (name, title), median in medians.items()}
    print(f"{'':20}", *(f"{title:>16}" for title in WORKLOADS))
    for name in names:
        print(f"{name:20}", *(f"{medians[name, title]:9.1f} ({shares[name, title]:.2f})" for title in WORKLOADS))
    return any(share < SHARE_MIN for key, share in shares.items() if key not in TAKE_NO_PART)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
