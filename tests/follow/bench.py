"""Measures followers, with Litestream in the same run.

    bench.py [copy] [memory] [crowd]

  copy    the first copy of 100 MB, the lag at 20 commits a second, and the memory
  memory  a follower's memory with 2 GB
  crowd   what 200 real followers and 800 of tests/follow/crowd.c cost their source

LITESTREAM names that program, or is "none". Otherwise it is built. The cluster has three
voters, and all files are on disk.
"""

import contextlib
import os
import pathlib
import re
import signal
import statistics
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

import marmot
from case import ROWS
from followers import BLOBS, Follower, create_token, fill_blobs, serve_followers

import pane

RATE = 20
INSERT = "INSERT INTO rows VALUES(?, ?)"
QUIET = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}


def row(what, value, must=""):
    print(f"{what:<62}{value:>18}  {must and 'must: ' + must}", flush=True)


def require(check, what, timeout=600, every=0.005):
    if not marmot.eventually(check, timeout, every):
        sys.exit(f"bench: gave up waiting for {what}")


def start_cluster(stack, megabytes, n=3):
    marmot.FAST_FOLDER = None
    cluster = marmot.Cluster(n)
    stack.callback(cluster.close)
    marmot.make_database(cluster[1].path(), f"{ROWS}; {BLOBS}; {fill_blobs(megabytes)}")
    for node in cluster.nodes:
        serve_followers(node)
    return cluster.start(600)


def start_program(stack, *args, **options):
    process = marmot.spawn(args, **options)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


def start_follower(stack, cluster, token, name):
    follower = Follower(cluster.folder / name, token, "-from", cluster[1].follow, monitor=False)
    stack.callback(follower.close)
    return follower.start()


def private_mb(pid):
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(re.search(r"RssAnon:\s+(\d+)", status)[1]) * 1024 / 1e6


def lags_ms(session, copy, count):
    """Returns the times from each commit's return until a reader of `copy` has it. Each
    read has its own connection, because an open one blocks Litestream."""
    committed, lags, due = [], [], time.monotonic()
    while len(lags) < count:
        if len(committed) < count and time.monotonic() >= due:
            session.sql(INSERT, "lag", len(committed))
            committed.append(time.monotonic())
            due += 1 / RATE
        if time.monotonic() > due + 60:
            sys.exit(f"bench: {copy} stays behind")
        if len(lags) < len(committed):
            ((seen,),) = marmot.read_plain(copy, "SELECT count(*) FROM rows")
            lags += [1000 * (time.monotonic() - at) for at in committed[len(lags):seen]]
        time.sleep(0.001)
    return f"{statistics.median(lags):.1f} and {statistics.quantiles(lags, n=100)[98]:.1f} ms"


def find_litestream():
    return os.environ.get("LITESTREAM") or subprocess.check_output(
        [marmot.ROOT / "scripts/get/archive-tool", "litestream"], text=True).strip()


def measure_litestream(stack, litestream, directory):
    """Returns the seconds of a first copy from an archive in a local directory."""
    source, url = directory / "source.db", f"file://{directory}/archive"
    marmot.make_database(source, f"{ROWS}; {BLOBS}; {fill_blobs(100)}")
    start_program(stack, litestream, "replicate", source, url, **QUIET)
    require(lambda: list(directory.glob("archive/ltx/9/*.ltx")), "Litestream's snapshot")
    seconds = []
    for i in range(3):
        began = time.monotonic()
        subprocess.run([litestream, "restore", "-o", directory / f"{i}.db", url], check=True)
        seconds.append(time.monotonic() - began)
    row("Litestream: first copy of 100 MB", f"{statistics.median(seconds):.2f} s")
    copy = directory / "copy.db"
    follower = start_program(stack, litestream, "restore", "-f", "-o", copy, url, **QUIET)
    require(copy.exists, "Litestream's copy")
    with marmot.Session(source, preload=False) as session:
        row("Litestream: median and p99 lag", lags_ms(session, copy, 400))
    row("Litestream: private memory", f"{private_mb(follower.pid):.1f} MB")
    return statistics.median(seconds)


def measure_copy(stack):
    litestream = find_litestream()
    cluster = start_cluster(stack, 100)
    token, seconds = create_token(cluster, "bench"), []
    for i in range(3):
        began = time.monotonic()
        follower = start_follower(stack, cluster, token, f"f{i}")
        require(lambda f=follower: "following" in f.log(), "the first copy")
        seconds.append(time.monotonic() - began)
        if i < 2:
            follower.stop()
    row("median and p99 lag at 20 commits a second",
        lags_ms(cluster.session(1), follower.path, 400), "20 and 100 ms")
    row("a follower's private memory with 100 MB",
        f"{private_mb(follower.process.pid):.1f} MB", "8 MB")
    row("first copy of 100 MB", f"{statistics.median(seconds):.2f} s")
    if litestream != "none":
        theirs = measure_litestream(stack, litestream, cluster.folder / "litestream")
        row("first copy / Litestream's time", f"{statistics.median(seconds) / theirs:.2f}", "0.7")


def measure_memory(stack):
    cluster = start_cluster(stack, 2000, n=1)
    follower = start_follower(stack, cluster, create_token(cluster, "bench"), "f")
    follower.wait_following(600)
    lags_ms(cluster.session(1), follower.path, 100)
    row("a follower's private memory with 2 GB",
        f"{private_mb(follower.process.pid):.1f} MB", "8 MB")


def loop_us_per_commit(node, session):
    """Returns the processor time of the node's first thread, which runs its loop."""
    stat = pathlib.Path(f"/proc/{node.process.pid}/task/{node.process.pid}/schedstat")
    before, began, commits = int(stat.read_text().split()[0]), time.monotonic(), 15 * RATE
    for i in range(commits):
        session.sql("UPDATE blobs SET data = randomblob(100) WHERE id = 1")
        time.sleep(max(0, began + (i + 1) / RATE - time.monotonic()))
    return (int(stat.read_text().split()[0]) - before) / 1000 / commits


def measure_crowd(stack):
    cluster = start_cluster(stack, 0.01)
    node, session = cluster[1], cluster.session(1)
    token = cluster.folder / "token"
    token.write_text(
        pane.command("follow-token", "-from", node.follow, "bench", "main", node=node).stdout)
    alone_us, alone_mb = loop_us_per_commit(node, session), private_mb(node.process.pid)
    with contextlib.ExitStack() as followers:
        real = [start_follower(followers, cluster, token, f"f{i}") for i in range(200)]
        crowd = start_program(followers, marmot.BUILD / "follow/crowd", token, 800, 200,
                              stdout=subprocess.PIPE, text=True)
        for follower in real:
            follower.wait_following(600)
        require(lambda: crowd.stdout.readline().split()[0] == "800", "the crowd")
        crowded_us = loop_us_per_commit(node, session)
        row("followers that the source counts", pane.status(node)["node"]["followers"])
        crowd.send_signal(signal.SIGUSR1)
        session.sql(fill_blobs(0.9))
        peak_mb, end = 0, time.monotonic() + 20
        while time.monotonic() < end:
            peak_mb = max(peak_mb, private_mb(node.process.pid))
            time.sleep(0.02)
        session.sql(INSERT, "last", 0)
        for follower in real:
            require(lambda f=follower: f.read("SELECT count(*) FROM rows") == [(1,)], "a commit")
        require(lambda: crowd.poll() is None, "correct answers", timeout=0)
    alone_us = (alone_us + loop_us_per_commit(node, session)) / 2
    row("the loop's processor time for a commit, alone and with 1,000",
        f"{alone_us:.0f}, {crowded_us:.0f} us")
    row("the same, as a ratio", f"{crowded_us / alone_us:.2f}", "1.1")
    row("the source's extra memory with 1,000 followers, 200 stalled",
        f"{peak_mb - alone_mb:.0f} MB", "200 MB")


def main():
    parts = {"copy": measure_copy, "memory": measure_memory, "crowd": measure_crowd}
    for name in sys.argv[1:] or parts:
        with contextlib.ExitStack() as stack:
            parts[name](stack)


if __name__ == "__main__":
    main()
