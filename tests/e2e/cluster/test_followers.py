"""What a follower's file has, through commits, restarts and changes of its source."""

import contextlib
import os
import shutil
import signal
import sqlite3
import time

import marmot
import users
from case import ROWS
from dashboard import DashboardCase
from followers import BLOBS, FollowerCase, create_token, fill_blobs
from ports import free_port

import pane

COUNT = "SELECT count(*) FROM rows"
INSERT = "INSERT INTO rows VALUES('a', 1)"


class CopyCase(FollowerCase):
    def reader(self, follower):
        connection = sqlite3.connect(f"file:{follower.path}?mode=ro", uri=True,
                                     isolation_level=None)
        self.addCleanup(connection.close)
        return connection


class Page(FollowerCase, DashboardCase):
    def test_the_dashboard_counts_the_followers_of_the_cluster(self):
        cluster = self.sources(2)
        follower = self.following(cluster, "-from", cluster[2].follow)
        page = self.open(cluster[1])
        self.assertShows(page, "overview", "Followers\n1\n0 connected to this node")
        follower.kill()
        self.assertTrue(page.wait("!at('overview').innerText.includes('Followers')"))


class Commits(CopyCase):
    def test_commits_arrive_without_a_sweep_and_the_source_counts_the_follower(self):
        cluster = self.sources(3)
        follower = self.following(cluster, "-from", cluster[2].follow)
        session = cluster.session(1)
        for count in range(1, 21):
            self.writes(session, INSERT)
            self.assertEqual(follower.health("?age=0")["code"], 200)
            self.assertEqual(follower.read(COUNT), [(count,)])
        self.assertEqual(follower.metric("follower_sweeps_total"), 1)
        self.assertEqual([pane.status(n)["node"]["followers"] for n in cluster.nodes], [0, 1, 0])
        self.assertIn("marmot_followers 1\n", pane.ask(cluster[2], "/metrics").body.decode())
        self.assertIn("followers: 1 in the cluster, 1 of this node", pane.command("status", node=cluster[2]).stdout)
        with self.assertRaises(sqlite3.OperationalError), contextlib.closing(
                sqlite3.connect(follower.path, timeout=0)) as writer:
            writer.execute(INSERT)

    def test_large_commits_vacuum_and_restore_reach_an_open_reader(self):
        cluster = self.sources()
        follower, session = self.following(cluster), cluster.session(1)
        reader = self.reader(follower)
        other = cluster.folder / "other.db"
        marmot.make_database(other, "CREATE TABLE other(x); INSERT INTO other VALUES(7)")
        for statement in fill_blobs(24), "DELETE FROM blobs WHERE id % 3", "VACUUM":
            session.sql(statement)
            self.assertCopies(follower, cluster[1])
            self.assertEqual(reader.execute("PRAGMA integrity_check").fetchall(), [("ok",)])
        done = pane.command("restore", "-yes", "main", other, node=cluster[1])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertCopies(follower, cluster[1])
        self.assertEqual(reader.execute("SELECT x FROM other").fetchall(), [(7,)])
        self.assertNotIn("follower_failed", follower.log())

    def test_a_large_commit_costs_only_its_own_pages(self):
        cluster = self.sources(script=f"{BLOBS}; {fill_blobs(30)}")
        recorder = self.recorder(cluster[1])
        follower = self.following(cluster, "-from", recorder.address)
        for sweeps, rows in (1, 400), (2, 2500):  # Above 8 MiB, the follower compares hashes.
            sent, received = len(recorder.sent), len(recorder.received)
            cluster.session(1).sql(f"UPDATE blobs SET data = randomblob(4000) WHERE id <= {rows}")
            self.assertCurrent(follower)
            self.assertEqual(follower.metric("follower_sweeps_total"), sweeps)
            self.assertLess(len(recorder.received) - received, rows * 4400)
            self.assertLess(len(recorder.sent) - sent, 80_000 if sweeps == 2 else 10_000)
        self.assertCopies(follower, cluster[1])

    def test_a_first_copy_ends_under_constant_writes(self):
        cluster = self.sources(script=f"{ROWS}; {BLOBS}; {fill_blobs(30)}")
        update = "UPDATE blobs SET data = ? || ? WHERE id = 1 + abs(random() % 7000)"
        writer = cluster.session(1)
        writer.send("rows_until", tag="w", seconds=60, sql=update)
        changed = "SELECT count(*) > 20 FROM blobs WHERE typeof(data) = 'text'"
        self.assertSees(cluster[1], [(1,)], changed)
        follower = self.following(cluster)
        self.assertEqual(follower.read("PRAGMA integrity_check"), [("ok",)])
        writer.kill()
        self.assertCopies(follower, cluster[1])

    def test_the_wal_shrinks_after_rewrites_beside_a_long_reader(self):
        cluster = self.sources(script=f"{BLOBS}; {fill_blobs(40)}")
        follower, session = self.following(cluster), cluster.session(1)
        reader, wal = self.reader(follower), f"{follower.path}-wal"
        reader.execute("BEGIN")
        before = reader.execute("SELECT data FROM blobs WHERE id = 1").fetchall()
        for _ in range(2):
            session.sql("UPDATE blobs SET data = randomblob(4000)")
            self.assertCopies(follower, cluster[1])
        self.assertGreater(os.path.getsize(wal), 75 << 20)
        self.assertEqual(reader.execute("SELECT data FROM blobs WHERE id = 1").fetchall(), before)
        reader.execute("COMMIT")
        self.assertBecomes(lambda: os.path.getsize(wal) < 40 << 20, True)

    def test_readers_that_always_overlap_do_not_keep_the_wal_growing(self):
        """The commits are small, because a stream of large ones may fill a longer WAL."""
        cluster = self.sources(script=f"{BLOBS}; {fill_blobs(0.4)}")
        follower, session = self.following(cluster), cluster.session(1)
        readers, largest = [self.reader(follower), self.reader(follower)], 0

        def has_commit(mark):
            readers.reverse()
            readers[0].execute("BEGIN")
            found = readers[0].execute("PRAGMA user_version").fetchall()
            readers[1].rollback()
            return found == [(mark,)]

        for mark in range(1, 200):  # These write 80 MB.
            session.script("BEGIN; UPDATE blobs SET data = randomblob(4000);"
                           f"PRAGMA user_version = {mark}; COMMIT")
            self.assertTrue(marmot.eventually(lambda m=mark: has_commit(m), every=0.01))
            largest = max(largest, os.path.getsize(f"{follower.path}-wal"))
        self.assertLess(largest, 40 << 20)

    def test_the_connection_shows_no_plain_text_and_no_other_database(self):
        cluster = self.sources(databases=("main", "private"))
        recorder = self.recorder(cluster[1])
        follower = self.following(cluster, "-from", recorder.address)
        before = len(recorder.received)
        for _ in range(8):
            cluster.session(1, "private").sql(fill_blobs(0.25))
        cluster.session(1).sql("INSERT INTO rows VALUES('a-readable-sentence', 1)")
        self.assertCopies(follower, cluster[1])
        self.assertLess(len(recorder.received) - before, 20_000)
        key = bytes.fromhex(follower.token.read_text().split("/")[4])
        for text in b"a-readable", b"SQLite format", b"CREATE", b"main", key:
            self.assertNotIn(text, recorder.received + recorder.sent)


class Restarts(CopyCase):
    def test_a_killed_first_copy_keeps_readers_out_and_resumes(self):
        cluster = self.sources(script=f"{BLOBS}; {fill_blobs(20)}")
        recorder = self.recorder(cluster[1], limit=16 << 20)
        token = create_token(cluster, "edge")
        follower = self.follower(cluster, token, "-from", recorder.address).start()
        follower.wait_log(r"copying db=main percent=7\d")
        self.assertIn("database is locked", marmot.cli(follower.path, ".schema", preload=False).stdout)
        self.assertEqual(follower.health()["status"], "starting")
        follower.kill()
        recorder.limit, before = None, len(recorder.received)
        self.assertCopies(follower.start().wait_following(), cluster[1])
        self.assertLess(len(recorder.received) - before, 8 << 20)

    def test_a_killed_follower_fetches_only_what_differs(self):
        cluster = self.sources(script=f"{ROWS}; {BLOBS}; {fill_blobs(20)}")
        recorder = self.recorder(cluster[1])
        follower = self.following(cluster, "-from", recorder.address)
        follower.kill()
        cluster.session(1).sql(INSERT)
        cluster.close_sessions()
        cluster.stop()
        cluster.start()  # Its queue no longer has the commit.
        before = len(recorder.received)
        self.assertCopies(follower.start().wait_following(), cluster[1])
        self.assertLess(len(recorder.received) - before, 50_000)

    def test_a_follower_changes_to_another_source_without_a_sweep(self):
        cluster = self.sources(3)
        follower = self.following(cluster)
        for count, sig in enumerate((signal.SIGSTOP, signal.SIGKILL), 1):
            source = next(n for n in cluster.nodes if n.follow == follower.health()["source"])
            other = next(n for n in cluster.nodes if n is not source)
            source.process.send_signal(sig)
            self.writes(cluster.session(other.id), INSERT)
            self.assertBecomes(lambda: follower.read(COUNT), [(count,)])
            source.process.send_signal(signal.SIGCONT)
        self.assertEqual(follower.metric("follower_sweeps_total"), 1)

    def test_without_a_majority_the_age_grows_and_no_first_copy_is_made(self):
        cluster = self.sources(3)
        follower = self.following(cluster, "-from", cluster[1].follow)
        cluster[2].kill()
        cluster[3].kill()
        killed = time.monotonic()
        late = self.follower(cluster, follower.token, "-from", cluster[1].follow, name="late")
        late.start().wait_log("cannot confirm that its copy is current")
        self.assertLocked(late)
        self.assertBecomes(lambda: follower.health()["code"], 503)
        least = time.monotonic() - killed
        self.assertGreater(follower.metric("follower_age_seconds"), least)
        self.assertEqual(follower.health("?age=600000")["code"], 200)
        self.assertEqual(follower.read(COUNT), [(0,)])
        cluster[2].start()
        late.wait_following()
        self.assertBecomes(lambda: follower.health()["code"], 200)

    def test_a_stopped_follower_can_be_copied_to_another_directory(self):
        cluster = self.sources()
        first = self.following(cluster)
        self.assertEqual(first.stop(), 0)
        shutil.copytree(first.directory, cluster.folder / "second")
        cluster.session(1).sql(INSERT)
        second = self.follower(cluster, first.token, name="second").start().wait_following()
        self.assertEqual(second.read(COUNT), [(1,)])
        self.assertEqual(second.metric("follower_sweeps_total"), 0)

    def test_an_unprivileged_follower_serves_another_user_also_when_stopped(self):
        if os.geteuid() != 0:
            self.skipTest("needs root")
        cluster = self.sources()
        cluster.folder.chmod(0o755)
        follower = self.follower(cluster, create_token(cluster, "edge"))
        os.chown(follower.directory, users.SERVICE, users.GROUP)
        follower.prefix = users.as_user(users.SERVICE)
        follower.start().wait_following()
        read = [*users.as_user(users.WEB, group=users.OTHER), "sqlite3", follower.path, COUNT]
        self.assertEqual(marmot.run(read).stdout, "0\n")
        cluster.session(1).sql(INSERT)
        self.assertBecomes(lambda: marmot.run(read).stdout, "1\n")
        self.assertEqual(follower.stop(), 0)
        self.assertEqual(marmot.run(read).stdout, "1\n")

    def test_systemd_hears_ready_only_with_a_confirmed_copy(self):
        cluster = self.sources()
        follower = self.follower(cluster, create_token(cluster, "edge"))
        manager = self.service_manager(follower)
        cluster.stop()
        follower.start()
        self.assertRegex(manager.recv(4096).decode(), "^STATUS=cannot follow main")
        cluster.start()
        while manager.recv(4096) != b"READY=1":
            pass
        self.assertEqual(follower.read(COUNT), [(0,)])


class OtherDatabases(CopyCase):
    def rename(self, cluster, old, new):
        done = pane.command("rename", old, new, node=cluster[1])
        self.assertEqual(done.returncode, 0, done.stdout)

    def swap(self, next_script):
        """Gives the name main to another database. Returns an older connection."""
        cluster = self.cluster(1, ("main", "next"), start=False)
        marmot.make_database(cluster[1].path(), "CREATE TABLE a(x); CREATE TABLE b(x);"
                             "INSERT INTO a VALUES('old a')")
        marmot.make_database(cluster[1].path("next"), next_script)
        self.serve(cluster)
        token = create_token(cluster, "edge", "main", "-by-name")
        follower = self.follower(cluster, token).start().wait_following()
        reader = self.reader(follower)
        self.assertEqual(reader.execute("SELECT x FROM a").fetchall(), [("old a",)])
        self.rename(cluster, "main", "former")
        cluster.session(1).sql("INSERT INTO a VALUES('under another name')")
        self.assertReports(follower, "no database of that name")
        self.assertEqual(follower.read("SELECT x FROM a"), [("old a",)])
        self.rename(cluster, "next", "main")
        self.assertCurrent(follower)
        self.assertCopies(follower, cluster[1], "next")
        suffixes = "", "-follow", "-follow.d", "-marmot", "-marmot-slot", "-shm", "-wal"
        self.assertCountEqual(os.listdir(follower.directory), [f"copy.db{s}" for s in suffixes])
        self.assertNotRegex(follower.log(), r"image_fetching .*\n.* following db=")
        return reader

    def test_an_open_connection_never_reads_with_the_former_schema(self):
        reader = self.swap("CREATE TABLE b(x); CREATE TABLE a(x); INSERT INTO b VALUES('new b')")
        with self.assertRaises(sqlite3.OperationalError):
            reader.execute("SELECT x FROM a").fetchall()

    def test_an_open_connection_continues_if_the_schema_is_the_same(self):
        reader = self.swap("CREATE TABLE a(x); CREATE TABLE b(x); INSERT INTO a VALUES('new a')")
        self.assertEqual(reader.execute("SELECT x FROM a").fetchall(), [("new a",)])

    def test_another_page_size_replaces_the_file(self):
        reader = self.swap("PRAGMA page_size=512; CREATE TABLE a(x); CREATE TABLE b(x)")
        with self.assertRaises(sqlite3.OperationalError):
            reader.execute("SELECT x FROM a").fetchall()


class Relays(CopyCase):
    def chain(self, cluster, length):
        """Returns followers of which each copies from the one before."""
        token, source, chain = create_token(cluster, "edge"), cluster[1].follow, []
        for i in range(length):
            own = f"127.0.0.1:{free_port()}"
            chain.append(self.follower(cluster, token, "-from", source, "-bind-follow", own,
                                       name=f"relay{i}").start())
            chain[-1].follow = source = own
        return [follower.wait_following() for follower in chain]

    def test_commits_and_confirmations_pass_through_two_relays(self):
        cluster = self.sources()
        first, _, last = self.chain(cluster, 3)
        session = cluster.session(1)
        for count in range(1, 11):
            session.sql(INSERT)
            self.assertEqual(last.health("?age=0")["code"], 200)
            self.assertEqual(last.read(COUNT), [(count,)])
        self.assertEqual(last.metric("follower_sweeps_total"), 1)
        self.assertEqual(first.metric("followers"), 1)
        session.sql(fill_blobs(5))
        self.assertCopies(last, cluster[1])

    def test_a_relay_refuses_other_tokens_and_passes_a_revocation_on(self):
        cluster = self.sources()
        relay, last = self.chain(cluster, 2)
        other = self.follower(cluster, create_token(cluster, "other"), "-from", relay.follow)
        other.start().wait_log("does not accept the token")
        pane.command("follow-token", "-revoke", "edge", node=cluster[1])
        cluster.session(1).sql(INSERT)
        last.wait_log("has been revoked", timeout=5)
        self.assertBecomes(lambda: last.health()["code"], 503)
        self.assertEqual(last.read(COUNT), [(0,)])
