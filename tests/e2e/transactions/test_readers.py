"""Any program can read any copy: the differential test for readers, and the situations
that have no counterpart on a plain file."""

import itertools
import os
import subprocess
import sys
import unittest

import marmot
from case import ROWS, Case
from methods import METHODS, session_with
from users import GROUP, OTHER, SERVICE

import pane

sys.path.append(str(marmot.ROOT / "tests" / "differential"))
import readers

needs_root = unittest.skipIf(os.geteuid() != 0, "needs root, to act as other users")
INSERT = "INSERT INTO rows VALUES('a', 1)"
COUNT = "SELECT count(*) FROM rows"


class SameAsPlainFile(unittest.TestCase):
    slow = True

    @needs_root
    def test_every_pair(self):
        command = [sys.executable, readers.__file__]
        with marmot.spawn(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True) as process:
            output = process.stdout.read()
        self.assertEqual(process.returncode, 0, output)

    def test_the_sample_has_every_pair(self):
        def pairs(scenarios):
            return {pair for s in scenarios for pair in itertools.combinations(s, 2)}

        self.assertEqual(pairs(readers.pairwise_scenarios()), pairs(readers.all_scenarios()))


@needs_root
class OtherAccounts(Case):
    def read_as(self, user, node):
        uri = f"file:{node.path()}?mode=ro"
        return marmot.run([*readers.as_user(user), "sqlite3", uri, COUNT]).stdout.strip()

    def stopped_node(self):
        """Returns a node that has run as root, and whose directory everybody may write."""
        cluster = self.rows_cluster(1)
        self.assertEqual(cluster.stop(), [0])
        cluster.folder.chmod(0o755)
        cluster[1].folder.chmod(0o777)
        return cluster[1]

    def assertWorksAsService(self, node):
        node.program = node.folder / "marmot"
        subprocess.run(["cp", marmot.MARMOT, node.program], check=True)
        subprocess.run(["chown", "-R", f"{SERVICE}:{GROUP}", node.raft, node.path(),
                        *node.folder.glob("main.db-marmot*")], check=True)
        node.start_command([*readers.as_user(SERVICE), *node.command()])
        node.wait_log("ready db=main")
        self.writes(node.cluster.session(1), INSERT)
        self.assertEqual(self.read_as(OTHER, node), "1")

    def test_a_chown_of_the_main_file_is_enough(self):
        node = self.stopped_node()
        self.assertEqual([os.stat(node.path() + s).st_uid for s in ("-wal", "-shm")], [0, 0])
        self.assertWorksAsService(node)

    def test_sidecars_of_a_reader_do_not_lock_the_node_out(self):
        node = self.stopped_node()
        marmot.cli(node.path(), COUNT, preload=False)  # The last connection removes them.
        self.assertEqual(self.read_as(OTHER, node), "0")
        self.assertEqual(os.stat(node.path() + "-shm").st_uid, OTHER)
        self.assertWorksAsService(node)

    def test_a_kill_during_the_first_copy_leaves_no_empty_database(self):
        cluster = self.cluster(1, replicas=1, start=False, flags=["-image-rate", "100KiB"])
        cluster.folder.chmod(0o755)
        marmot.make_database(cluster[1].path(),
                             ROWS + "; INSERT INTO rows VALUES(randomblob(3000000), 1)")
        for node in cluster.nodes:
            node.start()

        def answer():  # Other users cannot open the file until its permissions are known.
            said = self.read_as(OTHER, cluster[2])
            return "unable to open" not in said and said

        self.assertIn("database is locked", marmot.eventually(answer))
        cluster[2].kill()
        self.assertIn("disk I/O error", self.read_as(OTHER, cluster[2]))


class Roles(Case):
    def change_role(self, command, node):
        done = pane.command(command, node.id, node=node.cluster[1], timeout=90)
        self.assertEqual(done.returncode, 0, done.stdout)

    def assertOnlyReads(self, session):
        session.sql("BEGIN IMMEDIATE")
        session.sql(COUNT)
        self.assertRefused(session, INSERT, "SQLITE_READONLY")
        session.sql("COMMIT")

    def test_new_connections_follow_a_promotion_and_a_demotion(self):
        cluster = self.rows_cluster(1, replicas=1)
        path, lasting = cluster[2].path(), cluster.session(2)
        self.assertOnlyReads(lasting)
        self.change_role("promote", cluster[2])
        cluster[2].wait_log("role_changed node=2 role=voter")
        for method in METHODS:
            self.writes(session_with(self, method, path), INSERT)
        lasting.script(f"BEGIN IMMEDIATE; {INSERT}; COMMIT")
        self.change_role("demote", cluster[2])
        cluster[2].wait_log("role_changed node=2 role=replica")
        self.assertOnlyReads(lasting)
        for method in METHODS:
            self.assertOnlyReads(session_with(self, method, path))

    def test_a_replica_without_the_role_flag_gives_out_writable_connections(self):
        cluster = self.rows_cluster(2)
        node = cluster[2]
        self.change_role("demote", node)
        node.wait_log("role_changed node=2 role=replica")
        self.assertOnlyReads(cluster.session(2, env={"MARMOT_BEGIN": "immediate"}))
        sessions = [session_with(self, method, node.path()) for method in METHODS]
        for session in sessions:
            self.assertEqual(session.value(COUNT), 0)
        self.change_role("promote", node)
        node.wait_log("role_changed node=2 role=voter")
        for session in sessions:
            self.writes(session, INSERT)

    def test_an_unknown_name_uses_up_nothing(self):
        cluster = self.cluster(1, replicas=1, databases=(), start=False)
        for node in cluster.nodes:
            (node.folder / "d").mkdir()
            node.start("-db-dir", node.folder / "d")
        self.writes(cluster.session(cluster[1].wait_ready().id, "d/known", busy_ms=30000), ROWS)
        self.assertSees(cluster[2], [(0,)], COUNT, "d/known")
        before = sorted(os.listdir(cluster[2].folder / "d"))
        for method in METHODS:
            session = session_with(self, method, cluster[2].path(f"d/{method}"))
            self.assertRefused(session, COUNT,
                               "SQLITE_CANTOPEN" if method in ("shared", "compiled-in") else "SQLITE_PERM")
        self.assertEqual(sorted(os.listdir(cluster[2].folder / "d")), before)
        self.writes(cluster.session(1, "d/shared"), ROWS)
        self.assertSees(cluster[2], [(0,)], COUNT, "d/shared")
