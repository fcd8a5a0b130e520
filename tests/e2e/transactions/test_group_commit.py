"""Writers of one database on one node, who build upon each other's commits
while those are on their way."""

import pathlib
import signal
import subprocess
import unittest
from unittest import mock

import failpoints
import marmot
from case import ROWS
from failpoints import ALL
from group_commit import ChainCase, chained, needs_vfs
from lines import LinesCase, read
from marmot import eventually

COUNTER = ROWS + "; CREATE TABLE counter(n); INSERT INTO counter VALUES(0)"
BOTH = {("first", 1), ("second", 2)}
WITH_EXTENSION = pathlib.Path(__file__).with_name("child_with_extension.py")
NEWEST = marmot.BUILD / "sqlite"

# Counts up 100 times through SQLite's C interface, and waits in its own way.
OWN_WAY = """
import ctypes, sys, time
ctypes.CDLL("libsqlite3.so.0", ctypes.RTLD_GLOBAL)
c, db = ctypes.CDLL(None), ctypes.c_void_p()
handler = ctypes.CFUNCTYPE(ctypes.c_int)(lambda: time.sleep(0.001) or 1)
c.sqlite3_open(sys.argv[1].encode(), ctypes.byref(db))
c.sqlite3_busy_handler(db, handler if sys.argv[2] == "handler" else None, None)
for i in range(100):
    while rc := c.sqlite3_exec(db, b"UPDATE counter SET n = n + 1", None, None, None):
        assert rc == 5 and sys.argv[2] == "sleep", rc
        c.sqlite3_sleep(1)
        assert i % 4 or not c.sqlite3_exec(db, b"SELECT * FROM rows", None, None, None)
"""

# Four threads count up without a pause, and sometimes read or checkpoint. The
# program prints how many of them got their turns through shared memory.
BUSY_THREADS = """
import os, resource, sqlite3, sys
from concurrent.futures import ThreadPoolExecutor
def connect():
    db = sqlite3.connect(sys.argv[1], 30, isolation_level=None, check_same_thread=False)
    db.execute("UPDATE counter SET n = n + 1")
    return db
def count(db):
    for i in range(300):
        [(n,)] = db.execute("UPDATE counter SET n = n + 1 RETURNING n")
        if i % 7 == 0:
            assert db.execute("SELECT n FROM counter").fetchall()[0][0] >= n
        if i % 100 == 50:
            db.execute("PRAGMA wal_checkpoint").fetchall()
maps, connections = open("/proc/self/maps"), [connect() for _ in range(4)]
if sys.argv[2] == "no descriptors":
    free = os.dup(0)
    os.close(free)
    resource.setrlimit(resource.RLIMIT_NOFILE, (free, free))
with ThreadPoolExecutor(4) as pool:
    list(pool.map(count, connections))
print(maps.read().count("marmot-chain"))
"""


@needs_vfs
class Crowds(LinesCase):
    def draw(self, nodes, first="", flags=(), **options):
        """Four threads of a program on each of `nodes`; how many were chained."""
        cluster = self.cluster(3, start=False, flags=flags)
        marmot.make_database(cluster[1].path(), first + COUNTER)
        cluster.start()
        programs = [cluster.session(n, busy_ms=30000, **options) for n in nodes]
        for program in programs:
            program.send("tickets", threads=4, count=50)
        drawn = sorted(n for program in programs for n in program.receive())
        self.assertEqual(drawn, list(range(1, 180 * len(nodes) + 1)))
        self.assertSees(cluster[3], [(len(drawn),)], "SELECT count(*) FROM rows")
        self.assertSamePages(cluster)
        self.assertIntact(cluster[3])
        return chained(programs[0])

    def test_sixteen_writers_on_two_nodes_draw_each_number_once(self):
        self.assertGreater(self.draw([1, 1, 1, 2]), 0)

    def test_the_python_module_with_and_without_ld_preload(self):
        for preload in False, True:
            module = {"BUILT_EXTENSION": f"{marmot.EXTENSION}.so"}
            self.assertGreater(self.draw([1, 1], preload=preload, env=module), 0)

    def test_the_bare_extension(self):
        with mock.patch.object(marmot, "CHILD", WITH_EXTENSION):
            self.assertGreater(self.draw([1, 1, 2], preload=False, env={"BARE_EXTENSION": marmot.EXTENSION}), 0)

    def test_the_largest_pages_in_a_mapped_file(self):
        self.assertGreater(self.draw([1], "PRAGMA page_size=65536;",
                                     setup="PRAGMA mmap_size=100000000"), 0)

    def test_the_smallest_pages_with_auto_vacuum(self):
        self.assertGreater(
            self.draw([1], "PRAGMA page_size=512; PRAGMA auto_vacuum=1;"), 0)

    @unittest.skipUnless(NEWEST.exists(), "needs scripts/build-sqlite")
    def test_the_newest_sqlite(self):
        self.assertGreater(self.draw([1], env={"LD_LIBRARY_PATH": NEWEST}), 0)

    def test_a_connection_with_a_temporary_database_joins_no_chain(self):
        self.assertEqual(self.draw([1], setup="CREATE TEMP TABLE copy(a)"), 0)

    def test_group_commit_can_be_switched_off(self):
        self.assertEqual(self.draw([1], flags=["-group-commit", "off"]), 0)

    def test_programs_that_wait_in_their_own_way_have_their_turns(self):
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), COUNTER)
        crowd = cluster.start().session(1, busy_ms=30000)
        crowd.send("tickets", threads=4, count=100)
        others = [
            marmot.spawn([marmot.PYTHON, "-c", OWN_WAY, cluster[1].path(), way],
                         env=marmot.environment(True))
            for way in ("handler", "sleep")]
        self.assertEqual([other.wait(120) for other in others], [0, 0])
        self.assertEqual(len(set(crowd.receive())), 360)
        self.assertSees(cluster[2], [(560,)], "SELECT n FROM counter")

    def count_busily(self, way):
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), COUNTER)
        cluster.start()
        program = marmot.spawn(
            [marmot.PYTHON, "-c", BUSY_THREADS, cluster[1].path(), way],
            env=marmot.environment(True), stdout=subprocess.PIPE)
        shared, _ = program.communicate(timeout=120)
        self.assertEqual(program.returncode, 0)
        self.assertSees(cluster[2], [(1204,)], "SELECT n FROM counter")
        self.assertSamePages(cluster)
        return int(shared)

    def test_busy_writers_get_their_pages_through_shared_memory(self):
        self.assertGreater(self.count_busily("plain"), 0)

    def test_a_program_without_a_free_descriptor_waits_for_the_lock(self):
        self.assertEqual(self.count_busily("no descriptors"), 0)

    def test_transactions_over_two_databases(self):
        cluster = self.cluster(3, start=False, databases=("main", "more"))
        marmot.make_database(cluster[1].path(), COUNTER + "; DROP TABLE rows")
        marmot.make_database(cluster[1].path("more"), ROWS)
        crowd = cluster.start().session(
            1, busy_ms=30000, setup=f"ATTACH '{cluster[1].path('more')}' AS more")
        drawn = crowd.call("tickets", threads=4, count=50)
        self.assertEqual(sorted(drawn), list(range(1, 181)))
        self.assertSees(cluster[2], [(180,)], "SELECT count(*) FROM rows", "more")

    def test_each_transaction_has_its_own_lines_of_changes(self):
        cluster = self.cluster(3, start=False)
        for node in [self.start(node) for node in cluster.nodes]:
            node.wait_ready()
        crowd = cluster.session(1, busy_ms=30000)
        crowd.script(COUNTER)
        crowd.call("tickets", threads=4, count=50)
        self.assertGreater(chained(crowd), 0)
        self.check_replay(cluster)
        counted = [line["after"]["n"] for line in read(cluster[1]) if line["op"] == "u"]
        self.assertEqual(counted, list(range(1, 181)))

    def test_any_sql_beside_small_commits(self):
        cluster = self.rows_cluster()
        crowd = [cluster.session(1, busy_ms=30000) for _ in range(4)]
        crowd[0].call("random", seed=0, count=1)
        for seed in 0, 1:
            crowd[seed].send("random", seed=seed, count=60)
            crowd[2 + seed].send("repeat", count=200, tag=seed,
                                 sql=["INSERT INTO rows VALUES(?, ?)"])
        for session in crowd:
            session.receive()
        self.assertGreater(chained(crowd[0]), 0)
        self.assertSamePages(cluster)
        self.assertIntact(cluster[2])


class Behind(ChainCase):
    def test_nobody_else_sees_either_before_the_quorum(self):
        self.chain()
        before, upon = (int(session.value("PRAGMA marmot_position").split(":")[0])
                        for session in (self.nodes.session(1), self.second))
        self.assertEqual(upon, before + 1)
        self.write()
        self.assertEqual(marmot.read_plain(self.node.path(), ALL), [])
        self.assertEqual(self.nodes.session(1).sql(ALL), [])
        self.both_commit()
        self.assertEqual(set(marmot.read_plain(self.node.path(), ALL)), BOTH)
        self.assertWhole(self.nodes, BOTH)

    def test_a_large_transaction_with_savepoints(self):
        """More frames than one block of the wal-index has; nor does the first
        wait for it."""
        self.chain()
        self.signal_others(signal.SIGCONT)
        self.first.receive()
        self.write()
        self.second.call("repeat", count=1, tag=0, sql=[
            "PRAGMA cache_size=20", "INSERT INTO wide VALUES(zeroblob(18000000))",
            "SAVEPOINT s", "UPDATE wide SET b = randomblob(500000)",
            "ROLLBACK TO s", "COMMIT"])
        self.assertEqual(self.second.value("SELECT length(b) FROM wide"), 18000000)
        self.assertWhole(self.nodes, BOTH)

    def test_a_cursor_that_stays_open(self):
        """As in SQLite: its connection writes on until another one has."""
        self.chain()
        self.write()
        self.signal_others(signal.SIGCONT)
        self.first.receive()
        self.assertEqual(self.second.call("first", sql=ALL), ["first", 1])
        self.second.sql("COMMIT")
        self.writes(self.second, "INSERT INTO rows VALUES('second', 3)")
        self.first.sql("INSERT INTO rows VALUES('first', 4)")
        self.assertRefused(self.second, "DELETE FROM rows", "SQLITE_BUSY_SNAPSHOT")
        self.assertEqual(self.second.call("rest"), [["second", 2]])
        self.second.sql("DELETE FROM rows WHERE n = 4")
        self.assertWhole(self.nodes, BOTH | {("second", 3)})

    def test_a_queued_writer_with_an_open_cursor_learns_that_it_is_stale(self):
        self.chain()
        self.write()
        self.signal_others(signal.SIGCONT)
        self.first.receive()
        self.second.call("first", sql=ALL)
        self.second.sql("COMMIT")
        self.first.script("BEGIN IMMEDIATE; INSERT INTO rows VALUES('first', 3)")
        self.assertRefused(self.second, "DELETE FROM rows")
        self.first.sql("COMMIT")
        self.assertRefused(self.second, "DELETE FROM rows", "SQLITE_BUSY_SNAPSHOT")
        self.assertEqual(self.second.call("rest"), [["second", 2]])
        self.assertWhole(self.nodes, BOTH | {("first", 3)})

    def test_a_chained_commit_fails_with_its_predecessor(self):
        self.chain(rules="guest.chain_proposed:1:delay=1")
        self.write()
        self.second.send("sql", sql="COMMIT")
        self.assertTrue(eventually(lambda: len(self.armed_second.acted()) == 2))
        self.lose_first()
        self.assertRaisesRegex(marmot.SqlError, "ABORT_ROLLBACK", self.second.receive)
        self.writes(self.second, "INSERT INTO rows SELECT 'n', count(*) FROM rows")
        self.assertWhole(self.nodes, {("other", 1), ("n", 1)})

    def assertHeldAndLost(self, sql):
        self.second.send("sql", sql=sql)
        self.lose_first()
        self.assertRaisesRegex(marmot.SqlError, "INTERRUPT", self.second.receive)
        self.assertWhole(self.nodes, {("other", 1)})
        self.assertEqual(self.second.sql(ALL), [["other", 1]])

    def test_a_query_does_not_return_a_row_that_never_commits(self):
        self.chain()
        self.assertHeldAndLost(ALL)

    def test_after_rollback_to_the_rest_of_a_lost_transaction_cannot_commit(self):
        for end in "COMMIT", "ROLLBACK", "BEGIN":
            self.chain()
            self.second.sql("SAVEPOINT part")
            self.assertHeldAndLost(ALL)
            self.assertRefused(self.second, "ROLLBACK TO part", "SQLITE_ERROR")
            for statement in "SAVEPOINT next", "ROLLBACK TO next", "RELEASE next":
                self.second.sql(statement)
            self.assertRefused(self.second, "DELETE FROM rows", "SQLITE_ABORT_ROLLBACK")
            if end == "COMMIT":
                self.assertRefused(self.second, end, "SQLITE_ERROR")
            for statement in ("BEGIN", "COMMIT") if end == "BEGIN" else ("ROLLBACK",):
                self.second.sql(statement)
            self.writes(self.second, "INSERT INTO rows VALUES('later', 1)")
            self.assertWhole(self.nodes, {("other", 1), ("later", 1)})

    def test_a_lost_transaction_from_a_savepoint_needs_no_rollback(self):
        self.chain(begin=("SAVEPOINT whole", "INSERT INTO rows VALUES('second', 2)"))
        self.assertHeldAndLost(ALL)
        self.assertRefused(self.second, "ROLLBACK TO whole", "SQLITE_ERROR")
        self.writes(self.second, "INSERT INTO rows VALUES('later', 1)")
        self.assertWhole(self.nodes, {("other", 1), ("later", 1)})

    def test_a_constraint_does_not_fail_on_a_row_that_never_commits(self):
        self.chain()
        self.assertHeldAndLost("INSERT INTO rows(rowid, tag) VALUES(1, 'second')")

    def test_provisional_results_do_not_wait_and_their_commit_fails(self):
        self.chain(env={"MARMOT_RESULTS": "provisional"})
        self.assertEqual(self.second.sql(ALL), [["first", 1]])
        self.second.sql("DELETE FROM rows WHERE n = 7")
        self.lose_first()
        self.assertRefused(self.second, "COMMIT", "SQLITE_ABORT_ROLLBACK")
        self.assertWhole(self.nodes, {("other", 1)})

    def test_an_error_is_never_provisional(self):
        self.chain(env={"MARMOT_RESULTS": "provisional"})
        self.assertHeldAndLost("INSERT INTO rows(rowid, tag) VALUES(1, 'second')")

    def test_a_rollback_reports_that_returned_rows_never_commit(self):
        self.chain()
        self.assertEqual(self.second.sql("UPDATE rows SET n = 2 RETURNING tag"),
                         [["first"]])
        self.assertHeldAndLost("ROLLBACK")

    def test_a_held_error_is_returned_when_the_first_commits(self):
        self.chain()
        self.second.send("sql", sql="INSERT INTO rows(rowid) VALUES(1)")
        self.signal_others(signal.SIGCONT)
        self.first.receive()
        self.assertRaisesRegex(marmot.SqlError, "CONSTRAINT", self.second.receive)
        self.write()
        self.second.sql("COMMIT")
        self.assertWhole(self.nodes, BOTH)

    def test_a_commit_that_wrote_nothing_fails_with_the_one_before(self):
        self.chain()
        self.assertEqual(self.second.sql("SELECT * FROM wide"), [])
        self.lose_first()
        self.assertRefused(self.second, "COMMIT", "SQLITE_ABORT_ROLLBACK")
        self.assertWhole(self.nodes, {("other", 1)})
        self.assertEqual(self.second.sql(ALL), [["other", 1]])

    def test_the_first_program_dies(self):
        self.chain()
        self.write()
        self.first.kill()
        self.signal_others(signal.SIGCONT)
        self.second.sql("COMMIT")
        self.assertWhole(self.nodes, BOTH)

    def test_the_second_dies_while_it_writes(self):
        self.chain()
        self.write()
        self.second.kill()
        self.signal_others(signal.SIGCONT)
        self.first.receive()
        self.writes(self.first, "UPDATE rows SET n = 5")
        self.assertWhole(self.nodes, {("first", 5)})

    def test_the_second_dies_while_it_waits(self):
        self.chain(rules="guest.chain_proposed:1:kill")
        self.write()
        self.assertRaisesRegex(marmot.SqlError, "DIED", self.second.sql, "COMMIT")
        self.signal_others(signal.SIGCONT)
        self.assertWhole(self.nodes, BOTH)

    def test_the_node_dies_before_it_answers(self):
        self.chain(node_rules="node.chain_committed:1:kill")
        self.node_armed.on()
        self.write()
        self.second.send("sql", sql="COMMIT")
        self.signal_others(signal.SIGCONT)
        self.assertDies(self.node.process, "node.chain_committed")
        self.start_again(self.node)
        self.second.receive()
        self.assertWhole(self.nodes, BOTH)


class BehindWithPythonModule(Behind):
    """The programs call marmot_sqlite.load() after importing SQLite, without LD_PRELOAD."""

    def fail_session(self, cluster, node, rules=None, env=(), **options):
        env = {"LD_PRELOAD": None, "BUILT_EXTENSION": failpoints.BUILD / "libmarmot.so", **dict(env)}
        return super().fail_session(cluster, node, rules, preload=False, env=env, **options)


@marmot.expensive
class BehindWithExtension(Behind):
    """No call is interposed, so SQLite's hooks hold the results."""

    def fail_session(self, cluster, node, rules=None, env=(), **options):
        env = {"LD_PRELOAD": None, "BARE_EXTENSION": failpoints.BUILD / "libmarmot.so", **dict(env)}
        with mock.patch.object(marmot, "CHILD", WITH_EXTENSION):
            return super().fail_session(cluster, node, rules, preload=False, env=env, **options)
