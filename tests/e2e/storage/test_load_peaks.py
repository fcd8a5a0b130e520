"""What a load peak has used is released when the load ends."""

import subprocess
import time

import marmot
import tenants
from case import Case
from methods import SUPERVISED
from stalls import StallWatch

# Each worker times out once and then stays idle with its connection.
GIVE_UP = """
import multiprocessing, sqlite3, sys, threading, time
path, kind, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
Worker = threading.Thread if kind == "threads" else multiprocessing.Process
refused = multiprocessing.Semaphore(0)
def work():
    db = sqlite3.connect(path, timeout=0.3, isolation_level=None)
    try:
        db.execute("INSERT INTO rows VALUES('late', 0)")
    except sqlite3.OperationalError:
        refused.release()
    time.sleep(60)
for _ in range(count):
    Worker(target=work, daemon=True).start()
print(all(refused.acquire(timeout=20) for _ in range(count)), flush=True)
sys.stdin.read()
"""

# For each line, it writes to that many tenants with `width` connections open.
VISIT = """
import os, sqlite3, sys
for line in sys.stdin:
    count, width = map(int, line.split())
    for first in range(0, count, width):
        dbs = [sqlite3.connect(f"{sys.argv[1]}/t{k}.db", timeout=20, isolation_level=None)
               for k in range(first, first + width)]
        for db in dbs:
            db.execute("INSERT INTO t VALUES(1)")
        for db in dbs:
            db.close()
    print(len(os.listdir("/proc/self/fd")), flush=True)
"""

# The child reads through its parent's connection, and writes after the parent
# has exited in the middle of the child's transaction.
ORPHAN = """
import os, sqlite3, sys, time
db = sqlite3.connect(sys.argv[1], timeout=20, isolation_level=None)
db.execute("SELECT * FROM rows").fetchall()
parent, (reader, writer) = os.getpid(), os.pipe()
if os.fork() != 0:
    os.close(writer)
    os.read(reader, 1)
    os._exit(0)
db.execute("BEGIN IMMEDIATE")
os.write(writer, b"x")
while os.getppid() == parent:
    time.sleep(0.01)
time.sleep(0.3)
db.execute("INSERT INTO rows VALUES('child', 1)")
db.execute("COMMIT")
print("committed", flush=True)
"""


class LoadPeaks(Case):
    def program(self, code, *args, via=()):
        process = marmot.spawn(
            [*via, marmot.PYTHON, "-c", code, *args], stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, text=True, bufsize=1,
            env=marmot.environment(not via, MARMOT_LOCK_WAIT="100ms" if via else None))
        self.addCleanup(process.communicate, timeout=marmot.DEADLINE)
        return process

    def check_write_after_timeouts(self, kind, count, via=()):
        cluster = self.rows_cluster(1)
        migration, writer = cluster.session(1), cluster.session(1, busy_ms=30000)
        self.writes(migration, "BEGIN IMMEDIATE")
        pool = self.program(GIVE_UP, cluster[1].path(), kind, count, via=via)
        self.assertEqual(pool.stdout.readline(), "True\n")
        time.sleep(0.4)  # Until then, the node cannot tell that they gave up.
        writer.sql("SELECT * FROM rows")
        with StallWatch() as stalls:
            began = time.monotonic()
            migration.sql("COMMIT")
            writer.sql("INSERT INTO rows VALUES('next', 1)")
            self.assertLess(time.monotonic() - began - stalls.seconds(), 1)

    def test_connections_that_timed_out_do_not_delay_the_next_writer(self):
        self.check_write_after_timeouts("threads", 100)

    def test_supervised_processes_that_timed_out_do_not_delay_the_next_writer(self):
        self.check_write_after_timeouts("processes", 20, SUPERVISED)

    def tenant_server(self, count):
        cluster = tenants.cluster(1)
        self.addCleanup(cluster.close)
        tenants.make_files(cluster[1], count)
        node = cluster.start()[1]
        return node, self.program(VISIT, tenants.folder(node), via=SUPERVISED)

    def visit(self, server, count, width):
        """Returns the number of the server's descriptors afterwards."""
        print(count, width, file=server.stdin)
        return int(server.stdout.readline())

    def sessions(self, node):
        """Counts the Unix sockets that the node has accepted, which have a name."""
        listing = marmot.run(["ls", "-l", f"/proc/{node.process.pid}/fd"]).stdout
        with open("/proc/net/unix") as table:
            rows = [row for row in map(str.split, table) if len(row) > 7]
        return sum(row[5] == "03" and f"socket:[{row[6]}]" in listing for row in rows)

    def test_a_server_that_visits_one_tenant_at_a_time_needs_no_more_descriptors(self):
        _, server = self.tenant_server(40)
        few = self.visit(server, 5, 1)
        self.assertLess(self.visit(server, 40, 1), few + 5)

    def test_the_sessions_of_closed_databases_end(self):
        node, server = self.tenant_server(20)
        self.visit(server, 20, 20)
        self.assertBecomes(lambda: self.sessions(node), 0)
        with marmot.Session(tenants.path(node, "t0")) as session:
            self.writes(session, "INSERT INTO t VALUES(2)")
            self.assertEqual(self.sessions(node), 1)
        self.visit(server, 20, 1)
        self.assertEqual(marmot.read_plain(tenants.path(node, "t19"), "SELECT * FROM t"),
                         [(1,), (1,)])

    def test_a_commit_is_replicated_if_the_parent_exits_during_the_transaction(self):
        cluster = self.rows_cluster(2)
        daemon = self.program(ORPHAN, cluster[1].path(), via=SUPERVISED)
        self.assertEqual(daemon.stdout.readline(), "committed\n")
        self.assertSees(cluster[2], [("child", 1)], "SELECT * FROM rows", timeout=10)
