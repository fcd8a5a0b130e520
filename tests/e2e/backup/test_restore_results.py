"""A restore is done, not done or unknown, and says which."""

import json
import signal
import subprocess

import marmot
from failpoints import BUILD, FailCase
from marmot import eventually
from restores import RestoreCase, make_large

from pane import status

TABLES = "SELECT name FROM sqlite_master"
# These points commit a file of so many megabytes.
COMMITS = ("node.committed", 1), ("restore.publish", 35)


class Results(FailCase, RestoreCase):
    def begin(self, node, *words, stdin=None):
        process = subprocess.Popen(
            ["env", "--default-signal=INT", marmot.MARMOT, *words, "-json",
             "-pane", f"127.0.0.1:{node.pane}"], stdin=stdin,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def finish(self, process, result, said):
        output, errors = process.communicate(timeout=60)
        answer = json.loads(output)
        self.assertEqual(answer["result"], result, errors)
        self.assertIn(said, errors)
        self.assertEqual("nothing was changed" in errors, result == "not_done")
        self.assertEqual(process.returncode == 0, result == "done")
        if answer["saved"] and result != "done":
            self.assertIn(answer["saved"], errors)
        return answer["saved"]

    def failing(self, rules, megabytes):
        """Returns a node with these failpoints, and a restore that has reached one."""
        cluster = self.fail_cluster(1)
        node = cluster[1]
        armed = self.restart_with(node, rules)
        self.writes(cluster.session(1), "DROP TABLE wide")
        file = make_large(cluster.folder / "new.db", "new", megabytes)
        armed.on()
        restore = self.begin(node, "restore", "main", file)
        self.assertTrue(eventually(armed.acted))
        return node, restore

    def test_a_commit_without_an_answer_is_unknown(self):
        for point, megabytes in COMMITS:
            node, restore = self.failing(f"{point}:1:kill", megabytes)
            self.assertDies(node.process, point)
            saved = self.finish(restore, "unknown", "completely or not at all")
            self.assertEqual(marmot.read_plain(saved, TABLES), [("rows",)])

    def test_a_node_that_does_not_answer_is_not_taken_for_another(self):
        cluster = self.cluster(1)
        cluster.session(1).sql("CREATE TABLE t(a)")
        file = make_large(cluster.folder / "new.db", "new", 2)
        restore = self.begin(cluster[1], "restore", "main", "-", stdin=subprocess.PIPE)
        with open(file, "rb") as source:
            restore.stdin.buffer.write(source.read())  # It has asked the pane by now.
        cluster[1].kill()
        self.finish(restore, "not_done", "cannot reach the node through")
        restore.stdin = None

    def test_ctrl_c_during_the_commit_is_too_late(self):
        for point, megabytes in COMMITS:
            node, restore = self.failing(f"{point}:1:pause", megabytes)
            self.assertStops(node.process, point)
            restore.send_signal(signal.SIGINT)
            node.process.send_signal(signal.SIGCONT)
            self.finish(restore, "done", "too late")
            self.assertSees(node, [("new",)], TABLES)

    def test_ctrl_c_cancels_a_staged_restore(self):
        node, restore = self.failing("restore.stage:2+:delay=1000", 35)
        restore.send_signal(signal.SIGINT)
        self.finish(restore, "not_done", "cancelled")
        self.writes(node.cluster.session(1), "INSERT INTO rows VALUES('a', 1)")
        self.assertSees(node, [("rows",)], TABLES)
        self.assertIntact(node)

    def test_a_staged_restore_follows_a_rename(self):
        node, restore = self.failing("restore.stage:2+:delay=1000", 35)
        self.succeeds("rename", "main", "other", node=node)
        self.finish(restore, "done", "")
        node.wait_log("database_restored db=other")
        self.assertSees(node, [("new",)], TABLES)

    def test_a_drop_is_named_as_a_cause(self):
        node, restore = self.failing("restore.stage:2+:delay=1000", 35)
        self.succeeds("drop", "-yes", "main", node=node)
        self.finish(restore, "unknown", "main was dropped")

    def test_a_failed_import_leaves_no_empty_database(self):
        cluster = self.cluster(1, replicas=1, databases=(), start=False)
        voter, replica = cluster.nodes
        armed = self.armed(voter, "restore.stage:2+:delay=1000")
        voter.program, voter.env = BUILD / "marmot", armed.environment()
        for node in cluster.nodes:
            (node.folder / "dbs").mkdir()
            node.start("-db-dir", node.folder / "dbs")
        for node in cluster.nodes:
            node.wait_ready()
        small = make_large(cluster.folder / "small.db", "new", 1)
        self.finish(self.begin(replica, "import", small), "not_done", "on a voter")
        self.assertEqual([*replica.folder.glob("dbs/small.db*")], [])
        armed.on()
        large = self.begin(voter, "import", make_large(cluster.folder / "new.db", "new", 35))
        self.assertTrue(eventually(armed.acted))
        large.send_signal(signal.SIGINT)
        self.finish(large, "not_done", "cancelled")
        self.assertBecomes(lambda: [*cluster.folder.glob("*/dbs/*.db")], [])
        self.succeeds("import", small, "new.db", node=voter)
        self.assertSees(replica, [("new",)], TABLES, "dbs/new")

    def test_ctrl_c_while_another_program_has_the_write_lock(self):
        cluster = self.rows_cluster(1)
        node = cluster[1]
        cluster.session(1).sql("BEGIN IMMEDIATE")
        file = make_large(cluster.folder / "new.db", "new", 1)
        restore = self.begin(node, "restore", "main", file)
        self.assertBecomes(lambda: status(node)["databases"][0]["writing"]["waiting"], 1)
        restore.send_signal(signal.SIGINT)
        self.assertIsNone(self.finish(restore, "not_done", "cancelled"))
        self.assertEqual(restore.returncode, -signal.SIGINT)
        self.assertEqual(list(node.folder.glob(".marmot-restore*")), [])
