"""Runs the same random SQLite calls on plain WAL files and on a cluster.

Every difference that permitted.py does not list is a failure. MARMOT_BUILD names
the build directory to test.
"""

import argparse
import collections
import contextlib
import math
import multiprocessing.connection
import os
import pathlib
import signal
import sys
import tempfile
import time

sys.path.insert(1, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import comparison
import executors
import files
import generator
import marmot
from minimizer import minimize
from sides import Testbed

PROGRESS_SECONDS = 10
MINIMIZED_KINDS_MAX = 5
# The busy timeout while minimizing, where many runs may wait in vain.
MINIMIZING_MS = 2000


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--seeds", type=int, default=1, help="the number of seeds (1)")
    add("--first", type=int, default=1, help="the first seed (1)")
    add("--method", choices=executors.METHODS, help="without it, the methods alternate")
    add(
        "--files", action="store_true", help="create, copy, rename and delete databases"
    )
    add(
        "--jobs",
        type=int,
        default=min(16, 4 * len(os.sched_getaffinity(0))),
        help="the number of clusters that run side by side (4 for each core)",
    )
    add(
        "--minimize",
        type=int,
        default=30,
        metavar="SECONDS",
        help="the time for minimizing each kind of failure (30)",
    )
    options = parser.parse_args()
    if options.seeds < 1 or options.jobs < 1:
        parser.error("--seeds and --jobs must be at least 1")
    options.generate = (files if options.files else generator).generate
    options.compare = (files if options.files else comparison).Comparison
    options.flags = files.FLAGS if options.files else ()
    return options


def method_of(seed, options):
    methods = files.FILE_METHODS if options.files else list(executors.METHODS)
    return options.method or methods[seed % len(methods)]


def side_by_side(generators):
    """Runs each generator in its own process, and yields the values as they arrive."""

    def work(values, pipe):
        with contextlib.closing(values):
            for value in values:
                pipe.send(value)

    context, workers = multiprocessing.get_context("fork"), {}
    for values in generators:
        reader, writer = context.Pipe(duplex=False)
        workers[reader] = context.Process(
            target=work, args=(values, writer), daemon=True
        )
        workers[reader].start()
        writer.close()
    while workers:
        for reader in multiprocessing.connection.wait(workers):
            try:
                yield reader.recv()
            except EOFError:
                workers[reader].join()
                if status := workers.pop(reader).exitcode:
                    sys.exit(f"FAIL a worker exited with {status}")


def exit_once(*_):
    """Exits through the cleanup code, which a second signal must not interrupt."""
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, signal.SIG_IGN)
    sys.exit(1)


def run_seeds(programs, options, seeds):
    """Yields (seed, number of calls, whether the sides diverged, differences)."""
    remaining = collections.deque(seeds)
    while remaining:
        with contextlib.closing(Testbed(programs, options.flags)) as testbed:
            usable = True
            while remaining and usable:
                seed = remaining.popleft()
                run = options.compare(
                    testbed, method_of(seed, options), seed, options.generate(seed)
                )
                yield seed, len(run.trace), run.diverged, run.differences
                usable = testbed.is_usable()
            testbed.cluster.stop()
            yield seed, 0, False, comparison.node_differences(testbed)


def explain(programs, options, seed, difference):
    """Yields a report with the shortest list of calls that shows the difference."""
    method, script = method_of(seed, options), options.generate(seed)
    listing = ["all calls (no shorter list failed):", *map(str, script.calls())]
    testbed = Testbed(programs, options.flags)

    def fails(candidate):
        nonlocal testbed, listing, difference
        if not testbed.is_usable():
            testbed.close()
            testbed = Testbed(programs, options.flags)
        run = options.compare(testbed, method, seed, candidate, MINIMIZING_MS)
        same = [d for d in run.differences if d.kind == difference.kind]
        if same:
            difference = same[0]
            listing = ["minimized calls, with the result codes of plain SQLite:"]
            listing += [f"{call}  -> {result.code}" for call, result, _ in run.trace]
        return bool(same)

    try:
        minimize(script, fails, options.minimize)
    finally:
        testbed.close()
    yield f"\nseed {seed}, {method}, " + "\n  ".join(listing) + f"\n{difference.detail}"


def print_failure(options, seed, difference):
    print(
        f"FAIL seed {seed}: {difference.kind}\n  {difference.detail}\n"
        f"  replay: MARMOT_BUILD={marmot.BUILD} python3 tests/differential/run.py"
        f" --first {seed} --method {method_of(seed, options)}"
        + " --files"
        * options.files
    )


def search(programs, options):
    """Runs all seeds, and returns {kind: {seed: difference}}."""
    seeds = range(options.first, options.first + options.seeds)
    failures, calls = collections.defaultdict(dict), collections.Counter()
    share = math.ceil(len(seeds) / options.jobs)
    ended_early = 0
    started = printed = time.monotonic()

    def print_progress():
        print(
            f"differential: {len(calls)} of {len(seeds)} seeds, {calls.total()} calls,"
            f" {len(set().union(*failures.values()))} failed,"
            f" {ended_early} ended early"
            f" ({time.monotonic() - started:.0f} s)"
        )

    for seed, count, diverged, differences in side_by_side(
        run_seeds(programs, options, seeds[start : start + share])
        for start in range(0, len(seeds), share)
    ):
        calls[seed] += count
        ended_early += diverged
        for difference in differences:
            if difference.kind not in failures:
                print_failure(options, seed, difference)
            failures[difference.kind].setdefault(seed, difference)
        if time.monotonic() - printed > PROGRESS_SECONDS:
            printed = time.monotonic()
            print_progress()
    print_progress()
    return failures


def main():
    options = parse_arguments()
    sys.stdout.reconfigure(line_buffering=True)
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, exit_once)
    with tempfile.TemporaryDirectory(prefix="marmot-differential-") as directory:
        programs = pathlib.Path(directory)
        executors.build(programs)
        failures = search(programs, options)
        for report in side_by_side(
            explain(programs, options, *next(iter(seeds.items())))
            for seeds in list(failures.values())[:MINIMIZED_KINDS_MAX]
            if options.minimize
        ):
            print(report)
    for kind, seeds in sorted(failures.items()):
        print(f"FAIL {kind}: {len(seeds)} seeds, such as", *sorted(seeds)[:10])
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
