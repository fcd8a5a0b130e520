"""Followers come and go while tenants change and sources fail.

    soak.py MINUTES [SEED]

Each tenant is a database in the directory of a *region*. One token has the pattern eu/*,
another has us/*, and no token has the third region. Both also have shared.db, and a third
token has only that name. Tenants are created, renamed within and across regions, restored
and deleted, also while a source or a follower is down.

Each transfer keeps the total of a tenant's balances, and raises a counter. A restore begins
a new era, with a higher number. Each region has one random *marker* in the names of its
tenants, and another in their content. A tenant erases the latter before it leaves.

The run fails if:

- a read fails, has a wrong total, or is older than an earlier read;
- a follower lacks a change that was acknowledged before the age that it reports;
- a marker of another region is in a follower's decrypted stream, files, log or answers;
- the cluster does not become healthy while all its members run;
- a follower saves a file, or does not end with exactly the databases of its token.
"""

import collections
import contextlib
import dataclasses
import itertools
import os
import pathlib
import random
import re
import shutil
import sqlite3
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

import marmot
import tenants
from followers import BLOBS, Follower, fill_blobs, serve_followers
from ports import free_port

import pane

ACCOUNTS, TENANTS_MIN, TENANTS_MAX = 400, 6, 12
REGIONS, SHARED = ("eu", "us", "internal"), "shared.db"
TOKENS = {"eu": ["eu/*", SHARED], "us": ["us/*", SHARED], "single": [SHARED]}
# Each follower has a token, and is a relay, copies from that relay, or copies from a member.
PLACES = [("eu", "relay"), ("eu", "relayed"), ("eu", "direct"), ("us", "direct"),
          ("us", "direct"), ("single", "relay"), ("single", "relayed")]
STATE = "SELECT tenant, era, counter, (SELECT sum(balance) FROM accounts) FROM progress"
SIDECAR = re.compile(r"-(wal|shm|follow|marmot(-\w+)?)$")
SAVED = re.compile(r"\.db\.")
UNKNOWN = object()  # The result of a read whose file was renamed or deleted meanwhile.

State = collections.namedtuple("State", "tenant era counter")


def schema(tenant, era):
    return (
        f"CREATE TABLE progress AS SELECT {tenant} AS tenant, {era} AS era, 0 AS counter;"
        f"CREATE TABLE marker AS SELECT '' AS text; {BLOBS};"
        "CREATE TABLE accounts(id INTEGER PRIMARY KEY, balance, padding);"
        f"WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < {ACCOUNTS})"
        " INSERT INTO accounts SELECT i, 100, randomblob(500) FROM c"
    )


def require(holds, what):
    if not holds:
        raise AssertionError(what)


def identity(path):
    with contextlib.suppress(FileNotFoundError):
        return path.stat().st_ino
    return None


def includes(state, acknowledged):
    """Either may be None, for a path without a database."""
    if state is None or acknowledged is None:
        return state is acknowledged
    return state.tenant == acknowledged.tenant and state >= acknowledged


@dataclasses.dataclass
class Tenant:
    number: int
    name: str  # The path below -db-dir.
    session: marmot.Session | None = None
    node: marmot.Node | None = None

    def disconnect(self):
        if self.session is not None:
            self.session.close()
        self.session = None


class Tap:
    """Finds markers in what the followers of one place decrypt (tap.c)."""

    def __init__(self, path, markers):
        os.mkfifo(path)
        self.path, self.markers, self.found, self.bytes = path, markers, set(), 0
        threading.Thread(target=self.scan, args=[os.open(path, os.O_RDWR)], daemon=True).start()

    def scan(self, fd):
        window = b""
        while data := os.read(fd, 1 << 16):
            window = window[-64:] + data
            self.found |= {marker for marker in self.markers if marker.encode() in window}
            self.bytes += len(data)


class Copy(Follower):
    """A follower, and what readers have seen in its files."""

    def __init__(self, directory, token, tap, *flags):
        self.label, self.tap = token.stem, tap
        super().__init__(directory, token, *flags, is_directory=self.label != "single")
        if self.label == "single":
            self.path = self.directory / SHARED
        self.env = {"LD_PRELOAD": marmot.BUILD / "follow/libtap.so", "TAP_PIPE": tap.path}
        self.newest = {}  # This maps a tenant's number to its last state.
        self.occupant = {}  # This maps a name to the number of its last tenant.

    def grants(self, name):
        return name == SHARED or name.startswith(f"{self.label}/")

    def files(self):
        """Returns the relative paths of all files but the follower's own state."""
        return {
            os.path.relpath(os.path.join(parent, name), self.directory)
            for parent, _, names in os.walk(self.directory) if not parent.endswith("follow.d")
            for name in names if not name.startswith(".marmot")}

    def state(self, name):
        """Returns a State, UNKNOWN, or None if there is no copy yet."""
        path = self.directory / name
        before, is_first = identity(path), name not in self.occupant
        if before is None:
            return None
        try:
            with contextlib.closing(sqlite3.connect(
                    f"file:{path}?mode=ro", uri=True, timeout=0.05 if is_first else 10)) as db:
                ((*state, total),) = db.execute(STATE).fetchall()
        except sqlite3.Error as error:
            if identity(path) != before:
                return UNKNOWN
            require(is_first and "locked" in str(error), f"{path}: {error}")
            return None
        if identity(path) != before:
            return UNKNOWN
        require(total == 100 * ACCOUNTS, f"{path} has the total {total}")
        return State(*state)


class Tenancy:
    """Changes the cluster's databases, and records what it has acknowledged."""

    def __init__(self, cluster, chance):
        self.cluster, self.random = cluster, chance
        self.nodes = list(cluster.nodes)  # Programs may use these now.
        self.markers = {region: [chance.randbytes(8).hex() for _ in ("name", "content")]
                        for region in REGIONS}
        self.numbers, self.counts = itertools.count(1), collections.Counter()
        # These map a name to its (time, State or None), and to the numbers of its tenants.
        self.history, self.occupants = collections.defaultdict(list), {}
        self.shared, self.tenants = self.add(SHARED), []
        for region in 2 * REGIONS:
            self.create(region)

    def path(self, node, name):
        return tenants.folder(node) / name

    def record(self, name, state):
        self.history[name].append((time.monotonic(), state))

    def write(self, tenant, script):
        """Returns True if the script was acknowledged."""
        if tenant.session is None or tenant.node not in self.nodes:
            tenant.disconnect()
            tenant.node = self.random.choice(self.nodes)
            tenant.session = marmot.Session(self.path(tenant.node, tenant.name))
        try:
            tenant.session.script(script)
            self.record(tenant.name, State(*tenant.session.sql(STATE)[0][:3]))
        except marmot.SqlError:
            tenant.disconnect()
            return False
        return True

    def set_marker(self, tenant, is_present=True):
        region = tenant.name.split("/")[0]
        text = self.markers[region][1] if is_present and region in REGIONS else ""
        script = f"PRAGMA secure_delete = ON; UPDATE marker SET text = '{text}'"
        require(marmot.eventually(lambda: self.write(tenant, script), 60),
                f"{tenant.name} is not writable")

    def transfer(self):
        one, other = self.random.sample(range(1, ACCOUNTS + 1), 2)
        self.counts["transfers"] += self.write(
            self.random.choice([self.shared, *self.tenants]),
            f"BEGIN IMMEDIATE; UPDATE accounts SET balance = balance - 7 WHERE id = {one};"
            f"UPDATE accounts SET balance = balance + 7 WHERE id = {other};"
            "UPDATE progress SET counter = counter + 1; COMMIT")

    def move_file(self, source, *target):
        """Runs mv, or rm without a target. An election can fail a call that then succeeds."""
        def is_done():
            done = marmot.run(["mv" if target else "rm", source, *target], preload=True)
            return done.returncode == 0 or marmot.eventually(lambda: not source.exists(), 5)

        require(marmot.eventually(is_done, 60), f"{source} stays")

    def prepare_file(self, number):
        path = self.cluster.folder / f"era{(era := next(self.numbers))}.db"
        marmot.make_database(path, schema(number, era))
        return path

    def choose_name(self, region, number=None):
        """Returns a free name, which another tenant may have had."""
        former = [name for name, had in self.occupants.items() if name.startswith(region)
                  and self.history[name][-1][1] is None and number not in had]
        if former and self.random.random() < 0.5:
            return former[-1]
        return f"{region}/{self.markers[region][0]}-{next(self.numbers)}.db"

    def add(self, name):
        tenant = Tenant(next(self.numbers), name)
        self.occupants.setdefault(name, []).append(tenant.number)
        self.move_file(self.prepare_file(tenant.number), self.path(self.nodes[0], name))
        self.set_marker(tenant)
        return tenant

    def create(self, region=None):
        if len(self.tenants) < TENANTS_MAX:
            self.tenants.append(self.add(self.choose_name(region or self.random.choice(REGIONS))))
            self.counts["creations"] += 1

    def vacate(self, tenant, *target):
        self.set_marker(tenant, is_present=False)
        tenant.disconnect()
        self.move_file(*(self.path(tenant.node, name) for name in (tenant.name, *target)))
        self.record(tenant.name, None)

    def rename(self, name=None, tenant=None):
        tenant = tenant or self.random.choice(self.tenants)
        name = name or self.choose_name(self.random.choice(REGIONS), tenant.number)
        self.counts["renames" if name[:2] == tenant.name[:2] else "renames across"] += 1
        self.occupants.setdefault(name, []).append(tenant.number)
        self.vacate(tenant, name)
        self.record(name, None)  # A follower may delete a replaced copy first.
        tenant.name = name
        self.set_marker(tenant)

    def replace(self):
        tenant, replaced = self.random.sample(self.tenants, 2)
        if len(self.tenants) > TENANTS_MIN and tenant.number not in self.occupants[replaced.name]:
            replaced.disconnect()
            self.tenants.remove(replaced)
            self.rename(replaced.name, tenant)
            self.counts["replacements"] += 1

    def delete(self):
        if len(self.tenants) > TENANTS_MIN:
            self.vacate(self.tenants.pop(self.random.randrange(len(self.tenants))))
            self.counts["deletions"] += 1

    def restore(self):
        tenant = self.random.choice([self.shared, self.random.choice(self.tenants)])
        self.set_marker(tenant)
        path = self.prepare_file(tenant.number)
        done = pane.command("restore", "-yes", self.path(tenant.node, tenant.name), path,
                            node=tenant.node)
        require(done.returncode == 0 or len(self.nodes) < len(self.cluster.nodes), done.stdout)
        path.unlink()
        self.set_marker(tenant)
        self.counts["restores"] += done.returncode == 0

    def vacuum(self):
        """A commit of 9 MB is too large for a source's history."""
        fill = fill_blobs(self.random.choice([1, 3, 9]))
        self.write(self.random.choice([self.shared, *self.tenants]),
                   f"{fill}; DELETE FROM blobs; VACUUM")

    def change(self):
        self.random.choice([self.create, self.create, self.rename, self.rename, self.rename,
                            self.replace, self.delete, self.restore])()

    def close(self):
        for tenant in self.shared, *self.tenants:
            tenant.disconnect()


class Soak:
    def __init__(self, stack, seed):
        self.stack, self.random = stack, random.Random(seed)
        self.cluster = tenants.cluster(3, flags=("-shards", "2"))
        stack.callback(self.cluster.close)
        for node in self.cluster.nodes:
            serve_followers(node)
            for region in REGIONS:
                (tenants.folder(node) / region).mkdir()
        self.tenancy = Tenancy(self.cluster.start(), self.random)
        stack.callback(self.tenancy.close)
        self.counts, self.failure, self.ends = self.tenancy.counts, None, threading.Event()
        self.reading = threading.Lock()
        self.relays = {label: f"127.0.0.1:{free_port()}" for label in TOKENS}
        for label in TOKENS:
            self.create_token(label)
        markers = [marker for pair in self.tenancy.markers.values() for marker in pair]
        self.taps = [Tap(self.cluster.folder / f"tap{i}", markers) for i in range(len(PLACES))]
        self.followers = [self.new_follower(place) for place in range(len(PLACES))]

    def command(self, *words):
        done = pane.command(*words, node=self.random.choice(self.cluster.nodes))
        require(done.returncode == 0, done.stdout)

    def create_token(self, label):
        self.command("follow-token", "-o", self.cluster.folder / f"{label}.token", "-from",
                     ",".join(node.follow for node in self.cluster.nodes), label, *TOKENS[label])

    def new_follower(self, place):
        label, role = PLACES[place]
        flags = {"relay": ["-bind-follow", self.relays[label]],
                 "relayed": ["-from", self.relays[label]], "direct": []}[role]
        self.counts["followers"] += 1
        follower = Copy(self.cluster.folder / f"f{self.counts['followers']}",
                        self.cluster.folder / f"{label}.token", self.taps[place], *flags)
        self.stack.callback(follower.close)
        return follower.start()

    # ---- checks ----

    def read(self, follower, name):
        with self.reading:
            state = follower.state(name)
            if isinstance(state, State):
                where, had = follower.directory / name, self.tenancy.occupants[name]
                require(state.tenant in had[had.index(follower.occupant.get(name, had[0])):],
                        f"{where} has {state}, but the name's tenants were {had}")
                least = follower.newest.get(state.tenant, state)
                require(state >= least, f"{where} has gone back from {least} to {state}")
                follower.newest[state.tenant], follower.occupant[name] = state, state.tenant
                self.counts["reads"] += 1
            return state

    def keep_reading(self):
        try:
            for follower in (f for _ in itertools.count() for f in list(self.followers)):
                for name in follower.files() & set(self.tenancy.occupants):
                    self.read(follower, name)
                if self.ends.wait(0.03):
                    return
        except AssertionError as error:
            self.failure = error

    def check_age(self, follower):
        asked = time.monotonic()
        try:
            health = follower.health(self.random.choice(["?age=0", "?age=600000"]))
        except ConnectionError:
            return
        self.check_text(follower, str(health), "health")
        if health["age_ms"] is None:
            return
        moment = asked - health["age_ms"] / 1000
        for name in filter(follower.grants, self.tenancy.history):
            history = self.tenancy.history[name]
            since = [state for at, state in history if at > moment]
            since.append(next((state for at, state in reversed(history) if at <= moment), None))
            state = self.read(follower, name)
            require(state is UNKNOWN or any(includes(state, other) for other in since),
                    f"{follower.directory / name} has {state}, not {since[-1]}, with {health}")
        self.counts["checks of the age"] += 1

    def foreign_markers(self, follower):
        return [marker for region, pair in self.tenancy.markers.items()
                if region != follower.label for marker in pair]

    def check_text(self, follower, text, what):
        require(not any(marker in text for marker in self.foreign_markers(follower)),
                f"{follower.directory} has a foreign marker in its {what}: {text}")

    def check_isolation(self, follower):
        """Another process reads the files, because a close would release our readers' locks."""
        files = follower.files()
        self.check_text(follower, str(follower.tap.found), "stream")
        self.check_text(follower, str(files), "file names")
        with contextlib.suppress(ConnectionError):
            self.check_text(follower, follower.get("/metrics")[1], "metrics")
        found = marmot.run(["grep", "-rlsF", "\n".join(self.foreign_markers(follower)),
                            follower.directory, follower.log_path]).stdout
        require(not found, f"a foreign marker is in {found}")
        require(not any(map(SAVED.search, files)), f"{follower.directory} has saved: {files}")

    def check_end(self, follower):
        require(marmot.eventually(lambda: follower.health("?age=0")["code"] == 200),
                f"{follower.directory} stays behind:\n{follower.log()}")
        names = {tenant.name for tenant in (self.tenancy.shared, *self.tenancy.tenants)
                 if follower.grants(tenant.name)}
        files = follower.files()
        require({SIDECAR.sub("", name) for name in files} == names,
                f"{follower.directory} has {sorted(files)}, but should have {sorted(names)}")
        for name in names:
            original = self.tenancy.path(self.cluster[1], name)
            require(marmot.pages(follower.directory / name) == marmot.pages(original),
                    f"{follower.directory / name} differs from the cluster's copy")
        self.check_isolation(follower)
        require(follower.tap.found == set(self.tenancy.markers.get(follower.label, [])),
                f"the tap of {follower.directory} has missed its own markers")

    def is_healthy(self):
        verdicts = [pane.command("status", node=node).stdout for node in self.cluster.nodes]
        others = [text for text in verdicts if not text.startswith("healthy")]
        if others:
            print(*others[0].splitlines()[:2], flush=True)
        return not others

    # ---- events ----

    def work(self, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            self.tenancy.transfer()
            if self.random.random() < 0.06:
                self.tenancy.change()
            if self.random.random() < 0.2:
                self.check_age(self.random.choice(self.followers))
            time.sleep(0.03)

    def kill_source(self):
        node = self.random.choice(self.cluster.nodes)
        self.tenancy.nodes.remove(node)
        node.kill()
        self.work(self.random.uniform(1, 6))
        node.start().wait_ready()

    def restart(self, end):
        """The last change may still be on its way."""
        follower = self.random.choice(self.followers)
        follower.wait_log("follow|copying")
        self.tenancy.change()
        end(follower)
        self.work(self.random.uniform(0, 4))
        follower.start()

    def kill_follower(self):
        self.restart(Copy.kill)

    def stop_follower(self):
        self.restart(lambda f: require(f.stop() == 0, f"{f.directory} has not stopped cleanly"))

    def replace_follower(self):
        place = self.random.randrange(len(PLACES))
        old = self.followers[place]
        self.check_isolation(old)
        old.close()
        self.followers[place] = self.new_follower(place)
        with self.reading:
            shutil.rmtree(old.directory)

    def vacuum(self):
        self.tenancy.vacuum()

    def revoke(self):
        label = self.random.choice(list(TOKENS))
        self.command("follow-token", "-revoke", label)
        self.work(1)
        self.create_token(label)

    def run_event(self, event):
        print(time.strftime("%T"), event.__name__, flush=True)
        event()
        self.counts[event.__name__] += 1
        self.work(self.random.uniform(1, 4))
        require(marmot.eventually(self.is_healthy, 120, 0.5), "the cluster is not healthy")
        self.tenancy.nodes = list(self.cluster.nodes)
        for follower in self.followers:
            self.check_isolation(follower)
        for saved in self.cluster.folder.glob("n*/tenants/**/*.db.*"):
            saved.unlink(missing_ok=True)

    def run(self, seconds):
        events = [self.kill_source, self.kill_follower, self.stop_follower,
                  self.replace_follower, self.vacuum, self.revoke]
        reader, end = threading.Thread(target=self.keep_reading), time.monotonic() + seconds
        reader.start()
        self.stack.callback(reader.join)
        self.stack.callback(self.ends.set)
        while time.monotonic() < end:
            for event in self.random.sample(events, len(events)):
                self.run_event(event)
                require(self.failure is None, f"a read has failed: {self.failure}")
        for follower in self.followers:
            self.check_end(follower)
        require(self.failure is None, f"a read has failed: {self.failure}")
        self.counts["MB decrypted"] = sum(tap.bytes for tap in self.taps) // 10**6
        print("ok:", ", ".join(f"{n} {what}" for what, n in sorted(self.counts.items())))


def main():
    seed = int(sys.argv[2]) if len(sys.argv) > 2 else random.randrange(1 << 32)
    print(f"seed {seed}", flush=True)
    with contextlib.ExitStack() as stack:
        soak = Soak(stack, seed)
        try:
            soak.run(60 * float(sys.argv[1]))
        except Exception:
            soak.cluster.report(lines=10)
            raise


if __name__ == "__main__":
    main()
