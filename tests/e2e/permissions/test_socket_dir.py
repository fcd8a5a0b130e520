"""-socket-dir: only regular files lie beside the databases."""

import shutil
import unittest

import marmot
from case import ROWS, Case
from marmot import eventually

POSITION = r"^\d+:[0-9a-f]{16}$"


class SocketDir(Case):
    def start(self, node, *flags):
        (node.folder / "dbs").mkdir(exist_ok=True)
        node.start("-db-dir", node.folder / "dbs", *flags).wait_ready()
        return node.folder / "dbs"

    def assertReplicates(self, path, sql):
        done = marmot.cli(path, sql, "PRAGMA marmot_position")
        self.assertRegex(done.stdout, POSITION)

    def test_a_copy_of_the_directory_is_complete_and_independent(self):
        node = self.cluster(1, databases=(), start=False)[1]
        sockets, backup = node.folder / "sockets", node.folder / "backup"
        data = self.start(node, "-socket-dir", sockets)
        self.assertReplicates(data / "a.db", ROWS)
        own_sqlite = marmot.run(
            [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD", "sqlite3"]
            + ["-cmd", ".timeout 9000", data / "a.db", "INSERT INTO rows VALUES(1, 1)"]
        )
        self.assertEqual(own_sqlite.stdout, "")
        self.assertEqual([p for p in data.iterdir() if not p.is_file()], [])
        shutil.copytree(data, backup, copy_function=shutil.copyfile)
        (backup / ".marmot-claim").unlink()
        done = marmot.cli(backup / "a.db", "DELETE FROM rows RETURNING n")
        self.assertEqual(done.stdout, "1\n")
        self.assertEqual(marmot.cli(backup / "b.db", ROWS).stdout, "")
        self.assertFalse((data / "b.db-marmot").exists())
        self.assertSees(node, [(1, 1)], "SELECT * FROM rows", name="dbs/a")

    def test_the_flag_can_be_added_and_removed(self):
        cluster = self.cluster(1, start=False)
        node, flags = cluster[1], ["-socket-dir", cluster.folder / "sockets"]
        marmot.make_database(node.path(), ROWS)
        node.start().wait_ready()
        session = cluster.session(1)
        for extra in flags, [], flags:
            node.stop()
            node.start(*extra).wait_ready()
            self.writes(session, "INSERT INTO rows VALUES(1, 1)")
            self.assertEqual((node.folder / "main.db-marmot").is_file(), bool(extra))
        other = marmot.Node(cluster, 2)
        other.start("-db-path", f"second={node.path()}")
        self.addCleanup(other.kill)
        self.assertExits(other, "another marmot node manages")
        node.stop()
        session.close()
        shutil.rmtree(flags[1])  # as /run is after a reboot
        refused = marmot.cli(node.path(), "DELETE FROM rows", timeout_ms=0)
        self.assertIn("database is locked", refused.stdout)
        self.assertEqual(marmot.run(node.command("-cleanup", *flags)).returncode, 0)
        self.assertEqual([*node.folder.glob("*-marmot*"), *flags[1].iterdir()], [])

    def test_sockets_that_were_removed_come_back(self):
        node = self.cluster(1, databases=(), start=False)[1]
        sockets = node.folder / "run/sockets"
        data = self.start(node, "-socket-dir", sockets)
        self.assertReplicates(data / "a.db", ROWS)
        before = {path.name for path in sockets.iterdir()}
        shutil.rmtree(sockets.parent)
        (data / ".marmot").rename(node.folder / "moved")
        self.assertTrue(
            eventually(
                lambda: (
                    {path.name for path in sockets.glob("*")} == before
                    and (data / ".marmot").exists()
                )
            )
        )
        self.assertReplicates(data / "a.db", "INSERT INTO rows VALUES(1, 1)")
        self.assertReplicates(data / "b.db", ROWS)


if __name__ == "__main__":
    unittest.main()
