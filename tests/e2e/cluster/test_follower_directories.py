"""What marmot follow -dir keeps, as databases come, change their names and go."""

import os
import shutil

import marmot
import tenants
from follower_tenants import ENDED, OWNER, TenantCase, files_in, owners
from followers import fill_blobs

import pane

FOREIGN = "CREATE TABLE owner(name); INSERT INTO owner VALUES('foreign')"


def same(*names):
    return {name: name for name in names}


class Changes:
    """Each test runs while the follower is running, stopped and killed."""

    def begin(self, *names):
        self.start(names=names)
        self.edge = self.follow_directory("eu/*")
        self.assertEqual(owners(self.edge), same(*(n for n in names if n.startswith("eu/"))))
        self.interrupt()

    def expect(self, expected):
        if self.edge.process.poll() is not None:
            self.edge.start()
        self.assertCurrent(self.edge)
        self.assertEqual(owners(self.edge, expected), expected)
        self.assertHas(self.edge, expected)
        self.assertEqual(self.edge.health()["databases"], len(expected))
        for name in expected:
            self.sql(name, "INSERT INTO blobs VALUES(NULL, random())")
        self.assertCurrent(self.edge)
        for name in expected:
            self.assertEqual(marmot.pages(self.edge.path / name), marmot.pages(self.path(name)))
        self.interrupt()

    def test_databases_are_created_and_deleted(self):
        self.begin("eu/a.db", "eu/b.db", "us/c.db")
        self.create("eu/new.db")
        self.create("eu/fr/deep.db")
        self.create("us/new.db")
        self.program("rm", self.path("eu/a.db"))
        self.expect(same("eu/b.db", "eu/new.db", "eu/fr/deep.db"))
        self.program("rm", self.path("eu/fr/deep.db"), self.path("eu/b.db"))
        self.create("eu/b.db", "second")
        self.expect({"eu/b.db": "second", "eu/new.db": "eu/new.db"})
        self.assertFalse((self.edge.path / "eu/fr").exists())

    def test_a_rename_within_the_pattern_moves_the_copy(self):
        self.begin("eu/a.db", "eu/b.db")
        inode = os.stat(self.edge.path / "eu/a.db").st_ino
        self.move("eu/a.db", "eu/fr/c.db")
        self.expect({"eu/fr/c.db": "eu/a.db", "eu/b.db": "eu/b.db"})
        self.assertEqual(os.stat(self.edge.path / "eu/fr/c.db").st_ino, inode)
        self.move("eu/b.db", "eu/d.db")
        self.create("eu/b.db", "second")
        self.expect({"eu/fr/c.db": "eu/a.db", "eu/d.db": "eu/b.db", "eu/b.db": "second"})

    def test_a_rename_across_the_pattern_creates_or_deletes_a_copy(self):
        self.begin("eu/a.db", "eu/b.db", "us/c.db")
        self.move("eu/a.db", "us/a.db")
        self.move("us/c.db", "eu/c.db")
        self.expect({"eu/b.db": "eu/b.db", "eu/c.db": "us/c.db"})
        self.move("us/a.db", "eu/a.db")
        self.expect(same("eu/a.db", "eu/b.db") | {"eu/c.db": "us/c.db"})

    def test_two_databases_swap_their_names(self):
        self.begin("eu/a.db", "eu/b.db")
        for old, new in "at", "ba", "tb":
            self.move(f"eu/{old}.db", f"eu/{new}.db")
        self.expect({"eu/a.db": "eu/b.db", "eu/b.db": "eu/a.db"})

    def test_databases_are_replaced_and_restored(self):
        self.begin(*(f"eu/{letter}.db" for letter in "abcde"), "us/f.db")
        self.move("eu/b.db", "eu/a.db")
        self.move("us/f.db", "eu/c.db")
        self.program("mv", self.outside("imported"), self.path("eu/d.db"))
        self.command("restore", "-yes", self.path("eu/e.db"), self.outside("restored"))
        self.expect(
            {
                "eu/a.db": "eu/b.db",
                "eu/c.db": "us/f.db",
                "eu/d.db": "imported",
                "eu/e.db": "restored",
            }
        )

    def test_a_directory_takes_the_name_of_a_database_and_gives_it_back(self):
        self.begin("eu/a", "eu/b.db")
        self.program("rm", self.path("eu/a"))
        self.create("eu/a/inner.db")
        self.expect(same("eu/a/inner.db", "eu/b.db"))
        self.program("rm", "-r", self.path("eu/a"))
        self.create("eu/a")
        self.expect(same("eu/a", "eu/b.db"))


class Running(Changes, TenantCase):
    def interrupt(self):
        pass


class Stopped(Changes, TenantCase):
    def interrupt(self):
        self.assertEqual(self.edge.stop(), 0)


class Killed(Changes, TenantCase):
    def interrupt(self):
        self.edge.kill()


class Names(TenantCase):
    def test_unicode_spaces_and_long_paths_are_kept(self):
        long = f"eu/{'d' * 100}/{'f' * 148}.db"  # A token's patterns see at most 255 bytes.
        names = ["eu/Zürich 東京.db", "eu/.hidden", "eu/-flag", "eu/a_41.db", long]
        self.start(names=names)
        edge = self.follow_directory("eu/*")
        self.assertEqual(owners(edge), same(*names))
        self.create(later := f"eu/{'é' * 90}.db")
        self.move(long, moved := f"eu/{'g' * 180}.db")
        expected = same(*names[:-1], later) | {moved: long}
        self.assertHas(edge, expected)
        for end in edge.stop, edge.kill:
            end()
            self.assertHas(edge.start(), expected)

    def test_a_path_that_is_too_long_is_reported(self):
        longest, earlier, later = (f"eu/{'d' * 200}/{n}.db" for n in ("a" * 48, "b" * 49, "c" * 49))
        self.start(names=[longest, earlier])
        edge = self.follow_directory("eu/*")
        self.hosts[1].wait_log(f"not_followed token=edge .*255 bytes.*path={earlier}")
        self.create(later)
        self.hosts[1].wait_log(f"not_followed token=edge .*path={later}")
        self.assertHas(edge, same(longest))
        everything = self.follow(self.token("all", names=["*"]), is_directory=True)
        everything.wait_log("follower_failed")
        self.assertReports(everything, "longer than 255 bytes")

    def test_a_token_takes_paths_and_patterns_together(self):
        self.start(names=["prices.db", "de/Köln.db", "de/other.db", "t1.db", "x/t2.db", "t33.db"])
        edge = self.follow_directory("prices.db", self.path("de/Köln.db"), "t?.db")
        self.assertEqual(owners(edge), same("prices.db", "de/Köln.db", "t1.db", "x/t2.db"))
        self.assertRegex(edge.token.read_text(), "^marmot-follow-2/")
        self.assertRegex(self.command("follow-token", "-list"), r"edge +t\?\.db +pattern")

    def test_an_exact_name_survives_a_replacement_but_not_a_deletion(self):
        self.start(names=["a.db", "b.db", "c.db"])
        edge = self.follow_directory("a.db", "b.db", "c.db")
        self.program("mv", self.outside("imported"), self.path("a.db"))
        self.program("rm", self.path("b.db"))
        self.create("b.db", "second")
        self.move("c.db", "away.db")
        self.create("c.db", "second")
        self.assertHas(edge, {"a.db": "imported"})
        self.program("rm", self.path("a.db"))
        edge.wait_log(ENDED)
        self.assertEqual(edge.health()["code"], 503)
        self.assertBecomes(lambda: files_in(edge), [])

    def test_a_pattern_may_match_nothing_yet(self):
        self.start()
        edge = self.follow_directory("eu/*")
        self.assertEqual((edge.health()["code"], edge.health()["databases"]), (200, 0))
        self.create("eu/first.db")
        self.assertHas(edge, same("eu/first.db"))

    def test_a_database_at_a_fixed_path_gets_its_name_as_its_file(self):
        self.hosts = self.sources(script=FOREIGN, databases=("main", "blog"))
        edge = self.follow_directory("*")
        self.assertEqual(owners(edge), {"main": "foreign", "blog": "foreign"})
        self.command("rename", "blog", "news")
        self.assertHas(edge, {"main": "foreign", "news": "foreign"})

    def test_a_new_token_adds_and_removes_copies(self):
        self.start(names=["eu/a.db", "us/b.db", "both.db"])
        edge = self.follow_directory("eu/*", "both.db")
        os.replace(self.token("next", names=["us/*", "both.db"]), edge.token)
        self.assertHas(edge, same("us/b.db", "both.db"))

    def test_a_revocation_deletes_no_copy(self):
        self.start(names=["eu/a.db"])
        edge = self.follow_directory("eu/*")
        self.command("follow-token", "-revoke", "edge")
        edge.wait_log("has been revoked")
        edge.kill()
        edge.start().wait_log("does not accept the token")
        self.assertEqual(owners(edge), same("eu/a.db"))

    def test_no_name_or_byte_outside_the_token_arrives(self):
        self.start(names=["eu/a.db", "eu/b.db", "us/secret.db"])
        self.token("wide", names=["*"])  # So the source queues all databases.
        recorder = self.recorder(self.hosts[1])
        edge = self.follow_directory("eu/*", flags=("-from", recorder.address))
        self.move("eu/b.db", "us/secret-b.db")
        self.create("us/secret-c.db")
        for name in "us/secret.db", "us/secret-b.db", "us/secret-c.db":
            self.sql(name, fill_blobs(0.5))
        self.assertHas(edge, same("eu/a.db"))
        self.assertLess(len(recorder.received), 100_000)
        shown = [edge.log(), edge.get("/health")[1], edge.get("/metrics")[1]]
        self.assertEqual(edge.stop(), 0)
        for path in edge.directory.rglob("*"):
            shown += [path.name, path.read_text("latin-1") if path.is_file() else ""]
        self.assertNotIn("secret", "".join(shown))


class FirstCopies(TenantCase):
    def test_nothing_remains_of_a_database_that_is_deleted_during_its_first_copy(self):
        self.start(names=["eu/large.db", "small.db"])
        self.sql("eu/large.db", fill_blobs(3))
        token, followers = self.token("edge", names=["*"]), {}
        for name in "running", "stopped", "killed":
            link = self.recorder(self.hosts[1], limit=1 << 20)
            edge = self.follow(token, "-from", link.address, name=name, is_directory=True)
            followers[name] = edge, link
            self.assertBecomes((edge.path / "eu/large.db.marmot-image").exists, True)
        self.assertEqual(followers["stopped"][0].stop(), 0)
        followers["killed"][0].kill()
        self.program("rm", self.path("eu/large.db"))
        for edge, link in followers.values():
            link.limit = None
            if edge.process.poll() is not None:
                edge.start()
        for name, (edge, _) in followers.items():
            with self.subTest(name):
                self.assertHas(edge, same("small.db"))
                self.assertBecomes((edge.path / "eu").exists, False)

    def test_the_temporary_name_of_an_import_matches_no_pattern(self):
        self.start(names=["eu/in-token.db", "eu/secret.db"])
        edge = self.follow_directory("*-*")
        self.program("mv", self.outside("secret"), self.path("eu/secret.db"))
        self.program("mv", self.outside("imported"), self.path("eu/in-token.db"))
        self.assertHas(edge, {"eu/in-token.db": "imported"})
        self.assertNotIn("incoming", edge.log())


class ForeignFiles(TenantCase):
    def test_a_directory_with_other_files_is_refused_and_unchanged(self):
        self.start()
        edge = self.follower(self.hosts, self.token("edge", names=["*"]), is_directory=True)
        (edge.directory / "notes.txt").write_text("some notes")
        for path in edge.directory, self.path(""):
            edge.path = path
            before = sorted(os.listdir(edge.path))
            done = marmot.run(edge.command())
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertIn("Choose an empty directory", done.stdout)
            self.assertEqual(sorted(os.listdir(edge.path)), before)

    def test_a_file_at_the_path_of_a_new_or_renamed_database_is_kept(self):
        self.start(names=["a.db"])
        edge = self.follow_directory("*")
        for name in "new.db", "renamed.db", "mine.db":
            marmot.make_database(edge.path / name, FOREIGN)
        (edge.path / "text.db").write_text("some notes")
        self.create("new.db")
        self.create("text.db")
        self.move("a.db", "renamed.db")
        edge.wait_log("new.db holds another database.*Move the file away")
        self.assertBecomes(lambda: edge.health("?age=0")["database"], "new.db")
        os.rename(edge.path / "new.db", edge.path / "moved.db")
        self.assertCurrent(edge)
        expected = same("new.db", "text.db") | {"renamed.db": "a.db"}
        expected |= {"moved.db": "foreign", "mine.db": "foreign"}
        self.assertEqual(owners(edge, expected), expected)
        renamed, text = edge.saved()
        self.assertEqual(marmot.read_plain(renamed, OWNER), [("foreign",)])
        self.assertEqual(text.read_text(), "some notes")

    def test_a_changed_copy_is_not_deleted_with_its_database(self):
        self.start(names=["written.db", "replaced.db", "clean.db"])
        edge = self.follow_directory("*")
        self.assertEqual(edge.stop(), 0)
        marmot.make_database(edge.path / "written.db", "UPDATE owner SET name = 'local'")
        os.replace(self.outside("foreign"), edge.path / "replaced.db")
        for name in "written.db", "replaced.db", "clean.db":
            self.program("rm", self.path(name))
        self.assertKeeps(edge.start(), ["foreign", "local"])
        self.assertBecomes(lambda: len(edge.saved()), 2)

    def test_a_file_that_replaces_a_copy_after_a_kill_is_saved(self):
        self.start(names=["kept.db", "deleted.db"])
        edge = self.follow_directory("*")
        edge.kill()
        for name in "kept.db", "deleted.db":
            for suffix in "", "-wal", "-shm":
                os.unlink(edge.path / (name + suffix))
            marmot.make_database(edge.path / name, FOREIGN)
        self.program("rm", self.path("deleted.db"))
        self.assertKeeps(edge.start(), ["foreign", "foreign", "kept.db"])

    def test_a_deleted_directory_is_copied_again(self):
        self.start(names=["eu/a.db", "b.db"])
        edge = self.follow_directory("*")
        os.rename(edge.path / "eu", self.hosts.folder / "trash")
        shutil.rmtree(self.hosts.folder / "trash")
        self.assertHas(edge, same("eu/a.db", "b.db"))
        self.assertEqual(len(pane.status(self.hosts[1])["databases"]), 2)


class Monitoring(TenantCase):
    def test_health_and_metrics_name_the_oldest_copy(self):
        self.start(names=["a.db", "b.db"])
        edge = self.follow_directory("*")
        self.assertEqual(edge.metric("follower_databases"), 2)
        (edge.path / "stuck.db").mkdir()
        (edge.path / "stuck.db" / "notes").touch()
        self.create("stuck.db")
        self.sql("a.db", "UPDATE owner SET name = 'current'")
        self.assertBecomes(lambda: edge.read(OWNER, "a.db"), [("current",)])
        self.assertBecomes(lambda: edge.metric("follower_age_seconds") > 1, True)
        health = edge.health("?age=1000")
        self.assertEqual((health["code"], health["databases"]), (503, 3))
        self.assertEqual(health["database"], "stuck.db")
        self.assertGreater(health["age_ms"], 1000)
        self.assertReports(edge, "stuck.db")
        self.assertIn('marmot_follower_oldest{db="stuck.db"} 1\n', edge.get("/metrics")[1])
        shutil.rmtree(edge.path / "stuck.db")
        self.assertHas(edge, same("b.db", "stuck.db") | {"a.db": "current"})


@marmot.expensive
class Many(TenantCase):
    def test_a_follower_has_more_databases_than_a_node_has_flags_for(self):
        self.hosts = self.cluster(1, databases=(), start=False)
        tenants.make_files(tenants.use_folder(self.hosts[1]), 1100)
        ready = tenants.ReadyCounter(self.serve(self.hosts)[1])
        self.assertTrue(marmot.eventually(lambda: ready.count() == 1100, 300))
        edge = self.follow(self.token("edge", names=["*"]), is_directory=True).wait_following(300)
        self.assertEqual(len(files_in(edge)), 1100)
        for count, end in enumerate((edge.stop, edge.kill), 1):
            end()
            self.sql("t7.db", "INSERT INTO t VALUES(1)")
            edge.start().wait_following(300)
            self.assertEqual(edge.read("SELECT count(*) FROM t", "t7.db"), [(count,)])
            self.assertLessEqual(edge.metric("follower_sweeps_total"), 1)
            self.assertEqual(len(files_in(edge)), 1100)


class Relays(TenantCase):
    def test_a_relay_passes_on_creations_renames_and_deletions(self):
        long = f"eu/{'f' * 180}.db"
        self.start(names=["eu/a.db", "eu/b.db", "eu/c.db", long])
        token = self.token("edge", names=["eu/*"])
        relay = self.relay(self.hosts, token, is_directory=True).start()
        last = self.follow(token, "-from", relay.follow, is_directory=True).wait_following()
        self.assertEqual(owners(last), same("eu/a.db", "eu/b.db", "eu/c.db", long))
        self.create("eu/new.db")
        self.move("eu/a.db", "eu/moved.db")
        self.move("eu/b.db", "us/b.db")
        self.program("mv", self.outside("imported"), self.path("eu/c.db"))
        expected = same("eu/new.db", long) | {"eu/moved.db": "eu/a.db", "eu/c.db": "imported"}
        self.assertHas(last, expected)
        self.assertEqual(pane.status(self.hosts[1])["node"]["followers"], 1)

    def test_a_relay_without_a_source_or_files_deletes_no_copy(self):
        self.start(names=["a.db"])
        token = self.token("edge", names=["*"])
        relay = self.relay(self.hosts, token, is_directory=True).start()
        last = self.follow(token, "-from", relay.follow, is_directory=True).wait_following()
        inode = os.stat(last.path / "a.db").st_ino
        self.hosts.stop()
        relay.kill()
        shutil.rmtree(relay.directory)
        relay.start().wait_log("follower_failed")
        last.kill()
        last.start().wait_log("follower_failed")
        self.assertEqual(owners(last), same("a.db"))
        self.hosts.start()
        self.assertHas(last, same("a.db"))
        self.assertEqual(os.stat(last.path / "a.db").st_ino, inode)
        self.assertEqual(last.metric("follower_sweeps_total"), 0)
