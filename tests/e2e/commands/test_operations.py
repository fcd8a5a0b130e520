"""An operator's first hour: a waiting node, roles, and the configuration file."""

import json
import os
import shutil
import socket
import subprocess
import unittest

import marmot
from marmot import eventually
from members import FEW, SHARDS, MemberCase
from witness import with_witness

import pane


def configure(node, *lines):
    """Writes a configuration file for the node, and returns its path."""
    path = node.folder / "marmot.conf"
    common = (
        f"bind {node.address()}",
        f"bind-pane 127.0.0.1:{node.pane}",
        f"raft-path {node.raft}",
        f"db-dir {node.folder / 'databases'}",
        f"shards {SHARDS}",
    )
    path.write_text("\n".join([*common, *lines]) + "\n")
    return path


def answer(node, path):
    try:
        return pane.ask(node, path)
    except OSError:
        return None


class Waiting(MemberCase):
    def test_the_first_host_names_the_missing_ones(self):
        cluster = self.cluster(3, start=False)
        first, second, third = cluster.nodes
        peers = "peers " + ", ".join(node.address() for node in cluster.nodes)
        manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.addCleanup(manager.close)
        manager.bind(str(cluster.folder / "notify"))
        manager.settimeout(marmot.DEADLINE)
        first.env = {"NOTIFY_SOCKET": cluster.folder / "notify"}

        def start(node):
            node.spare_reserve()
            node.start_command([node.program, "-config", configure(node, peers)])

        start(first)
        received = b""
        while b"READY=1" not in received:
            received += manager.recv(4096)
        self.assertIn(b"STATUS=waiting: 1 of 3 hosts answer", received)
        config = first.folder / "marmot.conf"
        printed = pane.command("-config", config, "status").stdout
        for node in second, third:
            self.assertIn(f"missing: {node.address()}\n", printed)
        self.assertEqual(pane.ask(first, "/health").status, 503)
        self.assertIn("waiting for its", pane.command("shuffle", node=first).stdout)

        start(second)
        self.assertTrue(
            eventually(
                lambda: pane.status(first)["waiting"]["missing"] == [third.address()]
            )
        )
        self.assertEqual(second.stop(), 0)
        start(second)
        start(third)
        self.assertTrue(eventually(lambda: pane.ask(first, "/health").status == 200))
        self.assertNotIn("waiting", pane.status(first))

        # Only the first start creates -db-dir: later its disk may be missing.
        self.assertEqual((first.folder / "databases").stat().st_mode & 0o7777, 0o2770)
        first.stop()
        shutil.rmtree(first.folder / "databases")
        start(first)
        first.wait_log("-db-dir .*no such file")
        self.assertFalse((first.folder / "databases").exists())

    def test_a_joining_node_names_the_members_that_do_not_answer(self):
        cluster = self.cluster(1, start=False)
        node = self.join(cluster, 2)
        self.assertTrue(
            eventually(
                lambda: (
                    (status := answer(node, "/status"))
                    and status.json()["waiting"]["missing"] == [cluster[1].address()]
                )
            )
        )


class Roles(MemberCase):
    def change(self, command, name, asked, status=0):
        done = pane.command(command, name, node=asked, timeout=90)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def test_a_replica_takes_the_place_of_a_voter(self):
        cluster = self.begin(2, replicas=1)
        old, kept, new = cluster.nodes
        on_old, on_new = cluster.session(1), cluster.session(3)
        insert = "INSERT INTO rows VALUES('direct', 1)"
        self.assertRefused(on_new, insert, "SQLITE_READONLY")
        writer = self.writer(cluster, kept, "meanwhile", 2)
        printed = self.change("promote", new.address(), old)
        self.assertEqual(printed, f"node 3 ({new.address()}) is a voter.\n")
        self.writes(on_new, insert)
        self.writes(on_old, insert)
        self.change("demote", 1, old)
        self.assertEqual({g["role"] for g in pane.status(old)["groups"]}, {"standby"})
        self.assertRefused(on_old, insert, "SQLITE_READONLY")
        self.assertWrote(cluster, writer)

        old.kill()
        self.assertTrue(
            eventually(lambda: not pane.status(kept)["peers"][0]["connected"])
        )
        self.assertIn("is not connected", self.change("promote", 1, kept, 1))
        self.assertIn("several nodes", self.change("demote", "127.0.0.1", kept, 1))
        self.assertIn("not a member", self.change("demote", 9, kept, 1))
        self.writes(on_new, insert)
        new.stop()
        new.start().wait_ready()  # with the -role replica of its first start
        self.writes(on_new, insert)
        self.assertMembers(new, {1: "replica", 2: "voter", 3: "voter"})
        self.change("demote", 2, kept)
        self.assertIn("last voter", self.change("demote", 3, kept, 1))

    def test_a_witness_is_not_left_to_vote_alone(self):
        first = with_witness(self, FEW)[1]
        self.assertTrue(eventually(lambda: pane.status(first)["peers"][2]["witness"]))
        self.assertIn("is a witness", self.change("demote", 3, first, 1))
        self.change("demote", 2, first)
        self.assertIn("last voter that hosts", self.change("demote", 1, first, 1))

    def test_a_demotion_must_leave_a_majority(self):
        cluster = self.cluster(3, flags=FEW)
        self.assertMembers(cluster[1], dict.fromkeys([1, 2, 3], "voter"))
        cluster[3].kill()
        cluster[1].wait_log("peer_down node=3")
        self.writes(cluster.session(1), "CREATE TABLE t(a)")
        self.assertIn("no majority", self.change("demote", 2, cluster[1], 1))
        self.change("demote", 3, cluster[1])
        self.writes(cluster.session(1), "INSERT INTO t VALUES(1)")


@unittest.skipUnless(os.geteuid() == 0, "other users need root")
class ServiceUser(MemberCase):
    SERVICE, OTHER = 23001, 23002

    def as_user(self, user):
        return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups"]

    def test_root_recovers_the_node_and_doctor_checks_permissions(self):
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        cluster.folder.chmod(0o755)
        os.chown(node.folder, self.SERVICE, self.SERVICE)
        program = shutil.copy(node.program, cluster.folder)
        config = configure(node, f"peers {node.address()}", "expect 1")
        start = [*self.as_user(self.SERVICE), program, "-config", config]
        path = node.folder / "databases/app.db"
        node.start_command(start).wait_ready()
        self.assertEqual(marmot.cli(path, "CREATE TABLE t(a)").returncode, 0)
        node.wait_log(r"\bready db=app\b")

        for user, verdict in (self.SERVICE, "works"), (self.OTHER, "not replicated"):
            doctor = [program, "doctor", "-config", config, "-json", "/usr/bin/sqlite3"]
            done = marmot.run([*self.as_user(user), *doctor])
            self.assertEqual(json.loads(done.stdout)["verdict"], verdict, done.stdout)

        node.stop()
        copy = cluster.folder / "copy.db"
        marmot.make_database(copy, "CREATE TABLE t(a); INSERT INTO t VALUES(7)")
        copy.chmod(0o600)
        for more in [], ["-from", copy]:
            printed = subprocess.check_output(
                [program, "recover", "-config", config, "-yes", *more], text=True
            )
            self.assertNotIn("-join", printed)
            owners = {file.stat().st_uid for file in node.raft.iterdir()}
            self.assertEqual(owners, {self.SERVICE})
        node.start_command(start).wait_log("order_done")
        self.assertSees(node, [(7,)], "SELECT a FROM t", name="databases/app")

    def test_root_imports_into_a_hosted_path_that_has_no_file(self):
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        cluster.folder.chmod(0o755)
        os.chown(node.folder, self.SERVICE, self.SERVICE)
        program = shutil.copy(node.program, cluster.folder)
        config = configure(node, "node-id 1", f"db-path {node.path()}")
        node.start_command([*self.as_user(self.SERVICE), program, "-config", config])
        node.wait_ready()
        source = cluster.folder / "source.db"
        marmot.make_database(source, "CREATE TABLE t(a); INSERT INTO t VALUES(7)")
        done = marmot.run([marmot.MARMOT, "import", "-config", config, source, "main"])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertEqual(os.stat(node.path()).st_uid, self.SERVICE)
        self.assertSees(node, [(7,)], "SELECT a FROM t")
