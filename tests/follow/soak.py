"""Followers come and go under transfers, while their sources fail.

    soak.py MINUTES [SEED]

Each transfer keeps the total of all balances, and raises a counter. A restore begins a
new era, with a higher number. The run fails if:

- a read has a wrong total, or an era and counter below those of an earlier read;
- a follower says that it is current, but lacks an acknowledged transfer;
- the cluster does not become healthy while all its members run;
- the followers do not end with the cluster's bytes.
"""

import contextlib
import pathlib
import random
import sqlite3
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

import marmot
from followers import BLOBS, Follower, create_token, fill_blobs, serve_followers
from ports import free_port

import pane

ACCOUNTS, FOLLOWERS = 2000, 6
STATE = "SELECT era, counter, (SELECT sum(balance) FROM accounts) FROM progress"


def schema(era):
    return (
        f"CREATE TABLE progress AS SELECT {era} AS era, 0 AS counter; {BLOBS};"
        "CREATE TABLE accounts(id INTEGER PRIMARY KEY, balance, padding);"
        f"WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < {ACCOUNTS})"
        " INSERT INTO accounts SELECT i, 100, randomblob(500) FROM c"
    )


def require(holds, what):
    if not holds:
        raise AssertionError(what)


class Soak:
    def __init__(self, stack, seed):
        self.stack, self.random = stack, random.Random(seed)
        self.cluster = marmot.Cluster(3)
        stack.callback(self.cluster.close)
        marmot.make_database(self.cluster[1].path(), schema(0))
        for node in self.cluster.nodes:
            serve_followers(node)
        self.cluster.start()
        self.token = create_token(self.cluster, "soak")
        self.relay = f"127.0.0.1:{free_port()}"
        self.era = self.made = self.reads = self.transfers = 0
        self.seen, self.sessions = {}, {}
        self.followers = [self.new_follower(i) for i in range(FOLLOWERS)]
        self.failure, self.ends = None, threading.Event()

    def new_follower(self, place):
        """The first follower is a relay, and the second copies from it."""
        self.made += 1
        flags = {0: ["-bind-follow", self.relay], 1: ["-from", self.relay]}.get(place, [])
        follower = Follower(self.cluster.folder / f"f{self.made}", self.token, *flags)
        self.stack.callback(follower.close)
        return follower.start()

    def read(self, follower):
        """Returns the era and the counter, or None before the first copy."""
        least = self.seen.get(follower)
        if least is None and "following" not in follower.log():
            return None
        ((era, counter, total),) = marmot.read_plain(follower.path, STATE)
        require(total == 100 * ACCOUNTS, f"{follower.path} has the total {total}")
        require((era, counter) >= (least or (0, 0)), f"{follower.path} has gone back")
        self.seen[follower] = era, counter
        self.reads += 1
        return era, counter

    def keep_reading(self):
        try:
            while not self.ends.wait(0.02):
                for follower in list(self.followers):
                    self.read(follower)
        except (AssertionError, sqlite3.Error) as error:
            self.failure = error

    def write(self, script):
        """Returns the era and counter after the script, or None if it has failed."""
        node = self.random.choice([n for n in self.cluster.nodes if n.running()])
        if node.id not in self.sessions:
            self.sessions[node.id] = self.cluster.session(node.id)
        try:
            self.sessions[node.id].script(script)
            return tuple(self.sessions[node.id].sql(STATE)[0][:2])
        except marmot.SqlError:
            self.sessions.pop(node.id).close()
            return None

    def transfer_for(self, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            one, other = self.random.sample(range(1, ACCOUNTS + 1), 2)
            done = self.write(
                f"BEGIN IMMEDIATE; UPDATE accounts SET balance = balance - 7 WHERE id = {one};"
                f"UPDATE accounts SET balance = balance + 7 WHERE id = {other};"
                "UPDATE progress SET counter = counter + 1; COMMIT")
            self.transfers += done is not None
            if done and self.random.random() < 0.1:
                self.check_current(self.random.choice(self.followers), done)
            time.sleep(0.02)

    def check_current(self, follower, acknowledged):
        with contextlib.suppress(ConnectionError):
            if follower.health("?age=0")["code"] == 200:
                has = marmot.read_plain(follower.path, STATE)[0][:2]
                require(has >= acknowledged, f"{follower.path} understates its age")

    def command(self, *words):
        node = self.random.choice(self.cluster.nodes)
        done = pane.command(*words, node=node)
        require(done.returncode == 0, done.stdout)

    def kill_source(self):
        node = self.random.choice(self.cluster.nodes)
        node.kill()
        self.transfer_for(self.random.uniform(1, 6))
        node.start().wait_ready()

    def restart_follower(self):
        follower = self.random.choice(self.followers)
        follower.wait_log("follow|copying")
        self.random.choice([follower.kill, follower.stop])()
        self.transfer_for(self.random.uniform(0, 2))
        follower.start()

    def replace_follower(self):
        place = self.random.randrange(FOLLOWERS)
        self.followers[place].kill()
        self.followers[place] = self.new_follower(place)

    def restore(self):
        self.era += 1
        path = self.cluster.folder / f"era{self.era}.db"
        marmot.make_database(path, schema(self.era))
        self.command("restore", "-yes", "main", path)
        for old in (path, *self.cluster.folder.glob("n*/main.db.before-*")):
            old.unlink()

    def vacuum(self):
        self.write(f"{fill_blobs(3)}; DELETE FROM blobs; VACUUM")

    def revoke(self):
        self.command("follow-token", "-revoke", "soak")
        self.transfer_for(1)
        create_token(self.cluster, "soak")

    def is_healthy(self):
        verdicts = [pane.command("status", node=node).stdout for node in self.cluster.nodes]
        others = [text for text in verdicts if not text.startswith("healthy")]
        if others:
            print(*others[0].splitlines()[:2], flush=True)
        return not others

    def run(self, seconds):
        events = [self.kill_source, self.restart_follower, self.replace_follower,
                  self.restore, self.vacuum, self.revoke]
        reader, end, count = threading.Thread(target=self.keep_reading), time.time() + seconds, 0
        reader.start()
        self.stack.callback(reader.join)
        self.stack.callback(self.ends.set)
        while time.time() < end and self.failure is None:
            if count % len(events) == 0:
                self.random.shuffle(events)
            print(time.strftime("%T"), events[count % len(events)].__name__, flush=True)
            events[count % len(events)]()
            count += 1
            self.transfer_for(self.random.uniform(1, 4))
            require(marmot.eventually(self.is_healthy, 120, 0.5), "the cluster is not healthy")
        for follower in self.followers:
            require(marmot.eventually(lambda f=follower: f.health("?age=0")["code"] == 200),
                    f"{follower.path} stays behind:\n{follower.log()}")
            require(marmot.pages(follower.path) == marmot.pages(self.cluster[1].path()),
                    f"{follower.path} differs from the cluster's copy")
        require(self.failure is None, f"a read has failed: {self.failure!r}")
        print(f"ok: {count} events, {self.transfers} transfers, {self.made} followers, "
              f"{self.reads} reads")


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
