"""A program without the library cannot commit while its node restarts."""

import contextlib
import os
import shutil
import signal
import socket
import sqlite3
import subprocess
import threading

import marmot
import tenants
from case import ROWS, Case

INSERT = "INSERT INTO rows VALUES('plain', 1)"
# It tries to write without a pause until its input ends, and prints its commits.
JOB = f"""
import select, sqlite3, sys
db, commits = sqlite3.connect(sys.argv[1], timeout=0, isolation_level=None), 0
db.execute("PRAGMA busy_timeout=20000")
db.execute("SELECT * FROM rows").fetchall()
db.execute("PRAGMA busy_timeout=0")
print("open", flush=True)
while not select.select([0], [], [], 0.0002)[0]:
    try:
        commits += db.execute("{INSERT}").rowcount
    except sqlite3.OperationalError:
        pass
print(commits)
"""
# It numbers the descriptors from 3 on, as systemd does, and runs the command.
LAUNCHER = """
import fcntl, os, sys
given = [int(word) for word in sys.argv[1].split()]
copies = [fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 900) for fd in given]
os.closerange(3, 900)
for number, fd in enumerate(copies, 3):
    os.dup2(fd, number)
os.execve(sys.argv[2], sys.argv[2:], dict(os.environ, LISTEN_PID=str(os.getpid())))
"""


def is_writable(path):
    with contextlib.closing(sqlite3.connect(path, timeout=0, isolation_level=None)) as db:
        try:
            return db.execute("BEGIN IMMEDIATE") is not None
        except sqlite3.OperationalError:
            return False


class Store:
    """Imitates the descriptor store of one unit of systemd."""

    def __init__(self, node, size):
        self.node, self.size, self.stored, self.most = node, size, {}, 0
        self.path = str(node.folder / "notify")
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(self.path)
        self.synced = threading.Semaphore(0)
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def serve(self):
        while True:
            text, fds, _, _ = socket.recv_fds(self.socket, 4096, 2, socket.MSG_CMSG_CLOEXEC)
            fields = dict(line.split("=", 1) for line in text.decode().splitlines())
            if "FDSTORE" in fields:
                self.stored[fields["FDNAME"]] = fds
                self.most = max(self.most, sum(map(len, self.stored.values())))
            elif "FDSTOREREMOVE" in fields:
                self.remove(fields["FDNAME"])
            elif "SYNC" in fields:
                self.synced.release()
            elif "END" in fields:
                return

    def descriptors(self):
        """Returns the names and numbers, after all messages have been handled."""
        self.socket.sendto(b"SYNC=1", self.path)
        self.synced.acquire(timeout=marmot.DEADLINE)
        return [(name, fd) for name, fds in list(self.stored.items()) for fd in fds]

    def remove(self, name):
        for fd in self.stored.pop(name, ()):
            os.close(fd)

    def empty(self):
        for name, _ in self.descriptors():
            self.remove(name)

    def end_unit(self, number):
        """Ends the node with a signal, and then the rest of its unit, as systemd does."""
        process = self.node.process
        process.keeps_locks, keepers = True, process.keepers()
        if number == signal.SIGTERM:
            os.kill(keepers.pop(), number)
        process.send_signal(number)
        process.wait(marmot.DEADLINE)
        for pid in keepers:
            os.kill(pid, signal.SIGTERM)
        marmot.eventually(lambda: not process.keepers())

    def close(self):
        self.empty()
        self.socket.sendto(b"END=1", self.path)
        self.thread.join()
        self.socket.close()

    def start_node(self):
        node, stored = self.node, self.descriptors()
        fds = [fd for _, fd in stored]
        env = marmot.environment(
            False,
            "nodes",
            NOTIFY_SOCKET=self.path,
            FDSTORE=self.size,
            LISTEN_FDS=len(fds),
            LISTEN_FDNAMES=":".join(name for name, _ in stored),
        )
        node.spare_reserve()
        node.mark = len(node.log(whole=True).encode())
        launcher = [marmot.PYTHON, "-c", LAUNCHER, " ".join(map(str, fds))]
        with open(node.log_path, "ab") as log:
            return node.spawn([*launcher, *node.command()], stderr=log, env=env, pass_fds=fds)


class RestartLocks(Case):
    def start_with_store(self, names=("main",), size=512):
        cluster = self.cluster(1, databases=names, flags=["-shards", 1], start=False)
        for name in names:
            marmot.make_database(cluster[1].path(name), ROWS)
        store = Store(cluster[1], size)
        self.addCleanup(store.close)
        return store.start_node().wait_ready(), store

    def start_job(self, node):
        job = subprocess.Popen(
            [marmot.PYTHON, "-c", JOB, node.path()],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env=marmot.environment(False),
        )
        self.enterContext(job)
        self.assertEqual(job.stdout.readline(), "open\n")
        return job

    def is_locked(self, node, name="main"):
        said = marmot.cli(node.path(name), "BEGIN IMMEDIATE", preload=False).stdout
        self.assertRegex(said, "^$|database is locked")
        return said != ""

    def test_the_store_keeps_the_locks_through_restarts_and_crashes(self):
        node, store = self.start_with_store()
        job = self.start_job(node)
        for count, end in enumerate([node.stop, node.kill] * 2, 1):
            with marmot.Session(node.path(), busy_ms=20000) as session:
                session.sql("INSERT INTO rows VALUES('library', 1)")
            end()
            self.assertTrue(self.is_locked(node))
            self.assertSees(node, [(count,)], "SELECT count(*) FROM rows")
            store.start_node().wait_ready()
            self.assertEqual(len(store.descriptors()), 2)
        self.assertEqual(job.communicate()[0], "0\n")

    def test_a_unit_that_stays_stopped_leaves_a_complete_and_unlocked_file(self):
        node, store = self.start_with_store()
        with marmot.Session(node.path()) as session:
            session.sql("INSERT INTO rows VALUES('library', 1)")
        node.stop()
        self.assertEqual(os.path.getsize(node.path() + "-wal"), 0)
        self.assertTrue(self.is_locked(node))
        store.empty()
        self.assertFalse(self.is_locked(node))

    def test_a_transaction_that_is_open_during_a_crash_leaves_no_gap(self):
        node, store = self.start_with_store()
        with marmot.Session(node.path()) as session:
            session.sql("BEGIN IMMEDIATE")
            job = self.start_job(node)
            node.kill()
            store.start_node().wait_log(r"\bwaiting db=main ")
        node.wait_ready()
        self.assertEqual(job.communicate()[0], "0\n")

    def test_a_database_that_is_no_longer_hosted_is_released(self):
        node, store = self.start_with_store(("main", "other"))
        node.stop()
        node.cluster.databases = ("main",)
        store.start_node().wait_ready()
        self.assertBecomes(lambda: len(store.descriptors()), 2)
        self.assertFalse(self.is_locked(node, "other"))
        self.assertTrue(self.is_locked(node))

    def test_the_databases_beyond_a_full_store_stay_locked(self):
        names = "main", "second", "third", "fourth"
        node, store = self.start_with_store(names, size=3)
        for number in [signal.SIGKILL, signal.SIGTERM] * 2:
            store.end_unit(number)
            self.assertTrue(all(self.is_locked(node, name) for name in names))
            store.start_node().wait_ready()
            self.assertNotIn("waiting db=", node.log())
        self.assertEqual(store.most, 3)
        store.end_unit(signal.SIGTERM)
        store.empty()
        self.assertFalse(any(self.is_locked(node, name) for name in names))

    # ---- without systemd

    def start_alone(self):
        node = self.rows_cluster(1)[1]
        node.process.keeps_locks = True
        return node

    def test_a_waiting_job_stays_locked_out_through_restarts_and_crashes(self):
        node = self.start_alone()
        job = self.start_job(node)
        for end in [node.kill, node.stop] * 2:
            node.process.keeps_locks = True
            end()
            node.start().wait_ready()
            self.assertNotIn("waiting db=", node.log())
        self.assertEqual(job.communicate()[0], "0\n")

    def test_hundreds_of_databases_stay_locked_and_so_do_later_ones(self):
        cluster = tenants.cluster(1)
        self.addCleanup(cluster.close)
        node = cluster[1]
        tenants.make_files(node, 150)
        node.start().wait_ready()
        tenants.make_files(node, 150, first=150)
        counter = tenants.ReadyCounter(node)
        self.assertTrue(marmot.eventually(lambda: counter.count() >= 300, 120))
        paths = [path for path in tenants.folder(node).iterdir() if path.suffix == ".db"]
        self.assertEqual(len(paths), 300)
        for _ in range(2):
            node.process.keeps_locks = True
            node.kill()
            self.assertEqual(list(filter(is_writable, paths)), [])
            node.start()
            self.assertEqual(list(filter(is_writable, paths)), [])
            node.wait_ready()

    def test_a_node_that_stays_down_releases_its_files(self):
        node = self.start_alone()
        node.kill()
        self.assertTrue(self.is_locked(node))
        with marmot.Session(node.path(), preload=False, busy_ms=20000) as plain:
            plain.sql(INSERT)
        self.assertBecomes(node.process.keepers, [])

    def test_a_requested_stop_leaves_no_lock_on_an_unused_database(self):
        node = self.start_alone()
        node.stop()
        self.assertTrue(is_writable(node.path()))
        self.assertEqual(node.process.keepers(), [])

    def test_cleanup_does_not_wait_for_the_locks(self):
        node = self.start_alone()
        node.kill()
        done = marmot.run(node.command("-cleanup"))
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertTrue(is_writable(node.path()))

    def test_a_file_that_is_overwritten_while_it_is_locked_is_read_anew(self):
        node = self.start_alone()
        other = node.folder / "other"
        marmot.make_database(other, f"{ROWS}; CREATE TABLE b AS SELECT zeroblob(99999)")
        with marmot.Session(node.path()) as session:
            session.sql("INSERT INTO rows VALUES('library', 1)")
        node.kill()
        shutil.copyfile(other, node.path())
        os.truncate(node.path() + "-wal", 0)
        node.start().wait_ready()
        self.assertSees(node, [(1,)], "SELECT count(*) FROM b")

    def test_a_killed_keeper_is_replaced(self):
        node = self.start_alone()
        node.process.kill_keepers()
        self.assertTrue(marmot.eventually(node.process.keepers))
        with marmot.Session(node.path()) as session:  # The node has finished its tick.
            session.sql("INSERT INTO rows VALUES('library', 1)")
        node.kill()
        self.assertTrue(self.is_locked(node))

    def test_a_second_node_takes_no_locks_from_a_running_one(self):
        node = self.start_alone()
        self.assertEqual(marmot.run(node.command()).returncode, 1)
        self.assertTrue(self.is_locked(node))
        node.kill()
        self.assertTrue(self.is_locked(node))

    def test_the_keeper_holds_no_pipe_of_the_node(self):
        node = self.start_alone()
        node.stop()
        node.spawn(node.command(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        node.process.keeps_locks = True
        with node.process.stdout as output:
            next(line for line in output if " ready node=" in line)
            node.kill()
            output.read()
        self.assertTrue(self.is_locked(node))
