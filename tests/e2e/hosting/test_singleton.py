"""marmot run -singleton, and marmot switchover. The cases that wait for a lease
to expire are in long_singleton.py."""

import os
import re
import select
import signal
import time
import unittest

import marmot
from case import Case
from marmot import eventually
from singleton import TABLE, WRITER, Supervisor, active_nodes, role
from small_disk import SmallDisk

import pane

GENERATIONS = "SELECT DISTINCT generation, node FROM log ORDER BY rowid"
# Ignores SIGTERM, and so does its child.
STUBBORN = "trap '' TERM; sleep 600 & echo child $!; wait"
# Replaces a database, fails to write to the old one, and then renames it for 2 s.
SWAPS = """
import contextlib, os, sqlite3, sys, time
os.chdir(sys.argv[1])
old, new = (sqlite3.connect(name, timeout=20) for name in "ab")
for db in old, new:
    db.executescript("CREATE TABLE IF NOT EXISTS t(a); INSERT INTO t VALUES(1)")
new.close()
os.rename("a", "old")
os.rename("b", "a")
with contextlib.suppress(sqlite3.Error):
    old.execute("DROP TABLE t")
end = time.monotonic() + 2
while time.monotonic() < end:
    os.rename("a", "b")
    os.rename("b", "a")
print("swapped", flush=True)
time.sleep(600)
"""
# Deletes the database before it writes, with the old file still open.
RECREATES = f"""
import os, sqlite3, sys
print("the file exists:", os.path.exists(sys.argv[1]), flush=True)
old = sqlite3.connect(sys.argv[1], timeout=20, isolation_level=None)
old.execute("CREATE TABLE old(a)")
for suffix in "", "-wal", "-shm":
    if os.path.exists(sys.argv[1] + suffix):
        os.remove(sys.argv[1] + suffix)
new = sqlite3.connect(sys.argv[1], timeout=20, isolation_level=None)
new.execute("{TABLE}")
old.close()
{WRITER}"""
# Never reopens its connection, like most servers.
KEEPS_CONNECTION = f"""
import contextlib, os, sqlite3, sys, time
row = int(os.environ["MARMOT_SINGLETON"].split(":")[0]), int(sys.argv[2])
db = sqlite3.connect(sys.argv[1], isolation_level=None)
db.execute("{TABLE}")
while True:
    with contextlib.suppress(sqlite3.Error):
        db.execute("INSERT INTO log VALUES(?, ?, 0)", row)
    time.sleep(0.1)
"""


def python(code, node):
    return marmot.PYTHON, "-S", "-c", code, node.path(), node.id


def verdict(node):
    return pane.command("status", node=node).stdout.splitlines()[0]


class Renames(Case):
    @marmot.expensive
    def test_a_restart_waits_for_the_renames_of_the_program(self):
        node = self.cluster(1, start=False)[1]
        directory = node.folder / "dbs"
        directory.mkdir()
        node.start("-db-dir", directory).wait_ready()
        supervisor = Supervisor(node, marmot.PYTHON, "-S", "-c", SWAPS, directory)
        self.addCleanup(supervisor.kill)
        eventually(lambda: "so it is restarted" in supervisor.log())
        self.assertRegex(supervisor.log(), "(?s)swapped.*so it is restarted")


class Singleton(Case):
    def supervise(self, node, *command, **options):
        supervisor = Supervisor(node, *command, **options)
        self.addCleanup(supervisor.kill)
        return supervisor

    def assertRole(self, node, /, **expected):
        eventually(lambda: expected.items() <= role(node).items())
        self.assertLessEqual(expected.items(), role(node).items())

    def succeeds(self, node, *words):
        done = pane.command(*words, node=node)
        self.assertEqual(done.returncode, 0, done.stdout)

    def fails(self, node, *words, saying):
        done = pane.command(*words, node=node)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertRegex(done.stdout, saying)

    def test_a_drop_is_refused_until_the_singleton_stops(self):
        cluster = self.cluster(2)
        node = cluster[2]
        self.supervise(cluster[1], "sleep", "infinity")
        self.assertRole(node, running=True)
        self.succeeds(node, "attach", f"second={node.path('second')}")
        with marmot.Session(node.path("second")) as session:
            session.sql("CREATE TABLE t(a)")
        for name in "main", "second":
            self.fails(node, "drop", "-yes", name, saying="singleton main is running.*marmot stop main")
        self.succeeds(node, "drop", "-yes", "-online", "second")
        self.succeeds(node, "stop", "main")
        self.succeeds(node, "drop", "-yes", "main")

    def test_the_role_moves_after_an_exit_and_a_switchover(self):
        """The database does not exist until the first instance creates it."""
        cluster = self.cluster(3)
        first = self.supervise(cluster[1])
        self.assertRole(cluster[1], code=200, node=1, generation=1)
        second = self.supervise(cluster[2], database=cluster[2].path())
        self.assertRole(cluster[2], code=503, node=1, here="standby")
        self.assertSees(cluster[3], [(1, 1)], GENERATIONS)
        self.assertIn(
            f"singleton main: active on node 1 ({cluster[1].address()}), generation 1 in main",
            pane.command("status", "-all", node=cluster[2]).stdout,
        )
        self.assertRegex(pane.command("status", node=cluster[2]).stdout, "this node .* main +standby")

        os.kill(first.program(), signal.SIGUSR1)
        self.assertEqual(first.process.wait(marmot.DEADLINE), -signal.SIGUSR1)
        self.assertSees(cluster[3], [(1, 1), (2, 2)], GENERATIONS)

        self.supervise(cluster[3])
        self.assertRole(cluster[3], here="standby")
        began = time.monotonic()
        done = pane.command("switchover", "main", "3", node=cluster[1])
        self.assertGreater(time.monotonic() - began, 5)  # It watches the program.
        node = f"node 3 ({cluster[3].address()})"
        self.assertIn(f"main: {node} has the role, generation 3\n", done.stdout)
        self.assertSees(cluster[1], [(1, 1), (2, 2), (3, 3)], GENERATIONS)
        self.assertRole(cluster[2], here="standby", node=3)
        self.assertRole(cluster[3], code=200)
        self.assertEqual(active_nodes(cluster.nodes), [cluster[3]])
        second.process.terminate()
        self.assertEqual(second.process.wait(marmot.DEADLINE), -signal.SIGTERM)

    def test_the_program_survives_a_restart_and_a_refused_switchover(self):
        cluster = self.rows_cluster(3)
        self.assertIn(
            "no active instance",
            pane.command("switchover", "main", node=cluster[2]).stdout,
        )
        only = self.supervise(cluster[1], "sleep", 600)
        self.assertRole(cluster[1], code=200)
        self.assertTrue(eventually(lambda: len(only.pids()) == 6))
        program = only.program()
        cluster[1].stop()
        cluster[1].start()
        self.assertRole(cluster[1], code=200)
        for target, why in ("9", "no node"), ("2", "no standby accepted"):
            done = pane.command("switchover", "main", target, node=cluster[2])
            self.assertEqual(done.returncode, 1)
            self.assertIn(why, done.stdout)
        self.assertRole(cluster[1], code=200, generation=1)
        self.assertEqual(only.program(), program)
        self.assertEqual(pane.ask(cluster[1], "/health?singleton=other").status, 404)

    def test_an_older_generation_is_killed_and_cannot_write(self):
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), TABLE)
        cluster.start()
        first = self.supervise(cluster[1], "sh", "-c", STUBBORN, flags=["-timeout", 1])
        self.assertTrue(eventually(lambda: "child" in first.log()))
        processes = first.pids()[1:]
        uuid = pane.status(cluster[1])["databases"][0]["uuid"]
        # This session stands for a process of generation 1 that has escaped.
        old = cluster.session(1, env={"MARMOT_SINGLETON": f"1:{uuid}"})
        old.sql("BEGIN IMMEDIATE")
        old.sql("INSERT INTO log VALUES(1, 1, 0)")

        self.supervise(cluster[2])
        self.assertRole(cluster[2], here="standby")
        self.assertEqual(
            pane.command("switchover", "main", node=cluster[3]).returncode, 0
        )
        self.assertEqual([p for p in processes if os.path.exists(f"/proc/{p}")], [])
        self.assertSees(cluster[2], [(2, 2)], GENERATIONS, timeout=20)
        self.assertRefused(old, "COMMIT", "SQLITE_READONLY")
        self.assertRefused(old, "DELETE FROM log", "SQLITE_READONLY")
        self.assertIn("lost the singleton role", old.value("PRAGMA marmot_status"))
        self.writes(cluster.session(1, busy_ms=20000), "CREATE TABLE others(a)")

    @marmot.expensive
    def test_the_role_leaves_a_node_that_scans_its_database(self):
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), "CREATE TABLE t AS SELECT zeroblob(20000000)")
        cluster.start()
        first = self.supervise(cluster[1])
        self.assertSees(cluster[2], [(1, 1)], GENERATIONS)
        self.supervise(cluster[2])
        self.assertRole(cluster[1], standbys=1)
        cluster[1].kill()
        slow = ["strace", "-Dfqo", "/dev/null", "--seccomp-bpf", "-P", cluster[1].path()]
        slow += ["-e", "trace=pread64", "-e", "inject=pread64:delay_enter=500000:when=20+"]
        cluster[1].start_command([*slow, *cluster[1].command()])
        self.assertSees(cluster[2], [(1, 1), (2, 2)], GENERATIONS)
        self.assertRegex(first.log(), "this host is not fit: .* is being opened and read")
        cluster[1].kill()

    def test_the_role_leaves_a_full_disk_only_for_a_fit_host(self):
        cluster, disks = self.cluster(2, start=False), {}
        for node in cluster.nodes:
            disk = disks[node.id] = SmallDisk(node.folder / "databases", "8m")
            self.addCleanup(disk.close)
            node.path = lambda name="main", disk=disk: f"{disk.folder}/{name}.db"
        cluster.start()
        first = self.supervise(cluster[1])
        self.assertSees(cluster[2], [(1, 1)], GENERATIONS)
        self.supervise(cluster[2])
        program = first.program()
        for number in 2, 1:
            disks[number].fill()
        self.fails(
            cluster[1], "switchover", "main", saying="node 2 .* is not fit: .* full"
        )
        self.assertRole(cluster[1], code=503, generation=1, running=False, standbys=0)
        self.assertEqual(first.program(), program)
        self.assertEqual(pane.ask(cluster[1], "/health").json()["status"], "disk-full")
        disks[2].free()
        self.assertSees(cluster[2], [(1, 1), (2, 2)], GENERATIONS)
        reason = re.compile("this host is not fit: .* is full")
        self.assertTrue(eventually(lambda: reason.search(first.log())), first.log())
        self.assertEqual([move["cause"] for move in pane.status(cluster[2])["role_moves"]], ["unfit"])

    def test_a_program_creates_and_recreates_its_database(self):
        cluster = self.cluster(3)
        first = self.supervise(cluster[1], *python(RECREATES, cluster[1]))
        self.assertRole(cluster[2], node=1)
        self.supervise(cluster[2], *python(RECREATES, cluster[2]))
        self.assertSees(cluster[3], [(1, 1)], GENERATIONS)
        self.assertIn("the file exists: False", first.log())
        self.assertRole(cluster[2], standbys=1)  # All versions are known now.
        uuid = pane.status(cluster[1])["databases"][0]["uuid"]
        self.succeeds(cluster[3], "switchover", "main")
        self.assertSees(
            cluster[1], [(1,)], "SELECT count(*) > 30 FROM log WHERE node = 2"
        )
        self.assertSees(cluster[3], [(2, 2)], GENERATIONS)
        self.assertRole(cluster[2], code=200, generation=2)
        escaped = cluster.session(1, env={"MARMOT_SINGLETON": f"1:{uuid}"})
        self.assertRefused(escaped, "DELETE FROM log", "SQLITE_READONLY")

    def test_a_program_whose_file_was_replaced_is_restarted(self):
        cluster = self.rows_cluster(2)
        self.supervise(cluster[1], *python(KEEPS_CONNECTION, cluster[1]))
        self.assertSees(cluster[2], [(1, 1)], GENERATIONS)
        os.remove(cluster[1].path() + "-wal")
        self.assertSees(cluster[2], [(1, 1), (2, 1)], GENERATIONS)

    def test_a_restore_restarts_the_program(self):
        cluster = self.rows_cluster(2, databases=("main", "other"))
        backup = cluster.folder / "backup.db"
        marmot.make_database(backup, TABLE)
        self.writes(cluster.session(2, "other"), TABLE)
        self.supervise(cluster[1])
        self.assertSees(cluster[2], [(1, 1)], GENERATIONS)
        self.supervise(cluster[2])
        self.succeeds(cluster[2], "restore", "main", backup)
        self.assertSees(cluster[2], [(3, 1)], GENERATIONS)
        self.succeeds(cluster[2], "restore", "-online", "other", backup)
        self.assertRole(cluster[2], generation=3)
        self.succeeds(cluster[2], "restore", "other", backup)
        self.assertSees(cluster[2], [(3, 1), (5, 1)], GENERATIONS)
        for command in "backup", "restore":
            self.succeeds(cluster[2], command, "-all", cluster.folder / "all")
        self.assertRole(cluster[1], code=200, generation=7)

    def test_recover_from_restarts_the_program(self):
        cluster = self.rows_cluster(3)
        backup, node = cluster.folder / "backup.db", cluster[3]
        marmot.make_database(backup, TABLE)
        self.writes(cluster.session(1), TABLE)
        node.stop()
        insert = "INSERT INTO log VALUES(${MARMOT_SINGLETON%%:*}, 1, 0)"
        script = (
            f'write() {{ sqlite3 {cluster[1].path()} ".timeout 60000" "{insert}"; }}; '
            "trap 'write && echo flushed; kill $!; exit' TERM; sleep 600 & write; wait"
        )
        only = self.supervise(cluster[1], "sh", "-c", script)
        self.assertSees(cluster[2], [(1, 1)], GENERATIONS)
        done = pane.command("recover", "-raft-path", node.raft, "-from", backup, "-yes")
        self.assertEqual(done.returncode, 0, done.stdout)
        node.start().wait_log("order_done")
        self.assertRegex(only.log(), "(?m)^flushed$")
        self.assertSees(cluster[2], [(3, 1)], GENERATIONS)

    def test_a_restore_does_not_stop_the_singleton_that_runs_it(self):
        node = self.rows_cluster(1)[1]
        backup = node.folder / "backup.db"
        marmot.make_database(backup, TABLE)
        restore = f"{marmot.MARMOT} restore -pane localhost:{node.pane} main {backup}"
        only = self.supervise(node, "sh", "-c", f"{restore} || {restore} -online")
        self.assertEqual(only.process.wait(marmot.DEADLINE), 0, only.log())
        self.assertIn("Add -online", only.log())

    def test_no_process_outlives_the_supervisor(self):
        node = self.rows_cluster(1)[1]
        only = self.supervise(node, "sh", "-c", f"(setsid sleep 600 &); {STUBBORN}")
        self.assertTrue(eventually(lambda: "child" in only.log()))
        processes = [os.pidfd_open(pid) for pid in only.pids()]
        only.process.kill()
        for process in processes:
            self.addCleanup(os.close, process)
            self.assertTrue(select.select([process], [], [], marmot.DEADLINE)[0])

    def test_demote_and_remove_hand_over_first(self):
        cluster = self.rows_cluster(3)
        self.supervise(cluster[1])
        for old, command in (1, "demote"), (2, "remove"):
            self.assertRole(cluster[old], code=200)
            self.assertRole(cluster[3], standbys=0)  # A demoted host no longer counts.
            self.supervise(cluster[old + 1])
            self.assertRole(cluster[3], standbys=1)
            self.succeeds(cluster[3], command, old)
            self.assertNotEqual(role(cluster[3])["node"], old)
        self.assertSees(cluster[3], [(3,)], "SELECT max(node) FROM log")

    def test_a_switchover_to_a_broken_program_fails(self):
        cluster = self.rows_cluster(3)
        self.supervise(cluster[1], "sleep", 600)
        self.assertRole(cluster[1], code=200)
        self.supervise(cluster[2], "no-such-program")
        self.supervise(cluster[3], "sh", "-c", "sleep 0.3; exit 1")
        self.assertBecomes(lambda: "program is missing" in str(role(cluster[1])), True)
        self.assertRole(cluster[1], standbys=1)
        self.fails(cluster[1], "switchover", "main", 2, saying="program is missing")
        self.assertRole(cluster[1], code=200, generation=1)
        self.fails(cluster[1], "switchover", "main", 3, saying="not running|not keep")
        self.assertRole(cluster[1], code=200)

    def test_every_node_reports_a_missing_standby_or_instance(self):
        cluster = self.rows_cluster(3)

        def shows(text, *values):
            self.assertBecomes(lambda: verdict(cluster[3]), text)
            metrics = pane.ask(cluster[3], "/metrics").body.decode()
            found = re.findall(r'marmot_singleton_\w+{db="main"} (\d)', metrics)
            self.assertEqual(tuple(map(int, found)), values)

        supervisors = [self.supervise(cluster[1], "sleep", 600)]
        shows("degraded: singleton main has no standby", 1, 0, 1, 0)
        supervisors.append(self.supervise(cluster[2], "sleep", 600))
        shows("healthy: 3 nodes, 1 database", 1, 1, 1, 0)
        self.assertIn(
            b"Stop it first", pane.ask(cluster[2], "/detach/main", "POST").body
        )
        self.fails(cluster[3], "retire", "main", saying="node 1 .* has the role")
        for supervisor in reversed(supervisors):
            supervisor.process.terminate()
            supervisor.process.wait(marmot.DEADLINE)
        cluster[3].stop()
        cluster[3].start()
        shows("degraded: singleton main runs nowhere", 0, 0, 1, 0)
        self.succeeds(cluster[3], "retire", "main")
        shows("healthy: 3 nodes, 1 database")

    def test_a_node_without_a_majority_does_not_advise_retiring_the_role(self):
        cluster = self.rows_cluster(2)
        self.supervise(cluster[1], "sleep", 600)
        self.assertRole(cluster[2], running=True)
        cluster[1].kill()
        self.assertRole(cluster[2], problem="is not known to run")
        self.assertNotIn("retire", pane.command("status", node=cluster[2]).stdout)

    def test_every_node_reports_a_crash_loop(self):
        cluster = self.rows_cluster(3)
        for number in 1, 2, 1:
            self.assertNotIn("crashing", verdict(cluster[3]))
            failing = self.supervise(cluster[number], "sh", "-c", "sleep 0.5; exit 7")
            self.assertEqual(failing.process.wait(marmot.DEADLINE), 7)
        for number in 1, 2:
            self.supervise(cluster[number], "sleep", 600)
        for node in cluster.nodes:
            self.assertRole(node, running=True, standbys=1)
            self.assertRegex(
                pane.command("status", node=node).stdout,
                "(?s)^degraded: singleton main keeps crashing.*node 1 .*, exited with status 7",
            )

    def test_the_health_line_follows_the_verdict(self):
        cluster = self.rows_cluster(2)
        self.assertBecomes(lambda: pane.ask(cluster[1], "/health").status, 200)
        cluster[2].kill()
        self.assertTrue(eventually(lambda: "no majority" in verdict(cluster[1])))
        self.assertIn(
            "health: no quorum", pane.command("status", node=cluster[1]).stdout
        )


if __name__ == "__main__":
    unittest.main()
