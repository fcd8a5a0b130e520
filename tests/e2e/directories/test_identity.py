"""A file belongs to a database by its id, and a node lists only current names."""

import os

import marmot

import pane
from archive import SiteCase


class Identity(SiteCase):
    def drop(self, node, file):
        self.command("drop", file, "-yes", node=node)
        self.assertBecomes((node.folder / "data" / file).exists, False)

    def test_a_joining_node_imports_only_the_files_of_another_cluster(self):
        cluster, other = self.site(1, archives=False), self.site(1, archives=False)
        for file in "foreign.db", "unmarked.db":
            self.add(other[1], file, "b")
            self.add(cluster[1], file, "a")
            self.drop(cluster[1], file)
        other.stop()
        new = cluster.add(2, [cluster[1]])
        data = (other[1].folder / "data").rename(new.folder / "data")
        os.removexattr(data / "unmarked.db", "user.marmot-of")  # Release 0.9.0 sets none.
        new.start("-db-dir", data).wait_ready()
        cluster[1].wait_log(r"image_installed db=foreign.db")
        self.assert_values(cluster[1], "foreign.db", "b")
        new.wait_log("dropped db=unmarked.db .*cannot tell.*marmot import")
        self.assertBecomes(lambda: len(list(data.glob("unmarked.db.dropped-*"))), 1)

    def test_a_dropped_name_is_not_listed_again(self):
        node = self.site(1, archives=False)[1]
        for file in "kept.db", "gone.db":
            self.add(node, file, "a")
        self.drop(node, "gone.db")
        # A program opens the name, and removes the empty file without Marmot.
        with marmot.Session(node.folder / "data/gone.db") as app:
            self.assertEqual(app.value("SELECT count(*) FROM sqlite_master"), 0)
        (node.folder / "data/gone.db").unlink()

        def names():
            return [db["name"] for db in pane.status(node)["databases"]]

        self.assertTrue(marmot.eventually(lambda: names() == ["kept.db"], 20), names())
        node.stop()
        node.start("-db-dir", node.folder / "data").wait_ready()
        self.assertNotIn("db=gone.db", node.log())
