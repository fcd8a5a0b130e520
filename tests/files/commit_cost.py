"""What a commit's wait for files costs: commit_cost.py [rates|uploads|bulk]...

Two singletons share three nodes, and one has -files-wait 0. Their rounds alternate, and
a ratio is the median over the rounds. The exit status is 1 if a target is missed.
"""

import contextlib
import os
import signal
import statistics
import subprocess
import sys
import time

os.environ.setdefault("TMPDIR", "/var/tmp")

import marmot
from bench import PATIENCE, PROGRAM, create_files, peak_megabytes, report
from mirrored_files import Application, start_node
from secret_files import use_guide_settings

ROUNDS, ROUND_SECONDS = 21, 1

# For each line "SECONDS BYTES PAUSE", commits rows and prints their latencies in ms.
# SECONDS 0 means until the next line.
WRITER = """
import os, select, sqlite3, sys, time
db = sqlite3.connect(sys.argv[1], timeout=10, isolation_level=None)
db.execute("CREATE TABLE IF NOT EXISTS t(a)")
print(flush=True)
for line in sys.stdin:
    seconds, size, pause = map(float, line.split())
    times, end = [], time.monotonic() + seconds
    while time.monotonic() < end if seconds else not select.select([0], [], [], 0)[0]:
        content, began = os.urandom(int(size)), time.monotonic()
        if content:
            with open(f"{sys.argv[2]}/{time.time_ns()}", "wb") as file:
                file.write(content)
        db.execute("INSERT INTO t VALUES(1)")
        times.append(1000 * (time.monotonic() - began))
        if pause:
            time.sleep(pause)
    print(*times, flush=True)
"""


@contextlib.contextmanager
def writers(app, count):
    started = [
        marmot.spawn(
            [marmot.PYTHON, "-S", "-c", WRITER, app.database(app.active), app.directory()],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=marmot.environment(True),
        )
        for _ in range(count)
    ]
    try:
        for writer in started:
            writer.stdout.readline()
        yield started
    finally:
        for writer in started:
            writer.kill()
            writer.wait()


def order(group, line):
    for writer in group:
        writer.stdin.write(f"{line}\n".encode())
        writer.stdin.flush()


def latencies(group):
    lines = [writer.stdout.readline() for writer in group]
    assert all(lines), "a commit has failed"
    return [float(word) for line in lines for word in line.split()]


def alternate(apps, count, line, rounds=ROUNDS):
    """Returns for each round the latencies of both singletons."""
    results = []
    with writers(apps[0], count) as first, writers(apps[1], count) as second:
        for number in range(rounds):
            found = [None, None]
            for side in (number % 2, 1 - number % 2):
                order((first, second)[side], line)
                found[side] = latencies((first, second)[side])
            results.append(found)
    return results


def rates(*apps):
    ratios = []
    for count in 1, 12:
        results = alternate(apps, count, f"{ROUND_SECONDS} 0 0")
        ratios.append(statistics.median(len(a) / len(b) for a, b in results))
        plain = statistics.median(len(b) for _, b in results) / ROUND_SECONDS
        report(f"{count} writers without a changed file: {ratios[-1]:.2f} of {plain:.0f} commits a second")
    return min(ratios) >= 0.9


def uploads(*apps):
    for size, pause in (50_000, 0.1), (3_000_000, 0.5):
        results = alternate(apps, 1, f"3 {size} {pause}", rounds=4)
        waiting, plain = (statistics.median(ms for r in results for ms in r[side]) for side in (0, 1))
        report(f"an upload of {size} bytes with its row: {waiting:.1f} ms, and {plain:.1f} ms without the wait")
    return True


def await_file(app, name):
    for node in app.cluster.nodes:
        assert marmot.eventually((app.directory(node) / name).exists, PATIENCE)


def upload_gigabyte(app):
    with open(app.directory() / "video.part", "wb") as file:
        file.writelines(os.urandom(1_000_000) for _ in range(1000))
    (app.directory() / "video.part").rename(app.directory() / "video")
    await_file(app, "video")


def import_files(app):
    create_files(app, 50_000, 2000)
    (app.directory() / "last").touch()
    await_file(app, "last")


def kill_mirror(app):
    os.kill(app.mirror(), signal.SIGKILL)
    (app.directory() / "later").touch()
    await_file(app, "later")


def bulk(app, _):
    longest, memory = 0, 0
    for work in upload_gigabyte, import_files, kill_mirror:
        with writers(app, 2) as group:
            began = time.monotonic()
            order(group, "0 0 0.01")
            work(app)
            order(group, "1 0 0.01")
            times = sorted(latencies(group))
        longest, memory = max(longest, times[-1]), max(memory, peak_megabytes(app))
        report(
            f"{work.__name__} ({time.monotonic() - began:.0f} s): {len(times)} commits, "
            f"median {statistics.median(times):.1f} ms, p99 {times[len(times) * 99 // 100]:.0f} ms, "
            f"maximum {times[-1]:.0f} ms; the mirror has used {peak_megabytes(app):.0f} MB"
        )
    return longest <= 3000 and memory < 64


def main():
    parts = [part for part in (rates, uploads, bulk) if part.__name__ in (sys.argv[1:] or [part.__name__])]
    cluster = use_guide_settings(marmot.Cluster(databases=()))
    apps = [Application(cluster, name, program=PROGRAM) for name in ("app", "control")]
    apps[1].flags = ["-files-wait", "0"]
    try:
        for node in [start_node(node) for node in cluster.nodes]:
            node.wait_ready()
        for app in apps:
            app.start(cluster[1]).wait_for_start()
            app.start(*cluster.nodes[1:]).wait_for_standbys()
        results = [part(*apps) for part in parts]
        return not all(results)
    except AssertionError:
        cluster.report()
        raise
    finally:
        for app in apps:
            app.close()
        cluster.close()


if __name__ == "__main__":
    sys.exit(main())
