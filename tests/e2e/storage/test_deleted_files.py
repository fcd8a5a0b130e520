"""Freeing the blocks of a large file is slow, so the event loop neither closes a large
deleted file nor shortens a WAL."""

import re
import tempfile
from concurrent.futures import ThreadPoolExecutor

from failpoints import FailCase
from marmot import eventually
from restores import RestoreCase, make_large

from pane import command


class DeletedFiles(FailCase, RestoreCase):
    def trace_calls(self, node, call):
        self.trace = node.cluster.folder / "trace"
        # Without the filter, every system call waits until the tracer is scheduled.
        strace = ["strace", "-Dfy", "--seccomp-bpf", "-o", self.trace, "-e", f"trace={call}"]
        node.start_command([*strace, *node.command()])
        node.wait_ready()

    def start_traced(self, node):
        self.trace_calls(node, "close")
        return make_large(node.cluster.folder / "source.db", "t", 35)

    def assert_closed_by_another_thread(self, node, name):
        def threads():
            lines = self.trace.read_text().splitlines()
            return [int(s.split()[0]) for s in lines if name in s and "(deleted)" in s]

        self.assertTrue(eventually(threads))
        self.assertNotIn(node.process.pid, threads())

    def test_the_staged_file_of_an_import(self):
        node = self.cluster(1, start=False)[1]
        self.succeeds("import", self.start_traced(node), node=node)
        self.assert_closed_by_another_thread(node, ".marmot-restore-")

    def test_the_wal_of_a_large_commit(self):
        node = self.cluster(1, start=False)[1]
        self.trace_calls(node, "ftruncate")
        session = node.cluster.session(1)
        session.sql("CREATE TABLE t(b)")  # The first commit does not use the WAL.
        session.sql("INSERT INTO t VALUES(zeroblob(20000000))")

        def threads():
            found = re.findall(r"(?m)^(\d+) .*main\.db-wal>, [1-9]", self.trace.read_text())
            return [int(thread) for thread in found]

        self.assertTrue(eventually(threads))
        self.assertNotIn(node.process.pid, threads())

    def test_the_spool_file_of_an_upload(self):
        archive = self.enterContext(tempfile.TemporaryDirectory())
        node = self.cluster(1, start=False, flags=["-archive", archive])[1]
        self.succeeds("import", self.start_traced(node), node=node)
        self.succeeds("verify", "-archive", node=node)
        self.assert_closed_by_another_thread(node, "/archive-")

    def test_the_staged_file_of_a_detached_database(self):
        node = self.fail_cluster(1)[1]
        self.assertEqual(node.stop(), 0)
        armed = self.armed(node, "restore.stage:2+:delay=1000")
        node.env = armed.environment()
        source = self.start_traced(node)
        armed.on()
        with ThreadPoolExecutor() as pool:
            restore = pool.submit(command, "restore", "main", source, node=node)
            self.assertTrue(eventually(armed.acted))
            self.succeeds("detach", "main", node=node)
        self.assertNotEqual(restore.result().returncode, 0)
        self.assert_closed_by_another_thread(node, ".marmot-restore-")
        node.wait_log("restore_failed db=main")
