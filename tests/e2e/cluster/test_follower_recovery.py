"""Followers without a source, copies of followers, and clusters that lose commits or members."""

import shutil

import marmot
from follower_tenants import OWNER, TenantCase, owners
from followers import fill_blobs, serve_followers

import pane


class WithoutSource(TenantCase):
    def test_complete_copies_are_ready_after_a_stop_and_after_a_kill(self):
        self.start()
        token, followers = self.token("edge"), []
        for end in "stop", "kill":
            for is_directory in False, True:
                name = f"{end}-{is_directory}"
                follower = self.follow(token, name=name, is_directory=is_directory)
                getattr(follower.wait_following(), end)()
                followers.append((follower, "shop.db" if is_directory else ""))
        self.hosts.stop()
        managers = [self.service_manager(follower) for follower, _ in followers]
        for follower, _ in followers:
            follower.start()
        for (follower, name), manager in zip(followers, managers, strict=True):
            while manager.recv(4096) != b"READY=1":
                pass
            self.assertEqual(follower.read(OWNER, name), [("first",)])
            health = follower.health("?age=600000")
            self.assertEqual((health["code"], health["status"]), (503, "lagging"))
            self.assertIsNone(health["age_ms"])

    def test_a_directory_is_ready_only_with_all_first_copies(self):
        self.start(names=["small.db", "large.db"])
        self.sql("large.db", fill_blobs(3))
        link = self.recorder(self.hosts[1], limit=1 << 20)
        token = self.token("edge", names=["*"])
        edge = self.follow(token, "-from", link.address, is_directory=True)
        edge.wait_log("copying db=large.db")
        self.assertEqual(edge.health()["status"], "starting")
        early = marmot.cli(edge.path / "large.db", OWNER, preload=False)
        self.assertIn("database is locked", early.stdout)
        edge.kill()
        manager, link.limit = self.service_manager(edge), None
        edge.start()
        while manager.recv(4096) != b"READY=1":
            pass
        self.assertEqual(owners(edge), {"small.db": "small.db", "large.db": "large.db"})


class Seeds(TenantCase):
    def check_seeds(self, names, is_directory):
        self.start(names=names)
        self.sql(names[0], fill_blobs(2))
        token = self.token("edge", names=["*"] if is_directory else names)
        first = self.follow(token, is_directory=is_directory).wait_following()
        self.assertEqual(first.stop(), 0)
        self.sql(names[0], "UPDATE owner SET name = 'later'")
        self.hosts.stop()
        self.hosts.start()  # The source no longer has the commit.
        link = self.recorder(self.hosts[1])
        for name, script in (
            ("cp", 'cp -r "$1/." "$2"'),
            ("tar", 'tar -C "$1" -c . | tar -C "$2" -x'),
        ):
            second = self.follower(
                self.hosts, token, "-from", link.address, name=name, is_directory=is_directory
            )
            done = marmot.run(["sh", "-ec", script, "sh", first.directory, second.directory])
            self.assertEqual((done.returncode, done.stdout), (0, ""))
            second.start().wait_following()
            self.assertEqual(second.read(OWNER, names[0] if is_directory else ""), [("later",)])
            self.assertEqual(second.saved(), [])
        self.assertLess(len(link.received), 100_000)
        self.assertEqual(first.read(OWNER, names[0] if is_directory else ""), [(names[0],)])

    def test_a_stopped_file_seeds_another_follower(self):
        self.check_seeds(["shop.db"], is_directory=False)

    def test_a_stopped_directory_seeds_another_follower(self):
        self.check_seeds(["eu/a.db", "b.db", f"eu/{'f' * 180}.db"], is_directory=True)


class LostCommits(TenantCase):
    def check_saved(self, recovers, end):
        """The host goes back to a backup, and makes other commits."""
        self.start(names=["changed.db", "same.db"])
        node, backup = self.hosts[1], self.hosts.folder / "backup"
        tokens = self.token("file", names=["changed.db"]), self.token("all", names=["*"])
        self.assertEqual(node.stop(), 0)
        self.assertEqual(marmot.run(["cp", "-a", node.folder, backup]).returncode, 0)
        node.start().wait_ready()
        file = self.follow(tokens[0]).wait_following()
        directory = self.follow(tokens[1], is_directory=True).wait_following()
        self.sql("changed.db", "UPDATE owner SET name = 'soon'; UPDATE owner SET name = 'lost'")
        self.create("lost.db")
        for follower in file, directory:
            self.assertCurrent(follower)
            end(follower)
        self.assertEqual(node.stop(), 0)
        shutil.rmtree(node.folder)
        backup.rename(node.folder)
        if recovers:
            done = marmot.run([marmot.MARMOT, "recover", "-yes", "-raft-path", node.raft])
            self.assertEqual(done.returncode, 0, done.stdout)
        node.start().wait_ready()
        for follower in file, directory:
            if follower.process.poll() is not None:
                follower.start()
        self.assertReads(file, "changed.db")
        self.assertEqual([marmot.read_plain(path, OWNER) for path in file.saved()], [[("lost",)]])
        self.assertBecomes(lambda: directory.read(OWNER, "changed.db"), [("changed.db",)])
        self.sql("changed.db", "UPDATE owner SET name = 'next'")
        self.assertReads(file, "next")
        self.assertKeeps(directory, ["lost", "lost.db", "next", "same.db"])
        directory.wait_log(r"W follower_saved path=\S+ saved=\S+/lost\.db\.dropped-")

    def test_a_running_follower_saves_them_after_marmot_recover(self):
        self.check_saved(True, lambda follower: None)

    def test_a_stopped_follower_saves_them_after_marmot_recover(self):
        self.check_saved(True, lambda follower: follower.stop())

    def test_a_killed_follower_saves_them_after_marmot_recover(self):
        self.check_saved(True, lambda follower: follower.kill())

    def test_a_running_follower_saves_them_after_its_source_is_restored(self):
        self.check_saved(False, lambda follower: None)

    def test_a_stopped_follower_saves_them_after_its_source_is_restored(self):
        self.check_saved(False, lambda follower: follower.stop())

    def test_a_replacement_with_fewer_commits_is_no_loss_after_a_kill(self):
        self.start(names=["a.db", "b.db"])
        self.sql("a.db", "INSERT INTO blobs VALUES(NULL, 1);" * 5)
        edge = self.follow_directory("*")
        self.program("mv", self.outside("imported"), self.path("a.db"))
        self.assertHas(edge, {"a.db": "imported", "b.db": "b.db"})
        edge.kill()
        self.sql("a.db", "UPDATE owner SET name = 'later'")
        self.program("rm", self.path("b.db"))
        self.assertHas(edge.start(), {"a.db": "later"})


class NewMembers(TenantCase):
    def test_a_follower_remembers_a_member_that_its_token_does_not_name(self):
        self.hosts = self.sources()
        first = self.hosts[1]
        token = self.token("edge", names=["main"])
        follower = self.follow(token).wait_following()
        second = self.hosts.add(2, [first])
        serve_followers(second)
        second.start().wait_ready()
        state = follower.directory / "copy.db-follow.d" / "state"
        self.assertBecomes(lambda: second.follow in state.read_text(), True)
        follower.kill()
        self.assertEqual(first.stop(), 0)
        first.start_command(type(first).command(first)).wait_ready()  # It serves no followers.
        self.assertCurrent(follower.start())
        self.assertEqual(follower.health()["source"], second.follow)
        self.assertEqual(pane.status(second)["node"]["followers"], 1)
