"""Measures what sampling its files costs a connected application: watch_cost.py [MARMOT]

The application stores each file in a new directory, which is the worst case, and then commits its row.
MARMOT_SHOW_LOCAL turns the sampling off. Two such programs take turns."""

import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

APPLICATION = """import os, sqlite3, sys, time
db = sqlite3.connect(sys.argv[1], timeout=30, isolation_level=None)
db.execute("CREATE TABLE IF NOT EXISTS t(a)")
for line in sys.stdin:
    began = time.perf_counter()
    for number in range(20):
        directory = f"{sys.argv[2]}/{time.time_ns()}"
        os.mkdir(directory)
        with open(f"{directory}/upload", "wb") as file:
            file.write(bytes(9000))
        db.execute("INSERT INTO t VALUES(?)", (directory,))
    print(time.perf_counter() - began, flush=True)
"""
SECONDS = 60


def measure(marmot: str, top: str) -> None:
    database = f"{top}/a.db"
    command = marmot, "run", "--", sys.executable, "-c", APPLICATION, database, top
    connected = os.environ | {"MARMOT_PATHS": f"{database}:"}
    programs = [
        subprocess.Popen(command, env=connected | more, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        for more in ({}, {"MARMOT_SHOW_LOCAL": "1"})
    ]
    times: list[list[float]] = [[], []]
    end = time.monotonic() + SECONDS
    while time.monotonic() < end:
        for index in 0, 1, 1, 0:
            program = programs[index]
            assert program.stdin and program.stdout
            program.stdin.write(b"\n")
            times[index].append(float(program.stdout.readline()) / 20)
    for program in programs:
        program.communicate()
    assert os.path.exists(f"{top}/raft/stored-files"), "nothing was sampled"
    for name, average in ("median", statistics.median), ("mean", statistics.mean):
        on, off = (average(each[2:]) * 1e6 for each in times)
        print(f"{name} of {len(times[0])} rounds: {on:.0f} us with sampling, {off:.0f} us without, {on / off - 1:+.1%}")


def main() -> None:
    marmot = sys.argv[1] if sys.argv[1:] else "build/marmot"
    # The library ignores /tmp.
    with tempfile.TemporaryDirectory(dir=pathlib.Path.home()) as top:
        flags = f"-node-id 1 -db-path {top}/a.db -raft-path {top}/raft -bind 127.0.0.1:42730 -bind-pane 127.0.0.1:42731"
        with subprocess.Popen([marmot, *flags.split()], stderr=subprocess.DEVNULL) as node:
            try:
                status = marmot, "status", "-pane", "127.0.0.1:42731"
                while node.poll() is None and subprocess.run(status, capture_output=True, check=False).returncode != 0:
                    time.sleep(0.2)
                measure(marmot, top)
            finally:
                node.terminate()


if __name__ == "__main__":
    main()
