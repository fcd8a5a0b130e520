"""Compares the extension and the Python module with LD_PRELOAD, on three nodes.

The methods take short turns on one cluster, which has the settings of `marmot init`.
Single workers share one processor, because processors differ in speed. Each ratio is the median over the rounds. The exit status is 1 if a rate is below 0.9 of
LD_PRELOAD's.
"""

import argparse
import contextlib
import os
import pathlib
import statistics
import subprocess
import sys
import time

import marmot
import secret_files

WORKER = pathlib.Path(__file__).with_name("extension_worker.py")
METHODS = ("preload", "extension", "module")
SCHEMA = """
CREATE TABLE t(id INTEGER PRIMARY KEY, value);
CREATE TABLE filler(a);
WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < 1000)
INSERT INTO t SELECT i, 0 FROM n
"""


@contextlib.contextmanager
def workers(path, method, count, arguments):
    env = marmot.environment(
        method == "preload", METHOD=method, BUILT_EXTENSION=f"{marmot.EXTENSION}.so", PYTHONPATH=marmot.ROOT / "tests/lib"
    )
    pinned = ["taskset", "-c", max(os.sched_getaffinity(0))] if count == 1 else []
    command = [*pinned, marmot.PYTHON, WORKER, path, *arguments]
    with contextlib.ExitStack() as stack:
        yield [
            stack.enter_context(marmot.spawn(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
            for _ in range(count)
        ]


def rate(processes, workload, repetitions):
    began = time.monotonic()
    for process in processes:
        print(workload, repetitions, file=process.stdin, flush=True)
    seconds = [float(process.stdout.readline()) for process in processes]
    return len(seconds) * repetitions / (seconds[0] if len(seconds) == 1 else time.monotonic() - began)


@contextlib.contextmanager
def long_wal(cluster):
    """A reader of the empty WAL keeps 6,000 frames from being checkpointed."""
    with cluster.session(1) as reader, cluster.session(1) as writer:
        writer.sql("PRAGMA wal_checkpoint(TRUNCATE)")
        reader.script("BEGIN; SELECT count(*) FROM t")
        writer.sql("INSERT INTO filler VALUES(zeroblob(4096 * 6000))")
        yield


def compare(cluster, rounds, title, work, count=1, arguments=()):
    """Prints a row, and returns each method's share of the rate under LD_PRELOAD."""
    rates = {method: [] for method in METHODS}
    with contextlib.ExitStack() as stack:
        crews = {m: stack.enter_context(workers(cluster[1].path(), m, count, arguments)) for m in METHODS}
        for crew in crews.values():
            rate(crew, *work)
        for number in range(rounds):
            for method in METHODS[number % 3 :] + METHODS[: number % 3]:
                rates[method].append(rate(crews[method], *work))
    shares = {m: statistics.median(a / b for a, b in zip(rates[m], rates["preload"])) for m in METHODS[1:]}
    print(f"{title:28}{statistics.median(rates['preload']):14,.0f}{shares['extension']:11.2f}{shares['module']:8.2f}")
    return shares


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=30)
    rounds = parser.parse_args().rounds
    opens, reads, commits = ("open", 50), ("read", 2000), ("commit", 15)

    marmot.FAST_FOLDER = None
    with contextlib.closing(marmot.Cluster(3)) as cluster:
        secret_files.use_guide_settings(cluster)
        marmot.make_database(cluster[1].path(), SCHEMA)
        cluster.start()
        print(f"{'':28}{'LD_PRELOAD, /s':>14}{'extension':>11}{'module':>8}")
        rows = [
            compare(cluster, rounds, "opens", opens),
            compare(cluster, rounds, "opens after a fork", opens, arguments=["fork"]),
            compare(cluster, rounds, "reads", reads),
            compare(cluster, rounds, "single commits", commits),
            compare(cluster, rounds, "twelve writers", commits, count=12),
        ]
        with long_wal(cluster):
            rows.append(compare(cluster, rounds, "opens beside a long WAL", opens))
            rows.append(compare(cluster, rounds, "commits beside a long WAL", commits))
    return min(share for row in rows for share in row.values()) < 0.9


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)
    sys.exit(main())
