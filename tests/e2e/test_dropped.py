"""A name that was dropped once is used again: by a node that was away, by one
that joins, by who puts a new file there. What was dropped comes back nowhere,
and no file is taken for it that is another one."""

import glob
import os
import shutil

import marmot
from case import ROWS, Case
from failpoints import FailCase
from marmot import eventually

from pane import command, status

ONE = "INSERT INTO rows VALUES('old', 1)"
NEW = "CREATE TABLE fresh(a)"
COUNT = "SELECT count(*) FROM fresh"


def names(node):
    """Of its databases; none while it does not answer."""
    try:
        return sorted(d["name"] for d in status(node)["databases"])
    except OSError:
        return []


def remove(folder):
    """The node may be making its file there again."""
    shutil.rmtree(folder, ignore_errors=True)
    return not folder.exists()


class NameAgain(Case):
    """The flags of all nodes name `main` and `shop`."""

    def begin(self, n=3, flags=()):
        cluster = self.cluster(n, databases=("main", "shop"), start=False,
                               flags=["-shards", "2", *flags])
        for name in cluster.databases:
            marmot.make_database(cluster[1].path(name), ROWS)
        cluster.start()
        self.write(cluster[1], ONE)
        for node in cluster.nodes:
            self.assertSees(node, [("old", 1)], "SELECT * FROM rows", "shop")
        return cluster

    def write(self, node, statement, name="shop"):
        with marmot.Session(node.path(name)) as session:
            self.writes(session, statement)

    def drop(self, cluster, name="shop", asked=1):
        """Returns when every running node has put its file aside."""
        running = [node for node in cluster.nodes if node.running()]
        before = {node.id: len(self.aside(node, name)) for node in running}
        detached = f" detached db={name} "
        logged = {node.id: node.log().count(detached) for node in running}
        done = command("drop", name, "-yes", node=cluster[asked])
        self.assertEqual(done.returncode, 0, done.stdout)
        for node in running:
            self.assertTrue(
                eventually(lambda n=node: len(self.aside(n, name))
                           > before[n.id]), f"node {node.id}")
            # The old file leaves its path only after it has been saved.
            self.assertBecomes(lambda n=node: n.log().count(detached) > logged[n.id],
                               True)

    @staticmethod
    def aside(node, name="shop"):
        return glob.glob(node.path(name) + ".dropped-*[0-9]")

    def assertNew(self, cluster, rows=0):
        """All have the new one, and can write it."""
        for node in cluster.nodes:
            self.assertSees(node, [(rows,)], COUNT, "shop")
            self.write(node, f"INSERT INTO fresh VALUES({node.id})")
            rows += 1
        for node in cluster.nodes:
            self.assertSees(node, [(rows,)], COUNT, "shop")
            self.assertEqual(names(node), ["main", "shop"])
            # A node that has just joined is healthy only once it votes.
            eventually(lambda n=node: status(n)["health"]["why"] is None)
            self.assertEqual(status(node)["health"]["why"], None)

    def test_who_was_away_has_the_new_one(self):
        """Its file is that of the dropped one, and is put aside. So it stays
        after one more start."""
        cluster = self.begin()
        cluster[3].stop()
        self.drop(cluster)
        self.write(cluster[1], NEW)
        cluster[3].start()
        self.assertNew(cluster)
        self.assertEqual(
            marmot.read_plain(self.aside(cluster[3])[0], "SELECT * FROM rows"),
            [("old", 1)])
        cluster[3].stop()
        cluster[3].start().wait_ready()
        self.assertNew(cluster, 3)
        self.assertEqual(len(self.aside(cluster[3])), 1)

    def test_who_was_away_when_the_log_has_forgotten_it(self):
        """A snapshot says nothing of a database that is gone."""
        cluster = self.begin(flags=("-max-log-entries", "16"))
        cluster[3].stop()
        self.drop(cluster)
        for name in "main", "shop":
            with marmot.Session(cluster[1].path(name)) as session:
                self.writes(session, "CREATE TABLE IF NOT EXISTS fresh(a)")
                for n in range(60):
                    self.writes(session, f"INSERT INTO fresh VALUES({n})")
        self.wait_compacted(cluster)
        cluster[3].start()
        self.assertNew(cluster, 60)
        self.assertEqual(len(self.aside(cluster[3])), 1)

    def test_what_was_dropped_does_not_come_back(self):
        """Nobody has made a new one when the node that was away returns."""
        cluster = self.begin(flags=("-max-log-entries", "16"))
        cluster[3].stop()
        self.drop(cluster)
        with marmot.Session(cluster[1].path()) as session:
            for n in range(60):
                self.writes(session, f"INSERT INTO rows VALUES('main', {n})")
        self.wait_compacted(cluster)
        cluster[3].start()
        self.assertTrue(eventually(lambda: self.aside(cluster[3])))
        self.write(cluster[2], NEW)
        self.assertNew(cluster)

    def test_a_new_file_is_not_what_was_dropped(self):
        """Put there while all nodes are stopped; the log still has the DROP."""
        cluster = self.begin()
        self.drop(cluster)
        self.assertEqual(cluster.stop(), [0, 0, 0])
        marmot.make_database(cluster[1].path("shop"), NEW)
        for node in cluster.nodes:
            node.start()
        self.assertNew(cluster)
        self.assertEqual(len(self.aside(cluster[1])), 1)

    def test_a_reader_does_not_split_what_is_put_aside(self):
        """All rows are in one file, also those that its -wal had to keep."""
        cluster = self.begin(1)
        reader = cluster.session(1, "shop")
        reader.sql("BEGIN")
        reader.sql("SELECT * FROM rows")
        self.write(cluster[1], "INSERT INTO rows VALUES('behind', 2)")
        self.drop(cluster)
        cluster[1].wait_log(r"\bdetached db=shop\b")
        (aside,) = self.aside(cluster[1])
        self.assertEqual(glob.glob(aside + "-*"), [])
        self.assertEqual(marmot.read_plain(aside, "SELECT * FROM rows"),
                         [("old", 1), ("behind", 2)])
        self.assertEqual(reader.sql("SELECT * FROM rows"), [["old", 1]])

    def test_the_dropped_file_can_be_put_back(self):
        """Its content is what the log says of the dropped one, and yet it is a
        new one: somebody wants it again."""
        cluster = self.begin()
        self.drop(cluster)
        cluster[2].stop()
        shutil.move(self.aside(cluster[2])[0], cluster[2].path("shop"))
        cluster[2].start()
        for node in cluster.nodes:
            self.assertSees(node, [("old", 1)], "SELECT * FROM rows", "shop")

    def test_who_joins_reads_of_all_that_had_the_name(self):
        """The log of a young cluster is read from its first entry on."""
        cluster = self.begin()
        for _ in range(3):
            self.drop(cluster)
            self.write(cluster[1], NEW)
            for node in cluster.nodes:
                self.assertSees(node, [(0,)], COUNT, "shop")
        cluster.add(4, cluster.nodes[:1]).start()
        self.assertNew(cluster)
        self.assertEqual(self.aside(cluster[4]), [])

    def test_a_name_that_a_rename_made_free(self):
        """As with a drop: who joins keeps what has the name today."""
        cluster = self.begin()
        done = command("rename", "shop", "store", node=cluster[1])
        self.assertEqual(done.returncode, 0, done.stdout)
        for node in cluster.nodes:
            self.assertTrue(eventually(lambda n=node: "store" in names(n)))
        again = os.path.join(cluster[1].folder, "again.db")
        done = command("attach", f"shop={again}", node=cluster[1])
        self.assertEqual(done.returncode, 0, done.stdout)
        with marmot.Session(again) as session:
            self.writes(session, NEW)
        cluster.add(4, cluster.nodes[:1]).start()
        self.assertSees(cluster[4], [(0,)], COUNT, "shop")
        self.assertEqual(names(cluster[4]), ["main", "shop"])

    def test_what_was_attached_by_hand(self):
        """A drop ends that, also for who was away; unless there is a new one
        by then."""
        cluster = self.begin()
        for node in cluster.nodes:
            done = command("attach", f"extra={node.path('extra')}", node=node)
            self.assertEqual(done.returncode, 0, done.stdout)
        self.write(cluster[1], ROWS, "extra")
        for node in cluster.nodes:
            self.assertSees(node, [(0,)], "SELECT count(*) FROM rows", "extra")
        cluster[3].stop()
        self.drop(cluster, "extra")
        self.assertBecomes(lambda: names(cluster[1]), ["main", "shop"])
        done = command("attach", f"extra={cluster[1].path('extra')}",
                       node=cluster[1])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.write(cluster[1], NEW, "extra")
        cluster[3].start()
        self.assertSees(cluster[3], [(0,)], COUNT, "extra")

    def test_what_cannot_be_kept_again_is_said(self):
        """The flag names it, and its folder is gone. Health says so until it
        is there."""
        cluster = self.begin()
        folder = cluster[3].folder / "disk"
        cluster[3].stop()
        folder.mkdir()
        path = folder / "shop.db"
        shutil.move(cluster[3].path("shop"), path)
        flags = [f"shop={path}" if str(word).startswith("shop=") else word
                 for word in cluster[3].command()]
        cluster[3].start_command(flags).wait_ready()
        self.assertTrue(eventually(
            lambda: status(cluster[3])["health"]["why"] is None))
        self.assertTrue(eventually(lambda: remove(folder)))
        done = command("drop", "shop", "-yes", node=cluster[1])
        self.assertEqual(done.returncode, 0, done.stdout)
        said = "database shop cannot be attached: "
        self.assertTrue(eventually(
            lambda: said in (status(cluster[3])["health"]["why"] or "")),
            status(cluster[3])["health"])
        cluster[1].wait_log(r"\bdetached db=shop\b")
        self.write(cluster[1], NEW)
        folder.mkdir()
        self.assertTrue(eventually(lambda: path.exists() and names(cluster[3])
                                   == ["main", "shop"]))
        self.assertTrue(eventually(
            lambda: status(cluster[3])["health"]["why"] is None))


class Dying(FailCase):
    """The node dies while it lets a dropped database go."""

    def test_it_does_not_come_back(self):
        for point in "drop.closed", "drop.aside":
            with self.subTest(point=point):
                self.one_step(point)

    def one_step(self, point):
        cluster = self.fail_cluster(3)
        with marmot.Session(cluster[3].path()) as session:
            self.writes(session, ONE)
        switch = self.restart_with(cluster[3], f"{point}:1:kill")
        switch.on()
        done = command("drop", "main", "-yes", node=cluster[1])
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertDies(cluster[3].process, point)
        switch.off()
        cluster[3].env = {}
        cluster[3].start().wait_log(r"\bdetached db=main\b")
        self.assertEqual(
            len(glob.glob(cluster[3].path() + ".dropped-*[0-9]")), 1)
        with marmot.Session(cluster[3].path()) as session:
            self.writes(session, NEW)
        for node in cluster.nodes:
            self.assertSees(node, [(0,)], COUNT)
            self.assertSees(node, [], "SELECT * FROM sqlite_schema"
                            " WHERE name='rows'")
        cluster.close()
