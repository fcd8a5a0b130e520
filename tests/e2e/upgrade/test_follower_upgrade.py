"""Tokens, copies, followers and sources of release 1.3.0, with this version."""

import unittest

import marmot
from follower_tenants import OWNER, TenantCase
from followers import fill_blobs

import pane

RELEASED = marmot.RELEASE / "marmot"


@unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
class FollowerUpgrade(TenantCase):
    def upgrade(self, node):
        self.assertEqual(node.stop(), 0)
        node.program = marmot.MARMOT
        node.start().wait_ready()

    def follow_released(self, token, *flags, name="released"):
        follower = self.follower(self.hosts, token, *flags, name=name)
        follower.program = RELEASED
        return follower.start().wait_following()

    def check_copy_is_kept(self, end):
        self.start(program=RELEASED)
        self.sql("shop.db", fill_blobs(3))
        link, token = self.recorder(self.hosts[1]), self.token("old")
        followers = [self.follow_released(token, "-from", link.address, name=name) for name in "ab"]
        for owner, follower in zip(("behind", "current"), followers, strict=True):
            self.sql("shop.db", f"UPDATE owner SET name = '{owner}'")
            self.assertReads(follower, owner)
            end(follower)
        self.upgrade(self.hosts[1])
        before = len(link.received)
        for follower in followers:
            follower.program = marmot.MARMOT
            self.assertEqual(follower.start().wait_following().read(OWNER), [("current",)])
            follower.kill()
        self.sql("shop.db", "UPDATE owner SET name = 'upgraded'")
        for follower in followers:
            self.assertReads(follower.start(), "upgraded")
            self.assertEqual(follower.saved(), [])
        self.assertLess(len(link.received) - before, 100_000)

    def test_a_stopped_copy_needs_no_new_first_copy(self):
        self.check_copy_is_kept(lambda follower: self.assertEqual(follower.stop(), 0))

    def test_a_killed_copy_needs_no_new_first_copy(self):
        self.check_copy_is_kept(lambda follower: follower.kill())

    def test_a_write_to_a_stopped_copy_is_saved(self):
        self.start(program=RELEASED)
        follower = self.follow_released(self.token("old"))
        self.assertEqual(follower.stop(), 0)
        marmot.make_database(follower.path, "UPDATE owner SET name = 'local'")
        self.upgrade(self.hosts[1])
        follower.program = marmot.MARMOT
        self.assertReads(follower.start(), "first")
        self.assertEqual([marmot.read_plain(p, OWNER) for p in follower.saved()], [[("local",)]])

    def test_an_old_follower_is_refused_with_the_remedy_and_stays_readable(self):
        self.start(program=RELEASED)
        follower = self.follow_released(self.token("old"))
        self.upgrade(self.hosts[1])
        self.sql("shop.db", "UPDATE owner SET name = 'upgraded'")
        follower.wait_log("follower_failed.*Use the same version of Marmot on both hosts")
        self.assertEqual(follower.health("?age=0")["code"], 503)
        self.assertEqual(follower.read(OWNER), [("first",)])

    def test_a_new_follower_keeps_its_file_until_a_source_is_upgraded(self):
        self.start(3, program=RELEASED)
        follower = self.follow_released(self.token("old"))
        for end in follower.stop, follower.kill:
            end()
            follower.program = marmot.MARMOT
            follower.start().wait_log("another version of Marmot. Upgrade the members first")
            self.assertEqual(follower.health()["code"], 503)
            self.assertEqual(follower.read(OWNER), [("first",)])
        self.sql("shop.db", "UPDATE owner SET name = 'mixed'")
        self.upgrade(self.hosts[2])
        self.assertReads(follower, "mixed")
        self.assertEqual(follower.health()["source"], self.hosts[2].follow)
        self.assertEqual(follower.saved(), [])

    def test_tokens_bind_and_patterns_work_when_the_last_member_is_upgraded(self):
        self.start(3, program=RELEASED)
        self.create("gone.db", "first")
        token, _ = self.token("old"), self.token("gone", names=["gone.db"])
        follower = self.follow(token)

        self.upgrade(self.hosts[1])
        self.upgrade(self.hosts[2])
        self.sql("shop.db", "UPDATE owner SET name = 'mixed'")
        for words, subject in (
            (["-by-name", "new", "shop.db"], "-by-name needs"),
            (["new", "*.db"], "patterns and several names need"),
            (["new", "shop.db", "gone.db"], "patterns and several names need"),
        ):
            done = pane.command("follow-token", *words, node=self.hosts[1])
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertIn(f"{subject} version 1.4.0 on every member. Upgrade", done.stdout)
        self.command("drop", "-yes", "gone.db")
        self.token("mixed")
        self.assertEqual(self.states(), dict.fromkeys(["old", "gone", "mixed"], "unbound"))
        self.assertReads(follower, "mixed")

        self.upgrade(self.hosts[3])
        self.assertBecomes(self.states, {"old": "active", "gone": "ended", "mixed": "active"})
        self.program("mv", self.outside("replaced"), self.path("shop.db"))
        self.assertReads(follower, "replaced")
        self.command("drop", "-yes", "shop.db")
        self.create("shop.db", "second")
        self.create("gone.db", "second")
        self.assertEnded(follower, "replaced")
        self.assertEqual(set(self.states().values()), {"ended"})
        self.assertHas(self.follow_directory("*.db"), {"shop.db": "second", "gone.db": "second"})
