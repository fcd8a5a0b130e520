"""A singleton's commit waits for its mirrored files, and backups keep that order."""

import datetime
import os
import pathlib
import re
import signal
import time

import marmot
from methods import METHODS, session_with
from mirrored_files import UPLOADER, FilesCase

import pane

START = 'mkdir "$1/${MARMOT_SINGLETON%:*}.$2"'
NAMES = "SELECT name FROM uploads"


def overtaken(node):
    text = pane.ask(node, "/metrics").body.decode()
    return int(re.search(r"^marmot_singleton_commits_before_files_total\S* (\d+)", text, re.MULTILINE)[1])


class UploadsCase(FilesCase):
    def uploading(self, cluster):
        script, self.notes = cluster.folder / "uploader.py", cluster.folder / "notes"
        script.write_text(UPLOADER)
        self.notes.touch()
        uploader = f'{marmot.PYTHON} -S {script} "${{0%/*}}/db/app.db" "$0" 20000 {self.notes}'
        app = self.running(cluster, program=f"{START} && exec {uploader}")
        self.assertUploads()
        return app

    def acknowledged(self):
        return set(self.notes.read_text().split())

    def assertUploads(self, count=10):
        goal = len(self.acknowledged()) + count
        self.assertBecomes(lambda: len(self.acknowledged()) >= goal, True)

    def assertLosesNothing(self, app):
        self.assertUploads()
        acknowledged = self.acknowledged()
        rows = {name for (name,) in marmot.read_plain(app.database(app.active), NAMES)}
        self.assertEqual(acknowledged - rows, set())
        self.assertEqual(rows - set(os.listdir(app.directory())), set())

    def lose_active_host(self, app):
        victim = app.active
        app.wait_for_standbys()
        victim.kill()
        app.supervisors[victim].kill()
        app.wait_for_start()
        self.assertLosesNothing(app)
        return victim


class Failures(UploadsCase):
    def test_a_lost_host_leaves_no_row_without_its_file(self):
        app = self.uploading(self.hosts())
        self.lose_active_host(app)


class Waits(FilesCase):
    def one_host(self, *flags):
        cluster = self.hosts(1)
        app = self.application(cluster)
        app.flags = list(flags)
        app.start().wait_for_start()
        self.database = str(app.database(app.active))
        marmot.cli(self.database, "CREATE TABLE t(a)", timeout_ms=20000).check_returncode()
        return app

    def freeze_before_upload(self, app):
        stat = pathlib.Path(f"/proc/{app.mirror()}/stat")
        os.kill(app.mirror(), signal.SIGSTOP)
        self.assertBecomes(lambda: stat.read_text().split()[2], "T")
        (app.directory() / str(time.time_ns())).touch()

    def timed_commit(self, session):
        began = time.monotonic()
        session.sql("INSERT INTO t VALUES(1)")
        return time.monotonic() - began

    def test_a_commit_stops_waiting_and_is_counted(self):
        app = self.one_host()
        session = session_with(self, "shared", self.database)
        before = overtaken(app.active)
        self.freeze_before_upload(app)
        self.assertGreaterEqual(self.timed_commit(session), 2)
        self.assertLess(self.timed_commit(session), 2)
        self.assertEqual(overtaken(app.active), before + 2)

    def test_a_commit_without_a_changed_file_needs_no_answer_of_the_mirror(self):
        app = self.one_host()
        session = session_with(self, "shared", self.database)

        def passes():
            """The mirror can be stopped in the middle of a step."""
            before = overtaken(app.active)
            os.kill(app.mirror(), signal.SIGSTOP)
            self.timed_commit(session)
            os.kill(app.mirror(), signal.SIGCONT)
            return overtaken(app.active) == before and self.timed_commit(session) < 2

        self.assertBecomes(passes, True)

    def test_commits_stop_waiting_for_a_log_and_are_counted(self):
        app = self.one_host()
        session = session_with(self, "shared", self.database)
        log = app.directory() / "requests"
        log.write_bytes(bytes(8 << 20))

        def counted(commits):
            before = overtaken(app.active)
            for _ in range(commits):
                with log.open("a") as file:
                    file.write("x\n")
                self.timed_commit(session)
            return overtaken(app.active) - before

        def counts_without_log():
            before = overtaken(app.active)
            self.timed_commit(session)
            return overtaken(app.active) - before

        self.assertBecomes(lambda: counted(20), 20)
        self.assertBecomes(counts_without_log, 0)

    def test_a_file_that_moves_to_another_directory_stays_in_the_mirror(self):
        cluster = self.hosts(1)
        app, library = self.application(cluster), cluster.folder / "library"
        app.flags = ["-files", library, "-files-wait", "1ms"]
        app.start().wait_for_start()
        self.database = str(app.database(app.active))
        session = session_with(self, "shared", self.database)
        session.sql("CREATE TABLE t(a)")

        def stored(pattern):
            query = f"SELECT count(DISTINCT size) FROM entries WHERE mode <> 0 AND path GLOB '{pattern}'"
            return int(marmot.cli(f"{self.database}.files", query, timeout_ms=20000).stdout)

        def has_moved():
            self.assertEqual(stored("*.jpg"), 40)
            return stored("album/*") == 0

        (app.directory() / "album").mkdir()
        for number in range(40):
            (app.directory() / f"album/{number}.jpg").write_bytes(os.urandom(600000 + number))
        self.assertBecomes(lambda: stored("*.jpg"), 40)
        (app.directory() / "album").rename(library / "filed")
        self.timed_commit(session)
        self.assertBecomes(has_moved, True)

    def test_the_wait_can_be_turned_off(self):
        app = self.one_host("-files-wait", "0")
        session = session_with(self, "shared", self.database)
        self.freeze_before_upload(app)
        self.assertLess(self.timed_commit(session), 2)
        self.assertEqual(overtaken(app.active), 0)

    def test_the_wait_does_not_use_up_the_busy_timeout_of_another_writer(self):
        app = self.one_host("-files-wait", "5s")
        first = session_with(self, "supervised", self.database)
        for method in METHODS:
            second = session_with(self, method, self.database, busy_ms=500)
            second.sql("SELECT * FROM t")
            first.sql("BEGIN IMMEDIATE")
            first.sql("CREATE TABLE u(a)")  # No writer can build on a new schema.
            first.sql("DROP TABLE u")
            self.freeze_before_upload(app)
            first.send("sql", sql="COMMIT", parameters=())
            second.send("sql", sql="INSERT INTO t VALUES(1)", parameters=())
            time.sleep(1.5)  # This is how long the mirror takes.
            os.kill(app.mirror(), signal.SIGCONT)
            first.receive()
            second.receive()
        self.assertEqual(first.sql("SELECT count(*) FROM t"), [[len(METHODS)]])

    @marmot.expensive
    def test_status_names_the_cause_if_commits_keep_going_first(self):
        app = self.one_host()
        fail = "CREATE TRIGGER t BEFORE INSERT ON data BEGIN SELECT raise(FAIL, 'x'); END"
        marmot.cli(f"{self.database}.files", fail, timeout_ms=20000).check_returncode()
        (app.directory() / "x").write_text("1")
        self.timed_commit(session_with(self, "shared", self.database))

        def said():
            return "commits have not waited for their files" in str(pane.ask(app.active, "/health").json())

        self.assertTrue(marmot.eventually(said, 2 * marmot.DEADLINE))
        marmot.cli(f"{self.database}.files", "DROP TRIGGER t", timeout_ms=20000).check_returncode()
        self.assertBecomes(said, False)


class Copies(UploadsCase):
    def assertHasFilesOfRows(self, directory):
        rows = {f"app/{name}" for (name,) in marmot.read_plain(directory / "app.db", NAMES)}
        files = {line.split()[-1] for line in self.command("files", "list", directory / "app.db.files").splitlines()}
        self.assertTrue(rows)
        self.assertEqual(rows - files, set(), directory.name)

    def test_a_backup_takes_the_files_after_all_other_databases(self):
        cluster = self.hosts(1)
        self.uploading(cluster)
        marmot.cli(cluster[1].folder / "db/z.db", "CREATE TABLE t(a)", timeout_ms=20000).check_returncode()
        said = self.command("backup", "-all", cluster.folder / "backup", node=cluster[1])
        self.assertEqual(re.findall(r"^(\S+): .* verified", said, re.MULTILINE), ["app.db", "z.db", "app.db.files"])
        self.assertHasFilesOfRows(cluster.folder / "backup")

    def test_a_restore_to_a_time_near_a_deletion_has_the_files_of_its_rows(self):
        archive = self.cluster(0, start=False).folder / "archive"
        cluster = self.hosts(1, flags=["-archive", archive, "-archive-every", "1h"])
        app, node = self.running(cluster), cluster[1]

        def sql(statement):
            marmot.cli(app.database(node), statement, timeout_ms=20000).check_returncode()

        def await_mirror():
            def listed():
                lines = self.command("files", "list", f"{app.database(node)}.files").splitlines()
                return {line.split("/")[-1] for line in lines}

            self.assertBecomes(listed, {path.name for path in app.directory().glob("[!.]*")})

        def upload(name):
            (app.directory() / name).write_text(name)
            await_mirror()
            sql(f"CREATE TABLE IF NOT EXISTS uploads(name); INSERT INTO uploads VALUES('{name}')")

        def delete(name):
            (app.directory() / name).unlink()
            await_mirror()

        def now():
            self.command("status", node=node)  # The node has seen all earlier commits.
            return datetime.datetime.now().isoformat(" ")

        def restore(at, name):
            self.command("verify", "-archive", node=node)
            out = cluster.folder / name
            said = self.command("restore", "-all", "-o", out, archive, "-at", at)
            self.assertHasFilesOfRows(out)
            return said

        upload("album")
        upload("note")
        self.command("verify", "-archive", node=node)

        # The next state of the files has both an upload and a later mistake.
        upload("photo")
        at = now()
        delete("album")
        self.assertIn("For those rows with later files, use -at", restore(at, "mistake"))

        # The next state of the rows has both a deletion and a later commit.
        sql("DELETE FROM uploads WHERE name = 'album'")
        self.command("verify", "-archive", node=node)
        sql("DELETE FROM uploads WHERE name = 'note'")
        delete("note")
        at = now()
        sql("CREATE TABLE later(a)")
        restore(at, "cleanup")

    def test_change_events_leave_out_the_mirrored_files(self):
        changes = self.cluster(0, start=False).folder / "changes"
        cluster = self.hosts(1, flags=["-changes", changes])
        node, directory = cluster[1], cluster[1].folder / "db"
        app = self.application(cluster)
        app.flags = ["-files-db", directory / "store.db"]
        app.start().wait_for_start()
        (app.directory() / "key.pem").write_text("secret")
        self.assertBecomes(lambda: "key.pem" in self.command("files", "list", directory / "store.db"), True)
        # Only the mark counts, so a database with such a name has its events.
        marmot.cli(directory / "own.files", "CREATE TABLE t(a)", timeout_ms=20000).check_returncode()
        marmot.cli(directory / "own.files", "INSERT INTO t VALUES(1)", timeout_ms=20000).check_returncode()
        self.assertBecomes(lambda: '"op":"c"' in self.command("changes", "own.files", node=node), True)
        events = self.command("changes", "store.db", node=node)
        self.assertEqual(set(re.findall(r'"op":"(\w+)"', events)), {"none"})

    def test_every_state_of_the_archive_has_the_files_of_its_rows(self):
        archive = self.cluster(0, start=False).folder / "archive"
        cluster = self.hosts(flags=["-archive", archive, "-archive-every", "300ms", "-archive-rate", "50"])
        app = self.uploading(cluster)
        # Each of the two restores below can go back by one state.
        for _ in range(3):
            self.assertUploads(2)
            self.command("verify", "-archive", node=cluster[1])
        times = []
        for number in range(15):
            self.assertUploads(2)
            times.append(datetime.datetime.now().isoformat(" "))
            self.command("restore", "-all", "-o", cluster.folder / f"newest{number}", archive)
            self.assertHasFilesOfRows(cluster.folder / f"newest{number}")
        app.close()
        self.command("verify", "-archive", node=cluster[1])
        # A state has the time of its last commit, so these separate rows from files.
        for number, at in enumerate(times):
            out = cluster.folder / f"at{number}"
            said = self.command("restore", "-all", "-o", out, archive, "-at", at)
            self.assertHasFilesOfRows(out)
            rows_at = re.search(r"app.db: .* as of (\S+ \S+)", said)[1]
            self.command("restore", "-all", "-o", f"{out}-exact", archive, "-at", rows_at)
            self.assertHasFilesOfRows(cluster.folder / f"at{number}-exact")
