"""Tests large databases and large transactions on real nodes.

    make large [GB=20] [LARGE='SCENARIO... OPTION...']

The scenarios are:

  crash    A node and the follower are killed, and must read little when they start.
  migrate  VACUUM and CREATE INDEX run beside a writer of another database in the
           same shard. That writer must get no error, and all copies must be identical.
  kill     The writer's node, the leader or all nodes are killed at random moments of a
           commit. It must be on all hosts or on none, and there if it was acknowledged.

The first two share a database of GB gigabytes. The third has its own, which each commit
rewrites completely. The files are in $TMPDIR, and VACUUM's temporary file is in
$SQLITE_TMPDIR if that is set. The free disk space decides how many copies there are.
Wrong data ends the run, and only the logs are kept. A missed limit fails it at the end.
"""

import argparse
import contextlib
import dataclasses
import filecmp
import os
import pathlib
import random
import re
import select
import shutil
import sqlite3
import sys
import tempfile
import threading
import time

import marmot
from followers import Follower, create_token, serve_followers

import pane

MB, GB, GIB = 10**6, 10**9, 1 << 30
ROW_BYTES = 2048  # Two rows fill a page. The key is a quarter of a row.
MEMORY_MAX = 300 * MB
START_READ_MAX = 100 * MB
PROGRESS_SECONDS = 15
SCENARIOS = ("crash", "migrate", "kill")
VICTIMS = ("the writer's node", "the leader", "all nodes")
# After these errors, a transaction has certainly not committed.
REFUSALS = ("SQLITE_BUSY", "SQLITE_ABORT")
BEAT = "UPDATE beat SET n = n + 1"
SUMMARY = "SELECT count(*), sum(id * (tag % 1000)) FROM items"
BEGAN = time.monotonic()


def say(text):
    print(f"[{time.monotonic() - BEGAN:5.0f} s] {text}", flush=True)


def require(condition, problem):
    if not condition:
        raise AssertionError(problem)


# ---- the data and the disk ----


def generate(path, size, is_random):
    """Creates a database of at least `size` bytes. Its first pages are free, so VACUUM
    moves every page."""

    def blob(length):
        padded = f"CAST(randomblob(16) || zeroblob({length - 16}) AS BLOB)"
        return f"randomblob({length})" if is_random else padded

    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as db:
        db.executescript(f"""
            PRAGMA journal_mode=off; PRAGMA synchronous=off;
            CREATE TABLE beat AS SELECT 0 AS n;
            CREATE TABLE dropped AS SELECT zeroblob(100000);
            CREATE TABLE items(id INTEGER PRIMARY KEY, version, tag, key, data);
            WITH RECURSIVE s(i) AS (
                SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < {size // ROW_BYTES})
            INSERT INTO items SELECT i, 0, random(), {blob(490)}, {blob(1500)} FROM s;
            DROP TABLE dropped;
            PRAGMA journal_mode=wal""")


@dataclasses.dataclass(frozen=True)
class Layout:
    description: str
    hosts: int
    witnesses: int = 0
    followers: int = 0

    def bytes_needed(self, size, is_random):
        """A host has the file and a WAL of the same size, and a follower also stages the
        pages. Each node stores the compressed transaction."""
        stored = (self.hosts + self.witnesses) * (1 if is_random else 0.1)
        return size * (2.05 * self.hosts + 3.05 * self.followers + stored) + GB / 2


LAYOUTS = {
    "follower": Layout("three voters and a follower", 3, followers=1),
    "three": Layout("three voters", 3),
    "two": Layout("two voters and a witness", 2, witnesses=1),
    "single": Layout("a single node", 1),
}


def choose_layout(options, size, temporary_bytes):
    """Returns the layout of the options, or else the first one that fits on the disk."""
    if options.layout:
        return LAYOUTS[options.layout]
    directory = tempfile.gettempdir()
    free = shutil.disk_usage(directory).free
    if os.stat(os.environ.get("SQLITE_TMPDIR", directory)).st_dev != os.stat(directory).st_dev:
        temporary_bytes = 0
    for layout in LAYOUTS.values():
        needed = layout.bytes_needed(size, options.random) + temporary_bytes
        if needed <= free:
            return layout
        say(f"not enough disk space for {layout.description}: {needed / GB:.0f} GB needed")
    sys.exit(f"{directory} has only {free / GB:.0f} GB free. Choose a smaller size, or set TMPDIR.")


def disk_bytes(directory):
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.lstat(os.path.join(parent, name)).st_blocks * 512
    return total


# ---- the cluster ----


class Deployment:
    """A cluster with one shard, which has the large database `main` and the small `side`."""

    def __init__(self, layout, size):
        self.layout, self.size = layout, size
        self.timeout = 120 + size / (10 * MB)
        self.cluster = marmot.Cluster(
            layout.hosts + layout.witnesses, ("main", "side"), flags=("-shards", "1")
        )
        self.hosts = self.cluster.nodes[: layout.hosts]
        self.followers = []
        for node in self.cluster.nodes[layout.hosts :]:
            node.role = "witness"

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        if kind is not None:
            self.cluster.report(lines=15)
            for follower in self.followers:
                follower.report()
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(self.keep_only_logs)
            cleanup.callback(self.cluster.close)
            for follower in self.followers:
                cleanup.callback(follower.close)

    def keep_only_logs(self):
        for path in self.cluster.folder.rglob("*"):
            if path.is_file() and not path.name.endswith("log"):
                path.unlink()

    def members(self):
        """Returns {name: (process, directory)} of all nodes and followers."""
        nodes = {f"node {n.id}": (n.process, n.folder) for n in self.cluster.nodes}
        for follower in self.followers:
            nodes["follower"] = follower.process, follower.directory
        return nodes

    def copies(self):
        return [node.path() for node in self.hosts] + [str(f.path) for f in self.followers]

    def generate(self, is_random):
        say(f"generating {self.size / GB:.2f} GB for {self.layout.description}")
        generate(self.hosts[0].path(), self.size, is_random)
        marmot.make_database(self.hosts[0].path("side"), "CREATE TABLE rows(tag, n)")

    def first_start(self):
        for node in self.hosts:
            serve_followers(node)
        self.start(self.cluster.nodes)
        self.settle()
        if self.layout.followers:
            token = create_token(self.cluster, "large")
            self.followers.append(Follower(self.cluster.folder / "follower", token).start())
            self.followers[0].wait_following(self.timeout)

    def start(self, nodes):
        for node in nodes:
            node.start()
        for node in nodes:
            node.wait_ready(self.timeout)

    def session(self, node, name="main", busy_ms=None):
        env = {"SQLITE_TMPDIR": os.environ.get("SQLITE_TMPDIR", tempfile.gettempdir())}
        busy_ms = busy_ms or int(self.timeout * 1000)
        return self.cluster.session(node.id, name, busy_ms=busy_ms, env=env)

    def answer(self, session):
        """Returns the result of the session's command, which may take long."""
        is_done = select.select([session.process.stdout], [], [], 3 * self.timeout)[0]
        require(is_done, f"a statement on {session.path} does not end")
        return session.receive()

    def write(self, node):
        """Makes a small commit, which succeeds only once the node has all earlier ones."""
        node.wait_log(r"\bready db=main\b", self.timeout)

        def attempt():
            with self.session(node) as session:
                try:
                    session.sql(BEAT)
                except marmot.SqlError as error:
                    if not (self.cluster.had_failure() and error.name.startswith(REFUSALS)):
                        raise
                    return False
            return True

        require(marmot.eventually(attempt, self.timeout), f"node {node.id} accepts no commit")

    def await_copy(self, path):
        """Waits until the copy has the last commit of write()."""

        def beat(copy):
            with contextlib.suppress(sqlite3.OperationalError):
                return marmot.read_plain(copy, "SELECT n FROM beat")[0][0]
            return -1

        newest = max(beat(node.path()) for node in self.hosts)
        is_current = marmot.eventually(lambda: beat(path) >= max(newest, 1), self.timeout)
        require(is_current, f"{path} lacks the last commit")

    def settle(self):
        for node in self.hosts:
            self.write(node)
        for path in self.copies():
            self.await_copy(path)

    def leader(self):
        leader = marmot.eventually(lambda: pane.leaders(self.hosts[0])[0], self.timeout)
        require(leader, "the shard has no leader")
        return self.cluster[leader]

    def stop_and_compare(self):
        """After an orderly stop, the files must be intact and have the same bytes."""
        say("comparing the copies")
        self.cluster.close_sessions()
        for member in self.followers, self.cluster.nodes:
            for process in [m.process for m in member]:
                process.terminate()
            statuses = [m.process.wait(self.timeout) for m in member]
            require(not any(statuses), f"a stop ended with the statuses {statuses}")
        first, *others = self.copies()
        for path in first, *others:
            wal = pathlib.Path(f"{path}-wal")
            require(not wal.exists() or wal.stat().st_size == 0, f"{wal} is not empty")
        filecmp.BUFSIZE = 1 << 20
        for path in others:
            require(filecmp.cmp(first, path, shallow=False), f"{path} differs from {first}")
        verdict = marmot.read_plain(first, "PRAGMA quick_check")
        require(verdict == [("ok",)], f"{first} is corrupt: {verdict}")


# ---- measuring ----


@dataclasses.dataclass
class Usage:
    """What one node or follower has used during a step, in bytes. The last three are peaks."""

    read: int = 0
    written: int = 0
    resident: int = 0  # This includes the pages of mapped files.
    anonymous: int = 0
    disk: int = 0


def counters(process):
    """Returns the numbers in a running process's `io` and `status`, in bytes."""
    if process is None or process.returncode is not None:
        return {}
    facts = pathlib.Path(f"/proc/{process.pid}")
    try:
        text = (facts / "io").read_text() + (facts / "status").read_text()
    except OSError:
        return {}
    lines = re.findall(r"(?m)^(\w+):\s+(\d+)( kB)?$", text)
    return {key: int(number) * (1024 if unit else 1) for key, number, unit in lines}


class Step:
    """Measures all nodes and followers during a `with` block, and prints its progress."""

    def __init__(self, deployment, title, table):
        self.deployment, self.title = deployment, title
        self.notes, self.has_missed = [], False
        self.usage, self.previous = {}, {}
        self.disk_peak = self.seconds = 0
        self.table, self.ended = table, threading.Event()
        self.watcher = threading.Thread(target=self.watch, daemon=True)

    def __enter__(self):
        say(self.title)
        for process, _ in self.deployment.members().values():
            if before := counters(process):
                self.previous[process] = before
                pathlib.Path(f"/proc/{process.pid}/clear_refs").write_text("5")  # Resets VmHWM.
        self.began = time.monotonic()
        self.watcher.start()
        return self

    def __exit__(self, *_):
        self.seconds = time.monotonic() - self.began
        self.ended.set()
        self.watcher.join()
        self.sample()
        self.table.append(self)
        for name, usage in self.usage.items():
            self.limit(usage.anonymous <= MEMORY_MAX, f"{name} needs over {MEMORY_MAX // MB} MB")

    def sample(self):
        total = 0
        for name, (process, directory) in self.deployment.members().items():
            usage, disk = self.usage.setdefault(name, Usage()), disk_bytes(directory)
            usage.disk, total = max(usage.disk, disk), total + disk
            if "VmHWM" in (now := counters(process)):
                before = self.previous.get(process, {"rchar": 0, "wchar": 0})
                self.previous[process] = now
                usage.read += now["rchar"] - before["rchar"]
                usage.written += now["wchar"] - before["wchar"]
                usage.resident = max(usage.resident, now["VmHWM"])
                usage.anonymous = max(usage.anonymous, now["RssAnon"])
        self.disk_peak = max(self.disk_peak, total)

    def watch(self):
        reported = self.began
        while not self.ended.wait(0.1):
            self.sample()
            if time.monotonic() > reported + PROGRESS_SECONDS:
                reported = time.monotonic()
                written = ", ".join(f"{name} {u.written // MB}" for name, u in self.usage.items())
                say(f"  MB written: {written}")

    def note(self, text):
        say(f"  {text}")
        self.notes.append(text)

    def limit(self, is_met, problem):
        if not is_met:
            self.has_missed = True
            self.note(f"MISSED: {problem}")


def print_table(table):
    columns = [field.name for field in dataclasses.fields(Usage)]
    print(f"\n{'MB; the last three are peaks':30}" + "".join(f"{c:>11}" for c in columns))
    for step in table:
        print(f"{step.title}: {step.seconds:.1f} s, at most {step.disk_peak / GB:.2f} GB on disk")
        for name, usage in step.usage.items():
            print(f"  {name:28}" + "".join(f"{n // MB:11}" for n in dataclasses.astuple(usage)))
        for note in step.notes:
            print(f"  {note}")


@contextlib.contextmanager
def side_writer(deployment, step):
    """Commits 50 rows a second to `side` on the last host, with a busy timeout of 5 s."""
    node, end = deployment.hosts[-1], deployment.cluster.folder / "end"
    node.wait_log(r"\bready db=side\b")
    session = deployment.session(node, "side", busy_ms=5000)
    session.sql("DELETE FROM rows")
    session.send("rows_until", tag="side", seconds=float("inf"), rate=50, ends_with=str(end))
    yield
    end.touch()
    result = deployment.answer(session)
    end.unlink()
    commits, errors = len(result["acknowledged"]), result["refused"] + len(result["unknown"])
    step.note(
        f"the other database: {commits} commits, {errors} errors,"
        f" longest pause {result['longest']:.2f} s"
    )
    step.limit(errors == 0, f"that writer got errors, of which {result['unknown']} are no refusals")
    stored = {n for [n] in session.sql("SELECT n FROM rows")}
    require(stored >= set(result["acknowledged"]), "the other database has lost commits")


# ---- the scenarios ----


def crash(deployment, table):
    def limit_reading(step, name):
        allowed = max(START_READ_MAX, deployment.size // 100)  # The page hashes grow too.
        step.limit(step.usage[name].read <= allowed, f"{name} reads over {allowed // MB} MB")

    node = deployment.hosts[-1]
    with deployment.session(node) as session:
        session.sql("UPDATE items SET version = version + 1 WHERE id <= 2000")
    deployment.settle()
    node.kill()
    with Step(deployment, f"node {node.id} starts after a crash, until it commits", table) as step:
        deployment.start([node])
        deployment.write(node)
    limit_reading(step, f"node {node.id}")
    for follower in deployment.followers:
        follower.kill()
        deployment.write(node)
        title = "the follower starts after a crash, until it is current"
        with Step(deployment, title, table) as step:
            follower.start().wait_following(deployment.timeout)
            deployment.await_copy(follower.path)
        limit_reading(step, "follower")


def migrate(deployment, table):
    path = deployment.hosts[0].path()
    before = marmot.read_plain(path, SUMMARY)
    require(marmot.read_plain(path, "PRAGMA freelist_count") != [(0,)], "no page is free")
    for statement in "VACUUM", "CREATE INDEX by_key ON items(key, tag)":
        title = f"{statement}, until all copies have it"
        with Step(deployment, title, table) as step, side_writer(deployment, step):
            with deployment.session(deployment.hosts[0]) as session:
                session.send("sql", sql=statement)
                deployment.answer(session)
                step.note(
                    f"the statement took {time.monotonic() - step.began:.1f} s, and its program"
                    f" had at most {counters(session.process)['VmHWM'] // MB} MB resident"
                )
            deployment.settle()
    path = deployment.copies()[-1]
    require(marmot.read_plain(path, "PRAGMA freelist_count") == [(0,)], "VACUUM left free pages")
    for source in "NOT INDEXED", "INDEXED BY by_key":
        after = marmot.read_plain(path, f"{SUMMARY} {source}")
        require(after == before, f"the rows {source} give {after} instead of {before}")


def commit_version(deployment, version, victim=None, delay=0):
    """Rewrites every row, and kills and restarts `victim` `delay` seconds into the COMMIT.
    Returns the name of the error or None, and the seconds until the answer."""
    leader = deployment.leader()
    writer = next((node for node in deployment.hosts if node is not leader), leader)
    with deployment.session(writer) as session:
        session.sql("BEGIN IMMEDIATE")
        session.sql("UPDATE items SET version = ?", version)
        groups = [writer], [deployment.leader()], deployment.cluster.nodes
        nodes, began = dict(zip(VICTIMS, groups, strict=True)), time.monotonic()
        session.send("sql", sql="COMMIT")
        if victim is not None:
            time.sleep(delay)
            for node in nodes[victim]:
                node.process.kill()
            for node in nodes[victim]:
                node.kill()
                node.start()
        try:
            deployment.answer(session)
        except marmot.SqlError as error:
            require(victim and error.name != "DIED", f"the COMMIT failed: {error}")
            return error.name, error.seconds
        return None, time.monotonic() - began


def common_version(deployment):
    """Returns the version that every row of every copy must have."""
    deployment.settle()
    query = "SELECT min(version), max(version) FROM items"
    found = {path: marmot.read_plain(path, query)[0] for path in deployment.copies()}
    versions = {version for pair in found.values() for version in pair}
    require(len(versions) == 1, f"the copies have different or mixed versions: {found}")
    return versions.pop()


def kill(deployment, table, moments, seed):
    title = f"an undisturbed commit of {deployment.size / GIB:.2f} GiB"
    with Step(deployment, title, table) as step:
        _, seconds = commit_version(deployment, 1)
        step.note(f"the COMMIT took {seconds:.1f} s")
        deployment.settle()
    current = common_version(deployment)
    require(current == 1, "the undisturbed commit is lost")

    # Each moment lies in its own part of the COMMIT, so that few moments cover all of it.
    dice, outcomes = random.Random(seed), []
    fractions = [(i + dice.random()) / moments for i in range(moments)]
    dice.shuffle(fractions)
    with Step(deployment, f"{moments} kills with --seed {seed}", table) as step:
        for i, fraction in enumerate(fractions):
            victim, version = VICTIMS[i % len(VICTIMS)], i + 2
            say(f"  {i + 1} of {moments}: killing {victim} after {fraction * seconds:.2f} s")
            error, _ = commit_version(deployment, version, victim, fraction * seconds)
            previous, current = current, common_version(deployment)
            where = "all hosts" if current == version else "no host"
            outcome = f"{error or 'acknowledged'}, on {where}"
            say(f"    {outcome}")
            allowed = {version} if error is None else {previous, version}
            if error is not None and error.startswith(REFUSALS):
                allowed = {previous}
            require(current in allowed, f"{outcome}: the rows have version {current}")
            outcomes.append(outcome)
        for outcome in sorted(set(outcomes)):
            step.note(f"{outcome}: {outcomes.count(outcome)}")


@contextlib.contextmanager
def deployed(layout, size, options, table):
    """Yields a running deployment, and compares its copies afterwards."""
    with Deployment(layout, size) as deployment:
        deployment.generate(options.random)
        with Step(deployment, f"import of {size / GB:.2f} GB on {layout.description}", table):
            deployment.first_start()
        yield deployment
        deployment.stop_and_compare()
        table[-1].note(f"intact and identical copies: {len(deployment.copies())}")


def parse_options():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("scenarios", nargs="*", metavar="SCENARIO", help="all by default")
    add("--gb", type=float, default=20, help="the size for crash and migrate (20)")
    add("--commit-gib", type=float, default=1.1, help="the size for kill (1.1)")
    add("--moments", type=int, default=20, help="the number of kills (20)")
    add("--seed", type=int, default=random.randrange(10**6), help="repeats the moments of a run")
    add("--random", action="store_true", help="use rows that do not compress")
    add("--layout", choices=LAYOUTS, help="use these copies, whatever the free disk space")
    options = parser.parse_args()
    if unknown := set(options.scenarios) - set(SCENARIOS):
        parser.error(f"unknown scenario {unknown.pop()}. Choose from {', '.join(SCENARIOS)}")
    if min(options.gb, options.commit_gib, options.moments) <= 0:
        parser.error("the sizes and the number of moments must be positive")
    return options


def main():
    options, table = parse_options(), []
    scenarios = options.scenarios or SCENARIOS
    marmot.FAST_FOLDER = None  # Nodes save no page hashes on tmpfs.
    try:
        if shared := [run for run in (crash, migrate) if run.__name__ in scenarios]:
            size = int(options.gb * GB)
            layout = choose_layout(options, size, size if migrate in shared else 0)
            with deployed(layout, size, options, table) as deployment:
                for run in shared:
                    run(deployment, table)
        if "kill" in scenarios:
            size = int(options.commit_gib * GIB)
            with deployed(choose_layout(options, size, 0), size, options, table) as deployment:
                kill(deployment, table, options.moments, options.seed)
    finally:
        if table:
            print_table(table)
    if missed := [step.title for step in table if step.has_missed]:
        sys.exit(f"\nfailed: limits were missed in: {'; '.join(missed)}")
    print(f"\npassed: {', '.join(scenarios)}")


if __name__ == "__main__":
    main()
