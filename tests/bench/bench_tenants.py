#!/usr/bin/python3
"""What many databases cost: three nodes with -db-dir, at two sizes.

    make bench-tenants [TENANTS="500 5000"]
    tests/bench/bench_tenants.py [SMALL LARGE] [--seconds N] [--folder DIR]
                                 [--phases NAME,...]

Processor time is that of the three nodes together, read from /proc, so it also
means something on a busy machine. Elapsed times and rates need a quiet one.
The exit status is 1 if a limit is missed. A size of N needs a hard limit of
about 3.5 * N open files. The import always runs; --phases selects among idle,
restart, create, writers and failover, which includes the replacement of a node.
"""

import argparse
import concurrent.futures
import itertools
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "lib"))
import marmot
import tenants
from secret_files import use_guide_settings

import pane

WRITERS = 16
NEW_DATABASES = 40
PHASES = ["idle", "restart", "create", "writers", "failover"]

# Each transaction has its own connection, as in a server that opens a tenant's
# database for one request. The program prints the time of every commit.
WRITER = """
import random, sqlite3, sys, time
folder, count, end = sys.argv[1], int(sys.argv[2]), float(sys.argv[3])
times = []
while time.time() < end:
    c = sqlite3.connect(f"{folder}/t{random.randrange(count)}.db", timeout=30,
                        isolation_level=None)
    try:
        c.execute("INSERT INTO t VALUES(1)")
        times.append(time.time())
    except sqlite3.OperationalError as error:
        print(error, file=sys.stderr)
    c.close()
print(*times)
"""

# The first commit to a database also creates and syncs the header of its WAL.
FIRST_WRITER = """
import sqlite3, sys
for k in range(*map(int, sys.argv[2:])):
    c = sqlite3.connect(f"{sys.argv[1]}/t{k}.db", timeout=30,
                        isolation_level=None)
    c.execute("INSERT INTO t VALUES(1)")
    c.close()
"""

CREATOR = """
import sqlite3, sys
for k in range(int(sys.argv[2])):
    c = sqlite3.connect(f"{sys.argv[1]}/new{k}.db", timeout=30)
    c.execute("CREATE TABLE t(a)")
    c.close()
"""


def cpu(cluster):
    return sum(tenants.cpu_seconds(node) for node in cluster.nodes)


def wait_until(check, what, timeout=1800):
    if not marmot.eventually(check, timeout, every=0.1):
        sys.exit(f"timed out: {what}")


def wait_writable(cluster, count):
    """Health is 200 without a waiting database once all can be written."""
    def writable(node):
        answer = pane.ask(node, "/health")
        return answer.status == 200 and b"since a moment ago" not in answer.body

    for node in cluster.nodes:
        ready = tenants.ReadyCounter(node)
        wait_until(lambda r=ready: r.count() >= count, f"databases on {node.id}")
    for node in cluster.nodes:
        wait_until(lambda n=node: writable(n), f"health of node {node.id}")


def timed_start(cluster, nodes, count):
    """Returns the elapsed seconds, and processor milliseconds per database."""
    began, before = time.monotonic(), cpu(cluster)
    for node in nodes:
        node.start()
    wait_writable(cluster, count)
    return time.monotonic() - began, (cpu(cluster) - before) * 1000 / count


def measure_idle(cluster, seconds):
    time.sleep(4)
    before = [tenants.cpu_seconds(node) for node in cluster.nodes]
    time.sleep(seconds)
    return {
        "idle, % of a core": max(
            (tenants.cpu_seconds(node) - used) * 100 / seconds
            for node, used in zip(cluster.nodes, before)),
        "idle, MB": max(tenants.resident_kb(n) for n in cluster.nodes) / 1000,
        "idle, descriptors": max(tenants.descriptors(n) for n in cluster.nodes)}


def measure_creation(cluster, count):
    before = cpu(cluster)
    done = marmot.run([marmot.PYTHON, "-c", CREATOR, tenants.folder(cluster[1]),
                       NEW_DATABASES], preload=True, timeout=600)
    if done.returncode != 0:
        sys.exit(done.stdout)
    wait_writable(cluster, count + NEW_DATABASES)
    return (cpu(cluster) - before) * 1000 / NEW_DATABASES


def write(node, count, seconds, meanwhile=lambda: None):
    """Returns the commit times of each writer."""
    command = [marmot.PYTHON, "-S", "-c", WRITER, tenants.folder(node), count,
               time.time() + seconds]
    writers = [marmot.spawn(command, stdout=subprocess.PIPE,
                            env=marmot.environment(True))
               for _ in range(WRITERS)]
    meanwhile()
    return [[float(word) for word in writer.communicate()[0].split()]
            for writer in writers]


def measure_rates(cluster, count, seconds):
    """The two workloads alternate, so that other load affects both alike."""
    commits = {WRITERS: 0, count: 0}
    first = [marmot.spawn([marmot.PYTHON, "-S", "-c", FIRST_WRITER,
                           tenants.folder(cluster[1]), k, count, WRITERS],
                          env=marmot.environment(True)) for k in range(WRITERS)]
    if any(writer.wait() for writer in first):
        sys.exit("a first commit failed")
    for among in [WRITERS, count] * 3:
        commits[among] += sum(map(len, write(cluster[1], among, seconds / 2)))
    return {"commits/s on 16 databases": commits[WRITERS] / (1.5 * seconds),
            "commits/s on all databases": commits[count] / (1.5 * seconds)}


def measure_failover(cluster, count):
    """Returns the longest pause of any writer when another node is killed."""
    killed = []

    def kill():
        time.sleep(3)
        killed.append(time.time())
        cluster[3].kill()

    pauses = []
    for times in write(cluster[1], count, 7, kill):
        if times[-1] < killed[0] + 1:
            return float("inf")
        pauses += [b - a for a, b in itertools.pairwise(times)
                   if b > killed[0] > a - 1]
    return max(pauses)


def measure_replacement(cluster, count):
    """Node 3 is dead. An empty node takes its place."""
    removed = pane.command("remove", 3, "-yes", node=cluster[1], timeout=600)
    if removed.returncode != 0:
        sys.exit(removed.stdout)
    cluster.forget(cluster[3])
    node = tenants.use_folder(cluster.add(4, via=[cluster[1]]))
    return timed_start(cluster, [node], count)


def stop(cluster):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda node: node.stop(600), cluster.nodes))


def measure(cluster, count, seconds, phases):
    """Yields pairs of a name and a value."""
    tenants.make_files(cluster[1], count)
    os.sync()
    yield from zip(("import, s", "import, CPU ms per database"),
                   timed_start(cluster, cluster.nodes, count))
    logs = [node.log() for node in cluster.nodes]
    yield "enrollments per database", logs[0].count(" enrolling ") / count
    yield "false alarms", sum(log.count(" nobody_has_it ")
                              + log.count(" not_healthy ") for log in logs)
    if "idle" in phases:
        yield from measure_idle(cluster, seconds).items()
    if "restart" in phases:
        stop(cluster)
        yield from zip(("restart, s", "restart, CPU ms per database"),
                       timed_start(cluster, cluster.nodes, count))
    if "create" in phases:
        time.sleep(4)
        yield "one more database, CPU ms", measure_creation(cluster, count)
    if "writers" in phases:
        yield from measure_rates(cluster, count, seconds).items()
    if "failover" in phases:
        yield "failover, s", measure_failover(cluster, count)
        hosted = count + NEW_DATABASES * ("create" in phases)
        yield from zip(("replacement, s", "replacement, CPU ms per database"),
                       measure_replacement(cluster, hosted))


def run(count, seconds, phases):
    print(f"{count} databases", flush=True)
    shards = max(16, -(-count // 800))
    cluster = use_guide_settings(tenants.cluster(3, flags=["-shards", shards]))
    results = {}
    try:
        for name, value in measure(cluster, count, seconds, phases):
            print(f"  {name:36}{value:10.2f}", flush=True)
            results[name] = value
    except BaseException:
        cluster.report(5)
        raise
    finally:
        cluster.close()
    return results


def verdicts(small, large, databases):
    """Yields a name, a value, and the lowest and highest values allowed."""
    for name in small:
        if "CPU ms" in name:
            yield f"{name}: large / small", large[name] / small[name], 0, 1.5
    for name, most in (("import, s", 60), ("restart, s", 15),
                       ("enrollments per database", 1.01), ("false alarms", 0),
                       ("idle, % of a core", 3), ("idle, MB", 150),
                       ("failover, s", 1.5)):
        if name in large:
            yield name, large[name], 0, most
    for name, scale, most in (("MB", 1000, 20), ("descriptors", 1, 3.01)):
        if f"idle, {name}" in large:
            more = large[f"idle, {name}"] - small[f"idle, {name}"]
            yield (f"idle, {name.replace('MB', 'KB')} per database",
                   more * scale / databases, 0, most)
    if "commits/s on all databases" in large:
        yield ("commits/s: all / 16 databases",
               large["commits/s on all databases"]
               / large["commits/s on 16 databases"], 0.6, float("inf"))


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("sizes", nargs="*", type=int, default=[500, 5000])
    parser.add_argument("--seconds", type=float, default=10)
    parser.add_argument("--folder", default=tempfile.gettempdir())
    parser.add_argument("--phases", type=lambda text: text.split(","),
                        default=PHASES)
    options = parser.parse_args()
    if not set(options.phases) <= set(PHASES):
        parser.error(f"--phases takes {', '.join(PHASES)}")
    marmot.FAST_FOLDER = None
    tempfile.tempdir = tempfile.mkdtemp(prefix="tenants-", dir=options.folder)
    results = [run(count, options.seconds, options.phases)
               for count in options.sizes]
    shutil.rmtree(tempfile.tempdir)
    if len(results) < 2:
        return False
    missed = False
    for name, value, least, most in verdicts(
            results[0], results[-1], options.sizes[-1] - options.sizes[0]):
        met = least <= value <= most
        missed = missed or not met
        print(f"{'ok' if met else 'MISSED':8}{name:52}{value:8.2f}  "
              + (f"at least {least}" if least else f"at most {most}"))
    return missed


if __name__ == "__main__":
    sys.exit(main())
