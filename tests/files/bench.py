"""What `marmot run -files` costs: bench.py [FILES], by default 100,000 files and 2 GiB.

Three nodes run on the disk of TMPDIR or /var/tmp. Two singletons share them, one with
the files and one without, so both lose their host at the same moment. The exit status
is 1 if a target is missed.
"""

import os
import pathlib
import statistics
import subprocess
import sys
import time

os.environ.setdefault("TMPDIR", "/var/tmp")

import marmot
from mirrored_files import Application, start_node
from secret_files import use_guide_settings

FILE_BYTES = (2 << 30) // 100000 + 1
PATIENCE, IDLE_SECONDS = 1800, 20
PROGRAM = 'mkdir "$1/${MARMOT_SINGLETON%:*}.$2"'

# Commits one row every 10 ms until its input ends, and prints the latencies.
WRITER = """
import select, sqlite3, sys, time
db = sqlite3.connect(sys.argv[1], timeout=60, isolation_level=None)
db.execute("CREATE TABLE IF NOT EXISTS t(a)")
times = []
while not select.select([0], [], [], 0.01)[0]:
    began = time.monotonic()
    db.execute("INSERT INTO t VALUES(1)")
    times.append(1000 * (time.monotonic() - began))
print(*times)
"""


def report(text):
    print(f"{text} (load {os.getloadavg()[0]:.1f})", flush=True)


def mirrors(app):
    pids = [pid for s in app.supervisors.values() for pid in s.pids()]
    paths = [pathlib.Path(f"/proc/{pid}") for pid in pids]
    return [p for p in paths if (p / "comm").read_text() == "marmot-mirror\n"]


def peak_megabytes(app):
    texts = [(p / "status").read_text().split("VmHWM:")[1] for p in mirrors(app)]
    return max(int(text.split()[0]) for text in texts) * 1024 / 1e6


def idle_percent(app):
    def seconds():
        return [int((p / "schedstat").read_text().split()[0]) / 1e9 for p in mirrors(app)]

    before = seconds()
    time.sleep(IDLE_SECONDS)
    return max(b - a for a, b in zip(before, seconds(), strict=True)) * 100 / IDLE_SECONDS


def create_files(app, count, size):
    top = app.directory(app.cluster[1])
    for i in range(count):
        (top / str(i // 100)).mkdir(parents=True, exist_ok=True)
        (top / str(i // 100) / str(i)).write_bytes(os.urandom(size))


def import_files(app, count):
    top = app.directory(app.cluster[1])
    marmot.run([marmot.MARMOT, "files", "import", top]).check_returncode()
    began = time.monotonic()
    app.start(app.cluster[1]).wait_for_start()
    app.start(*app.cluster.nodes[1:]).wait_for_standbys(PATIENCE)
    report(f"{count} files reached both standbys in {time.monotonic() - began:.0f} s")


def measure_commits(app, label, work):
    writer = marmot.spawn(
        [marmot.PYTHON, "-c", WRITER, app.database(app.active)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        env=marmot.environment(True),
    )
    began = time.monotonic()
    work()
    times = sorted(map(float, writer.communicate()[0].split()))
    report(
        f"commits {label} ({time.monotonic() - began:.1f} s): "
        f"median {statistics.median(times):.1f} ms, "
        f"p99 {times[len(times) * 99 // 100]:.1f} ms, maximum {times[-1]:.0f} ms"
    )


def upload(app, content):
    (app.directory() / "upload").write_bytes(content)
    for node in app.cluster.nodes:
        assert marmot.eventually((app.directory(node) / "upload").exists, PATIENCE)


def take_over(app, control):
    """Returns how many seconds later the program with the files has started."""
    victim, seconds = app.active, []
    for one in app, control:
        one.wait_for_standbys(PATIENCE)
    if control.active is not victim:
        control.switch_to(victim)
    time.sleep(5)  # Both leases reach their steady state.
    began = time.time()
    victim.kill()
    for one in app, control:
        one.supervisors[victim].kill()
    for one in app, control:
        one.wait_for_start()
        start = one.starts / f"{one.generation}.{one.active.id}"
        seconds.append(start.stat().st_mtime - began)
    report(f"takeover: {seconds[0]:.2f} s with the files, {seconds[1]:.2f} s without")
    start_node(victim).wait_ready(PATIENCE)
    app.start(victim)
    control.start(victim, files=False)
    return seconds[0] - seconds[1]


def measure(app, control, count):
    for node in [start_node(node) for node in app.cluster.nodes]:
        node.wait_ready()
    create_files(app, count, FILE_BYTES)
    import_files(app, count)
    content = os.urandom(256 << 20)
    measure_commits(app, "at rest", lambda: time.sleep(10))
    measure_commits(app, "during a 256 MiB upload", lambda: upload(app, content))
    idle, memory = idle_percent(app), peak_megabytes(app)
    report(f"mirror process: {memory:.0f} MB at its peak, {idle:.2f}% of a core when idle")
    assert not app.newer_start(), "the load has moved the role"
    control.start(files=False).wait_for_start()
    delay = max(take_over(app, control) for _ in range(3))
    assert sum(1 for _ in app.directory().glob("[0-9]*/*")) == count
    assert (app.directory() / "upload").read_bytes() == content
    return delay <= 3 and memory < 64 and idle < 1


def main():
    cluster = use_guide_settings(marmot.Cluster(databases=()))
    apps = [Application(cluster, name, program=PROGRAM) for name in ("app", "control")]
    try:
        return not measure(*apps, int(sys.argv[1]) if sys.argv[1:] else 100000)
    except AssertionError:
        cluster.report()
        print(*(s.log() for s in apps[0].supervisors.values()))
        raise
    finally:
        for app in apps:
            app.close()
        cluster.close()


if __name__ == "__main__":
    sys.exit(main())
