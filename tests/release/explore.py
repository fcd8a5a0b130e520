"""Looks for new faults for a given time: explore.py MINUTES [NAME...]

explore.ini defines searches, which take new seeds, and long suites. Each kind gets half
of the time. The search that has had the least time runs next, on one processor unless it
needs the machine. The long suites run once each, beginning with the one that has waited
longest, so that repeated calls reach all of them. Nothing starts unless it is expected
to end in time. Building does not count as time.
"""

import concurrent.futures
import configparser
import contextlib
import os
import pathlib
import random
import re
import signal
import subprocess
import sys
import time

LOGS = pathlib.Path("build/explore")
LIMIT_FACTOR = 3
running_groups = set()


def execute(command, log, seconds=None):
    """Returns the exit status, or None after the time limit."""
    with log.open("w") as output:
        process = subprocess.Popen(
            ["bash", "-c", command],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    running_groups.add(process.pid)
    try:
        return process.wait(seconds)
    except subprocess.TimeoutExpired:
        for number in signal.SIGTERM, signal.SIGKILL:
            with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
                os.killpg(process.pid, number)
                process.wait(60)
        return None
    finally:
        running_groups.discard(process.pid)


class Suite:
    def __init__(self, section):
        self.name, self.section = section.name, section
        self.seeds = section.getint("seeds", 0)
        self.seconds = 60 * section.getfloat("minutes")
        self.alone = section.getboolean("alone") or not self.seeds
        self.stamp = LOGS / f"{self.name}.started"
        self.next_seed = random.randrange(10**6, 10**9)
        self.started = self.runs = self.spent = 0
        self.failures = []  # (the command that repeats it, why, the log)

    def waiting_since(self):
        return self.stamp.stat().st_mtime if self.stamp.exists() else 0

    def command(self, first, last):
        text = " ".join(self.section["run"].splitlines())
        return text.format(first=first, last=last, count=last - first + 1)

    def failed_seeds(self, log, first, last):
        pattern = self.section["failed"]
        found = re.findall(pattern, log.read_text("utf-8", "replace"), re.MULTILINE) if pattern else []
        return sorted({n for n in map(int, re.findall(r"\d+", " ".join(found))) if first <= n <= last})

    def take_seeds(self):
        first, self.next_seed = self.next_seed, self.next_seed + max(self.seeds, 1)
        self.started += 1
        self.stamp.touch()
        return first, self.next_seed - 1

    def run(self, first, last):
        """Returns the seconds that it took, and its failures."""
        log, began = LOGS / f"{self.name}-{first}.log", time.monotonic()
        status = execute(self.command(first, last), log, LIMIT_FACTOR * self.seconds)
        failures = []
        if status == 0:
            log.unlink()
        else:
            why = "time limit" if status is None else "failed"
            seeds = self.failed_seeds(log, first, last)
            failures = [(self.command(seed, seed), "failed", log) for seed in seeds]
            if status is None or not seeds:
                failures.append((self.command(first, last), why, log))
        return time.monotonic() - began, failures


class Exploration:
    def __init__(self, suites, seconds):
        self.suites, self.deadline = suites, time.monotonic() + seconds
        self.built = {}
        self.running = {}
        self.long_seconds = 0
        self.seconds = seconds

    def choose(self):
        left = self.deadline - time.monotonic()
        fitting = [s for s in self.suites if s.seconds <= left and self.built.get(s.section["build"], True)]
        searches = [s for s in fitting if s.seeds]
        share = self.seconds / 2 - self.long_seconds if searches else left
        long = [s for s in fitting if not s.seeds and not s.started and s.seconds <= share]
        searched = self.seconds - left - self.long_seconds
        if long and (not searches or searched > self.long_seconds + self.seconds / 4):
            return min(long, key=Suite.waiting_since)
        busy = list(self.running.values())
        return min(searches, key=lambda s: s.spent + busy.count(s) * s.seconds, default=None)

    def collect(self, count):
        """Waits until at most `count` runs are left."""
        while len(self.running) > count:
            done, _ = concurrent.futures.wait(self.running, return_when="FIRST_COMPLETED")
            for future in done:
                suite, (seconds, failures) = self.running.pop(future), future.result()
                suite.runs += max(suite.seeds, 1)
                suite.spent += seconds
                suite.failures += failures
                self.long_seconds += 0 if suite.seeds else seconds
                print(f"{suite.name}: {len(failures)} failed, {seconds:.0f} s", flush=True)

    def build(self, suite):
        """A build replaces programs, so nothing runs beside it."""
        command = suite.section["build"]
        if command not in self.built:
            self.collect(0)
            print(f"building: {command}", flush=True)
            log, began = LOGS / f"{suite.name}-build.log", time.monotonic()
            self.built[command] = execute(f"export MAKEFLAGS=-j$(nproc); {command}", log) == 0
            self.deadline += time.monotonic() - began
            if not self.built[command]:
                suite.failures.append((command, "build failed", log))
        return self.built[command]

    def run(self, pool, processors):
        while suite := self.choose():
            if not self.build(suite):
                continue
            if suite.alone:
                self.collect(0)
            self.running[pool.submit(suite.run, *suite.take_seeds())] = suite
            self.collect(0 if suite.alone else processors - 1)
        self.collect(0)


def report(suites):
    print(f"\n{'suite':20} {'failures':>8} {'runs':>8} {'seconds':>8}")
    for suite in suites:
        if suite.runs or suite.failures:
            print(f"{suite.name:20} {len(suite.failures):8} {suite.runs:8} {suite.spent:8.0f}")
    if idle := [suite.name for suite in suites if not suite.runs]:
        print("not run:", *idle)
    failures = [failure for suite in suites for failure in suite.failures]
    for command, why, log in failures:
        print(f"\n{why}, see {log}. To repeat it:\n    {command}")
    print(f"{len(failures)} failures in {sum(suite.runs for suite in suites)} runs")
    return bool(failures) or not any(suite.runs for suite in suites)


def main(minutes, *names):
    os.chdir(pathlib.Path(__file__).resolve().parents[2])
    for name in "MAKEFLAGS", "MINUTES", "SUITES":  # They are meant for this program.
        os.environ.pop(name, None)
    table = configparser.ConfigParser(interpolation=None)
    table.read("tests/release/explore.ini", "utf-8")
    for name in set(names) - set(table.sections()):
        sys.exit(f"explore: there is no suite {name}. Choose from: {' '.join(table.sections())}")
    LOGS.mkdir(parents=True, exist_ok=True)
    suites = [Suite(table[name]) for name in names or table.sections()]
    processors = len(os.sched_getaffinity(0))
    with concurrent.futures.ThreadPoolExecutor(processors) as pool:
        try:
            Exploration(suites, 60 * float(minutes)).run(pool, processors)
        except KeyboardInterrupt:
            for group in list(running_groups):
                os.killpg(group, signal.SIGTERM)
    return report(suites)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if sys.argv[1:] else __doc__)
