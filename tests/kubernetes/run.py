"""Runs the tests whose names contain an argument, or all, and prints their times.

The tests mostly wait, so two run at once, each in its own process and namespace.
Those that drain or crash a worker would disturb each other test, and run afterwards."""

import concurrent.futures
import pathlib
import subprocess
import sys
import time
import unittest

HERE = pathlib.Path(__file__).parent


def tests_of(suite):
    for item in suite:
        yield from tests_of(item) if isinstance(item, unittest.TestSuite) else [item]


def must_run_alone(test):
    return hasattr(getattr(test, test.id().rpartition(".")[2]), "runs_alone")


def passes(test):
    began = time.monotonic()
    command = [sys.executable, "-B", "-m", "unittest", test.id()]
    done = subprocess.run(command, cwd=HERE, text=True, capture_output=True, check=False)
    verdict, errors = ("FAILED", f"\n{done.stderr}") if done.returncode else ("ok", "")
    print(f"{verdict} {test.id()} ({time.monotonic() - began:.0f} s){done.stdout}{errors}", flush=True)
    return done.returncode == 0


def main(patterns):
    loader = unittest.TestLoader()
    known = list(tests_of(loader.discover(str(HERE))))
    if loader.errors:
        return "\n".join(loader.errors)
    tests = {}
    for pattern in patterns or [""]:
        matches = {test.id(): test for test in known if pattern in test.id()}
        if not matches:
            return f"no test has {pattern} in its name"
        tests |= matches
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        results = list(pool.map(passes, (test for test in tests.values() if not must_run_alone(test))))
    results += map(passes, filter(must_run_alone, tests.values()))
    print(f"{sum(results)} of {len(results)} tests pass")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
