"""Comparing and backing up nodes that have restarted without a majority."""

import marmot
from case import Case

from pane import command, status


class Survivors(Case):
    def test_a_backup_without_a_majority_fails_unless_it_may_be_stale(self):
        cluster = self.cluster(1, replicas=1)
        replica, folder = cluster[2], cluster.folder
        self.writes(cluster.session(1), "CREATE TABLE t(a)")
        self.assertSees(replica, [(0,)], "SELECT count(*) FROM t")
        cluster[1].kill()
        for words in ("main", folder / "one.db"), ("-all", folder / "all"):
            done = command("backup", *words, node=replica)
            self.assertEqual(done.returncode, 1, done.stdout)
            self.assertIn("-accept-stale", done.stdout)
            self.assertEqual([*folder.glob("one.db*"), *folder.glob("all/*")], [])
        for words in ("main", folder / "one.db"), ("-all", folder / "all"):
            done = command("backup", "-accept-stale", *words, node=replica)
            self.assertEqual(done.returncode, 0, done.stdout)
        for file in "one.db", "all/main":
            self.assertEqual(marmot.read_plain(folder / file, "SELECT count(*) FROM t"), [(0,)])

    def test_each_has_a_backup_and_a_position_after_recover(self):
        cluster = self.cluster(3)
        session = cluster.session(1)
        self.writes(session, "CREATE TABLE t(a)")
        self.assertSees(cluster[2], [(0,)], "SELECT count(*) FROM t")
        cluster[2].stop()
        self.writes(session, "INSERT INTO t VALUES(1)")
        cluster[3].kill()
        cluster[1].kill()

        txids = []
        for node, rows in (cluster[1], [(1,)]), (cluster[2], []):
            backup = cluster.folder / f"backup{node.id}.db"
            node.start()
            self.assertTrue(marmot.eventually(
                lambda node=node: "catching-up" in command("status", node=node).stdout))
            self.assertRegex(command("status", "-all", node=node).stdout,
                             rf"\nmain .* 8.0 KiB +at least 1 .*{node.id} \(unconfirmed\).* unknown ")
            done = command("backup", "-accept-stale", "main", backup, node=node)
            self.assertEqual(done.returncode, 0, done.stdout)
            self.assertRegex(done.stdout, r"position [1-9].*freshness unknown")
            self.assertEqual(marmot.read_plain(backup, "SELECT a FROM t"), rows)
            self.assertEqual(command("verify", node=node).returncode, 1)

            node.stop()
            done = command("recover", "-yes", "-raft-path", node.raft)
            self.assertEqual(done.returncode, 0, done.stdout)
            node.start().wait_ready()
            self.assertSees(node, rows, "SELECT a FROM t")
            txids.append(int(status(node)["databases"][0]["position"].split(":")[0]))
            node.stop()
        self.assertGreater(txids[0], txids[1])

        # A file that was changed offline is not passed off as a verified backup.
        node = cluster[3]
        with marmot.Session(node.path(), preload=False) as plain:
            plain.sql("CREATE TABLE foreign_table(a)")
        node.start()
        backup = cluster.folder / "backup3.db"
        self.assertTrue(marmot.eventually(
            lambda: "matches no state" in command("backup", "main", backup, node=node).stdout))
        self.assertFalse(backup.exists())
