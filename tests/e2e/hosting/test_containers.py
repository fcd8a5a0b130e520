"""-exec, and a node and its application in separate process namespaces."""

import json
import os
import shlex
import shutil
import signal
import subprocess
import unittest

import manual
import marmot
from case import Case
from marmot import eventually
from singleton import descendants

import pane

CONTAINER = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"]
needs_root = unittest.skipUnless(os.geteuid() == 0, "needs root")

# Writes 20 rows at its start, and 20 more when it is asked to stop.
APPLICATION = """
import os, signal, sqlite3, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM, signal.SIGHUP])
print("existed:", os.path.exists(sys.argv[1]), flush=True)
db = sqlite3.connect(sys.argv[1], timeout=20, isolation_level=None)
db.execute("CREATE TABLE IF NOT EXISTS t(a)")
def write():
    for _ in range(20):
        db.execute("INSERT INTO t VALUES(1)")
    print("rows: %d" % db.execute("SELECT count(*) FROM t").fetchone(), flush=True)
write()
while signal.sigwait([signal.SIGTERM, signal.SIGHUP]) == signal.SIGHUP:
    print("reloaded", flush=True)
write()
sys.exit(7)
"""
# Works for two seconds in one transaction, and sleeps in the next. A program that gets
# no processor time is idle, so it may lose the lock if it has measured such a pause.
WORKS_THEN_SLEEPS = """
import os, sqlite3, sys, time
db = sqlite3.connect(sys.argv[1], timeout=20)
while input() == "work":
    ticks = [time.monotonic()]
    db.execute("INSERT INTO rows VALUES('works', 1)")
    print(flush=True)
    for _ in range(20):
        time.sleep(0.1)
        used = os.times()[:2]
        while os.times()[:2] == used:
            pass
        ticks.append(time.monotonic())
    try:
        db.commit()
        print("committed", flush=True)
    except sqlite3.OperationalError as error:
        ticks.append(time.monotonic())
        db.rollback()
        pause = max(b - a for a, b in zip(ticks, ticks[1:]))
        print("starved" if pause > 0.5 else error, flush=True)
db.execute("INSERT INTO rows VALUES('sleeps', 1)")
print(flush=True)
sys.stdin.read()
"""


class OneVolume(Case):
    """Two single-node clusters are given the same databases."""

    def setUp(self):
        self.old, self.new = (
            self.cluster(1, start=False, databases=())[1] for _ in range(2)
        )
        self.volume = self.old.folder / "volume"
        self.volume.mkdir()

    def starts_only_after_the_old_node(self, *flags):
        self.new.start(*flags, "-exec", "true")
        self.assertExits(self.new, f"fatal another marmot node manages {self.volume}")
        self.assertNotIn("exec_started", self.new.log())
        self.old.kill()
        self.new.start(*flags).wait_ready()

    def with_private_sockets(self, *flags):
        """The new node cannot reach the sockets, as in another container."""
        sockets = self.old.folder / "sockets"
        self.old.start(*flags, "-socket-dir", sockets).wait_ready()
        self.old.process.send_signal(signal.SIGSTOP)
        sockets.rename(self.old.folder / "hidden")
        self.starts_only_after_the_old_node(*flags, "-socket-dir", sockets)

    def test_a_directory_has_one_node(self):
        self.with_private_sockets("-db-dir", self.volume)

    def test_a_file_has_one_node(self):
        self.with_private_sockets("-db-path", self.volume / "a.db")

    @unittest.skipUnless(marmot.RELEASE.exists(), "run scripts/build-release")
    def test_a_released_node_keeps_its_directory(self):
        self.old.program = marmot.RELEASE / "marmot"
        self.old.start("-db-dir", self.volume).wait_ready()
        self.starts_only_after_the_old_node("-db-dir", self.volume)

    def test_two_nodes_can_have_different_files(self):
        for node, name in (self.old, "a.db"), (self.new, "b.db"):
            node.start("-db-path", self.volume / name, "-socket-dir", node.folder / "s")
            node.wait_ready()


class OneArchive(Case):
    """Single-node containers share only their archive."""

    def setUp(self):
        self.old, self.new = (self.cluster(1, start=False)[1] for _ in range(2))
        self.archive = self.old.folder / "archive"
        pane.command("create-archive", self.archive)

    def start(self, node, every):
        application = shlex.join([marmot.PYTHON, "-c", APPLICATION, node.path()])
        flags = "-archive", self.archive, "-archive-restore", "-archive-every", every
        return node.start(*flags, "-exec", application)

    def stop(self, node):
        node.process.terminate()
        self.assertEqual(node.wait_exit(), 7)

    def test_a_replacement_waits_and_gets_the_last_rows(self):
        self.start(self.old, "1h").wait_log("rows: 20")
        self.start(self.new, "1h").wait_log("another container uses|rows: ")
        self.stop(self.old)
        self.assertEqual(self.new.wait_log(r"rows: (\d+)")[1], "60")
        self.stop(self.new)
        lease = json.loads((self.archive / "@container.json").read_text())
        self.assertEqual(lease["duration_ms"], 0)

    def test_only_the_last_volume_starts_again(self):
        for node, rows in (self.old, 20), (self.new, 60), (self.new, 100):
            self.start(node, "1s").wait_log(f"rows: {rows}")
            self.stop(node)
        lease = self.archive / "@container.json"
        before = lease.read_text()
        self.assertEqual(self.start(self.old, "1s").wait_exit(), 1)
        self.assertIn("after this volume", self.old.log())
        self.assertEqual(lease.read_text(), before)
        lease.unlink()
        self.start(self.old, "1s").wait_log("rows: 60")
        self.stop(self.old)

    def test_a_corrupt_lease_is_not_free(self):
        lease = self.archive / "@container.json"
        lease.write_text("{")
        self.start(self.new, "1s").wait_log("another container uses|exec_started")
        self.assertNotIn("exec_started", self.new.log())
        lease.unlink()
        self.new.wait_log("rows: 20")
        self.stop(self.new)

    def test_the_lease_is_renewed_until_a_crash_and_then_expires(self):
        self.start(self.old, "1s").wait_log("rows: 20")
        lease = self.archive / "@container.json"
        before = lease.read_text()
        self.assertTrue(eventually(lambda: lease.read_text() != before))
        self.stop(self.old)
        lease.write_text(before)  # A crash leaves the lease like this.
        self.start(self.new, "1s").wait_log("(?s)another container uses.*rows: ")
        self.stop(self.new)


class Exec(Case):
    def node(self):
        return self.cluster(1, start=False)[1]

    @needs_root
    def test_an_empty_container_gets_every_row_of_a_stopped_one(self):
        cluster = self.cluster(1, start=False, databases=())
        node, data = cluster[1], cluster[1].folder / "databases"

        def arguments(example):
            example = example.replace("s3://bucket/shop", "/data/archive").replace("\\", "")
            return shlex.split(example.replace(" /data/", f" {node.folder}/"))[1:]

        create, start = manual.blocks("console")["CONTAINERS.md#one-container"]
        self.assertEqual(pane.command(*arguments(create)).returncode, 0)
        flags = arguments(start)[:-1]
        application = shlex.join([marmot.PYTHON, "-c", APPLICATION, f"{data}/app.db"])
        command = node.command("-archive-every", "1h", *flags, application)
        for rows in 20, 60:
            node.start_command([*CONTAINER, *command]).wait_log(f"rows: {rows}")
            self.assertIn(f"existed: {rows > 20}", node.log())
            init = descendants(node.process.pid)[0]
            os.kill(init, signal.SIGHUP)
            node.wait_log("reloaded")
            os.kill(init, signal.SIGTERM)
            self.assertEqual(node.wait_exit(), 7)
            shutil.rmtree(data)
            shutil.rmtree(node.raft)

    def test_the_node_outlasts_an_application_behind_a_shell(self):
        """The entrypoint's log collector must also outlast the application."""
        node = self.node()
        application = shlex.join([marmot.PYTHON, "-c", APPLICATION, node.path()])
        script = f"trap 'exit 7' TERM; {application} & wait"
        command = node.command("-exec", shlex.join(["sh", "-c", script]))
        node.start_command(["bash", "-c", 'exec "$@" > >(cat)', "bash", *command])
        node.wait_log("rows: 20")
        node.process.terminate()
        self.assertEqual(node.wait_exit(), 7)
        self.assertTrue(eventually(lambda: "rows: 40" in node.log()), node.log())

    def test_the_node_repeats_its_last_upload(self):
        node = self.node()
        archive, away = node.folder / "archive", node.folder / "away"
        pane.command("create-archive", archive)
        application = shlex.join([marmot.PYTHON, "-c", APPLICATION, node.path()])
        node.start("-archive", archive, "-exec", application).wait_log("rows: 20")
        archive.rename(away)
        archive.touch()
        node.process.terminate()
        node.wait_log("exec_exited")
        self.assertFalse(eventually(lambda: not node.running(), 2.5))
        archive.unlink()
        away.rename(archive)
        self.assertEqual(node.wait_exit(), 7)
        copy = node.folder / "copy.db"
        done = pane.command("restore", "-o", copy, archive / "main")
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual(marmot.read_plain(copy, "SELECT count(*) FROM t"), [(40,)])

    def test_the_node_does_not_leave_its_last_commits_to_a_peer(self):
        cluster = self.cluster(2, start=False)
        archive, copy = cluster.folder / "archive", cluster.folder / "copy.db"
        pane.command("create-archive", archive)
        flags = "-archive", archive, "-archive-every", "1h"
        application = shlex.join([marmot.PYTHON, "-c", APPLICATION, cluster[2].path()])
        cluster[1].start(*flags)
        cluster[2].start(*flags, "-exec", application).wait_log("rows: 20")
        cluster[2].process.terminate()
        self.assertEqual(cluster[2].wait_exit(), 7)
        pane.command("restore", "-o", copy, archive / "main")
        self.assertEqual(marmot.read_plain(copy, "SELECT count(*) FROM t"), [(40,)])

    def test_the_application_waits_for_a_majority(self):
        cluster = self.cluster(2, start=False)
        create = f"sqlite3 {cluster[1].path()} '.timeout 20000' 'CREATE TABLE t(a)'"
        cluster[1].start("-exec", create).wait_log("exec_waiting")
        self.assertEqual(cluster[1].stop(), 0)
        self.assertNotIn("exec_started", cluster[1].log())
        cluster[2].start()
        cluster[1].start("-exec", f"LD_PRELOAD={marmot.PRELOAD} {create}")
        self.assertEqual(cluster[1].wait_exit(), 0)
        self.assertSees(cluster[2], [("t",)], "SELECT name FROM sqlite_master")

    def test_a_singleton_stops_when_its_node_exits(self):
        node = self.node()
        node.env = {"MARMOT_REQUIRE": "1"}
        script = 'trap "exit 3" TERM; echo required=$MARMOT_REQUIRE; sleep 600 & wait'
        node.start("-exec", f"marmot run -singleton {node.path()} -- sh -c '{script}'")
        node.wait_log("required=1")
        os.kill(descendants(node.process.pid)[0], signal.SIGTERM)
        self.assertEqual(node.wait_exit(), 3)

    def test_the_log_explains_a_wrong_configuration(self):
        node = self.node()
        missing = node.folder / "missing"
        node.env = {"MARMOT_DBDIR": "a", "MARMOT_SHARDS": "1", "MARMOT_REQUIRE": "1"}
        node.start("-db-dir", missing / "databases")
        node.wait_log("parent directory must exist")
        node.wait_log("started node=")
        self.assertIn("unknown_variable name=MARMOT_DBDIR ", node.log())
        self.assertNotRegex(node.log(), "name=MARMOT_(SHARDS|REQUIRE)")
        node.kill()
        node.wipe()
        node.start("-archive", missing, "-archive-restore", "-exec", "true")
        node.wait_log(f"exec_waiting .*{missing}")

    def test_a_bad_command_is_reported(self):
        node = self.node()
        self.assertExits(node.start("-exec", "a && b"), "use sh -c", 2)
        self.assertExits(node.start("-exec", "no-such-program"), "No such file", 127)


@needs_root
class SeparateContainers(Case):
    def start(self):
        cluster = self.rows_cluster(2, flags=["-idle-seconds", 1])
        cluster[1].stop()
        cluster[1].start_command([*CONTAINER, *cluster[1].command()]).wait_ready()
        self.addCleanup(cluster[1].kill)
        return cluster

    def open_transaction(self, cluster, *launcher):
        """Returns a session on node 2 once a program sleeps in a transaction."""
        program = [marmot.PYTHON, "-c", WORKS_THEN_SLEEPS, cluster[1].path()]
        application = marmot.spawn(
            [*CONTAINER, *launcher, *program],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
            env=marmot.environment(False),
        )
        self.enterContext(application)
        self.addCleanup(application.kill)
        other = cluster.session(2, busy_ms=20000)
        for _ in range(10):
            application.stdin.write(b"work\n")
            application.stdout.readline()
            other.sql("INSERT INTO rows VALUES('other', 1)")
            if (outcome := application.stdout.readline()) != b"starved\n":
                break
            other.sql("DELETE FROM rows")
        self.assertEqual(outcome, b"committed\n")
        self.assertEqual(other.sql("SELECT tag FROM rows"), [["works"], ["other"]])
        application.stdin.write(b"sleep\n")
        application.stdout.readline()
        return other

    def test_only_an_idle_writer_loses_the_write_lock(self):
        for launcher in (
            ("env", f"LD_PRELOAD={marmot.PRELOAD}"),
            (marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD"),
        ):
            cluster = self.start()
            self.open_transaction(cluster, *launcher).sql("DELETE FROM rows")
            cluster[1].wait_log(r"gave_way .*pid \d+ of another container")

    def test_a_writer_without_proc_causes_a_warning(self):
        cluster, hide = self.start(), ("sh", "-c", 'mount -t tmpfs none /proc && exec "$@"', "sh")
        self.open_transaction(cluster, *hide, "env", f"LD_PRELOAD={marmot.PRELOAD}")

        def warnings():
            return str(pane.status(cluster[1])["health"]["warnings"])

        self.assertTrue(eventually(lambda: "cannot tell whether" in warnings()))

    def test_process_one_reaps_orphans(self):
        node = self.start()[1]
        before = descendants(node.process.pid)
        enter = ["nsenter", "--pid", "--target", before[0]]
        self.assertEqual(marmot.run([*enter, "sh", "-c", "sleep 0.1 &"]).returncode, 0)
        self.assertBecomes(lambda: descendants(node.process.pid), before)
        os.kill(before[0], signal.SIGTERM)
        self.assertEqual(node.wait_exit(), 0)


if __name__ == "__main__":
    unittest.main()
