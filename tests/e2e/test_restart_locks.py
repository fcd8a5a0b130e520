"""A program without the library cannot commit while its node restarts."""

import os
import socket
import subprocess
import threading
import time

import marmot
from case import ROWS, Case

KEEPER_SECONDS = 3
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


class Store:
    """Imitates the descriptor store of one unit of systemd."""

    def __init__(self, node, size):
        self.node, self.size, self.stored = node, size, {}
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

    def test_a_full_store_leaves_the_other_databases_as_they_are(self):
        names = "main", "second", "third"
        node, store = self.start_with_store(names, size=4)
        node.wait_log("lock_store_full")
        self.assertEqual(len(store.descriptors()), 4)
        node.kill()
        self.assertEqual(sum(self.is_locked(node, name) for name in names), 2)
        store.start_node().wait_ready()
        self.assertTrue(all(self.is_locked(node, name) for name in names))

    def test_without_a_store_a_waiting_job_stays_locked_out(self):
        node = self.rows_cluster(1)[1]
        # The job is not the first holder of a lock on the file.
        self.enterContext(marmot.Session(node.path())).sql("SELECT * FROM rows")
        job = self.start_job(node)
        began = time.monotonic()
        node.stop()
        node.start().wait_ready()
        # On a busy machine, the restart may outlast the locks.
        if time.monotonic() - began < KEEPER_SECONDS:
            self.assertNotIn("waiting db=", node.log())
            self.assertEqual(job.communicate()[0], "0\n")

    def test_without_a_store_a_stopped_node_soon_releases_its_files(self):
        node = self.rows_cluster(1)[1]
        with marmot.Session(node.path(), preload=False, busy_ms=20000) as plain:
            plain.sql("SELECT * FROM rows")
            node.stop()
            plain.sql(INSERT)

    def test_without_a_store_programs_with_the_library_leave_no_lock(self):
        node = self.rows_cluster(1)[1]
        self.enterContext(marmot.Session(node.path())).sql("SELECT * FROM rows")
        node.stop()
        self.assertFalse(self.is_locked(node))
