"""-cleanup deletes a Raft log only if the files have its transactions."""

import pathlib
import unittest

import marmot
from case import ROWS, Case

INSERT = "INSERT INTO rows VALUES(1, 1);"


class Cleanup(Case):
    def write_and_stop(self, node, commits):
        node.start("-max-log-entries", "16").wait_ready()
        node.wait_log("ready db=main")
        self.assertEqual(marmot.cli(node.path(), INSERT * commits + ";").stdout, "")
        self.assertEqual(node.stop(), 0)

    def after_power_failure(self, commits):
        """Returns a stopped node whose log has one commit more than its file."""
        node = self.cluster(1, start=False)[1]
        marmot.make_database(node.path(), ROWS)
        self.write_and_stop(node, commits)
        file = pathlib.Path(node.path())
        synced = file.read_bytes()
        node.start().wait_ready()
        self.assertEqual(marmot.cli(node.path(), INSERT).stdout, "")
        node.kill()
        file.write_bytes(synced)
        for suffix in "-wal", "-shm":
            pathlib.Path(node.path() + suffix).unlink()
        return node

    def assertReleases(self, node, rows):
        done = marmot.run(node.command("-cleanup"))
        self.assertEqual(done.returncode, 0, done.stdout)
        done = marmot.cli(node.path(), "SELECT count(*) FROM rows", preload=False)
        self.assertEqual(done.stdout, f"{rows}\n")

    def test_a_log_with_unapplied_commits_is_kept(self):
        for commits in 0, 2, 40:
            with self.subTest(commits=commits):
                node = self.after_power_failure(commits)
                done = marmot.run(node.command("-cleanup"))
                self.assertEqual(done.returncode, 1, done.stdout)
                self.assertIn("lacks transactions", done.stdout)
                self.write_and_stop(node, 1)
                self.assertReleases(node, commits + 2)

    def test_the_commits_can_be_discarded(self):
        node = self.after_power_failure(1)
        (node.raft / "store.db").unlink()
        self.assertReleases(node, 1)

    def test_a_mistyped_directory_is_refused(self):
        node = self.cluster(1)[1]
        self.assertEqual(node.stop(), 0)
        done = marmot.run(node.command("-cleanup", "-db-dir", node.folder / "typo"))
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertTrue((node.raft / "store.db").exists())


if __name__ == "__main__":
    unittest.main()
