"""Run the end-to-end suites: run.py [--short|--expensive|--long] [PATTERN...]

The suites are the files test_*.py, here and in the subdirectories. --short omits
their tests that are marked @marmot.expensive, and --expensive runs only those.
--long adds the files long_*.py. A test's name omits its directory, so no two files
may have the same name.

A pattern selects tests whose name (test_file.Class.test) contains it, and must
select at least one. Prints what each test took, the logs of the nodes behind a
failure, and totals; appends "e2e PASSED FAILED SKIPPED" to the file named by
$MARMOT_COUNTS, and the names of failed tests to the file named by $MARMOT_FAILED.

Without a pattern, several tests run at the same time, since most of them wait
most of the time; $MARMOT_E2E_WORKERS (8) says how many. What they print comes
when they are done.
"""

import contextlib
import io
import multiprocessing
import os
import pathlib
import queue
import signal
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import marmot  # noqa: E402
from runner import record_failure, run_tests, tests_in  # noqa: E402


def interrupt(*_):
    """Handles SIGTERM. unittest catches every other exception and continues."""
    signal.signal(signal.SIGTERM, lambda *_: None)
    raise KeyboardInterrupt


def is_expensive(test):
    method = getattr(test, test.id().rpartition(".")[2], None)
    return hasattr(test, "expensive") or hasattr(method, "expensive")


def select_tests(directory, option):
    """Returns the tests for "--short", "--expensive", "--long" or None."""

    def discover(files):
        paths = sorted(pathlib.Path(directory).rglob(files), key=lambda path: path.name)
        return [test for path in paths for test in
                tests_in(unittest.TestLoader().discover(str(path.parent), path.name))]

    tests = discover("test_*.py")
    if option == "--short":
        return [test for test in tests if not is_expensive(test)]
    if option is None:
        return tests
    long = discover("long_*.py") if option == "--long" else []
    return long + [test for test in tests if is_expensive(test)]


def apart(tests):
    """Lists of tests that may run at the same time: each test is one, but those
    of a class with a cluster for all its tests stay together, and so do those
    of a class that says `together = True`. The longest come first, as far as
    that is known: a class whose tests take long says `slow = True`."""
    lists = {}
    for test in tests:
        kind = type(test)
        shared = getattr(kind, "together", False) or \
            kind.setUpClass.__func__ is not unittest.TestCase.setUpClass.__func__
        lists.setdefault(kind if shared else test, []).append(test)
    return sorted(lists.values(), key=lambda these: (
        not getattr(these[0], "slow", False), -len(these)))


def work(lists, waiting, done, printing):
    """One worker: takes the numbers of lists until there are none left."""
    for index in iter(waiting.get, None):
        text = io.StringIO()
        with contextlib.redirect_stdout(text):
            try:
                counts = run_tests(lists[index])
            except KeyboardInterrupt:
                os._exit(1)  # A normal exit would wait for the test's threads.
        with printing:
            print(text.getvalue(), end="", flush=True)
        done.put((index, counts))


def run_side_by_side(lists, workers):
    """Returns the sums of (passed, failed, skipped)."""
    context = multiprocessing.get_context("fork")
    waiting, done, printing = context.Queue(), context.Queue(), context.Lock()
    for index in range(len(lists)):
        waiting.put(index)
    crew = []
    for _ in range(workers):
        waiting.put(None)
        crew.append(context.Process(target=work, args=(
            lists, waiting, done, printing)))
        crew[-1].start()
    sums, left = [0, 0, 0], set(range(len(lists)))
    while left and (any(w.is_alive() for w in crew) or not done.empty()):
        try:
            index, counts = done.get(timeout=1)
        except queue.Empty:
            continue
        except KeyboardInterrupt:
            for worker in crew:
                worker.terminate()
            raise
        left.remove(index)
        sums = [a + b for a, b in zip(sums, counts)]
    for worker in crew:
        worker.join()
    for index in left:
        print(f"FAIL {lists[index][0].id()}: its worker died")
        record_failure(lists[index][0].id())
        sums[1] += 1
    return sums


def main(patterns):
    missing = [path for path in (marmot.MARMOT, marmot.PRELOAD)
               if not path.exists()]
    if missing:
        print(f"e2e: {missing[0]} is missing: run make first")
        return 1
    signal.signal(signal.SIGTERM, interrupt)
    option = None
    if patterns[:1] in (["--short"], ["--expensive"], ["--long"]):
        option, *patterns = patterns
    chosen = [test for test in select_tests(pathlib.Path(__file__).parent, option)
              if not patterns or any(p in test.id() for p in patterns)]
    for pattern in patterns:
        if not any(pattern in test.id() for test in chosen):
            print(f"e2e: no test matches {pattern}. If its file exists, "
                  "check that Python can import it")
            return 1
    workers = int(os.environ.get("MARMOT_E2E_WORKERS", 1 if patterns else 8))
    started = time.monotonic()
    if workers > 1:
        # A class that measures speed says `alone = True`, and runs last.
        alone = [test for test in chosen if getattr(test, "alone", False)]
        others = [test for test in chosen if test not in alone]
        counts = run_side_by_side(apart(others), workers), run_tests(alone)
        passed, failed, skipped = map(sum, zip(*counts))
    else:
        passed, failed, skipped = run_tests(chosen)
    print(f"e2e: {passed} passed, {failed} failed, {skipped} skipped "
          f"({time.monotonic() - started:.0f} s)")
    counts = os.environ.get("MARMOT_COUNTS")
    if counts:
        with open(counts, "a") as out:
            out.write(f"e2e {passed} {failed} {skipped}\n")
    return 0 if passed and not failed else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
