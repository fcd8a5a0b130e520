"""Runs testfixture, mptest and threadtest3, and reads their results."""

import contextlib
import dataclasses
import os
import pathlib
import re
import select
import signal
import subprocess
import time

import marmot

BUILD = marmot.BUILD / "conformance"
SOURCE = BUILD / "source"
DRIVER = pathlib.Path(__file__).resolve().with_name("driver.tcl")
HANG_SECONDS = 600


@dataclasses.dataclass
class Outcome:
    passed: int = 0
    elsewhere: int = 0  # These tests passed without a database in the directory.
    failed: list = dataclasses.field(default_factory=list)
    problems: list = dataclasses.field(default_factory=list)


def all_files():
    """Returns the names of all test files. A threadtest3 case counts as a file."""
    usage = marmot.run([BUILD / "threadtest3", "-help"]).stdout
    names = [f"threadtest3/{case}" for case in usage.split("are:")[1].split()]
    names += sorted(f"mptest/{path.stem}" for path in SOURCE.glob("mptest/*.test"))
    names += [name.replace("/", "-static/") for name in names]
    return sorted(path.stem for path in SOURCE.glob("test/*.test")) + names


def serve(process, requests, drop):
    """Answers the driver's requests until the process exits or its time is up."""
    deadline = time.monotonic() + HANG_SECONDS
    while process.poll() is None and time.monotonic() < deadline:
        if select.select([requests], [], [], 0.05)[0]:
            drop(pathlib.Path(os.fsdecode(requests.readline().rstrip(b"\n"))))
            process.stdin.write(b"\n")


def execute(command, directory, library, log, drop):
    """Returns the exit status, or None after a hang."""
    read_fd, write_fd = os.pipe()
    with log.open("w") as output, open(read_fd, "rb") as requests, open(write_fd, "wb"):
        process = marmot.spawn(
            command,
            cwd=directory,
            env=marmot.environment(False, LD_PRELOAD=library, REQUEST_FD=write_fd),
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=output,
            stderr=output,
            pass_fds=[write_fd],
            process_group=0,
        )
        with process:
            try:
                serve(process, requests, drop)
                return process.poll()
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)


def read_tcl(results):
    lines = results.read_text(errors="replace").split("\n")
    verdicts = [line.partition(" ")[0] for line in lines]
    return Outcome(
        passed=verdicts.count("passed"),
        elsewhere=verdicts.count("elsewhere"),
        failed=[line.partition(" ")[2] for line in lines if line.startswith("failed ")],
        problems=[] if "finished" in lines else ["the program did not finish"],
    )


def read_summary(log):
    """Reads the output of mptest or threadtest3. Each message names a failure."""
    output = log.read_text(errors="replace")
    summary = re.search(r"(\d+) errors out of (\d+) tests", output)
    if summary is None:
        return Outcome(problems=["the program did not finish"])
    errors, tests = map(int, summary.groups())
    messages = re.findall(r"(?:ERROR|Error): (.*)", output)
    failed = sorted({"_".join(message.split()) for message in messages})
    if errors and not failed:
        failed = ["summary"]
    return Outcome(passed=max(0, tests - errors), failed=failed)


def run(name, skipped, directory, library, log, drop=None):
    """Runs a test file in `directory` with `library` preloaded.

    `skipped` lists the line ranges of a TCL file that are left out.
    drop(path) is called in place of deleting a replicated database."""
    program, _, case = name.rpartition("/")
    results = log.with_suffix(".results")
    command = {
        "": [BUILD / "testfixture", DRIVER, SOURCE / f"test/{case}.test", results],
        "mptest": [BUILD / program, "test.db", SOURCE / f"mptest/{case}.test"],
        "threadtest3": [BUILD / program, case],
    }[program.removesuffix("-static")]
    # Some tests open files until no descriptor is left.
    command = ["prlimit", "--nofile=1024", *command, *skipped]
    status = execute(command, directory, library, log, drop)
    outcome = read_summary(log) if program else read_tcl(results)
    if status is None:
        outcome.problems = [f"the program was still running after {HANG_SECONDS} s"]
    elif status < 0 or (status > 0 and not outcome.failed):
        outcome.problems = [f"the program exited with status {status}"]
    return outcome
