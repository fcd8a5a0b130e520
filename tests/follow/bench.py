"""Measures followers, with release 1.3.0 and Litestream in the same run.

    bench.py [lag] [tenants] [copy] [crowd] [memory]

  lag      the lag at 20 commits a second, and the memory, with one database
  tenants  the same with 5,000 databases; a new tenant; idle traffic
  copy     the first copy of 100 MB, at a round trip of 80 ms and at none
  crowd    what 200 real followers and 800 of tests/follow/crowd.c cost their source
  memory   a follower's memory with 2 GB; it runs only if you name it

LITESTREAM names that program, or is "none". Otherwise it is built. Each cluster has three
voters with the settings of `marmot init`, and all files are on disk. The systems that a
row compares take turns.
"""

import contextlib
import functools
import os
import pathlib
import queue
import re
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

import marmot
import tenants
from case import ROWS
from followers import BLOBS, Follower, Recorder, fill_blobs, serve_followers
from ports import free_port
from secret_files import use_guide_settings

import pane

RATE, ROUND_TRIP, TENANTS = 20, 0.08, 5000
NOW, RELEASE, LITESTREAM = "this build", "1.3.0", "Litestream"
INSERT = "INSERT INTO rows VALUES(?, ?)"
COUNT = "SELECT count(*) FROM rows"
QUIET = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}


def row(what, values, form="{:.2f}", target=""):
    """`values` maps a system to its result. A single result belongs to this build."""
    values = values if isinstance(values, dict) else {NOW: values}
    cells = [form.format(values[s]) if s in values else "" for s in (NOW, RELEASE, LITESTREAM)]
    print(f"{what:<60}{''.join(f'{c:>12}' for c in cells)}  {target}".rstrip(), flush=True)


def require(check, what, timeout=600, every=0.002):
    if not marmot.eventually(check, timeout, every):
        sys.exit(f"bench: gave up waiting for {what}")


def medians(samples):
    return {system: statistics.median(values) for system, values in samples.items()}


def private_mb(process):
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    return int(re.search(r"RssAnon:\s+(\d+)", status)[1]) * 1024 / 1e6


def start_program(stack, *args, **options):
    process = marmot.spawn(args, **options)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


# ---- the systems ----


class DistantLink:
    """Passes TCP connections on to `target`, and delays each byte by half a round trip.
    It buffers without a limit, so that the delay does not limit the bandwidth."""

    def __init__(self, stack, target):
        host, port = target.split(":")
        self.target = host, int(port)
        self.listener = stack.enter_context(socket.create_server(("127.0.0.1", free_port())))
        stack.callback(self.listener.shutdown, socket.SHUT_RDWR)
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                near = self.listener.accept()[0]
                time.sleep(ROUND_TRIP)  # This stands for the handshake of TCP.
                far = socket.create_connection(self.target)
                for source, sink in (near, far), (far, near):
                    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    in_flight = queue.SimpleQueue()
                    for work, end in (self.receive, source), (self.deliver, sink):
                        threading.Thread(target=work, args=[end, in_flight], daemon=True).start()

    def receive(self, source, in_flight):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 20):
                in_flight.put((time.monotonic() + ROUND_TRIP / 2, data))
        in_flight.put(None)

    def deliver(self, sink, in_flight):
        with contextlib.suppress(OSError), sink:
            for due, data in iter(in_flight.get, None):
                time.sleep(max(0, due - time.monotonic()))
                sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)


class Marmot:
    """A cluster of one build. Its first node takes the writes, and serves the followers."""

    def __init__(self, stack, cluster, build=marmot.BUILD):
        self.stack, self.cluster, self.build, self.made = stack, cluster, build, 0
        self.node = cluster[1]
        stack.callback(cluster.close)
        for node in use_guide_settings(cluster).nodes:
            node.program = build / "marmot"
            serve_followers(node)

    @classmethod
    def with_database(cls, stack, megabytes, build=marmot.BUILD, n=3):
        system = cls(stack, marmot.Cluster(n), build)
        marmot.make_database(system.node.path(), f"{ROWS}; {BLOBS}; {fill_blobs(megabytes)}")
        system.cluster.start(600)
        system.token = system.create_token("main")
        return system

    def create_token(self, name):
        self.made += 1
        done = marmot.run([self.node.program, "follow-token", "-pane", f"127.0.0.1:{self.node.pane}",
                           "-from", self.node.follow, f"bench{self.made}", name])
        require(lambda: done.returncode == 0, done.stdout, timeout=0)
        path = self.cluster.folder / f"{self.made}.token"
        path.write_text(done.stdout)
        return path

    def session(self, path=None):
        return self.stack.enter_context(marmot.Session(
            path or self.node.path(), env={"LD_PRELOAD": self.build / marmot.PRELOAD.name}))

    def follower(self, *flags, token=None, **options):
        self.made += 1
        follower = Follower(self.cluster.folder / f"f{self.made}", token or self.token, *flags,
                            monitor=False, **options)
        follower.program = self.node.program
        self.stack.callback(follower.close)
        return follower

    def follow(self):
        """Returns the process and the path of a new copy."""
        follower = self.follower().start().wait_following(600)
        return follower.process, follower.path

    def first_copy_seconds(self, *flags):
        follower = self.follower(*flags)
        seconds = start_seconds(follower)
        follower.close()
        shutil.rmtree(follower.directory)
        return seconds


class Litestream:
    """A database that is replicated to an archive in a local directory."""

    def __init__(self, stack, program, directory, megabytes):
        self.stack, self.program, self.copy = stack, program, directory / "copy.db"
        self.source, self.url = directory / "source.db", f"file://{directory}/archive"
        marmot.make_database(self.source, f"{ROWS}; {BLOBS}; {fill_blobs(megabytes)}")
        start_program(stack, program, "replicate", self.source, self.url, **QUIET)
        require(lambda: list(directory.glob("archive/ltx/9/*.ltx")), "Litestream's snapshot")

    def session(self):
        return self.stack.enter_context(marmot.Session(self.source, preload=False))

    def follow(self):
        process = start_program(self.stack, self.program, "restore", "-f", "-o", self.copy,
                                self.url, **QUIET)
        require(self.copy.exists, "Litestream's copy")
        return process, self.copy

    def first_copy_seconds(self):
        began = time.monotonic()
        subprocess.run([self.program, "restore", "-o", self.copy, self.url], check=True)
        seconds = time.monotonic() - began
        self.copy.unlink()
        return seconds


def start_systems(stack, megabytes):
    litestream = os.environ.get("LITESTREAM") or subprocess.check_output(
        [marmot.ROOT / "scripts/get/archive-tool", "litestream"], text=True).strip()
    systems = {NOW: Marmot.with_database(stack, megabytes),
               RELEASE: Marmot.with_database(stack, megabytes, marmot.BUILD / "follow" / RELEASE)}
    if litestream != "none":
        directory = systems[NOW].cluster.folder / "litestream"
        systems[LITESTREAM] = Litestream(stack, litestream, directory, megabytes)
    os.sync()
    return systems


def start_seconds(follower):
    """Starts a follower, and returns the time until all its copies are current."""
    began = time.monotonic()
    follower.start()
    with open(follower.log_path) as log:
        log.seek(follower.mark)
        require(lambda: " following " in log.read(), "the follower's copies")
    return time.monotonic() - began


# ---- lag ----


def lags_ms(session, copy, count):
    """Returns the times from each commit's return until a reader of `copy` has it. Each
    read has its own connection, because an open one blocks Litestream."""
    first, committed, lags, due = session.value(COUNT), [], [], time.monotonic()
    while len(lags) < count:
        if len(committed) < count and time.monotonic() >= due:
            session.sql(INSERT, "lag", len(committed))
            committed.append(time.monotonic())
            due += 1 / RATE
        if time.monotonic() > due + 60:
            sys.exit(f"bench: {copy} stays behind")
        ((seen,),) = marmot.read_plain(copy, COUNT)
        now = time.monotonic()
        lags += [1000 * (now - at) for at in committed[len(lags):max(0, seen - first)]]
        is_waiting = len(lags) < len(committed)
        time.sleep((now - committed[len(lags)]) / 100 if is_waiting else max(0, due - now))
    return lags


def lag_rows(lags, what):
    row(f"median lag at {RATE} commits a second, {what}", medians(lags), "{:.2f} ms",
        "must 5, aim 1")
    row("  its 99th percentile",
        {s: statistics.quantiles(values, n=100)[98] for s, values in lags.items()}, "{:.1f} ms")


def measure_lag(stack):
    systems = start_systems(stack, 100)
    arms = {name: (system.session(), *system.follow()) for name, system in systems.items()}
    lags = {name: [] for name in arms}
    for _ in range(3):
        for name, (session, _, copy) in arms.items():
            lags[name] += lags_ms(session, copy, 5 * RATE)
    lag_rows(lags, "1 database")
    row("private memory with 1 database of 100 MB",
        {name: private_mb(process) for name, (_, process, _) in arms.items()}, "{:.1f} MB",
        "must 8, aim 4")


def measure_memory(stack):
    system = Marmot.with_database(stack, 2000, n=1)
    process, copy = system.follow()
    lags_ms(system.session(), copy, 5 * RATE)
    row("private memory with 1 database of 2 GB", private_mb(process), "{:.1f} MB")


# ---- tenants ----


def start_tenants(stack):
    system = Marmot(stack, tenants.cluster(3, flags=("-shards", "8")))
    seed = system.cluster.folder / "seed.db"
    marmot.make_database(seed, ROWS)
    for k in range(TENANTS):
        shutil.copy(seed, tenants.path(system.node, f"t{k}"))
    for node in system.cluster.start(600).nodes:
        ready = tenants.ReadyCounter(node)
        require(lambda r=ready: r.count() >= TENANTS, "the members' copies", every=0.2)
    system.token = system.create_token("*.db")
    os.sync()
    return system


def new_tenant_seconds(system, follower, name):
    """Returns the time from the return of a database's first commit until it is readable."""
    session = system.session(tenants.path(system.node, name))
    session.script(f"BEGIN IMMEDIATE; {ROWS}; COMMIT")
    began = time.monotonic()
    while follower.read(COUNT, f"{name}.db") != [(0,)]:
        require(lambda: time.monotonic() < began + 60, "a new tenant", timeout=0)
        time.sleep(0.001)
    seconds = time.monotonic() - began
    session.close()
    time.sleep(0.2)
    return seconds


def measure_idle(stack, system, follower):
    """Restarts the follower of all databases, so that its bytes can be counted."""
    many, one = recorders = Recorder(system.node.follow), Recorder(system.node.follow)
    for recorder in recorders:
        stack.callback(recorder.close)
    follower.stop()
    follower.flags += ["-from", many.address]
    row(f"a restart with {TENANTS:,} databases", start_seconds(follower), "{:.1f} s")
    system.follower("-from", one.address, token=system.create_token("t0.db")).start()
    time.sleep(3)
    before, seconds = [len(r.sent) + len(r.received) for r in recorders], 15
    time.sleep(seconds)
    rates = [(len(r.sent) + len(r.received) - b) / seconds
             for r, b in zip(recorders, before, strict=True)]
    row("idle traffic with 1 database", rates[1], "{:.0f} B/s")
    row(f"idle traffic with {TENANTS:,} databases / with one", rates[0] / rates[1],
        target="must 1.2, aim 1.0")


def measure_tenants(stack):
    system = start_tenants(stack)
    follower = system.follower(is_directory=True)
    row(f"first copies of {TENANTS:,} databases", start_seconds(follower), "{:.1f} s")
    lags = [lag for k in range(0, TENANTS, TENANTS // 10) for lag in lags_ms(
        system.session(tenants.path(system.node, f"t{k}")), follower.path / f"t{k}.db", 30)]
    lag_rows({NOW: lags}, f"{TENANTS:,} databases")
    seconds = [new_tenant_seconds(system, follower, f"new{i}") for i in range(15)]
    row("a new tenant is readable after, in the median", statistics.median(seconds), "{:.3f} s",
        "must 1, aim 0.1")
    row("  at worst", max(seconds), "{:.3f} s")
    row(f"private memory with {TENANTS:,} databases", private_mb(follower.process), "{:.1f} MB",
        "must 100, aim 60")
    measure_idle(stack, system, follower)


# ---- first copies ----


def measure_copy(stack):
    systems = start_systems(stack, 100)
    distant = {name: functools.partial(systems[name].first_copy_seconds, "-from",
                                       DistantLink(stack, systems[name].node.follow).address)
               for name in (NOW, RELEASE)}
    near, far = {name: [] for name in systems}, {NOW: [], RELEASE: [distant[RELEASE]()]}
    for _ in range(7):
        for name, system in systems.items():
            near[name].append(system.first_copy_seconds())
        far[NOW].append(distant[NOW]())
    near, far = medians(near), medians(far)
    row("first copy of 100 MB", near, "{:.2f} s")
    row("  at a round trip of 80 ms", far, "{:.2f} s")
    row("first copy at a round trip of 80 ms / at none",
        {name: far[name] / near[name] for name in far}, target="must 2.5, aim 1.5")
    if LITESTREAM in near:
        row("first copy / Litestream's time",
            {name: near[name] / near[LITESTREAM] for name in far}, target="must 0.6, aim 0.4")


# ---- many followers ----


def loop_us_per_commit(node, session):
    """Returns the processor time of the node's first thread, which runs its loop."""
    stat = pathlib.Path(f"/proc/{node.process.pid}/task/{node.process.pid}/schedstat")
    before, began, commits = int(stat.read_text().split()[0]), time.monotonic(), 12 * RATE
    for i in range(commits):
        session.sql("UPDATE blobs SET data = randomblob(100) WHERE id = 1")
        time.sleep(max(0, began + (i + 1) / RATE - time.monotonic()))
    return (int(stat.read_text().split()[0]) - before) / 1000 / commits


def peak_mb(process, seconds):
    peak, end = 0, time.monotonic() + seconds
    while time.monotonic() < end:
        peak = max(peak, private_mb(process))
        time.sleep(0.02)
    return peak


def measure_crowd(stack):
    system = Marmot.with_database(stack, 0.01)
    node, session = system.node, system.session()
    alone_us, alone_mb = loop_us_per_commit(node, session), private_mb(node.process)
    real = [system.follower().start() for _ in range(200)]
    crowd = start_program(stack, marmot.BUILD / "follow/crowd", system.token, 800, 200,
                          stdout=subprocess.PIPE, text=True)
    for follower in real:
        follower.wait_following(600)
    require(lambda: crowd.stdout.readline().split()[0] == "800", "the crowd")
    require(lambda: pane.status(node)["node"]["followers"] == 1000, "1,000 followers")
    crowded_us = loop_us_per_commit(node, session)
    row("followers that the source counts", pane.status(node)["node"]["followers"], "{}")
    crowd.send_signal(signal.SIGUSR1)
    session.sql(fill_blobs(0.9))
    extra_mb = peak_mb(node.process, 12) - alone_mb
    session.sql(INSERT, "last", 0)
    for follower in real:
        require(lambda f=follower: f.read(COUNT) == [(1,)], "a commit")
    require(lambda: crowd.poll() is None, "an unbroken feed", timeout=0)
    for process in crowd, *(follower.process for follower in real):
        process.kill()
    require(lambda: pane.status(node)["node"]["followers"] == 0, "the followers to leave")
    alone_us = (alone_us + loop_us_per_commit(node, session)) / 2
    row("the source's loop for a commit, without followers", alone_us, "{:.0f} us")
    row("the same with 1,000 followers / with none", crowded_us / alone_us,
        target="must 1.1, aim 1.0")
    row("the source's extra memory with 1,000 followers, 200 stalled", extra_mb, "{:.0f} MB",
        "must 200")


def main():
    parts = {"lag": measure_lag, "tenants": measure_tenants, "copy": measure_copy,
             "crowd": measure_crowd, "memory": measure_memory}
    if not set(sys.argv[1:]) <= set(parts):
        sys.exit(__doc__)
    marmot.FAST_FOLDER = None
    row("", {name: name for name in (NOW, RELEASE, LITESTREAM)}, "{}")
    for name in sys.argv[1:] or [name for name in parts if name != "memory"]:
        with contextlib.ExitStack() as stack:
            parts[name](stack)


if __name__ == "__main__":
    main()
