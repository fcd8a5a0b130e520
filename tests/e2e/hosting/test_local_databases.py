"""Programs with the variables of marmot connect: connected paths, and the other databases."""

import os
import shlex
import sys
import time

import marmot
import tenants
from connected import WRITE, Connected, write
from file_calls import plain_file
from methods import METHODS


class Paths(Connected):
    def test_other_databases_are_ordinary_files(self):
        self.env["MARMOT_PATHS"] += f"{tenants.folder(self.node)}/:"
        for method in METHODS:
            backup = f"{self.node.path()}.{method}"
            write(self.session(method, self.node.path())).sql(f"VACUUM INTO '{backup}'")
            for path in backup, tenants.folder(self.node) / f"{method}.cache":
                write(self.session(method, path))
                self.assertFalse(os.path.exists(f"{path}-marmot"))

    def test_a_connected_path_without_its_mount_refuses_writes(self):
        (self.top / "current").symlink_to(self.bare)
        old, new = plain_file(self.bare / "old.db", 1), self.bare / "new.db"
        before = old.read_bytes()
        encoded = f"{self.top}/not+20mounted"
        for paths in f"{encoded}/old.db:{encoded}/new.db:", f"{encoded}/:", f"{self.top}/current/:":
            self.env["MARMOT_PATHS"] = paths
            for method in METHODS:
                for path in old, new:
                    self.assertCannotWrite(method, path)
                write(self.session(method, self.top / "not mounted.db"))
        self.assertEqual(old.read_bytes(), before)
        self.assertEqual(new.read_bytes(), b"")
        for supervised in False, True:
            self.assertIn("its volume is mounted", self.shell(supervised, old, WRITE).stdout)

    def test_a_connected_path_without_its_node_refuses_writes(self):
        self.shell(False, "-cmd", ".timeout 9000", self.node.path(), WRITE).check_returncode()
        self.node.stop()
        self.env["MARMOT_LOCK_WAIT"] = 100
        for supervised in False, True:
            done = self.shell(supervised, "-cmd", ".timeout 100", self.node.path(), WRITE)
            self.assertIn("database is locked", done.stdout)

    def test_marmot_require_still_refuses_all_others(self):
        self.env["MARMOT_REQUIRE"] = 1
        for method in METHODS:
            self.assertCannotWrite(method, self.top / "a")


class Reports(Connected):
    def back_up(self):
        for supervised in False, True:
            target = self.top / f"backup-{supervised}"
            target.unlink(missing_ok=True)
            steps = f"VACUUM INTO '{target}'", f".backup {target}.same"
            self.shell(supervised, self.node.path(), *steps).check_returncode()

    def test_a_database_in_use_is_named_and_a_backup_is_not(self):
        write(self.session("shared", self.node.path()))
        writers, read = {}, self.top / "only-read"
        marmot.make_database(str(read), "CREATE TABLE t(a)")
        for mode, paths in ("DELETE", self.node.path()), ("WAL", f"{tenants.folder(self.node)}/"):
            self.env["MARMOT_PATHS"] = f"{paths}:"
            for method in METHODS:
                name = f"{method}-{mode}"
                writers[name] = self.session(method, self.top / name)
                writers[name].sql(f"PRAGMA journal_mode={mode}")
        missing, end = ["reopened", *writers], time.monotonic() + 60
        while missing and time.monotonic() < end:
            self.back_up()
            for supervised in False, True:
                self.shell(supervised, read, "SELECT * FROM t").check_returncode()
            self.shell(False, self.top / "reopened", WRITE).check_returncode()
            for writer in writers.values():
                write(writer)
            time.sleep(1)
            missing = [name for name in missing if name not in self.warnings()]
        self.assertEqual(missing, [], self.warnings())
        self.assertNotRegex(self.warnings(), "backup|only-read|main")

    def test_a_tool_names_each_local_database_that_it_writes_once(self):
        self.env["MARMOT_SHOW_LOCAL"] = 1
        for supervised in False, True:
            for mode in "DELETE", "WAL":
                path = self.top / f"{mode}-{supervised}"
                marmot.make_database(str(path), "CREATE TABLE t(a)", mode)
                self.assertEqual(self.shell(supervised, path, "SELECT * FROM t").stdout, "")
                said = self.shell(supervised, path, WRITE, WRITE).stdout
                self.assertRegex(said, f"^marmot: {path} is a local database.*\n$")
            said = self.shell(supervised, "-cmd", ".timeout 9000", self.node.path(), WRITE).stdout
            self.assertEqual(said, "")


class CleanEnvironment(Connected):
    STARTS = (
        "subprocess.run(['/bin/sh', '-c', command], env={})",
        "os.posix_spawn('/bin/sh', ['sh', '-c', command], {}), os.wait()",
        "os.execle('/bin/sh', 'sh', '-c', command, {'LD_PRELOAD': os.environ['LD_PRELOAD']})",
        "os.environ.clear(), os.system(command)",
        "os.environ.clear(), ctypes.CDLL(None).popen(command.encode(), b'w'), os.wait()",
    )

    def output(self, start, command):
        script = f"import ctypes, os, subprocess; command = {command!r}; {start}"
        return marmot.run([sys.executable, "-c", script], preload=True, env=self.env).stdout

    def test_a_child_gets_the_library_and_its_variables(self):
        write(self.session("shared", self.node.path()))
        self.env |= {"MARMOT_BEGIN": "reserve", "MARMOT_LOG": f"{self.top}/it's $a log"}
        insert = shlex.join(["sqlite3", self.node.path(), WRITE])
        for start in self.STARTS:
            said = self.output(start, f"{insert} && printenv {' '.join(self.env)} LD_PRELOAD")
            self.assertEqual(said.splitlines(), [*self.env.values(), str(marmot.PRELOAD)], start)

    def test_other_programs_keep_the_environment_that_they_chose(self):
        self.env = {"MARMOT_REQUIRE": 1}
        for start in self.STARTS:
            self.assertEqual(self.output(start, "echo $MARMOT_REQUIRE"), "\n")
