"""By default, transactions take turns, and readers block nobody for long."""

import signal
import subprocess
import time
import unittest
from typing import ClassVar

import marmot
from case import ROWS, Case, SharedCase
from released import ReleasedCluster
from stalls import StallWatch

from pane import command

RESERVE = {"MARMOT_BEGIN": None}
OFF = {"MARMOT_BEGIN": "off"}
SCHEMA = ROWS + "; CREATE TABLE counter(n); INSERT INTO counter VALUES(0)"
READ = "SELECT n FROM counter"
COUNT = "UPDATE counter SET n = n + 1"
INSERT = "INSERT INTO rows VALUES('writer', 1)"
SHORT = ["BEGIN", READ, COUNT, "COMMIT"]

# Runs the function that the arguments name, and prints the seconds that it took.
PROGRAM = """
import sqlite3, sys, threading, time

def connect(**options):
    return sqlite3.connect(sys.argv[1], timeout=30, isolation_level=None, **options)

def report_with_a_second_connection():
    reader, writer = connect(), connect()
    for _ in range(30):
        reader.execute("BEGIN")
        reader.execute("SELECT n FROM counter").fetchall()
        writer.execute("INSERT INTO rows VALUES('second', 1)")
        reader.execute("COMMIT")

def read_beside_own_write():
    reader, writer = connect(), connect()
    for _ in range(30):
        writer.execute("BEGIN IMMEDIATE")
        writer.execute("INSERT INTO rows VALUES('own', 1)")
        reader.executescript("BEGIN; SELECT n FROM counter; COMMIT")
        writer.execute("COMMIT")

def poll(begin):
    db = connect()
    print("polling", flush=True)
    while True:
        db.execute(begin)
        db.execute("SELECT n FROM counter").fetchall()
        time.sleep(0.002)
        db.execute("COMMIT")

def threads():
    def count(db):
        for _ in range(25):
            db.execute("BEGIN")
            [(n,)] = db.execute("SELECT n FROM counter")
            db.execute("UPDATE counter SET n = ?", (n + 1,))
            db.execute("COMMIT")
    workers = [threading.Thread(target=count, args=[connect(check_same_thread=False)])
               for _ in range(4)]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()

began = time.monotonic()
globals()[sys.argv[2]](*sys.argv[3:])
print(time.monotonic() - began)
"""


def seconds_of(action, *arguments):
    with StallWatch() as stalls:
        began = time.monotonic()
        action(*arguments)
        return time.monotonic() - began - stalls.seconds()


def begin_reading(session, query=READ):
    session.sql("BEGIN")
    return session.sql(query)


def count_and_commit(session):
    session.sql(COUNT)
    session.sql("COMMIT")


class Reserve(SharedCase):
    prepared: ClassVar = {"main": SCHEMA}

    def connect(self, node_id, busy_ms=30000, env=RESERVE):
        """A session that has met its node, which has the database."""
        self.writes(self.session(node_id), INSERT)
        session = self.session(node_id, busy_ms=busy_ms, env=env)
        session.sql(READ)
        return session

    def program(self, function):
        command = marmot.PYTHON, "-S", "-c", PROGRAM, self.shared[1].path(), function
        done = marmot.run(command, preload=True, env=RESERVE, timeout=120)
        self.assertRegex(done.stdout, r"^[\d.e-]+\n$")
        return float(done.stdout)

    def counter(self):
        session = self.session(1, busy_ms=30000)
        session.script("BEGIN IMMEDIATE; ROLLBACK")
        return session.value(READ)

    def test_short_transactions_on_all_hosts_take_turns(self):
        workers = [self.connect(1 + i % 3) for i in range(6)]
        before = self.counter()
        for i, worker in enumerate(workers):
            # An insert before some transactions makes group commits in between.
            worker.send("repeat", sql=[INSERT] * (i % 2) + SHORT, count=50, tag=i)
        self.assertEqual([worker.receive() for worker in workers], [50] * 6)
        self.assertEqual(self.counter(), before + 300)

    def test_threads_take_turns(self):
        before = self.counter()
        self.program("threads")
        self.assertEqual(self.counter(), before + 100)

    def test_a_write_waits_for_a_transaction_that_has_read(self):
        for node_id in 1, 2:
            first, second = self.connect(1), self.connect(node_id, env=OFF)
            begin_reading(first)
            second.send("sql", sql=INSERT)
            time.sleep(0.2)  # Without the reservation, the insert commits meanwhile.
            count_and_commit(first)
            second.receive()

    def test_off_reserves_nothing(self):
        reader, writer = self.connect(1, env=OFF), self.connect(1, busy_ms=0)
        begin_reading(reader)
        writer.sql(COUNT)
        self.assertRefused(reader, COUNT, "SQLITE_BUSY_SNAPSHOT")

    def test_begin_alone_takes_no_lock(self):
        idle, writer = self.connect(1), self.connect(1, busy_ms=0)
        idle.sql("BEGIN")
        writer.sql(INSERT)
        idle.sql(READ)
        count_and_commit(idle)

    def test_a_long_reader_keeps_its_snapshot_and_loses_its_turn(self):
        for node_id in 1, 2:
            reader, writer = self.connect(1), self.connect(node_id)
            seen = begin_reading(reader)
            self.assertLess(seconds_of(writer.sql, COUNT), 2)
            self.assertEqual(reader.sql(READ), seen)
            self.assertSees(self.shared[1], [(seen[0][0] + 1,)], READ)
            self.assertRefused(reader, COUNT, "SQLITE_BUSY_SNAPSHOT")
            reader.sql("ROLLBACK")

    def test_a_long_reader_can_write_if_nobody_else_has(self):
        reader = self.connect(1)
        begin_reading(reader)
        time.sleep(1.3)  # The reservation expires.
        count_and_commit(reader)

    def test_a_reader_fails_no_writer_that_would_not_wait(self):
        for node_id in 1, 2:
            reader = self.connect(1)
            impatient = self.connect(node_id, busy_ms=0, env=OFF)
            begin_reading(reader)
            impatient.sql(INSERT)
            reader.sql("COMMIT")

            upgrading = self.connect(node_id, env=OFF)
            upgrading.sql("PRAGMA marmot_wait='now'")
            begin_reading(upgrading)
            begin_reading(reader)
            count_and_commit(upgrading)
            reader.sql("COMMIT")

    def test_many_readers_together_delay_a_writer_only_briefly(self):
        readers = [self.connect(1 + i % 3) for i in range(9)]
        writer = self.connect(2)
        for reader in readers:
            reader.send("script", sql=f"BEGIN; {READ}")
        time.sleep(0.1)  # They are ahead of the writer in the queue.
        self.assertLess(seconds_of(writer.sql, INSERT), 3)
        for reader in readers:
            reader.receive()

    def test_a_worker_that_polls_and_idles_stops_reserving(self):
        poller, writer = self.connect(1), self.connect(1)
        for number in 1, 2:
            begin_reading(poller, f"SELECT * FROM rows WHERE n = -{number}")
            time.sleep(1.1)
            poller.sql("COMMIT")
        begin_reading(poller, "SELECT * FROM rows WHERE n = -3")
        self.assertLess(seconds_of(writer.sql, INSERT), 0.7)
        poller.sql("COMMIT")

        begin_reading(poller)  # Another statement still reserves.
        writer.send("sql", sql=INSERT)
        time.sleep(0.2)
        count_and_commit(poller)
        writer.receive()

    def test_a_worker_whose_polls_are_brief_stops_reserving(self):
        poller, writer = self.connect(1), self.connect(1)
        for _ in range(12):
            begin_reading(poller)
            time.sleep(0.05)
            poller.sql("COMMIT")
        begin_reading(poller)
        self.assertLess(seconds_of(writer.sql, INSERT), 0.7)

    def test_transactions_that_commit_nothing_do_not_starve_another_host(self):
        writer = self.connect(2, busy_ms=10000)
        for begin in "BEGIN", "BEGIN IMMEDIATE":
            command = [marmot.PYTHON, "-S", "-c", PROGRAM, self.shared[1].path()]
            with marmot.spawn(
                [*command, "poll", begin],
                env=marmot.environment(True, **RESERVE),
                stdout=subprocess.PIPE,
            ) as poller:
                poller.stdout.readline()
                try:
                    for _ in range(5):
                        time.sleep(0.1)  # The poller takes the lock back.
                        self.assertLess(seconds_of(writer.sql, INSERT), 2)
                finally:
                    poller.kill()

    def test_a_long_writer_delays_only_the_first_read(self):
        writer, reader = self.connect(1), self.connect(2)
        writer.script(f"BEGIN IMMEDIATE; {INSERT}")
        script = f"BEGIN; {READ}; COMMIT;"
        self.assertLess(seconds_of(reader.script, script), 2.5)
        self.assertLess(seconds_of(reader.script, script * 10), 2.5)
        writer.sql("COMMIT")

    def test_a_thread_does_not_wait_for_its_own_connection(self):
        # Waiting would take at least a second for each of the 30 transactions.
        self.assertLess(self.program("report_with_a_second_connection"), 15)
        self.assertLess(self.program("read_beside_own_write"), 15)

    def test_a_query_only_connection_reserves_nothing(self):
        reader, writer = self.connect(1), self.connect(1)
        reader.sql("PRAGMA query_only=ON")
        begin_reading(reader)
        self.assertLess(seconds_of(writer.sql, INSERT), 0.7)

    def test_a_suspended_reader_loses_its_reservation(self):
        reader, writer = self.connect(1), self.connect(3)
        begin_reading(reader)
        reader.process.send_signal(signal.SIGSTOP)
        self.addCleanup(reader.process.send_signal, signal.SIGCONT)
        self.assertLess(seconds_of(writer.sql, INSERT), 2)

    def test_vacuum_works(self):
        self.connect(1).sql("VACUUM")

    def test_the_loadable_extension_reserves(self):
        shell = [
            *("sqlite3", ":memory:", f".load {marmot.BUILD}/libmarmot.so"),
            f".open file:{self.shared[1].path()}?vfs=marmot",
            ".timeout 30000",
            *[f"BEGIN; {READ}; {COUNT}; COMMIT"] * 50,
        ]
        before = self.counter()
        env = marmot.environment(False, **RESERVE)
        shells = [marmot.spawn(shell, env=env, stdout=subprocess.DEVNULL) for _ in range(3)]
        self.assertEqual([process.wait(60) for process in shells], [0] * 3)
        self.assertEqual(self.counter(), before + 150)


class Outages(Case):
    def started(self, n=3, **options):
        cluster = self.cluster(n, start=False, **options)
        marmot.make_database(cluster[1].path(), SCHEMA)
        return cluster.start()

    def test_reading_needs_no_majority_and_no_node(self):
        cluster = self.started()
        self.writes(cluster.session(1), INSERT)
        for nodes in (cluster[2], cluster[3]), (cluster[1],):
            for node in nodes:
                node.kill()
            reader = cluster.session(1, busy_ms=30000, env=RESERVE)
            script = f"BEGIN; {READ}; COMMIT;" * 10
            self.assertLess(seconds_of(reader.script, script), 5)

    def test_a_replica_reads(self):
        cluster = self.started(1, replicas=1)
        self.assertSees(cluster[2], [(0,)], READ)
        reader = cluster.session(2, env=RESERVE)
        self.assertEqual(begin_reading(reader), [[0]])
        self.assertRefused(reader, COUNT, "SQLITE_READONLY")

    def test_a_reader_on_a_replica_does_not_wait_for_its_node(self):
        cluster = self.started(1, replicas=1)
        self.assertSees(cluster[2], [(0,)], READ)
        reader = cluster.session(2, busy_ms=30000)
        begin_reading(reader)
        reader.sql("COMMIT")
        cluster[2].process.send_signal(signal.SIGSTOP)
        self.addCleanup(cluster[2].process.send_signal, signal.SIGCONT)
        self.assertLess(seconds_of(begin_reading, reader), 0.5)

    def test_a_promoted_replica_makes_reservations(self):
        cluster = self.started(1, replicas=1)
        self.assertSees(cluster[2], [(0,)], READ)
        reader = cluster.session(2, busy_ms=30000)
        begin_reading(reader)
        reader.sql("COMMIT")
        command("promote", 2, node=cluster[1])
        cluster[2].wait_log("role_changed")
        self.writes(reader, INSERT)
        writer = cluster.session(1, busy_ms=30000)
        begin_reading(reader)
        writer.send("sql", sql=INSERT)
        time.sleep(0.2)  # Without the reservation, the insert commits meanwhile.
        count_and_commit(reader)
        writer.receive()

    def test_a_reservation_does_not_survive_its_node(self):
        cluster = self.started(1)
        reader = cluster.session(1, busy_ms=30000, env=RESERVE)
        self.writes(reader, INSERT)
        begin_reading(reader)
        cluster[1].kill()
        cluster[1].start().wait_ready()
        self.writes(cluster.session(1), COUNT)
        self.assertRefused(reader, COUNT, "SQLITE_BUSY_SNAPSHOT")

    def test_writers_take_turns_after_a_restart_of_the_node(self):
        cluster = self.started(1)
        workers = [cluster.session(1, busy_ms=30000, env=RESERVE) for _ in range(4)]
        for worker in workers:
            worker.call("repeat", sql=SHORT, count=1, tag=0)
        cluster[1].stop()
        for worker in workers:
            worker.send("repeat", sql=SHORT, count=5, tag=0)
        time.sleep(2)  # This is longer than a reader would wait.
        cluster[1].start()
        self.assertEqual([worker.receive() for worker in workers], [5] * 4)
        self.assertSees(cluster[1], [(24,)], READ)


class Released(ReleasedCluster):
    schema = SCHEMA

    def test_a_released_library_waits_for_a_reservation(self):
        node = self.released[1]
        node.stop()
        node.program = marmot.MARMOT
        node.start().wait_ready()
        library = {"LD_PRELOAD": marmot.BUILD / "libmarmot-preload.so"}
        reader = self.released.session(1, busy_ms=30000, env={**RESERVE, **library})
        writer = self.released.session(1, busy_ms=30000)
        self.writes(writer, INSERT)
        begin_reading(reader)
        writer.send("sql", sql=INSERT)
        time.sleep(0.2)  # Without the reservation, the insert commits meanwhile.
        count_and_commit(reader)
        writer.receive()


if __name__ == "__main__":
    unittest.main()
