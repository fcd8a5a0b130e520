"""A program dies while the first transaction is being written to a new file."""

import itertools
import os
import pathlib
import signal
import sqlite3

import marmot
from failpoints import BUILD, FailCase
from methods import METHODS, session_with

MB = 1 << 20
MARK = b"Marmot: being created\n"
TABLE = """CREATE TABLE t AS
WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < {rows})
SELECT i, printf('%.*c', 100000, char(65 + i % 26)) AS body FROM n"""
INTACT_ROWS = "SELECT count(*) FROM t WHERE body = printf('%.*c', 100000, char(65 + i % 26))"
ROWS = 30  # They exceed SQLite's page cache.


class Creation(FailCase):
    injects_failures = True

    def creator(self, node, method, action, path=None, rows=ROWS):
        """Begins a commit, and returns the session. `action` occurs after 2 MB."""
        armed = self.armed(node, f"guest.copying:500:{action}")
        armed.on()
        env = armed.environment()
        if method == "supervised":
            via = [BUILD / "marmot", "run", "--", "env", "-u", "LD_PRELOAD"]
            session = self.enterContext(
                marmot.Session(path or node.path(), False, 20000, env=env, via=via)
            )
        else:
            env["LD_PRELOAD"] = BUILD / "libmarmot-preload.so"
            session = session_with(self, method, path or node.path(), env, busy_ms=20000)
        session.send("sql", sql=TABLE.format(rows=rows), parameters=[])
        self.assertTrue(marmot.eventually(armed.acted))
        session.copier = int(armed.acted()[0].split()[0])
        return session

    def paused_creator(self, node, method="shared", path=None):
        session = self.creator(node, method, "pause", path)
        state = pathlib.Path(f"/proc/{session.copier}/stat")
        self.assertBecomes(lambda: state.read_text().rsplit(")", 1)[1].split()[0], "T")
        self.assertUnfinished(path or node.path())
        return session

    def assertUnfinished(self, path):
        content = pathlib.Path(path).read_bytes()
        self.assertEqual(content[: len(MARK)], MARK)
        self.assertGreater(len(content), MB)

    def assertRecovers(self, path, rows=ROWS):
        def look():
            try:
                return marmot.read_plain(path, INTACT_ROWS)
            except sqlite3.DatabaseError as error:
                return error

        self.assertBecomes(look, [(rows,)])
        with marmot.Session(path, busy_ms=20000) as session:
            self.writes(session, "INSERT INTO t VALUES(0, '')")
        self.assertEqual(list(pathlib.Path(path).parent.glob("*.before-marmot-*")), [])


class ProgramDies(Creation):
    def test_with_every_method(self):
        for method in METHODS:
            with self.subTest(method):
                cluster = self.cluster(1)
                self.creator(cluster[1], method, "kill").kill()
                self.assertRecovers(cluster[1].path())
                self.assertSameFiles(cluster)

    def test_with_40_mb_on_three_nodes(self):
        cluster = self.cluster(3)
        self.creator(cluster[1], "shared", "kill", rows=400).kill()
        self.assertRecovers(cluster[1].path(), 400)
        self.assertSamePages(cluster)
        self.assertSameFiles(cluster)

    def test_after_its_cache_has_spilled_into_the_file(self):
        for restarts in False, True:
            with self.subTest(restarts=restarts):
                cluster = self.cluster(1)
                node = cluster[1]
                session = session_with(self, "system-calls", node.path(), busy_ms=20000)
                session.sql("BEGIN")
                session.sql(TABLE.format(rows=60))
                self.assertUnfinished(node.path())
                if restarts:
                    node.kill()
                session.kill()
                if restarts:
                    node.start().wait_ready()
                self.assertBecomes(lambda node=node: os.path.getsize(node.path()), 0)
                self.writes(cluster.session(1, busy_ms=20000), TABLE.format(rows=1))
                self.assertRecovers(node.path(), 1)
                self.assertSameFiles(cluster)

    def test_before_the_pages_that_sqlite_has_written_are_proposed(self):
        cluster = self.cluster(1)
        node = cluster[1]
        armed = self.armed(node, "guest.taking:1:kill")
        armed.on()
        env = {"LD_PRELOAD": BUILD / "libmarmot-preload.so", **armed.environment()}
        session = session_with(self, "system-calls", node.path(), env, busy_ms=20000)
        session.send("sql", sql=TABLE.format(rows=2), parameters=[])
        self.assertDies(session.process, "guest.taking")
        self.assertBecomes(lambda: os.path.getsize(node.path()), 0)
        self.writes(cluster.session(1, busy_ms=20000), TABLE.format(rows=1))
        self.assertRecovers(node.path(), 1)


class NodeDies(Creation):
    def test_with_the_program(self):
        for size in 1, 3:
            with self.subTest(nodes=size):
                cluster = self.cluster(size)
                session = self.paused_creator(cluster[1])
                cluster[1].kill()
                session.kill()
                cluster[1].start().wait_ready()
                self.assertRecovers(cluster[1].path())
                self.assertSamePages(cluster)
                self.assertSameFiles(cluster)

    def test_with_the_program_in_a_directory(self):
        cluster = self.cluster(1, databases=(), start=False)
        node = cluster[1]
        directory = node.folder / "dbs"
        directory.mkdir()
        node.start("-db-dir", directory).wait_ready()
        session = self.paused_creator(node, path=directory / "new.db")
        node.kill()
        session.kill()
        node.start("-db-dir", directory).wait_ready()
        self.assertRecovers(directory / "new.db")

    def restart_beside(self, node):
        node.start().wait_log(r"waiting db=main .*still holds a lock")
        self.assertUnfinished(node.path())

    def test_a_live_program_finishes_its_file(self):
        node = self.cluster(1)[1]
        session = self.paused_creator(node)
        node.kill()
        self.restart_beside(node)
        session.process.send_signal(signal.SIGCONT)
        self.assertEqual(session.receive(), [])
        self.assertRecovers(node.path())

    def test_a_supervisor_finishes_the_file_of_a_killed_program(self):
        node = self.cluster(1)[1]
        session = self.paused_creator(node, "supervised")
        self.assertNotEqual(session.copier, session.process.pid)
        node.kill()
        session.kill()
        try:
            self.restart_beside(node)
        finally:
            os.kill(session.copier, signal.SIGCONT)
        self.assertRecovers(node.path())

    def test_a_file_that_a_user_has_put_there_is_left_alone(self):
        node = self.cluster(1)[1]
        session = self.paused_creator(node)
        node.kill()
        session.kill()
        disk_image = bytes(32768) + b"CD001" * 1000
        pathlib.Path(node.path()).write_bytes(disk_image)
        self.assertExits(node.start(), "is not an SQLite database")
        self.assertEqual(pathlib.Path(node.path()).read_bytes(), disk_image)


class PowerFails(Creation):
    def test_the_mark_and_the_pages_are_synced_before_the_header(self):
        """A power failure can keep any subset of the writes since the last sync."""
        cluster = self.cluster(1)
        path, trace = cluster[1].path(), cluster.folder / "trace"
        via = ["strace", "-o", trace, "-P", path, "-e", "trace=pwrite64,fsync,fdatasync"]
        via += ["env", f"LD_PRELOAD={marmot.PRELOAD}"]
        with marmot.Session(path, False, 20000, via=via) as session:
            session.sql("PRAGMA synchronous = OFF")
            session.sql(TABLE.format(rows=1))
        steps = {'"Marmot: being': "mark", '"SQLite format': "header", "sync(": "sync"}
        calls = [
            next((step for text, step in steps.items() if text in line), "page")
            for line in trace.read_text().splitlines()
            if "(" in line
        ]
        order = [step for step, _ in itertools.groupby(calls)]
        self.assertEqual(order, ["mark", "sync", "page", "sync", "header"])
