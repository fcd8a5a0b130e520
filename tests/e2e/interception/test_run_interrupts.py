"""Static programs under marmot run whose signal handlers lack SA_RESTART (interrupted.c)."""

import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import unittest

import hardened
import marmot
import tenants
from case import Case

LINKINGS = "static", "static-pie"
# Runs a command under a filter that kills it for ptrace, as a hardened unit does.
WITHOUT_PTRACE = f"""
import os, sys
sys.path.insert(0, {os.path.dirname(hardened.__file__)!r})
import hardened
hardened.prepare_filter(hardened.permitted_calls() | {{"seccomp"}})()
os.execv(sys.argv[1], sys.argv[1:])
"""


def status_of(pid, key):
    lines = pathlib.Path(f"/proc/{pid}/status").read_text("ascii").splitlines()
    return next(line.split()[1] for line in lines if line.startswith(key + ":"))


class Interrupts(Case):
    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory(prefix="marmot-interrupts-")
        cls.addClassCleanup(directory.cleanup)
        cls.directory = pathlib.Path(directory.name)
        cls.directory.chmod(0o755)
        source = pathlib.Path(__file__).with_name("interrupted.c")
        for linking in LINKINGS:
            arguments = [f"-{linking}", "-o", cls.directory / linking, source, "-lsqlite3", "-lm"]
            marmot.run(["gcc", "-D_GNU_SOURCE", *arguments]).check_returncode()

    def start(self, mode, linking="static", path=None, before=(), inside=()):
        if path is None:
            path = tempfile.mkdtemp(dir=self.directory)
            os.chmod(path, 0o777)
        process = marmot.spawn(
            [*before, marmot.MARMOT, "run", "--", *inside, self.directory / linking, mode, path],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env=marmot.environment(False),
        )
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def assertSucceeds(self, process, output="^$"):
        self.assertRegex(process.communicate(timeout=60)[0], output)
        self.assertEqual(process.returncode, 0)

    def test_commits_succeed_and_release_the_write_lock(self):
        hosts = tenants.cluster(2)
        self.addCleanup(hosts.close)
        hosts.start()
        for linking in LINKINGS:
            here, there = (tenants.folder(hosts[i]) / f"{linking}.db" for i in (1, 2))
            rows = self.start("commit", linking, here).stdout.readline()
            self.assertRegex(rows, r"^\d+$")
            self.assertBecomes(there.exists, True)
            done = marmot.cli(there, "DELETE FROM t", "SELECT changes()", timeout_ms=20000)
            self.assertEqual(done.stdout, rows)

    def test_opens_renames_and_deletes_succeed(self):
        for linking in LINKINGS:
            self.assertSucceeds(self.start("files", linking))

    def test_children_and_threads_inherit_the_handler(self):
        for linking in LINKINGS:
            self.assertSucceeds(self.start("child", linking))

    def test_calls_that_wait_are_still_interrupted(self):
        self.assertSucceeds(self.start("wait"))

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_an_entrypoint_changes_the_user_in_a_container(self):
        before = ["setpriv", "--bounding-set=-sys_ptrace"]
        inside = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
        self.assertSucceeds(self.start("files", before=before, inside=inside))

    def test_a_program_with_sa_restart_is_not_traced(self):
        pid = int(self.start("restarting").stdout.readline())
        self.assertEqual(status_of(pid, "TracerPid"), "0")

    def test_a_traced_program_stops_and_continues_and_its_successor_is_not_traced(self):
        process = self.start("idle")
        pid = int(process.stdout.readline())
        self.assertNotEqual(status_of(pid, "TracerPid"), "0")
        os.kill(pid, signal.SIGSTOP)
        self.assertBecomes(lambda: status_of(process.pid, "State"), "T")
        self.assertEqual(status_of(pid, "State"), "t")
        process.send_signal(signal.SIGCONT)
        self.assertSucceeds(process, r"^TracerPid:\t0$")

    def test_a_traced_program_dies_of_its_signal(self):
        process = self.start("idle")
        os.kill(int(process.stdout.readline()), signal.SIGTERM)
        self.assertEqual(process.wait(marmot.DEADLINE), -signal.SIGTERM)

    def test_a_unit_that_forbids_ptrace_runs_with_a_warning(self):
        process = self.start("idle", before=[sys.executable, "-c", WITHOUT_PTRACE])
        self.assertSucceeds(process, "cannot trace static .*SystemCallFilter=ptrace")
