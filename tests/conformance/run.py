"""Runs SQLite's own tests on replicated databases.

Each test file gets a new cluster. If a test fails, the file runs again on plain
SQLite in WAL mode. A failure is explained if the test fails there too, or if
reasons.txt lists it. A crash, a hang, a difference between replicas or a failed
node is never explained. The logs are in build/conformance/logs/FILE/.

The TCL files run under LD_PRELOAD, and mptest and threadtest3 with both a shared and a
compiled-in SQLite. The copies are compared page by page before a test deletes a
database, and at the end. The driver turns that deletion into a drop, checkpoints before
a test reads or copies a database file, and ignores hexio_write on a replicated file.
"""

import argparse
import collections
import dataclasses
import multiprocessing
import os
import pathlib
import shutil
import sys
import tempfile
import time
import zlib

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import marmot
import programs
from reasons import Reasons, matches
from replicas import Replicas

LOGS = programs.BUILD / "logs"
REASONS = Reasons()
CONTROL = "The test also fails on plain SQLite in WAL mode."


@dataclasses.dataclass
class Result:
    file: str
    counts: collections.Counter
    explained: collections.Counter
    problems: list
    seconds: float


def run_replicated(file, logs):
    """Returns the program's outcome and the closed cluster."""
    # The name selects the node, so files run on the leader and on followers.
    replicas = Replicas(writer=zlib.crc32(file.encode()) % 3 + 1)
    if file == "wal64k":
        # wal64k simulates 64 KiB memory pages. All processes that share a -shm
        # file must use the same page size, as they do on a real host.
        for node in replicas.cluster.nodes:
            node.env["LD_PRELOAD"] = programs.BUILD / "large_pages.so"
    outcome = programs.Outcome()
    try:
        try:
            replicas.start()
            log = logs / "marmot.log"
            outcome = programs.run(
                file,
                REASONS.skipped_lines(file),
                replicas.directory,
                marmot.PRELOAD,
                log,
                replicas.drop,
            )
            replicas.compare_all()
        finally:
            replicas.close(logs)
    except (AssertionError, OSError) as error:
        outcome.problems.append(str(error))
    return outcome, replicas


def run_control(file, logs):
    file = file.replace("-static/", "/")  # always_wal.so needs a shared SQLite.
    with tempfile.TemporaryDirectory(dir=marmot.FAST_FOLDER) as directory:
        library = programs.BUILD / "always_wal.so"
        return programs.run(
            file, REASONS.skipped_lines(file), directory, library, logs / "control.log"
        )


def run_file(file):
    started = time.monotonic()
    logs = LOGS / file
    shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir(parents=True)
    outcome, replicas = run_replicated(file, logs)
    problems = outcome.problems + replicas.problems
    if replicas.commits == 0 and not problems:
        problems.append("no commit was replicated, so this file proves nothing")

    # Some files use one name for several tests, so the failures are counted.
    failed = collections.Counter(outcome.failed)
    control = collections.Counter(run_control(file, logs).failed if failed else ())
    explained = collections.Counter({CONTROL: (failed & control).total()})
    unexplained = []
    for test in (failed - control).elements():
        if reason := REASONS.for_failure(file, test):
            explained[reason] += 1
        else:
            unexplained.append(test)
    if unexplained:
        problems.append(f"{len(unexplained)} unexplained: {' '.join(unexplained[:20])}")
    counts = collections.Counter(
        passed=outcome.passed,
        elsewhere=outcome.elsewhere,
        unexplained=len(unexplained),
        databases=replicas.databases,
        commits=replicas.commits,
    )
    return Result(file, counts, explained, problems, time.monotonic() - started)


def select_files(patterns):
    """Returns the files to run, and how many are left out for each reason."""
    known = programs.all_files()
    for pattern in patterns:
        if not any(matches(file, [pattern]) for file in known):
            sys.exit(f"conformance: no test file matches {pattern}")
    files, omitted = [], collections.Counter()
    for file in known:
        reason = REASONS.for_omission(file)
        if file in patterns or (matches(file, patterns) and not reason):
            files.append(file)
        elif matches(file, patterns):
            omitted[reason] += 1
    if not files:
        sys.exit("conformance: reasons.txt leaves out all of these files")
    return files, omitted


def print_progress(result, done, total):
    print(
        f"[{done}/{total}] {'FAIL' if result.problems else 'ok  '} {result.file}: "
        f"{result.counts['passed']} passed, {result.explained.total()} explained, "
        f"{result.counts['commits']} commits, {result.seconds:.1f} s",
        *result.problems,
        sep="\n    ",
        flush=True,
    )


def print_summary(results, omitted, seconds):
    counts = sum((result.counts for result in results), collections.Counter())
    explained = sum((result.explained for result in results), collections.Counter())
    files = {result.file for result in results}
    skipped = collections.Counter(
        why for why, file, _ in REASONS.skipped if file in files
    )
    for title, reasons in (
        ("Files left out", omitted),
        ("Sections left out of other files", skipped),
        ("Explained failures", explained),
    ):
        print(f"\n{title}: {reasons.total()}")
        for reason, count in reasons.most_common():
            print(f"{count:8} {reason}")
    print(f"\nFiles run: {len(results)}, in {seconds:.0f} s")
    print(f"{counts['passed']:8} tests passed on a replicated database")
    print(
        f"{counts['elsewhere']:8} passed elsewhere, as in :memory:, and prove nothing"
    )
    print(f"{counts['databases']:8} databases were identical on all three nodes")
    print(f"{counts['commits']:8} commits were replicated")
    print(f"{counts['unexplained']:8} failures are unexplained")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "files",
        nargs="*",
        default=["*"],
        help="names or patterns, such as wal2 or 'mptest/*'; "
        "an exact name also runs a file that is left out",
    )
    # Most files spend their time waiting for an election or a busy timeout.
    jobs = min(32, 4 * len(os.sched_getaffinity(0)))
    parser.add_argument("-j", "--jobs", type=int, default=jobs)
    arguments = parser.parse_args()
    files, omitted = select_files(arguments.files)

    started, results = time.monotonic(), []
    # A process keeps its TCP ports until it exits.
    with multiprocessing.Pool(arguments.jobs, maxtasksperchild=1) as pool:
        for result in pool.imap_unordered(run_file, files):
            results.append(result)
            print_progress(result, len(results), len(files))
    print_summary(results, omitted, time.monotonic() - started)
    if failed := sorted(result.file for result in results if result.problems):
        sys.exit(f"\nconformance: FAILED: {' '.join(failed)}\nThe logs are in {LOGS}.")


if __name__ == "__main__":
    main()
