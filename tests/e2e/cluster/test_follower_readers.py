"""A follower's copy has the rules of a read-only replica: fresh reads, no writes, and modes."""

import os
import unittest

import marmot
import users
from follower_tenants import OWNER, SIDECARS, TenantCase, files_in, owners
from followers import FollowerCase

COUNT = "SELECT count(*) FROM rows"
INSERT = "INSERT INTO rows VALUES('a', 1)"


def mode(path):
    return os.stat(path).st_mode & 0o777


class ReaderCase(FollowerCase):
    def session(self, path, **options):
        session = marmot.Session(path, **options)
        self.addCleanup(session.close)
        return session


class FreshReads(ReaderCase):
    def setUp(self):
        self.hosts = self.sources()
        self.link = self.recorder(self.hosts[1])
        self.edge = self.following(self.hosts, "-from", self.link.address)
        self.writer = self.hosts.session(1)

    def test_a_read_of_now_waits_for_each_acknowledged_commit(self):
        env = {"MARMOT_READ": "now,30000ms"}
        without_vfs = env | {"LD_PRELOAD": marmot.alone(marmot.PRELOAD, self.hosts.folder)}
        readers = [self.session(self.edge.path, env=each) for each in (env, without_vfs)]
        hasty = self.session(self.edge.path, env={"MARMOT_READ": "now,300ms"})
        for count in range(1, 21):
            self.writer.sql(INSERT)
            self.assertEqual(readers[count % 2].value(COUNT), count)
        with self.link.gate:
            self.writer.sql(INSERT)
            for reader in readers:
                reader.send("sql", sql=COUNT, parameters=())
            with self.assertRaisesRegex(marmot.SqlError, "table is locked"):
                hasty.sql(COUNT)
        self.assertEqual([reader.receive() for reader in readers], [[[21]]] * 2)

    def test_a_bounded_age_needs_no_answer_until_the_copy_is_too_old(self):
        patient = self.session(self.edge.path, env={"MARMOT_READ": "age:600000"})
        strict = self.session(self.edge.path, env={"MARMOT_READ": "age:300,100ms"})

        def is_refused():
            try:
                return strict.sql(COUNT) is None
            except marmot.SqlError as error:
                return "table is locked" in str(error)

        with self.link.gate:
            self.writer.sql(INSERT)
            self.assertBecomes(is_refused, True)
            self.assertEqual(patient.value(COUNT), 0)

    def test_marmot_wait_takes_now_and_the_txid_of_the_writer(self):
        reader = self.session(self.edge.path)
        for count, uses_txid in enumerate((False, True), 1):
            with self.link.gate:
                self.writer.sql(INSERT)
                txid = self.writer.value("PRAGMA marmot_position").split()[0]
                goal = txid if uses_txid else "now"
                self.assertEqual(reader.value(f"PRAGMA marmot_wait='{goal},100'"), "timeout")
                self.assertEqual(reader.value(COUNT), count - 1)
            self.assertEqual(reader.value(f"PRAGMA marmot_wait='{goal},30000'"), "ok")
            self.assertEqual(reader.value(COUNT), count)

    def test_health_of_age_0_fails_while_a_commit_is_on_its_way(self):
        with self.link.gate:
            self.writer.sql(INSERT)
            health = self.edge.health("?age=0")
            self.assertEqual((health["code"], health["status"]), (503, "lagging"))
        self.assertCurrent(self.edge)
        self.assertEqual(self.edge.read(COUNT), [(1,)])

    def test_a_reader_outlives_the_follower_and_reads_nothing_stale(self):
        reader = self.session(self.edge.path, env={"MARMOT_READ": "now,30000ms"})
        for count, end in enumerate((self.edge.stop, self.edge.kill), 1):
            self.assertEqual(reader.value(COUNT), count - 1)
            end()
            self.writer.sql(INSERT)
            plain = self.session(self.edge.path)
            self.assertEqual(plain.value(COUNT), count - 1)
            reader.send("sql", sql=COUNT, parameters=())
            self.edge.start()
            self.assertEqual(reader.receive(), [[count]])


class Writes(ReaderCase, TenantCase):
    def test_a_program_with_marmot_cannot_write_even_if_the_follower_is_stopped(self):
        cluster = self.sources()
        follower = self.following(cluster)
        self.assertRefused(self.session(follower.path), INSERT, "SQLITE_READONLY")
        self.assertEqual(follower.stop(), 0)
        with self.assertRaises(marmot.SqlError):
            self.session(follower.path, busy_ms=100).sql(INSERT)
        self.assertCurrent(follower.start())
        self.assertEqual((follower.read(COUNT), follower.saved()), ([(0,)], []))

    def test_a_program_cannot_create_rename_or_delete_a_copy(self):
        self.start(names=["a.db"])
        edge = self.follow_directory("*")
        copy, new = edge.path / "a.db", edge.path / "new.db"
        for words in (
            ["sqlite3", copy, "DELETE FROM owner"],
            ["sqlite3", new, "CREATE TABLE t(x)"],
            ["mv", copy, new],
            ["mv", self.outside("foreign"), copy],
            ["rm", copy],
        ):
            done = marmot.run(words, preload=True)
            self.assertNotEqual(done.returncode, 0, words)
            self.assertEqual(owners(edge), {"a.db": "a.db"}, words)
        self.assertEqual(marmot.read_plain(self.path("a.db"), OWNER), [("a.db",)])


class Modes(TenantCase):
    def setUp(self):
        self.addCleanup(os.umask, os.umask(0o022))

    def assertModes(self, path, expected):
        files = path, f"{path}-wal", f"{path}-shm"
        self.assertBecomes(lambda: [oct(mode(file)) for file in files], [oct(expected)] * 3)

    def restrict(self, name, stricter):
        os.chmod(self.path(name), stricter)
        self.sql(name, "INSERT INTO blobs VALUES(NULL, 1)")

    def test_a_chmod_reaches_running_stopped_and_new_followers(self):
        self.start(names=["private.db", "public.db"])
        token = self.token("edge", names=["*"])
        relay = self.relay(self.hosts, token, is_directory=True).start()
        running, stopped = (
            self.follow(token, "-from", relay.follow, name=name, is_directory=True).wait_following()
            for name in ("running", "stopped")
        )
        self.assertEqual(stopped.stop(), 0)
        self.restrict("private.db", 0o600)
        self.assertModes(running.path / "private.db", 0o600)
        new = self.follow(token, name="new", is_directory=True).wait_following()
        self.assertEqual(mode(new.path / "private.db"), 0o600)
        for follower in relay, running, new, stopped.start().wait_following():
            self.assertModes(follower.path / "private.db", 0o600)
            self.assertModes(follower.path / "public.db", 0o644)
            modes = [mode(f"{follower.path}/private.db{suffix}") for suffix in SIDECARS]
            self.assertEqual([bits & 0o077 for bits in modes], [0] * len(SIDECARS))

    def test_a_local_chmod_stays_on_the_follower(self):
        self.start()
        edge = self.follow(self.token("edge")).wait_following()
        edge.path.chmod(0o600)
        self.sql("shop.db", "UPDATE owner SET name = 'later'")
        self.assertReads(edge, "later")
        self.assertEqual(edge.stop(), 0)
        self.assertCurrent(edge.start())
        self.assertEqual((mode(edge.path), mode(self.path("shop.db"))), (0o600, 0o644))

    def test_the_flag_overrides_the_cluster_and_the_umask(self):
        self.start()
        self.restrict("shop.db", 0o640)
        os.umask(0o077)
        edge = self.follow(self.token("edge"), "-mode", "644").wait_following()
        self.assertEqual(mode(edge.path), 0o644)
        self.restrict("shop.db", 0o600)
        self.program("mv", self.outside("replaced"), self.path("shop.db"))
        self.assertReads(edge, "replaced")
        self.assertModes(edge.path, 0o644)
        self.assertEqual(edge.stop(), 0)
        edge.flags[1] = "0640"
        edge.start().wait_following()
        self.assertModes(edge.path, 0o640)

    def test_the_flag_opens_a_new_directory_to_its_readers(self):
        self.start(names=["eu/a.db"])
        token = self.token("edge", names=["*"])
        edge = self.follower(self.hosts, token, "-mode", "640", is_directory=True)
        edge.directory.rmdir()
        os.umask(0o077)
        edge.start().wait_following()
        self.assertEqual([mode(edge.path), mode(edge.path / "eu")], [0o750, 0o750])

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_an_account_without_root_serves_other_users_from_a_directory(self):
        self.start(names=["eu/a.db"])
        self.restrict("eu/a.db", 0o600)
        self.hosts.folder.chmod(0o755)
        token = self.token("edge", names=["*"])
        edge = self.follower(self.hosts, token, "-mode", "640", is_directory=True)
        os.chown(edge.directory, users.SERVICE, users.GROUP)
        edge.prefix = users.as_user(users.SERVICE)
        edge.start().wait_following()

        def read(name, group=users.GROUP):
            user = users.as_user(users.WEB, group=group)
            return marmot.run([*user, "sqlite3", edge.path / name, OWNER]).stdout

        self.assertEqual(read("eu/a.db"), "eu/a.db\n")
        self.assertIn("unable to open", read("eu/a.db", users.OTHER))
        self.move("eu/a.db", "us/a.db")
        self.create("asia/b.db")
        self.assertCurrent(edge)
        for end in edge.stop, edge.kill:
            self.assertBecomes(lambda: read("us/a.db") + read("asia/b.db"), "eu/a.db\nasia/b.db\n")
            end()
            self.assertEqual(read("us/a.db") + read("asia/b.db"), "eu/a.db\nasia/b.db\n")
            # As the last connection, this one deletes the -wal and the -shm.
            marmot.run(["sqlite3", edge.path / "us/a.db", OWNER])
            self.assertCurrent(edge.start())
        self.assertEqual(read("us/a.db"), "eu/a.db\n")
        self.assertEqual(files_in(edge), ["asia/b.db", "us/a.db"])
