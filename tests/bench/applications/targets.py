"""Measures what the settings of `marmot init` cost, and prints it beside the targets.

It needs a quiet machine. The exit status is 1 if a row misses its target or has no result.
"""

import argparse
import contextlib
import json
import os
import pathlib
import re
import statistics
import subprocess
import sys

import marmot
import pocketbase
from run import heading, measure, row
from secret_files import use_guide_settings

WORKLOADS = {
    "W1": "one writer",
    "W2-16": "16 writers on one database",
    "W3": "16 writers on 16 databases",
    "W4": "1,000 rows at once",
    "PocketBase": "PocketBase",
}
ARMS = {
    "marmot3": "the guide's settings",
    "marmot3_bare": "neither setting",
    "marmot3_before": "the guide's settings, earlier build",
    "postgres": "PostgreSQL, one standby synced",
    "postgres_apply": "PostgreSQL with the same promises",
}
SERIAL_ARMS = {
    "marmot3_auto": "TLS alone",
    "marmot3_singleton": "a singleton with the guide's settings",
    "marmot3_changes": "the guide's settings and -changes",
    "sqlite": "SQLite",
    "sqlite_again": "SQLite again, as a control",
}
NAMES = ARMS | SERIAL_ARMS | {"sqlite_normal": "SQLite with NORMAL", "floor": "the floor"}
WRITERS_IN_C = [workload for workload in WORKLOADS if workload != "PocketBase"]
# Each has a workload, an arm, the arm that it is divided by, and the least ratio.
TARGETS = [
    ("W1", "marmot3", "marmot3_bare", 0.7),
    ("W2-16", "marmot3", "marmot3_bare", 0.8),
    ("W3", "marmot3", "marmot3_bare", 0.8),
    ("W1", "marmot3_singleton", "marmot3_auto", 0.95),
    *((workload, "marmot3", "postgres_apply", 1.0) for workload in WRITERS_IN_C),
    ("PocketBase", "marmot3", "floor", 0.67),
    *((workload, "marmot3", "marmot3_before", 0.95) for workload in WORKLOADS),
]
RESTART_SHARE_MAX = 0.02
CLIENTS = 12
ROUND_TRIP_MS = 0.6


def run_bench(workloads, arms, options):
    """Returns the lines of all rounds.

    The processes have ordinary priority, like real nodes. Real-time priority
    changes the ratios by up to a quarter.
    """
    command = [marmot.ROOT / "scripts/bench", "-compare", "-no-realtime"]
    command += ["-rounds", options.rounds]
    command += ["-workloads", ",".join(workloads), "-arms", ",".join(arms)]
    command += ["-before", options.before.resolve()]
    command += ["-seconds", options.seconds] if options.seconds else []
    subprocess.run(list(map(str, command)), stdout=sys.stderr, check=True)
    lines = map(json.loads, (marmot.BUILD / "bench/last.jsonl").read_text().splitlines())
    return [line for line in lines if line["type"] == "round"]


def by_round(lines, workload, arm, metric="rate"):
    return {x["round"]: x.get(metric) for x in lines if (x["workload"], x["arm"]) == (workload, arm)}


def ratios(lines, workload, arm, base):
    above, below = by_round(lines, workload, arm), by_round(lines, workload, base)
    return [above[k] / below[k] for k in above if below.get(k)]


def spread(values):
    if not values:
        return "no result"
    return f"{statistics.median(values):.2f} ({min(values):.2f} to {max(values):.2f})"


def print_rates(lines):
    heading("per second", *WORKLOADS.values(), "nodes' µs for a serial commit")
    for arm, name in NAMES.items():
        cells = [by_round(lines, workload, arm) for workload in WORKLOADS]
        cells.append(by_round(lines, "W1", arm, "nodes_cpu_us"))
        row(name, *(f"{statistics.median(c.values()):,.0f}" if any(c.values()) else "" for c in cells))
    print("\nThe control should be within 0.9 to 1.1:", spread(ratios(lines, "W1", "sqlite_again", "sqlite")))


def restart_share(megabytes):
    """Returns the share of its database that a node reads between a clean stop and `ready`."""
    marmot.FAST_FOLDER = None
    with contextlib.closing(use_guide_settings(marmot.Cluster(1))) as cluster:
        node = cluster[1]
        marmot.make_database(node.path(), f"""
            PRAGMA synchronous=OFF; PRAGMA journal_mode=OFF; CREATE TABLE t(b);
            WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT {megabytes})
            INSERT INTO t SELECT zeroblob(1000000) FROM c""")
        session = cluster.start(600).session(1)
        for _ in range(megabytes // 5):  # A start also reads the Raft log.
            session.sql("INSERT INTO t VALUES(randomblob(40000))")
        node.stop()
        io = pathlib.Path(f"/proc/{node.start().wait_ready(600).process.pid}/io").read_text()
        return int(re.search(r"rchar: (\d+)", io)[1]) / os.stat(node.path()).st_size


def print_targets(lines, options):
    """Returns true if all are met."""
    share, verdicts = restart_share(options.megabytes), []
    heading("ratio", "median (range)", "target", "met")
    for workload, arm, base, least in TARGETS:
        values = ratios(lines, workload, arm, base)
        verdicts.append(len(values) == options.rounds and statistics.median(values) >= least)
        what = f"{WORKLOADS[workload]}: {NAMES[arm]} / {NAMES[base]}"
        row(what, spread(values), f"{least}", "yes" if verdicts[-1] else "no")
    verdicts.append(share <= RESTART_SHARE_MAX)
    what = f"bytes read before a cleanly stopped node with {options.megabytes:,} MB is ready"
    row(what, f"{share:.2%}", f"{RESTART_SHARE_MAX:.0%}", "yes" if verdicts[-1] else "no")
    return all(verdicts)


def run_pocketbase(options):
    """Returns lines like those of run_bench()."""
    with contextlib.ExitStack() as stack:
        systems = {
            "sqlite_normal": pocketbase.on_plain_file(stack),
            "sqlite": pocketbase.on_plain_file(stack, 0),
            "floor": pocketbase.on_plain_file(stack, ROUND_TRIP_MS),
            "marmot3": pocketbase.as_singleton(stack, marmot.MARMOT, ROUND_TRIP_MS),
            "marmot3_before": pocketbase.as_singleton(stack, options.before.resolve() / "marmot", ROUND_TRIP_MS),
        }
        timing = argparse.Namespace(rounds=options.rounds, seconds=options.seconds or 3)
        results = dict(zip(systems, measure(list(systems.values()), CLIENTS, timing)))
    if failed := [arm for arm, rounds in results.items() if any(result.failed for result in rounds)]:
        raise RuntimeError(f"requests to PocketBase have failed: {failed}")
    return [
        {"type": "round", "workload": "PocketBase", "arm": arm, "round": number, "rate": result.rate}
        for arm, rounds in results.items()
        for number, result in enumerate(rounds)
    ]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("before", type=pathlib.Path, help="the directory of the earlier build")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, help="of each round; for a smoke test")
    parser.add_argument("--megabytes", type=int, default=5000, help="for the restart")
    options = parser.parse_args()
    lines = run_bench(["W1"], ARMS | SERIAL_ARMS, options)
    lines += run_bench([w for w in WRITERS_IN_C if w != "W1"], ARMS, options)
    lines += run_pocketbase(options)
    (marmot.BUILD / "bench/targets.jsonl").write_text("".join(f"{json.dumps(x)}\n" for x in lines))
    print_rates(lines)
    return not print_targets(lines, options)


if __name__ == "__main__":
    sys.exit(main())
