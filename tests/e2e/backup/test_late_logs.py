"""A program without Marmot delivers a -wal or -journal after the import."""

import contextlib
import shutil
import signal

import marmot
from file_calls import DirectoryCase, count


class LateLogs(DirectoryCase):
    def setUp(self):
        self.start()
        self.program('crash("../wal", "wal"); crash("../delete", "delete")')

    def copy(self, source, name, *suffixes):
        for suffix in suffixes:
            shutil.copyfile(self.path(f"../{source}{suffix}"), self.path(name + suffix))

    @contextlib.contextmanager
    def paused(self):
        """Keeps the node from acting on a part of the copy."""
        self.nodes[1].process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.nodes[1].process.send_signal(signal.SIGCONT)

    def import_alone(self, source, name):
        self.copy(source, name, "")
        for node in self.nodes.nodes:
            node.wait_log(rf"\bready db={name} ")

    def assertStillWorks(self, name):
        rows = count(self.path(name, 2))
        self.assertRows(name, rows)
        self.program(f"build({name!r}, 1).close()")
        self.assertRows(name, rows + 1)

    def test_the_log_is_saved_with_its_database(self):
        for name, source, *suffixes in (
            ("b", "wal", "-wal"),
            ("c", "wal", "-wal", "-shm"),
            ("d", "delete", "-journal"),
        ):
            with self.subTest(suffixes=suffixes):
                self.import_alone(source, name)
                with self.paused():
                    self.copy(source, name, *suffixes)
                saved = self.nodes[1].wait_log(rf"db={name} path=(\S+) why=.LOG NOT")[1]
                self.assertRegex(str(self.health()), f"LOG NOT APPLIED[^']*{saved}")
                self.assertStillWorks(name)
                done = marmot.run([marmot.MARMOT, "restore", name, saved, "-pane",
                                   f"127.0.0.1:{self.nodes[1].pane}"])
                self.assertEqual(done.returncode, 0, done.stdout)
                self.assertRows(name, 300)

    def test_a_wal_that_overwrites_commits_is_saved(self):
        log = self.path("../wal-wal").read_bytes()
        for name, *suffixes in ("b", "-wal"), ("c", "", "-shm", "-wal"):
            with self.subTest(suffixes=suffixes):
                self.program(f"build({name!r}, 1).close(); build({name!r}, 1).close()")
                self.assertRows(name, 2)
                with self.paused():
                    self.copy("wal", name, *suffixes)
                self.nodes[1].wait_log(rf"kept_aside db={name} ")
                self.assertStillWorks(name)
                saved = self.path("").glob(f"{name}*.before-marmot-*")
                self.assertTrue(any(file.read_bytes() == log for file in saved))

    def test_the_frames_of_a_rollback_are_no_late_log(self):
        for name in "b", "later":
            self.import_alone("wal", name)
        self.program("""
db = sqlite3.connect("b", timeout=30)
db.executescript("BEGIN; INSERT INTO t VALUES(randomblob(8000000)); ROLLBACK")""")
        self.copy("wal", "later", "-wal")
        self.nodes[1].wait_log("db=later .*LOG NOT APPLIED")
        self.assertNotIn("files_changed db=b ", self.nodes[1].log())
