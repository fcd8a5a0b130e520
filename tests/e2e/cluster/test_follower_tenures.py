"""Which database a token reads after its name was deleted, renamed or replaced."""

import json
import os
import signal
import unittest

import marmot
import tenants
from followers import FollowerCase, Recorder, fill_blobs
from ports import free_port

import pane

ENDED = "the token has ended, because its database was deleted or renamed.*marmot follow-token"
OWNER = "SELECT name FROM owner"


def database_of(owner):
    return (
        "CREATE TABLE blobs(id INTEGER PRIMARY KEY, data);"
        f"CREATE TABLE owner(name); INSERT INTO owner VALUES('{owner}')"
    )


class TenureCase(FollowerCase):
    def start(self, nodes=1, flags=("-shards", "4"), program=None):
        """Starts nodes with -db-dir. The database shop.db belongs to `first`."""
        self.hosts = self.cluster(nodes, databases=(), flags=list(flags), start=False)
        for node in self.hosts.nodes:
            tenants.use_folder(node).program = program or node.program
        self.serve(self.hosts)
        self.create("shop.db", "first")

    def path(self, name, node=1):
        return tenants.folder(self.hosts[node]) / name

    def command(self, *words):
        done = pane.command(*words, node=self.hosts[1])
        self.assertEqual(done.returncode, 0, done.stdout)
        return done.stdout

    def program(self, *words):
        done = marmot.run(words, preload=True)
        self.assertEqual(done.returncode, 0, done.stdout)

    def sql(self, name, script):
        self.program("sqlite3", "-bail", "-cmd", ".timeout 30000", self.path(name), script)

    def create(self, name, owner):
        self.sql(name, f"BEGIN IMMEDIATE; {database_of(owner)}; COMMIT")

    def outside(self, owner):
        """Returns the path of a database that is not replicated."""
        path = self.hosts.folder / f"{owner}.db"
        marmot.make_database(path, database_of(owner))
        return path

    def token(self, label, *flags, name="shop.db"):
        path = self.hosts.folder / f"{label}.token"
        sources = ",".join(node.follow for node in self.hosts.nodes)
        path.write_text(self.command("follow-token", "-from", sources, *flags, label, name))
        return path

    def follow(self, token, *flags, name=None):
        return self.follower(self.hosts, token, *flags, name=name or token.stem).start()

    def states(self):
        done = pane.command("follow-token", "-list", "-json", node=self.hosts[1])
        if done.returncode != 0:
            return done.stdout
        return {t["label"]: t["state"] for t in json.loads(done.stdout)["tokens"]}

    def assertReads(self, follower, owner):
        self.assertBecomes(lambda: follower.read(OWNER), [(owner,)])

    def assertEnded(self, follower, owner="first", message=ENDED):
        """A follower that starts now is refused, and keeps its file."""
        follower.kill()
        follower.start().wait_log(message)
        self.assertEqual(follower.health()["code"], 503)
        self.assertEqual(follower.read(OWNER), [(owner,)])


class Ends(TenureCase):
    def test_a_token_gets_no_byte_of_the_next_database_after_a_drop(self):
        self.start()
        recorder = Recorder(self.hosts[1].follow)
        self.addCleanup(recorder.close)
        old = self.follow(self.token("old"), "-from", recorder.address).wait_following()
        named = self.follow(self.token("named", "-by-name")).wait_following()
        self.assertEqual(self.states(), {"old": "active", "named": "by-name"})
        self.command("drop", "-yes", "shop.db")
        old.wait_log(ENDED)
        self.assertRegex(old.health("?age=0")["why"], ENDED)
        self.create("shop.db", "second")
        self.sql("shop.db", fill_blobs(1))
        self.assertReads(named, "second")
        self.assertEnded(old)
        self.assertLess(len(recorder.received), 100_000)
        self.assertRegex(self.command("follow-token", "-list"), r"old +shop\.db +ended")

        os.replace(self.token("new"), old.token)
        self.assertReads(old, "second")
        self.assertEqual(self.states(), {"old": "ended", "named": "by-name", "new": "active"})

    def test_a_program_that_deletes_or_renames_the_file_ends_the_token(self):
        self.start()
        shop, away = self.path("shop.db"), self.path("away.db")
        deleted = self.follow(self.token("deleted")).wait_following()
        self.program("rm", shop)
        self.program("mv", self.outside("second"), shop)
        self.assertEnded(deleted)
        renamed = self.follow(self.token("renamed")).wait_following()
        self.program("mv", shop, away)
        self.sql("away.db", "UPDATE owner SET name = 'third'")
        self.program("mv", away, shop)
        self.assertEnded(renamed, "second")

    def test_a_relay_passes_the_end_on(self):
        self.start()
        token, address = self.token("old"), f"127.0.0.1:{free_port()}"
        relay = self.follow(token, "-bind-follow", address, name="relay").wait_following()
        last = self.follow(token, "-from", address).wait_following()
        self.command("drop", "-yes", "shop.db")
        self.create("shop.db", "second")
        last.wait_log(ENDED)
        self.assertEnded(last)
        self.assertEqual(relay.read(OWNER), [("first",)])

    def test_a_source_that_gets_the_next_database_in_a_snapshot_refuses(self):
        self.start(3, ("-shards", "1", "-max-log-entries", "16"))
        late = self.hosts[3]
        old = self.follow(self.token("old"), "-from", late.follow).wait_following()
        late.process.send_signal(signal.SIGSTOP)
        self.sql("shop.db", "CREATE TABLE after_any_election(x)")
        self.command("drop", "-yes", "shop.db")
        self.create("shop.db", "second")
        new = self.follow(self.token("new"), "-from", late.follow)
        self.sql("shop.db", "INSERT INTO blobs VALUES(NULL, 1);" * 100)
        self.wait_compacted(self.hosts, self.hosts.nodes[:2])
        late.process.send_signal(signal.SIGCONT)
        self.assertReads(new, "second")
        self.assertEnded(old)

    def test_a_new_shard_does_not_give_a_name_the_initial_tenure_again(self):
        self.start(flags=("-shards", "2"))
        names = [f"{letter}.db" for letter in "abcdef"]
        for name in names:  # Before the first token, shard 1 gives them the initial tenure.
            self.create(name, "first")
        for name in names:
            self.token(name, name=name)
        for name in "shop.db", *names:  # With nothing to move, the new shards open at once.
            self.command("drop", "-yes", name)
        self.command("shards", "7")
        for name in names:
            self.create(name, "second")
        self.assertBecomes(self.states, dict.fromkeys(names, "ended"))

    def test_a_name_without_a_database_gets_no_token(self):
        self.start()
        for flags in [], ["-by-name"]:
            done = pane.command("follow-token", *flags, "early", "later.db", node=self.hosts[1])
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertIn("later.db", done.stdout)
        done = pane.command("follow-token", "-by-name", "-list", node=self.hosts[1])
        self.assertEqual(done.returncode, 2, done.stdout)
        self.assertEqual(self.states(), {})


class Survives(TenureCase):
    def test_a_restore_and_renames_onto_the_name_from_any_shard(self):
        self.start()
        follower = self.follow(self.token("edge")).wait_following()
        self.command("restore", "-yes", "shop.db", self.outside("restored"))
        self.assertReads(follower, "restored")
        self.program("mv", self.outside("imported"), self.path("shop.db"))
        self.assertReads(follower, "imported")
        for name in "a.db", "b.db", "c.db", "d.db":
            self.create(name, name)
            self.program("mv", self.path(name), self.path("shop.db"))
            self.assertReads(follower, name)
        self.assertNotIn("has ended", follower.log())

    def test_replacements_of_a_database_at_a_fixed_path(self):
        self.hosts = self.sources(script=database_of("first"))
        node = self.hosts[1]
        follower = self.follow(self.token("edge", name="main")).wait_following()
        self.program("mv", self.outside("renamed"), node.path())
        self.assertReads(follower, "renamed")
        node.stop()
        done = marmot.run(
            [marmot.MARMOT, "recover", "-yes", "-from", self.outside("large"), "-raft-path", node.raft]
        )
        self.assertEqual(done.returncode, 0, done.stdout)
        with open(node.raft / "main.order", "a") as record:
            record.write("recreate\n")  # This is the method for more than 1 GiB.
        node.start()
        self.assertReads(follower, "large")
        self.assertNotIn("has ended", follower.log())

    def test_added_shards_a_restart_and_a_recovery_change_no_token(self):
        self.start(flags=("-shards", "2", "-max-log-entries", "16"))
        node, names = self.hosts[1], ["a.db", "b.db", "c.db"]
        for name in names:
            self.create(name, "first")
            self.token(f"old-{name}", name=name)
            self.command("drop", "-yes", name)
        follower = self.follow(self.token("edge")).wait_following()
        self.command("shards", "7")
        self.hosts.flags += ["-shards", "7"]
        for name in names:
            self.create(name, "second")
        self.sql("shop.db", "INSERT INTO blobs VALUES(NULL, 1);" * 100)
        self.wait_compacted(self.hosts)
        node.kill()
        done = marmot.run([marmot.MARMOT, "recover", "-yes", "-raft-path", node.raft])
        self.assertEqual(done.returncode, 0, done.stdout)
        node.start()
        self.assertBecomes(self.states, {"edge": "active"} | {f"old-{n}": "ended" for n in names})
        self.sql("shop.db", "UPDATE owner SET name = 'recovered'")
        self.assertReads(follower, "recovered")
        self.assertNotIn("has ended", follower.log())


@unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
class Upgrade(TenureCase):
    def upgrade(self, node):
        self.assertEqual(node.stop(), 0)
        node.program = marmot.MARMOT
        node.start().wait_ready()

    def test_tokens_of_1_3_0_bind_when_the_last_member_is_upgraded(self):
        self.start(3, program=marmot.RELEASE / "marmot")
        self.create("gone.db", "first")
        token, _ = self.token("old"), self.token("gone", name="gone.db")
        follower = self.follow(token).wait_following()
        released = self.follower(self.hosts, token, name="released")
        command = released.command()
        released.command = lambda: [marmot.RELEASE / "marmot", *command[1:]]
        released.start().wait_following()

        self.upgrade(self.hosts[1])
        self.upgrade(self.hosts[2])
        self.sql("shop.db", "UPDATE owner SET name = 'mixed'")
        self.command("drop", "-yes", "gone.db")
        self.token("mixed")
        self.assertEqual(self.states(), dict.fromkeys(["old", "gone", "mixed"], "unbound"))
        done = pane.command("follow-token", "-by-name", "named", "shop.db", node=self.hosts[1])
        self.assertIn("-by-name needs version 1.3.1 on every member", done.stdout)
        self.assertReads(released, "mixed")

        self.upgrade(self.hosts[3])
        self.assertBecomes(self.states, {"old": "active", "gone": "ended", "mixed": "active"})
        self.program("mv", self.outside("replaced"), self.path("shop.db"))
        self.assertReads(follower, "replaced")
        self.assertReads(released, "replaced")
        self.command("drop", "-yes", "shop.db")
        self.create("shop.db", "second")
        self.create("gone.db", "second")
        self.assertEnded(follower, "replaced")
        self.assertEnded(released, "replaced", "has been revoked.*marmot follow-token")
        self.assertEqual(set(self.states().values()), {"ended"})
