"""A cluster of one node: nobody else has a copy of what happens to its files."""

import os

import marmot
from case import Case
from marmot import eventually

import pane

PAGE = 4096


class LoneNode(Case):
    def test_a_file_that_was_changed_while_no_node_ran(self):
        """As with SQLite alone: what was written is there."""
        cluster = self.rows_cluster(1)
        path = cluster[1].path()
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('node', 1)")
        cluster.close_sessions()
        cluster[1].stop()
        done = marmot.cli(path, "INSERT INTO rows VALUES('plain', 2)", preload=False)
        self.assertEqual(done.returncode, 0, done.stdout)
        cluster[1].start().wait_log("order_done db=main")
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('node', 3)")
        self.assertSees(
            cluster[1],
            [("node", 1), ("plain", 2), ("node", 3)],
            "SELECT tag, n FROM rows ORDER BY n",
        )

    def test_a_file_that_was_damaged_while_no_node_ran(self):
        """It is not taken for the content, and health says what to type."""
        cluster = self.rows_cluster(1)
        path = cluster[1].path()
        cluster[1].stop()
        before = marmot.pages(path)
        with open(path, "r+b") as file:
            file.seek(PAGE)
            file.write(os.urandom(PAGE))
        damaged = marmot.pages(path)
        self.assertNotEqual(damaged, before)
        cluster[1].start().wait_log("not_taken db=main")

        def why():
            return pane.ask(cluster[1], "/health").json()["why"] or ""

        self.assertTrue(eventually(lambda: "marmot recover -from" in why()), why())
        self.assertEqual(marmot.pages(path), damaged)

    def test_the_link_of_an_interrupted_install_does_not_prevent_a_start(self):
        cluster = self.cluster(1, start=False)
        path = cluster[1].path()
        marmot.make_database(path, "CREATE TABLE rows(tag, b)")
        os.link(path, path + ".marmot-image")
        cluster[1].start().wait_ready()
        self.assertEqual(os.stat(path).st_nlink, 1)
        self.writes(cluster.session(1), "INSERT INTO rows VALUES('a', 1)")

    def test_a_file_with_another_name(self):
        """Who writes through a hard link writes past the cluster."""
        cluster = self.cluster(1, start=False)
        path = cluster[1].path()
        marmot.make_database(path, "CREATE TABLE rows(tag, b)")
        os.link(path, path + ".linked")
        self.assertExits(cluster[1].start(), "hard links.*Copy the file")
        os.unlink(path + ".linked")
        cluster[1].start().wait_ready()
        os.link(path, path + ".linked")
        cluster[1].wait_log("hard_link_locked db=main")
        for statement in ("SELECT count(*) FROM rows", "INSERT INTO rows VALUES(1, 2)"):
            done = marmot.run(["sqlite3", path + ".linked", statement])
            self.assertIn("database is locked", done.stdout)
        self.assertSees(cluster[1], [(0,)], "SELECT count(*) FROM rows")
        cluster[1].wait_log("hard_link db=main")
        self.assertIn(
            "a hard link", "".join(pane.ask(cluster[1], "/health").json()["warnings"])
        )
