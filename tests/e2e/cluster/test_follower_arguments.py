"""Bad tokens, patterns, paths and flags end a command at once, with the cause and the remedy."""

import os
import socket
import unittest

import marmot
import users
from follower_tenants import TenantCase

import pane


class Arguments(TenantCase):
    def assertFails(self, done, pattern, status):
        self.assertEqual(done.returncode, status, done.stdout)
        self.assertRegex(done.stdout, pattern)

    def test_bad_names_and_patterns_make_no_token(self):
        self.start()
        for names, pattern, status in (
            (["shop.db", "missing.db"], "missing.db.*marmot list", 1),
            (["eu/"], "eu/.*marmot list", None),
            ([""], "marmot list", None),
            (["a*\nb*"], "neither a database's name nor a pattern", 2),
            ([f"{self.path('eu')}/*"], "relative to -db-dir", 2),
            ([f"t{i}*" for i in range(17)], "at most 16 names.*quotes", 2),
            (["x" * 5000 + "*"], "marmot list|bytes in all", 2),
        ):
            with self.subTest(names=names[0][:20]):
                done = pane.command("follow-token", "edge", *names, node=self.hosts[1])
                self.assertFails(done, pattern, status or done.returncode or 1)
        self.assertEqual(self.states(), {})
        self.follow_directory(*(f"t{i}*" for i in range(16)))

    def test_bad_flags_and_paths_leave_nothing_behind(self):
        self.start()
        one, many = self.token("one"), self.token("many", names=["*"])
        place = self.hosts.folder / "place"
        place.mkdir()
        copy, cut = place / "copy.db", self.hosts.folder / "cut.token"
        cut.write_text(many.read_text()[:-9])
        taken = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        for words, pattern, status in (
            ([many, copy], "several databases.*marmot follow -dir", 1),
            ([one, place], "is a directory.*add -dir", 1),
            (["-dir", many, one], "not a directory.*-dir", 1),
            (["-dir", many, place / "missing" / "copies"], "does not exist. Create", 1),
            (["-dir", cut, place], "incomplete or corrupt", 1),
            (["-dir", many.read_text().strip(), place], "must be in a file", 2),
            (["-dir", place, many], "cannot read the token.*marmot follow-token", 1),
            ([one, place / ("x" * 245)], "too long.*shorter", 1),
            *((["-mode", bad, one, copy], "-mode must be", 2) for bad in ("444", "755", "rw", "")),
            (["-from", "a b", one, copy], "-from must be", 2),
            (["-bind-monitor", address, one, copy], "-bind-monitor.*in use", 1),
            (["-bind-follow", address, one, copy], "-bind-follow.*in use", 1),
            (["-bind-follow", "127.0.0.1:x", one, copy], "-bind-follow.*HOST:PORT", 1),
            ([one], "TOKEN-FILE PATH", 2),
        ):
            with self.subTest(pattern=pattern):
                done = marmot.run([marmot.MARMOT, "follow", *words], timeout=10)
                self.assertFails(done, pattern, status)
                self.assertEqual(os.listdir(place), [])

    def test_a_second_follower_of_a_directory_or_of_one_of_its_files_is_refused(self):
        self.start()
        edge = self.follow_directory("*")
        self.assertFails(marmot.run(edge.command()), "another follower has this directory", 1)
        done = marmot.run([marmot.MARMOT, "follow", self.token("one"), edge.path / "shop.db"])
        self.assertFails(done, "Choose another path", 1)
        self.assertHas(edge, {"shop.db": "first"})

    def test_no_node_imports_the_directory_of_a_follower(self):
        self.start(names=["eu/a.db"])
        edge = self.follow_directory("*")
        self.assertEqual(edge.stop(), 0)
        other = self.cluster(1, databases=(), start=False)[1]
        other.start("-db-dir", edge.path).wait_log("follower.*delete .*marmot-follow")
        self.assertNotIn("a.db", pane.command("list", node=other).stdout)
        other.kill()
        self.assertHas(edge.start(), {"eu/a.db": "eu/a.db"})

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_an_account_without_permissions_is_told_which_it_needs(self):
        self.start()
        self.hosts.folder.chmod(0o755)
        token = self.token("edge")
        command = [*users.as_user(users.SERVICE), marmot.MARMOT, "follow"]
        for flags in [], ["-dir"]:
            done = marmot.run([*command, *flags, token, self.hosts.folder / "copy"])
            self.assertFails(done, "permission denied. Let this user write the directory", 1)
        token.chmod(0o600)
        done = marmot.run([*command, token, self.hosts.folder / "copy"])
        self.assertFails(done, "cannot read the token.*let the follower's user read it", 1)
