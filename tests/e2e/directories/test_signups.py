"""An exclusive creation in -db-dir succeeds on at most one host."""

import contextlib
import errno
import os
import pathlib
import signal
import time
import unittest

import marmot
import tenants
from signups import Races

CREATE = """
def create(name, flags=os.O_WRONLY, mode=0o644):
    return error_of(lambda: os.close(os.open(name, flags | os.O_CREAT | os.O_EXCL, mode)))
"""
LOCAL_FILES = """
import tempfile
print(*(create(name) for name in ("app.lock", "LOCK", "app.pid", "x.tmp", ".part", "x.bak")))
os.close(tempfile.mkstemp(dir=".")[0])
"""


class Signups(Races):
    def create(self, name, node):
        return self.program(f"{CREATE}print(create({name!r}))", node)[0]

    def test_races_with_kills_give_no_name_two_owners(self):
        none, _, two = self.race(24, kill_every=3)
        self.assertEqual(two, 0)
        self.assertLessEqual(none, 8)

    def test_every_call_reserves_the_name_with_the_library_and_under_marmot_run(self):
        self.start()
        calls, program = ("open", "read", "openat", "fopen", "freopen"), self.nodes.folder / "x"
        source = pathlib.Path(__file__).with_name("exclusive.c")

        def attempt(node, name, *words):
            command = ["env", "-C", self.path("", node), *runner, program, name, *words]
            return [int(word) for word in marmot.run(command, not runner).stdout.split()]

        for linking, runner in ("-pie", []), ("-static", [marmot.MARMOT, "run", "--"]):
            marmot.run(["gcc", "-D_GNU_SOURCE", linking, "-o", program, source]).check_returncode()
            for call in calls:
                name = f"{call}{linking}.db"
                self.assertEqual(attempt(1, name, call, call), [0, errno.EEXIST])
                self.assertEqual(attempt(2, name, call), [errno.EEXIST], name)
                self.assertFalse(self.path(name, 2).exists())
            if not runner:
                self.assertEqual(attempt(1, "spawn.db", "spawn"), [errno.EACCES])

    def test_a_name_stays_reserved_across_restarts_until_its_file_is_deleted(self):
        self.start()
        self.assertEqual(self.create("acme", 1), "None")
        self.nodes.stop()
        self.nodes.start()
        self.assertEqual(self.create("acme", 2), "EEXIST")
        self.program("os.remove('acme')")
        self.assertBecomes(lambda: self.create("acme", 2), "None")
        self.program("build('acme', 2).close()", 2)
        self.assertRows("acme", 2)
        self.assertEqual(self.create("acme", 3), "EEXIST")
        self.program("os.remove('acme')", 2)
        self.assertBecomes(lambda: self.create("acme", 3), "None")

    def test_a_rename_that_must_not_replace_respects_a_reserved_name(self):
        self.start()
        self.assertEqual(self.create("acme.db", 2), "None")
        self.assertEqual(self.create("acme.db", 1), "EEXIST")
        call = "ctypes.CDLL(None, use_errno=True).renameat2(-100, b'a.db', -100, b'acme.db', 1)"
        said = self.program(f"import ctypes; print({call}, ctypes.get_errno())")
        self.assertEqual(said, ["-1", str(errno.EEXIST)])

    def test_the_names_of_a_removed_member_become_free(self):
        self.start()
        self.assertEqual(self.create("acme.db", 3), "None")
        self.nodes[3].kill()
        self.assertEqual(self.create("acme.db", 1), "EEXIST")
        removal = [marmot.MARMOT, "remove", "-yes", "-pane", f"localhost:{self.nodes[1].pane}", 3]
        done = marmot.run(removal)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertBecomes(lambda: self.create("acme.db", 1), "None")

    def test_without_an_answer_only_lock_files_and_temporary_files_are_created(self):
        self.start("-db-exclude", "*.bak")
        for node in self.nodes[2], self.nodes[3], self.nodes[1]:
            node.kill()
            if node.id == 2:
                self.assertEqual(self.create("majority.db", 1), "None")
                continue
            self.assertEqual(self.create("acme.db", 1), "EBUSY")
            self.assertFalse(self.path("acme.db").exists())
        for node in 1, 2:
            self.assertEqual(self.program(CREATE + LOCAL_FILES, node), ["None"] * 6)
        copy = ["cp", "-a", self.path(""), self.nodes.folder / "copy"]
        done = marmot.run(copy, preload=True)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_other_files_work_on_every_host_and_leave_no_database(self):
        self.start("-db-exclude", "*.bak")
        upload = "open('photo.jpg', 'xb').write(bytes(range(256)) * 4)"
        for node in 1, 2, 3:
            self.assertEqual(self.program(CREATE + LOCAL_FILES, node), ["None"] * 6)
            attempt = f"print(error_of(lambda: {upload}))"
            self.assertBecomes(lambda: self.program(attempt, node), ["None"])  # noqa: B023
        self.program(
            "import tempfile; fd, name = tempfile.mkstemp('.db', dir='.'); os.close(fd)\n"
            "build(name, 7).close(); os.rename(name, 'b.db')"
        )
        self.assertRows("b.db", 7)
        for node in self.nodes.nodes:
            self.assertBecomes(
                lambda node=node: sorted(p.name for p in tenants.folder(node).glob("?*-marmot")),
                ["a.db-marmot", "b.db-marmot"],
            )

    @unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
    def test_creations_work_during_an_upgrade_and_are_reserved_after_it(self):
        self.nodes = self.enterContext(contextlib.closing(tenants.cluster(2, ["-shards", 2])))
        self.nodes[2].program = marmot.RELEASE / "marmot"
        self.nodes.start()
        self.assertEqual([self.create(f"{node}.db", node) for node in (1, 2)], ["None"] * 2)
        self.nodes[2].stop()
        self.nodes[2].program = marmot.MARMOT
        self.nodes[2].start().wait_ready()
        self.assertEqual([self.create("acme.db", node) for node in (1, 2)], ["None", "EEXIST"])

    def test_a_replica_creates_other_files_but_no_database(self):
        self.start(replicas=1)
        self.assertEqual([self.create(name, 4) for name in ("b.db", "b.jpg")], ["EACCES", "None"])

    def test_status_names_a_deletion_that_the_node_has_undone(self):
        self.start()

        def is_reported(node):
            return "a.db was deleted, renamed or replaced" in str(self.health(node)["warnings"])

        self.assertEqual([is_reported(node) for node in (1, 2, 3)], [False] * 3)
        os.remove(self.path("a.db", 1))
        self.assertBecomes(lambda: is_reported(1), True)
        self.nodes[2].stop()
        os.rename(self.path("a.db", 2), self.nodes.folder / "a.db")
        self.nodes[2].start().wait_ready()
        self.assertRows("a.db", 5)
        self.assertEqual([is_reported(node) for node in (1, 2, 3)], [True, True, False])

    def test_a_frozen_node_holds_up_no_call_for_long(self):
        self.start()
        self.program("build('b.db', 0).close(); build('a.db', 5).close()")
        freeze = f"os.kill({self.nodes[1].process.pid}, {signal.SIGSTOP:d})\n"
        self.addCleanup(self.nodes[1].process.send_signal, signal.SIGCONT)
        for code, expected in (
            (f"db = build('c.db', 0); db.execute('VACUUM'); {freeze}print(db.close())", "None"),
            ("print(error_of(open, 'b.db', 'rb'))", "None"),
            ("print(error_of(open, 'a.db', 'rb'))", "EBUSY"),
            ("print(error_of(open, 'd.db', 'x'))", "EBUSY"),
            ("print(error_of(os.remove, 'b.db'))", "EIO"),
        ):
            began = time.monotonic()
            self.assertEqual(self.program(code), [expected], code)
            self.assertLess(time.monotonic() - began, 15, code)
