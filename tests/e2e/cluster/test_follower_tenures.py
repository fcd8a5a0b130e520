"""Which database a token reads after its name was deleted, renamed or replaced."""

import os
import signal

import marmot
from follower_tenants import ENDED, OWNER, TenantCase, database_of
from followers import Recorder, fill_blobs
from ports import free_port

import pane


class Ends(TenantCase):
    def test_a_token_gets_no_byte_of_the_next_database_after_a_drop(self):
        self.start()
        recorder = Recorder(self.hosts[1].follow)
        self.addCleanup(recorder.close)
        old = self.follow(self.token("old"), "-from", recorder.address).wait_following()
        named = self.follow(self.token("named", "-by-name")).wait_following()
        self.assertEqual(self.states(), {"old": "active", "named": "by-name"})
        self.command("drop", "-yes", "shop.db")
        old.wait_log(ENDED)
        self.assertReports(old, ENDED)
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
            self.token(name, names=[name])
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


class Survives(TenantCase):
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

    def test_a_file_takes_a_token_for_another_name(self):
        self.start(names=["shop.db", "de/Köln.db"])
        follower = self.follow(self.token("edge")).wait_following()
        for label, name in ("second", "de/Köln.db"), ("third", "shop.db"):
            os.replace(self.token(label, names=[self.path(name)]), follower.token)
            self.assertReads(follower, name)
            self.assertEqual(follower.stop(), 0)
            self.sql(name, "INSERT INTO blobs VALUES(NULL, 1)")
            self.assertCurrent(follower.start())
        self.assertEqual(follower.saved(), [])

    def test_replacements_of_a_database_at_a_fixed_path(self):
        self.hosts = self.sources(script=database_of("first"))
        node = self.hosts[1]
        follower = self.follow(self.token("edge", names=["main"])).wait_following()
        self.program("mv", self.outside("renamed"), node.path())
        self.assertReads(follower, "renamed")
        node.stop()
        done = marmot.run(
            [marmot.MARMOT, "recover", "-yes", "-from", self.outside("large"), "-raft-path", node.raft]
        )
        self.assertEqual(done.returncode, 0, done.stdout)
        node.start()
        self.assertReads(follower, "large")
        self.assertNotIn("has ended", follower.log())

    def test_added_shards_a_restart_and_a_recovery_change_no_token(self):
        self.start(flags=("-shards", "2", "-max-log-entries", "16"))
        node, names = self.hosts[1], ["a.db", "b.db", "c.db"]
        for name in names:
            self.create(name, "first")
            self.token(f"old-{name}", names=[name])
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
