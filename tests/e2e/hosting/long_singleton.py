"""A singleton under faults of processes, disks and the network, for
$MARMOT_SINGLETON_SECONDS (default 60) and until every fault has occurred.
Prints the takeover times."""

import collections
import contextlib
import itertools
import os
import random
import shutil
import signal
import socket
import sqlite3
import statistics
import tempfile
import time
import unittest
from functools import partial

import browser
import marmot
from case import Case
from disk import Disk
from marmot import eventually
from ports import free_port
from proxy import Network
from singleton import TABLE, WRITER, Supervisor, active_nodes, role, send
from small_disk import SmallDisk

import pane

SECONDS = float(os.environ.get("MARMOT_SINGLETON_SECONDS", "60"))
# The promised seconds from a fault to the first commit of the next instance.
LIMITS = {
    "program killed": 2,
    "switchover": 2,
    "supervisor killed": 10,
    "host killed": 6,
    "host paused": 10,
    "supervisor paused": 10,
    "application paused": 10,
    "node paused": 10,
    "partition": 10,
    "disk full": 15,
    "disk read-only": 15,
    "permissions lost": 15,
    "open transaction": 15,
    "standby's disk full": 15,
    "standby's transaction": 15,
    "restore": 15,
}
# No host can commit while an open transaction has been idle for less than this.
IDLE_SECONDS = 5
AS_NOBODY = "setpriv --reuid=65534 --regid=65534 --clear-groups --pdeathsig=keep"
INSTANCES = "SELECT generation, node FROM log ORDER BY rowid"


@unittest.skipUnless(os.geteuid() == 0, "needs root")
class Faults(Case):
    def setUp(self):
        self.hosts = self.cluster(3, start=False, flags=["-idle-seconds", IDLE_SECONDS])
        self.network = Network(self.hosts.nodes)
        self.addCleanup(self.network.close)
        public = self.enterContext(tempfile.TemporaryDirectory())
        for directory in public, self.hosts.folder:
            os.chmod(directory, 0o755)
        shutil.copy(marmot.PRELOAD, public)
        self.launcher = [*AS_NOBODY.split(), shutil.copy(marmot.MARMOT, public)]
        self.disks = {}
        self.addCleanup(lambda: [disk.close() for disk in self.disks.values()])
        for node in self.hosts.nodes:
            self.insert_disk(node)
        self.supervisors = {}
        self.addCleanup(lambda: [s.kill() for s in self.supervisors.values()])
        self.restart_missing()

    def insert_disk(self, node):
        directory = node.folder / "databases"
        self.disks[node] = Disk(directory)
        os.chown(directory, 0, 65534)
        directory.chmod(0o2770)
        node.path = lambda name="main": str(directory / f"{name}.db")

    def restart_missing(self):
        for node in self.hosts.nodes:
            if not node.running():
                node.start()
            if node not in self.supervisors or not self.supervisors[node].pids():
                self.supervisors[node] = Supervisor(node, launcher=self.launcher)

    @staticmethod
    def query(node, statement, *parameters):
        try:
            return marmot.read_plain(node.path(), statement, *parameters)
        except sqlite3.OperationalError:
            return []

    def settle(self):
        """Waits until all nodes follow one instance; returns it and its generation."""
        since = time.time()
        latest = "SELECT node, generation FROM log WHERE time > ? ORDER BY rowid DESC"

        def settled():
            self.restart_missing()
            rows = [self.query(n, latest + " LIMIT 1", since) for n in self.hosts.nodes]
            if not rows[0] or rows != rows[:1] * 3:
                return None
            node = self.hosts[rows[0][0][0]]
            idle = all(
                len(s.pids()) == 1 for n, s in self.supervisors.items() if n != node
            )
            idle = idle and role(node).get("standbys") == 2
            return idle and active_nodes(self.hosts.nodes) == [node] and rows[0][0]

        state = eventually(settled, 60, every=0.2)
        self.assertTrue(state, [s.log() for s in self.supervisors.values()])
        time.sleep(1 + random.random())  # faults hit at any point between renewals
        return self.hosts[state[0]], state[1]

    @contextlib.contextmanager
    def fault(self, kind, node):
        supervisor = self.supervisors[node]
        paused = {
            "host paused": [node.process.pid, *supervisor.pids()],
            "supervisor paused": [supervisor.process.pid],
            "application paused": supervisor.pids(),
            "node paused": [node.process.pid],
        }.get(kind, [])
        send(paused, signal.SIGSTOP)
        if kind == "program killed":
            os.kill(supervisor.program(), signal.SIGKILL)
        elif kind == "switchover":
            self.assertEqual(
                pane.command("switchover", "main", node=node).returncode, 0
            )
        elif kind == "supervisor killed":
            supervisor.process.kill()
        elif kind == "host killed":
            # The peers see no closed connection.
            self.network.set("cut", self.network.links(node.id), drop=True)
            node.kill()
            supervisor.kill()
        elif kind == "partition":
            self.network.set("cut", self.network.links(node.id), drop=True)
        try:
            yield
        finally:
            self.network.clear("cut")
            # The program resumes first, and tries to commit before it is killed.
            for pid in reversed(paused):
                send([pid], signal.SIGCONT)
                time.sleep(0.2)

    @contextlib.contextmanager
    def disk_full(self, node):
        self.disks[node].fill()
        yield
        self.disks[node].free()

    @contextlib.contextmanager
    def disk_read_only(self, node):
        node.process.exit_expected = True  # A node exits after a failed sync.
        self.disks[node].fail()
        yield
        node.kill()
        self.supervisors[node].kill()
        self.disks[node].close()
        self.insert_disk(node)

    @contextlib.contextmanager
    def permissions_lost(self, node):
        """A stricter chmod would reach all hosts, but another owner does not."""
        before = os.stat(node.path())
        os.chown(node.path(), 0, 0)
        yield
        os.chown(node.path(), before.st_uid, before.st_gid)

    @contextlib.contextmanager
    def open_transaction(self, node):
        with marmot.Session(node.path(), busy_ms=20000) as other:
            other.sql("BEGIN IMMEDIATE")
            yield

    @contextlib.contextmanager
    def on_standby(self, fault, active):
        """The program exits just after `fault` has hit one of the standbys."""
        with fault(self.standbys(active)[-1]):
            os.kill(self.supervisors[active].program(), signal.SIGKILL)
            yield

    @contextlib.contextmanager
    def restore(self, node):
        """The former instance must add no row to the restored ones."""
        backup, via = self.hosts.folder / "backup.db", random.choice(self.hosts.nodes)
        for command in "backup", "restore":
            done = pane.command(command, "main", backup, node=via)
            self.assertEqual(done.returncode, 0, done.stdout)
        restored = marmot.read_plain(backup, INSTANCES)
        yield
        self.settle()
        self.assertNotIn(restored[-1], self.query(node, INSTANCES)[len(restored) :])
        for saved in self.disks[via].directory.glob("*.before-marmot-*[0-9Z]"):
            self.assertInOrder(marmot.read_plain(saved, INSTANCES))
            saved.unlink()
        backup.unlink()

    def inject(self, kind, node):
        return {
            "disk full": self.disk_full,
            "disk read-only": self.disk_read_only,
            "permissions lost": self.permissions_lost,
            "open transaction": self.open_transaction,
            "standby's disk full": partial(self.on_standby, self.disk_full),
            "standby's transaction": partial(self.on_standby, self.open_transaction),
            "restore": self.restore,
        }.get(kind, partial(self.fault, kind))(node)

    def standbys(self, active):
        return [node for node in self.hosts.nodes if node != active]

    def assertInOrder(self, rows):
        """Returns the generations that have committed."""
        runs = [generation for (generation, _), _ in itertools.groupby(rows)]
        self.assertEqual(runs, sorted(set(runs)))
        return runs

    def takeover(self, kind):
        node, generation = self.settle()
        other = self.standbys(node)[0]
        # A few commits on a standby whose disk is full do not end the outage.
        unfit = self.standbys(node)[-1].id if kind.startswith("standby") else 0
        first = f"SELECT time FROM log WHERE generation > ? AND node != {unfit} LIMIT 1"
        began = time.time()
        with self.inject(kind, node):
            rows = eventually(lambda: self.query(other, first, generation))
            self.assertTrue(rows, f"no takeover after {kind}")
            if kind in ("partition", "node paused"):
                self.assertEqual(len(self.supervisors[node].pids()), 1)
        successor, _ = self.settle()
        self.assertEqual(successor == node, kind == "restore", kind)
        return rows[0][0] - began

    def test_instances_never_interleave(self):
        times, end = collections.defaultdict(list), time.monotonic() + SECONDS
        for kind in itertools.cycle(random.sample(list(LIMITS), len(LIMITS))):
            if time.monotonic() > end and len(times) == len(LIMITS):
                break
            times[kind].append(self.takeover(kind))
        node, _ = self.settle()
        rows = self.query(node, INSTANCES)
        runs = self.assertInOrder(rows)
        print(f"\n{len(rows)} commits by {len(runs)} instances")
        print("fault                  count  median s  max s  limit s")
        for kind, limit in LIMITS.items():
            middle, most = statistics.median(times[kind]), max(times[kind])
            print(f"{kind:22} {len(times[kind]):5} {middle:9.2f} {most:6.2f} {limit:8}")
        self.assertGreater(len(runs), len(LIMITS))
        self.assertEqual([k for k in LIMITS if max(times[k]) > LIMITS[k]], [])


class Changes(Case):
    def supervise(self, node, *command, **options):
        supervisor = Supervisor(node, *command, **options)
        self.addCleanup(supervisor.kill)
        return supervisor

    def assertActive(self, node, name="main"):
        self.assertTrue(eventually(lambda: role(node, name)["code"] == 200))

    def test_the_role_survives_compaction_a_move_and_a_restart(self):
        cluster = self.rows_cluster(3, flags=["-max-log-entries", 64])
        active = self.supervise(cluster[1])
        self.assertActive(cluster[1])
        self.assertSees(cluster[2], [(1,)], "SELECT 1 FROM log LIMIT 1")
        program = active.program()
        cluster[3].stop()
        self.assertSees(
            cluster[2], [(1,)], "SELECT count(*) > 150 FROM log", timeout=90
        )
        cluster[3].start().wait_ready()
        shard = pane.status(cluster[1])["databases"][0]["shard"]
        done = pane.command("rename", "main", "renamed", node=cluster[2])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertActive(cluster[1], "renamed")
        self.assertNotEqual(pane.status(cluster[1])["databases"][0]["shard"], shard)
        time.sleep(9)  # longer than a lease from the old shard
        self.assertEqual(active.program(), program)
        self.assertEqual(role(cluster[3], "renamed")["generation"], 1)

    @unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
    def test_the_role_survives_elections_and_restarts_beside_standbys(self):
        cluster = self.rows_cluster(3)
        active = self.supervise(cluster[1], "sleep", 600)
        self.assertActive(cluster[1])
        self.supervise(cluster[2])
        self.supervise(cluster[3], launcher=[marmot.RELEASE / "marmot"])
        shard = pane.status(cluster[1])["databases"][0]["shard"]

        def keeps_running(seconds):
            stopped = eventually(lambda: "stopping" in active.log(), seconds)
            self.assertFalse(stopped, active.log())

        for stop, seconds in (cluster[1].stop, 4), (cluster[1].kill, 2):
            self.assertBecomes(lambda: role(cluster[1]).get("standbys"), 2)
            keeps_running(2)
            stop()
            keeps_running(seconds)
            cluster[1].start()
        for leader in cluster[2], cluster[3]:
            self.assertBecomes(lambda: role(cluster[1]).get("standbys"), 2)
            done = pane.command("move", shard, leader.id, node=leader)
            self.assertEqual(done.returncode, 0, done.stdout)
            leader.process.send_signal(signal.SIGSTOP)
            keeps_running(5)
            leader.process.send_signal(signal.SIGCONT)
        self.assertEqual(role(cluster[1])["generation"], 1)

    def test_a_program_with_its_own_sqlite_is_fenced(self):
        """Its writes go through the supervisor of system calls."""
        cluster = self.rows_cluster(3)
        insert = "INSERT INTO rows VALUES('old', 1)"
        loop = f'while :; do sqlite3 {cluster[1].path()} "{insert}"; sleep 0.1; done'
        old = self.supervise(cluster[1], "env", "-i", "sh", "-c", loop)
        self.assertSees(cluster[2], [(1,)], "SELECT 1 FROM rows LIMIT 1")
        old.process.send_signal(signal.SIGSTOP)
        self.supervise(cluster[2], "sleep", 600)
        self.assertActive(cluster[2])
        count = marmot.read_plain(cluster[2].path(), "SELECT count(*) FROM rows")
        errors = old.log().count("Error")
        self.assertTrue(eventually(lambda: old.log().count("Error") > errors + 3))
        self.assertSees(cluster[1], count, "SELECT count(*) FROM rows", timeout=1)

    def test_a_wrong_port_is_reported_and_fails_a_switchover(self):
        cluster, port = self.rows_cluster(2), free_port()
        for node in cluster.nodes:
            flags = "-forward", f"{free_port()}:{port}"
            self.supervise(node, "sleep", 600, flags=flags)
            self.assertActive(cluster[1])
        done = pane.command("switchover", "-timeout", 1, "main", node=cluster[1])
        self.assertEqual(done.returncode, 1)
        self.assertIn("not listening", done.stdout)
        self.assertRegex(
            pane.command("status", node=cluster[1]).stdout,
            f"^degraded: singleton main on node 2 .* listen on localhost:{port}",
        )
        self.enterContext(socket.create_server(("127.0.0.1", port)))
        self.assertBecomes(lambda: pane.command("status", node=cluster[1]).stdout[:7], "healthy")

    def test_a_standby_is_a_ready_service(self):
        cluster = self.rows_cluster(2)
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind(str(cluster.folder / "notify"))
        manager.settimeout(marmot.DEADLINE)
        self.supervise(cluster[1])
        self.assertActive(cluster[1])
        env = {"NOTIFY_SOCKET": cluster.folder / "notify"}
        standby = self.supervise(cluster[2], env=env)
        self.assertEqual(manager.recv(100), b"READY=1")
        self.assertRegex(manager.recv(100), rb"^STATUS=standby, node 1 \(\S+\) has the role$")
        standby.process.send_signal(signal.SIGHUP)
        self.assertEqual(
            pane.command("switchover", "main", node=cluster[1]).returncode, 0
        )
        self.assertActive(cluster[2])
        standby.process.terminate()
        self.assertEqual(standby.process.wait(marmot.DEADLINE), -signal.SIGTERM)
        self.assertActive(cluster[1])

    @unittest.skipUnless(browser.program(), "chromium is not installed")
    def test_the_dashboard_shows_the_role(self):
        node = self.rows_cluster(1)[1]
        self.supervise(node, "sleep", 600)
        page = browser.Browser()
        self.addCleanup(page.close)
        page.open(f"http://127.0.0.1:{node.pane}/")
        table = "document.getElementById('hosts')?.innerText"
        self.assertTrue(page.wait(rf"/this node.*main\s+running/.test({table})"))

    @unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
    def test_released_nodes_and_supervisors_share_the_role(self):
        released = marmot.RELEASE / "marmot"
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), TABLE)
        cluster[3].program = released
        cluster.start()
        self.supervise(cluster[1])
        self.assertActive(cluster[1])
        for node in cluster[2], cluster[3]:
            self.supervise(node, launcher=[released])
            done = pane.command("switchover", "main", node.id, node=cluster[1])
            self.assertEqual(done.returncode, 0, done.stdout)
            self.assertActive(node)
        for command in "backup", "restore":
            done = pane.command(
                command, "main", cluster.folder / "b.db", node=cluster[1]
            )
            self.assertEqual(done.returncode, 0, done.stdout)
        self.assertSees(cluster[1], [(5, 3)], INSTANCES + " DESC LIMIT 1")

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_an_idle_standby_notices_its_failed_disk(self):
        cluster = self.cluster(2, start=False)
        disk = Disk(cluster[2].folder / "databases")
        self.addCleanup(disk.close)
        cluster[2].path = lambda name="main": str(disk.directory / f"{name}.db")
        cluster.start()
        for node in cluster.nodes:
            self.supervise(node, "sleep", 600)
            self.assertActive(cluster[1])
        self.assertBecomes(lambda: role(cluster[1])["standbys"], 1)
        disk.fail()
        self.assertBecomes(lambda: role(cluster[1])["standbys"], 0)
        self.assertRegex(role(cluster[1])["unfit"][0]["why"], "(?i)read-only")

    def keeps_the_role(self, prepare):
        """Each start runs the shell command `prepare` in -db-dir, and then writes."""
        cluster = self.cluster(3, start=False, databases=())
        script = f"""set -e; cd "${{3%/*}}"
            create() {{ sqlite3 $1 '.timeout 20000' 'CREATE TABLE old(a)'; }}
            {prepare}; exec "$1" -c "$2" "$3" "$4" """
        for node in cluster.nodes:
            directory = node.folder / "databases"
            node.path = lambda name="main", at=directory: str(at / name)
            node.start("-db-dir", directory)
        for node in cluster[1], cluster[2]:
            writer = marmot.PYTHON, WRITER, node.wait_ready().path(), node.id
            self.supervise(
                node, "sh", "-c", script, "sh", *writer, database=node.path()
            )
            self.assertActive(cluster[1])
        settled = "SELECT generation, node FROM log GROUP BY 1 HAVING count(*) > 40"
        self.assertSees(cluster[3], [(1, 1)], settled)
        done = pane.command("switchover", "main", node=cluster[3])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertSees(cluster[3], [(2, 2)], settled)
        self.assertBecomes(
            lambda: [
                (r["name"], r["generation"], r["problem"])
                for r in pane.status(cluster[3])["singletons"]
            ],
            [("main", 2, None)],
        )

    def test_the_role_survives_a_delete_for_longer_than_its_lease(self):
        self.keeps_the_role("create main; rm main; sleep 9; test ! -e main")

    def test_the_role_survives_a_delete_of_all_files(self):
        self.keeps_the_role("create main; rm -f main main-wal main-shm")

    def test_the_role_stays_with_the_path_when_the_file_is_renamed(self):
        self.keeps_the_role("create main; mv main broken$4; sleep 3; rm -f broken1")

    def test_the_role_survives_a_rename_onto_its_database(self):
        self.keeps_the_role("create new; mv new main")

    def test_the_role_leaves_a_full_raft_log(self):
        cluster = self.cluster(3, start=False)
        disk = SmallDisk(cluster[1].raft, "100m")
        self.addCleanup(disk.close)
        cluster.start()
        for node in cluster[1], cluster[2]:
            self.supervise(node)
            self.assertActive(cluster[1])
        disk.fill()
        cluster[1].wait_log("disk_full", 120)
        self.assertTrue(eventually(lambda: role(cluster[2])["code"] == 200, 15))

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_a_wrapper_changes_to_a_user_that_may_not_write(self):
        cluster = self.rows_cluster(1)
        node = cluster[1]
        cluster.folder.chmod(0o755)
        script = f"exec sleep 600 < {node.path()}"
        only = self.supervise(node, *AS_NOBODY.split(), "sh", "-c", script)
        self.assertTrue(eventually(lambda: "the program cannot write" in only.log()))
        self.assertEqual(role(node)["code"], 503)
        for file in node.folder.glob("main.db*"):
            file.chmod(0o666)
        self.assertBecomes(lambda: role(node)["generation"], 2)
        self.assertActive(node)

    def test_an_abandoned_pause_ends(self):
        node = self.rows_cluster(1)[1]
        supervisor = self.supervise(node)
        self.assertActive(node)
        self.assertBecomes(
            lambda: pane.ask(node, "/pause/main?token=7", "POST").json()["done"], True
        )
        self.assertEqual((role(node)["state"], len(supervisor.pids())), ("paused", 1))
        self.assertActive(node)

    def test_the_role_rests_while_no_host_gets_the_write_lock(self):
        cluster = self.rows_cluster(3, flags=["-idle-seconds", 0])
        other = cluster.session(3)
        self.writes(other, "BEGIN IMMEDIATE")
        first = self.supervise(cluster[1])
        self.assertBecomes(lambda: role(cluster[3])["node"], 1)
        self.supervise(cluster[2])
        self.assertBecomes(lambda: role(cluster[3])["node"], 2)
        self.assertIn("cannot take the write lock", first.log())
        self.assertFalse(eventually(lambda: role(cluster[3])["generation"] > 2, 12))
        other.sql("COMMIT")
        self.assertActive(cluster[2])

    def test_the_program_waits_for_its_other_database(self):
        flags = ["-max-log-bytes", "1MiB", "-image-rate", "2MiB"]
        cluster = self.rows_cluster(3, databases=("main", "jobs"), flags=flags)
        jobs, count = cluster.session(1, "jobs"), "SELECT 'jobs', count(*) FROM jobs"
        self.writes(jobs, "CREATE TABLE jobs(a)")
        self.assertSees(cluster[2], [("jobs", 0)], count, "jobs")
        cluster[2].stop()
        for _ in range(12):
            self.writes(jobs, "INSERT INTO jobs VALUES(randomblob(1000000))")
        reader = self.supervise(cluster[2], "sqlite3", cluster[2].path("jobs"), count)
        cluster[2].start()
        self.assertEqual(reader.process.wait(marmot.DEADLINE), 0)
        self.assertIn("jobs|12", reader.log())


if __name__ == "__main__":
    unittest.main()
