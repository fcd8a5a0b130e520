"""Compares the values of MARMOT_BEGIN with twelve Django workers on three nodes.

The nodes have the settings of `marmot init`. The exit
status is 1 if `reserve` fails a transaction, reaches less than 0.9 of the rate of
`immediate`, or lets an open read transaction delay a writer by more than 2 s.
"""

import argparse
import contextlib
import pathlib
import statistics
import subprocess
import sys
import time

import marmot
import secret_files

WORKER = pathlib.Path(__file__).with_name("django_worker.py")
WORKERS = 12
SCHEMA = """
CREATE TABLE bank_account(id INTEGER PRIMARY KEY, balance, note);
CREATE TABLE bank_payment(id INTEGER PRIMARY KEY, account_id);
WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < 1000)
INSERT INTO bank_account SELECT i, 0, zeroblob(100) FROM n
"""
TOTALS = "SELECT sum(balance), (SELECT count(*) FROM bank_payment) FROM bank_account"


@contextlib.contextmanager
def three_nodes():
    marmot.FAST_FOLDER = None
    with contextlib.closing(marmot.Cluster(3)) as cluster:
        secret_files.use_guide_settings(cluster)
        marmot.make_database(cluster[1].path(), SCHEMA)
        yield cluster.start()


def run_workers(mode, options):
    """Returns the commits per second, and the number of failed transactions."""
    each = -(-options.transactions // WORKERS)
    env = marmot.environment(True, MARMOT_BEGIN=mode, PYTHONPATH=marmot.BUILD / "bench/django")
    with three_nodes() as cluster:
        workers = [
            marmot.spawn(
                [marmot.PYTHON, WORKER, cluster[1 + i % options.hosts].path(), each],
                env=env,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                text=True,
            )
            for i in range(WORKERS)
        ]
        assert [worker.stdout.readline() for worker in workers] == ["ready\n"] * WORKERS
        began = time.monotonic()
        for worker in workers:
            print(file=worker.stdin, flush=True)
        failed = sum(int(worker.stdout.readline()) for worker in workers)
        seconds = time.monotonic() - began
        for worker in workers:
            worker.communicate()
        committed, session = each * WORKERS - failed, cluster.session(1)
        session.sql("BEGIN IMMEDIATE")
        assert session.sql(TOTALS) == [[committed, committed]]
    return committed / seconds, failed


def longest_write_beside_a_reader(seconds):
    """Returns the longest write on any node while one read transaction is open."""
    env, longest = {"MARMOT_BEGIN": "reserve"}, 0
    with three_nodes() as cluster:
        reader, *writers = [cluster.session(i, busy_ms=30000, env=env) for i in (1, 1, 2, 3)]
        for session in reader, *writers:
            session.sql("INSERT INTO bank_payment VALUES(NULL, 1)")
        reader.sql("BEGIN")
        seen = reader.sql(TOTALS)
        end = time.monotonic() + seconds
        while (began := time.monotonic()) < end:
            for writer in writers:
                writer.send("script", sql=f"BEGIN; {TOTALS}; UPDATE bank_account SET balance = balance + 1 WHERE id = 1; COMMIT")
            for writer in writers:
                writer.receive()
            longest = max(longest, time.monotonic() - began)
            time.sleep(0.05)
        assert reader.sql(TOTALS) == seen
    return longest


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--transactions", type=int, default=5000)
    parser.add_argument("--hosts", type=int, default=3, choices=(1, 2, 3))
    parser.add_argument("--reader-seconds", type=int, default=60)
    options = parser.parse_args()

    ratios, failures = [], 0
    for number in range(options.rounds):
        modes = ["immediate", "reserve"][:: -1 if number % 2 else 1]
        results = {mode: run_workers(mode, options) for mode in modes}
        for mode, (rate, failed) in results.items():
            print(f"round {number + 1}, {mode}: {rate:.0f} commits per second, {failed} failed")
        ratios.append(results["reserve"][0] / results["immediate"][0])
        failures += results["reserve"][1]
    ratio = statistics.median(ratios)
    print(f"reserve / immediate: {ratio:.2f}; failed with reserve: {failures}")
    print("MARMOT_BEGIN=off: {:.0f} commits per second, {} failed".format(*run_workers("off", options)))
    longest = longest_write_beside_a_reader(options.reader_seconds)
    print(f"longest write beside a reader of {options.reader_seconds} s: {longest:.2f} s")
    return failures > 0 or ratio < 0.9 or longest > 2


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)
    sys.exit(main())
