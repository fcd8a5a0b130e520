"""Runs a deployment through ordinary events, once for each seed. Needs root.

The directory of a failed seed is kept. The last line has the totals, which are also
appended to the file $MARMOT_COUNTS. Failures are appended to $MARMOT_FAILED.
"""

import argparse
import collections
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time
import unittest

HERE = pathlib.Path(__file__).resolve().parent
LIB = HERE.parent / "lib"
sys.path.insert(1, str(LIB))

import marmot
import programs
import skips
from chores import CHORES
from plan import EVENTS
from year import Options

TOOLS = ("ip", "nft", "mkfs.ext4", "unshare", "nsenter")
OVERTIME_SECONDS_MAX = 1200  # This exceeds the sum of the oracles' time limits.
# All processes of a seed end with this PID namespace, even if the runner is killed.
# The shell is its init process, and reaps orphans.
CONTAINED = (
    *("unshare", "--pid", "--fork", "--kill-child", "--mount-proc"),
    *("sh", "-c", '"$@"; exit', "sh"),
)


class Totals(collections.Counter):
    """Counts results as the other runners do."""

    def fail(self, name):
        self["failed"] += 1
        print(f"FAIL {name}", flush=True)
        _append("MARMOT_FAILED", f"FAIL {name}")

    def skip(self, name, reason):
        if skips.expected(reason):
            self["skipped"] += 1
            print(f"SKIP {name}: {reason}", flush=True)
        else:
            self.fail(f"{name}: unexpected skip: {reason}")

    def publish(self, seconds):
        passed, failed, skipped = self["passed"], self["failed"], self["skipped"]
        counts = f"{passed} passed, {failed} failed, {skipped} skipped"
        print(f"year: {counts} ({seconds:.0f} s)")
        _append("MARMOT_COUNTS", f"year {passed} {failed} {skipped}")


def _append(variable, line):
    with open(os.environ.get(variable, os.devnull), "a") as file:
        print(line, file=file)


def run_unit_tests(totals):
    result = unittest.TestResult()
    unittest.defaultTestLoader.discover(str(HERE)).run(result)
    for test, trace in result.failures + result.errors:
        print(trace)
        totals.fail(test.id())
    for test, reason in result.skipped:
        totals.skip(test.id(), reason)
    others = {test.id() for test, _ in result.failures + result.errors + result.skipped}
    totals["passed"] += result.testsRun - len(others)
    print(f"year: ran {result.testsRun} tests of the oracles", flush=True)
    if result.testsRun == 0:
        totals.fail("year: the oracles have no tests")


def prepare(with_go):
    """Installs the clients. Returns what is missing and its remedy, or None."""
    for tool in TOOLS:
        if not shutil.which(tool):
            return f"{tool} is missing. Run scripts/install-deps year"
    for path in marmot.MARMOT, marmot.PRELOAD:
        if not path.exists():
            return f"{path} is missing. Run make"
    try:
        programs.install(with_go)
    except subprocess.CalledProcessError as error:
        return f"cannot install the clients: {error}"
    return None


def run_contained(directory, options):
    """Runs year.py, and returns True if it has passed."""
    command = [
        sys.executable,
        HERE / "year.py",
        directory,
        json.dumps(options._asdict()),
    ]
    env = {**os.environ, "PYTHONPATH": str(LIB)}
    with marmot.spawn_cheaply([*CONTAINED, *command], env=env) as process:
        try:
            return process.wait(options.seconds + OVERTIME_SECONDS_MAX) == 0
        except subprocess.TimeoutExpired:
            print("    FAULT the run did not end")
            return False
        finally:
            process.kill()


def run_seed(name, options, totals):
    began = time.monotonic()
    prefix = f"marmot-year-{options.seed}-"
    directory = pathlib.Path(tempfile.mkdtemp(prefix=prefix, dir=marmot.FAST_FOLDER))
    print(f"{name} runs in {directory}", flush=True)
    passed = run_contained(directory, options)
    if passed and not options.keep:
        shutil.rmtree(directory)
    else:
        print(f"    The directory is kept. Begin with {directory / 'diary'}")
    if passed:
        totals["passed"] += 1
        print(f"ok   {name} ({time.monotonic() - began:.0f} s)", flush=True)
    else:
        totals.fail(name)


def run_seeds(given, totals):
    suffix = ", short, without the Go client" if given.short else ""
    names = {seed: f"year (seed {seed}{suffix})" for seed in given.seeds}
    if skips.not_root():
        for name in names.values():
            totals.skip(name, "needs root")
    elif problem := prepare(with_go=not given.short):
        totals.fail(f"year: {problem}")
    else:
        for seed, name in names.items():
            options = Options(
                seed, given.seconds, given.short, given.events, given.chores, given.keep
            )
            run_seed(name, options, totals)


def seed_range(text):
    match = re.fullmatch(r"(\d+)(?:-(\d+))?", text)
    seeds = match and range(int(match[1]), int(match[2] or match[1]) + 1)
    if not seeds:
        raise argparse.ArgumentTypeError("give a seed or a range, such as 7 or 1-20")
    return seeds


def positive_seconds(text):
    if not text.isdigit() or int(text) == 0:
        raise argparse.ArgumentTypeError("give a positive number of seconds")
    return int(text)


def list_of(known):
    """Returns a parser of names that are separated by commas."""

    def parse(text):
        names = text.split(",")
        if not set(names) <= set(known):
            raise argparse.ArgumentTypeError(f"choose from {','.join(known)}")
        return names

    return parse


def parse_arguments():
    parser = argparse.ArgumentParser(prog="scripts/run-tests year", description=__doc__)
    add = parser.add_argument
    add("seeds", nargs="?", type=seed_range, default="1", help="such as 7 or 1-20")
    add("seconds", nargs="?", type=positive_seconds, default=120, help="for each seed")
    add("--chores", type=list_of(CHORES), default=list(CHORES), help="only these")
    add("--keep", action="store_true", help="keep the directory of a passed seed too")
    add = parser.add_mutually_exclusive_group().add_argument
    add("--events", type=list_of(EVENTS), default=list(EVENTS), help="only these")
    add("--unit", action="store_true", help="run only the tests of the oracles")
    add("--short", action="store_true", help="run those, a power cut and a full disk")
    return parser.parse_args()


def main():
    given, totals, began = parse_arguments(), Totals(), time.monotonic()
    if given.unit or given.short:
        run_unit_tests(totals)
    if not given.unit:
        run_seeds(given, totals)
    totals.publish(time.monotonic() - began)
    return 0 if totals["passed"] and not totals["failed"] else 1


if __name__ == "__main__":
    sys.exit(main())
