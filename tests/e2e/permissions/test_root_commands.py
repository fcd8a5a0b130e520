"""Root's commands on a node of another user, and the permissions of what that node creates."""

import http.server
import json
import os
import shutil
import sqlite3
import subprocess
import threading
import unittest

import marmot
from case import Case
from marmot import eventually
from users import GROUP, OTHER, SERVICE, WEB, acting_as

import pane

NOGROUP = 65534
LINK = "leads through a symbolic link"


def directory(path, mode, user=0, group=0):
    path.mkdir(exist_ok=True)
    os.chown(path, user, group)
    path.chmod(mode)
    return path


def link(path, target):
    path.symlink_to(target)
    os.lchown(path, SERVICE, NOGROUP)
    return path


def mode_of(path):
    return path.stat().st_mode & 0o7777


@unittest.skipIf(os.geteuid() != 0, "needs root, to start the node as another user")
class NodeOfUser(Case):
    """The node's user owns `home`. Only root can use `private`, which has `source`."""

    def setUp(self):
        self.addCleanup(os.umask, os.umask(0o022))
        cluster = self.cluster(1, start=False, databases=())
        self.top, self.node = directory(cluster.folder, 0o755), cluster[1]
        self.node.program = shutil.copy(marmot.MARMOT, self.top)
        self.home = directory(self.node.folder, 0o755, SERVICE, NOGROUP)
        self.dbs = self.home / "dbs"
        self.private = directory(self.top / "private", 0o700)
        self.source = self.private / "source.db"
        marmot.make_database(self.source, "CREATE TABLE t(a); INSERT INTO t VALUES(7)")
        self.source.chmod(0o600)

    def start(self, *flags, groups="--clear-groups"):
        user = ["setpriv", f"--reuid={SERVICE}", f"--regid={NOGROUP}", groups]
        command = self.node.command("-db-dir", self.dbs, *flags)
        self.node.start_command([*user, *command]).wait_log(" started ")
        self.assertTrue(eventually(lambda: pane.ask(self.node, "/health").status == 200))

    def start_with_database(self, *flags, **options):
        self.start(*flags, **options)
        self.ask("import", self.source, "app.db")

    def marmot(self, *words, status=0):
        done = marmot.run([marmot.MARMOT, *words])
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def ask(self, *words, status=0):
        return self.marmot(*words, "-pane", f"localhost:{self.node.pane}", status=status)

    def recover(self, *words, status=0):
        return self.marmot("recover", "-yes", "-raft-path", self.node.raft, *words, status=status)


class RootCommands(NodeOfUser):
    def setUp(self):
        super().setUp()
        self.before = self.describe_private()

    def describe_private(self):
        """The directory's time also shows a file that was created and removed."""
        return {path: path.lstat().st_ctime_ns for path in [self.private, *self.private.iterdir()]}

    def assertUntouched(self):
        self.assertEqual(self.describe_private(), self.before)

    def test_an_import_creates_nothing_behind_a_link(self):
        self.start()
        link(self.dbs / "sub", self.private)
        output = self.ask("import", self.source, "sub/new/app.db", status=1)
        self.assertUntouched()
        self.assertIn("Permission denied", output)

    def test_a_status_cannot_choose_a_directory_of_root(self):
        archive = self.home / "archive"
        self.start_with_database("-archive", archive)
        self.ask("verify", "-archive")
        (self.private / "new.db-marmot").touch()
        self.before = self.describe_private()
        database = {"name": "app.db", "path": str(self.private / "new.db")}
        body = json.dumps({"node": {"id": 1, "uid": 0}, "databases": [database]}).encode()

        class Status(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + body)

            def log_message(self, *_):
                pass

        class Server(http.server.HTTPServer):
            def get_request(self):
                with acting_as(SERVICE):
                    return super().get_request()

        with Server(("127.0.0.1", 0), Status) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                for source in self.source, archive:
                    address = f"127.0.0.1:{server.server_port}"
                    output = self.marmot("restore", "-pane", address, "app.db", source, status=1)
                    self.assertUntouched()
                    self.assertIn("Permission denied", output)
            finally:
                server.shutdown()

    def test_a_source_is_not_read_through_a_users_link(self):
        self.start_with_database()
        file = link(self.home / "old.db", self.source)
        below = link(self.home / "old", self.private) / "source.db"
        with_log = shutil.copy(self.source, self.home / "logged.db")
        link(self.home / "logged.db-wal", self.source)
        for source in file, below, with_log:
            self.assertIn(LINK, self.ask("restore", "app.db", source, status=1))
        self.node.stop()
        self.assertIn(LINK, self.recover("-from", file, status=1))

    def test_a_private_line_does_not_become_the_name_of_a_database(self):
        self.start()
        (self.private / "password").write_text("secret\n")
        link(self.home / ".app.db.path", self.private / "password")
        source = shutil.copy(self.source, self.home / "app.db")
        self.assertIn(LINK, self.ask("import", source, status=1))

    def test_an_archive_is_neither_read_nor_restored_through_a_users_link(self):
        archive = self.home / "archive"
        self.start_with_database("-archive", archive)
        self.ask("verify", "-archive")
        self.ask("restore", "app.db", archive)
        self.node.stop()
        out = link(self.home / "out", self.private)
        for words in (
            ["-o", out / "a.db", archive / "app.db"],
            ["-all", "-o", out / "all", archive],
        ):
            self.assertIn(LINK, self.marmot("restore", *words, status=1))
        self.assertUntouched()
        for part in list(archive.iterdir()):
            link(part, part.rename(self.private / part.name))
        self.assertIn(LINK, self.marmot("restore", "-all", "-o", self.top / "a", archive, status=1))

    def test_a_backup_does_not_write_through_a_users_link(self):
        self.start_with_database()
        link(self.home / "a.db.part", self.source)
        self.ask("backup", "app.db", self.home / "a.db", status=1)
        out = link(self.home / "out", self.private)
        self.assertIn(LINK, self.ask("backup", "-all", out, status=1))
        self.assertUntouched()

    def test_the_record_of_a_backups_path_replaces_a_link(self):
        self.start_with_database()
        self.ask("rename", "app.db", "shop")
        link(self.home / ".shop.path.new", self.source)
        self.ask("backup", "-all", self.home)
        self.assertUntouched()
        self.assertEqual((self.home / ".shop.path").read_text(), "app.db\n")

    def test_a_backup_does_not_reuse_another_users_file(self):
        self.start_with_database()
        part, backup = self.home / "a.db.part", self.home / "a.db"
        part.touch(0o600)
        os.chown(part, OTHER, OTHER)
        self.ask("backup", "app.db", backup)
        self.assertEqual((backup.stat().st_uid, mode_of(backup)), (0, 0o600))
        self.assertEqual(list(self.home.glob("*.part")), [])

    def test_files_follows_no_link_of_a_user(self):
        self.start_with_database()
        uploads = directory(self.top / "uploads", 0o755)
        self.marmot("files", "import", uploads)
        mirror = ["-singleton", self.dbs / "app.db", "-files", uploads]
        self.marmot("run", *mirror, "--", "touch", uploads / "a")
        get = ["files", "get", self.dbs / "app.db.files", "uploads/a", "-o"]
        self.marmot(*get, self.home / "a")
        out = link(self.home / "out", self.private)
        self.assertIn(LINK, self.marmot(*get, out / "a", status=1))
        self.assertIn(LINK, self.marmot("files", "list", out / "source.db", status=1))
        self.assertUntouched()

    def test_recover_overwrites_nothing_behind_a_link(self):
        self.start_with_database()
        self.node.stop()
        link(self.node.raft / "members.new", self.source)
        self.recover(status=1)
        self.assertUntouched()

    def test_cleanup_deletes_nothing_behind_a_link(self):
        (self.private / "members").touch()
        self.before = self.describe_private()
        link(self.node.raft, self.private)
        directory(self.dbs, 0o700, SERVICE)
        self.marmot("-cleanup", "-raft-path", self.node.raft, "-db-dir", self.dbs, status=1)
        self.assertUntouched()

    def test_a_claim_creates_nothing_behind_a_link(self):
        link(self.dbs, self.private)
        for flags in ["-db-dir", self.dbs], ["-db-path", self.dbs / "new.db"]:
            self.marmot("-claim", *flags, status=1)
        self.assertUntouched()

    def test_doctor_asks_a_users_interpreter_as_that_user(self):
        environment, ran = self.home / "venv", self.home / "ran"
        marmot.run(["/usr/bin/python3", "-m", "venv", "--without-pip", environment])
        (packages,) = environment.glob("lib/*/site-packages")
        (packages / "a.pth").write_text(
            f"import os; print(*os.getresuid(), file=open('{ran}', 'w'))"
        )
        address = f"localhost:{self.node.pane}"
        marmot.run([marmot.MARMOT, "doctor", "-pane", address, environment / "bin/python3"])
        self.assertEqual(ran.read_text().split(), 3 * [str(SERVICE)])

    def test_a_private_source_may_be_in_use_or_behind_a_link_of_root(self):
        self.start()
        writer = sqlite3.connect(self.source, isolation_level=None)
        self.addCleanup(writer.close)
        writer.execute("UPDATE t SET a = 8")
        (self.top / "latest").symlink_to(self.source)
        self.ask("import", self.top / "latest", "sub/app.db")
        self.assertSees(self.node, [(8,)], "SELECT a FROM t", "dbs/sub/app")
        self.assertEqual((self.dbs / "sub/app.db").stat().st_uid, SERVICE)

    def test_a_large_restore_pauses_a_singleton(self):
        self.start_with_database()
        run = [marmot.MARMOT, "run", "-singleton", self.dbs / "app.db", "--", "sleep", "60"]
        singleton = marmot.spawn(run, stderr=subprocess.DEVNULL)
        self.addCleanup(singleton.wait)
        self.addCleanup(singleton.terminate)
        self.node.wait_log(" singleton db=app.db ")
        large = self.private / "large.db"
        marmot.make_database(large, "CREATE TABLE t AS SELECT zeroblob(34000000) AS a")
        self.assertIn("stopping it", self.ask("restore", "app.db", large))
        self.assertSees(self.node, [(34000000,)], "SELECT length(a) FROM t", "dbs/app")

    def test_the_node_may_have_a_group_that_its_account_lacks(self):
        application = directory(self.top / "application", 0o750, WEB, GROUP)
        self.dbs = directory(application / "dbs", 0o2770, WEB, GROUP)
        self.start_with_database(groups=f"--groups={GROUP}")
        self.assertEqual(mode_of(self.dbs / "app.db"), 0o660)
        self.ask("restore", "app.db", self.source)
        self.node.stop()
        self.recover()
        self.marmot("-cleanup", "-raft-path", self.node.raft)
        self.assertFalse((self.dbs / "app.db-marmot").exists())

    def test_a_stopped_node_may_be_below_a_private_directory_of_root(self):
        self.start_with_database()
        self.node.stop()
        self.top.chmod(0o700)
        self.recover()
        flags = ["-db-dir", self.dbs, "-socket-dir", self.top / "run/sockets"]
        self.marmot("-cleanup", "-raft-path", self.node.raft, *flags)
        self.assertEqual(os.listdir(self.dbs), ["app.db"])


class ClosedFiles(NodeOfUser):
    def run_with(self, archive, changes):
        self.start_with_database("-archive", archive, "-changes", changes)
        self.ask("verify", "-archive")
        self.node.stop()

    def test_what_the_node_creates_is_closed_to_its_primary_group(self):
        archive, changes, out = (self.home / name for name in ("archive", "changes", "out"))
        self.run_with(archive, changes)
        self.marmot("restore", "-all", "-o", out, archive)
        paths = [self.node.raft, out, changes, *changes.rglob("*"), *archive.rglob("*")]
        self.assertEqual([path for path in paths if mode_of(path) & 0o077], [])
        with acting_as(OTHER, NOGROUP), self.assertRaises(PermissionError):
            (self.dbs / "app.db").stat()

    def test_root_can_create_databases_in_the_closed_directory(self):
        self.start()
        self.assertEqual(mode_of(self.dbs), 0o2700)
        os.umask(0o002)
        (self.dbs / "tenant").mkdir()
        for path in self.dbs / "a.db", self.dbs / "tenant/b.db":
            sql = ".timeout 30000", "CREATE TABLE t(a); INSERT INTO t VALUES(1)"
            self.marmot("run", "--", "sqlite3", path, *sql)
        self.assertEqual((self.dbs / "a.db").stat().st_uid, SERVICE)
        self.assertTrue(eventually(lambda: pane.ask(self.node, "/health").status == 200))

    def test_a_start_closes_the_directories_of_an_earlier_release(self):
        archive, changes = self.home / "archive", self.home / "changes"
        self.run_with(archive, changes)
        for path in archive, changes:
            path.chmod(0o755)
        self.start("-archive", archive, "-changes", changes)
        self.assertBecomes(lambda: [mode_of(archive), mode_of(changes)], [0o700, 0o700])

    def test_a_directory_for_all_users_keeps_its_mode(self):
        archive = directory(self.top / "archive", 0o1777)
        self.run_with(archive, self.home)
        parts = list(archive.iterdir())
        for part in parts:
            part.chmod(0o750)
        self.start("-archive", archive)
        self.assertBecomes(lambda: {mode_of(part) for part in parts}, {0o700})
        self.assertEqual([mode_of(archive), mode_of(self.home)], [0o1777, 0o755])

    def test_a_chosen_group_keeps_its_access(self):
        directory(self.home, 0o775, SERVICE, NOGROUP)
        archive = directory(self.top / "archive", 0o2750, SERVICE, GROUP)
        self.run_with(archive, self.home / "changes")
        with acting_as(OTHER, NOGROUP):
            self.assertIn("app.db", os.listdir(self.dbs))
        files = list(archive.rglob("*.ltx"))
        with acting_as(OTHER, GROUP):
            self.assertEqual({file.read_bytes()[:3] for file in files}, {b"LTX"})
