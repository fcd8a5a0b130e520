"""What people and programs do to the files of a database while its node runs:
delete, replace, copy over, make anew."""

import glob
import os
import pathlib
import shutil
import signal
import sqlite3
import time

import marmot
from case import ROWS, Case
from marmot import eventually

from pane import ask, status

COUNT = "SELECT count(*) FROM rows"


def other_database(folder, row):
    """A plain database in a file of its own, with one row."""
    path = str(folder / "other.db")
    marmot.make_database(path, f"{ROWS}; INSERT INTO rows VALUES('{row}', 0)",
                         journal="delete")
    return path


def copy_slowly(source, target):
    """As a large file is copied; readers meet a part of it."""
    with open(source, "rb") as file:
        content = file.read()
    with open(target, "wb") as file:
        for at in range(0, len(content), len(content) // 10 + 1):
            file.write(content[at:at + len(content) // 10 + 1])
            file.flush()
            time.sleep(0.1)


def delete(node, *suffixes):
    """The database's files of those names, before the node sees that one of
    them has gone and acts on it."""
    node.process.send_signal(signal.SIGSTOP)
    for suffix in suffixes:
        os.unlink(node.path() + suffix)
    node.process.send_signal(signal.SIGCONT)


def with_marmot(*command):
    done = marmot.run(command, preload=True)
    assert done.returncode == 0, done.stdout


def txid(node):
    """Returns the txid that the node has read from the Raft log."""
    return int(status(node)["databases"][0]["position"].split(":")[0])


def asides(node, name="main"):
    """What the rows are in each file that was kept aside."""
    found = glob.glob(node.path(name) + ".before-marmot-*[0-9]")
    found += glob.glob(node.path(name) + ".dropped-*[0-9]")
    return [marmot.read_plain(path, "SELECT tag FROM rows") for path in found]


class Named(Case):
    """-db-path: the database is what the cluster says."""

    injects_failures = True

    def begin(self, n=3):
        cluster = self.rows_cluster(n)
        with marmot.Session(cluster[1].path()) as session:
            self.writes(session, "INSERT INTO rows VALUES('first', 1)")
        for node in cluster.nodes:
            self.assertSees(node, [(1,)], COUNT)
        return cluster

    def assertHeals(self, cluster, rows=(("first",),)):
        """Without a restart: readers, writers and health are as before."""
        node = cluster[1]
        self.assertSees(node, list(rows), "SELECT tag FROM rows")
        self.assertTrue(eventually(
            lambda: ask(node, "/health").status == 200), node.log())
        with marmot.Session(node.path()) as session:
            self.writes(session, "INSERT INTO rows VALUES('last', 2)")
        for one in cluster.nodes:
            self.assertSees(one, [*rows, ("last",)], "SELECT tag FROM rows")
            self.assertIntact(one)
        self.assertEqual(node.log().count(" W files_changed "), 1)

    def assertIll(self, node):
        self.assertTrue(eventually(
            lambda: ask(node, "/health").status == 503, every=0.02), node.log())

    def test_a_deleted_file_comes_back(self):
        cluster = self.begin()
        os.unlink(cluster[1].path())
        with marmot.Session(cluster[2].path()) as session:
            self.writes(session, "INSERT INTO rows VALUES('meanwhile', 1)")
        self.assertHeals(cluster, [("first",), ("meanwhile",)])

    def test_a_link_to_the_moved_file_is_replaced_by_the_database(self):
        cluster = self.begin()
        node, moved = cluster[1], cluster.folder / "moved.db"
        os.rename(node.path(), moved)
        os.symlink(moved, node.path())
        node.wait_log(r" I restored db=main")
        self.assertHeals(cluster)
        self.assertFalse(os.path.islink(node.path()))
        self.assertTrue(moved.exists())

    def test_a_deleted_file_comes_back_where_no_other_node_has_it(self):
        cluster = self.begin(1)
        delete(cluster[1], "", "-wal", "-shm")
        self.assertIll(cluster[1])
        self.assertHeals(cluster)

    def test_an_orderly_stop_puts_a_deleted_file_back(self):
        """Somebody notices the mistake, and starts the node again."""
        for suffixes in ([""], ["", "-wal", "-shm"], ["-wal", "-shm"]):
            cluster = self.begin(1)
            delete(cluster[1], *suffixes)
            self.assertEqual(cluster[1].stop(), 0)
            self.assertEqual(marmot.read_plain(cluster[1].path(),
                                               "SELECT tag FROM rows"),
                             [("first",)])
            cluster[1].start().wait_log(r"\bready db=main\b")
            self.assertSees(cluster[1], [(1,)], COUNT)

    def test_the_files_beside_it_are_made_again(self):
        """Whoever is connected is told to open it again, before it reads or
        writes beside the others."""
        cluster = self.begin(1)
        node = cluster[1]
        for suffixes in (["-wal"], ["-shm"], ["-wal", "-shm"]):
            with marmot.Session(node.path()) as session:
                before = session.value(COUNT)
                self.writes(session, "INSERT INTO rows VALUES('x', 1)")
                delete(node, *suffixes)
                node.wait_log(r" I restored db=main")
                self.assertRefused(session, "INSERT INTO rows VALUES('y', 1)",
                                   "SQLITE_CANTOPEN")
            self.assertSees(node, [(before + 1,)], COUNT)
            with marmot.Session(node.path()) as session:
                self.writes(session, "INSERT INTO rows VALUES('z', 1)")
            node.mark = node.log_path.stat().st_size
        self.assertIntact(node)

    def test_an_index_that_is_cut_ends_no_node(self):
        """Nor where it is as long as before when the node looks."""
        cluster = self.begin()
        node, writer = cluster[1], cluster.session(2)
        index = node.path() + "-shm"
        for again in (False, True):
            before = writer.value(COUNT)
            with open(index, "r+b") as file:
                held = file.read()
                file.truncate(0)
                writer.sql("INSERT INTO rows VALUES('x', 1)")
                if again:  # The node must meet the commit while the file is cut.
                    self.assertTrue(eventually(lambda: txid(node) >= txid(cluster[2])))
                    time.sleep(0.1)
                file.seek(0)
                file.write(held if again else b"")
            node.wait_log(r" I restored db=main")
            self.assertSees(node, [(before + 1,)], COUNT)
            with marmot.Session(node.path()) as session:
                self.writes(session, "INSERT INTO rows VALUES('z', 1)")
            node.mark = node.log_path.stat().st_size
        self.assertIntact(node)

    def test_the_index_of_another_database_does_not_cost_the_only_copy(self):
        node = self.begin(1)[1]
        other = sqlite3.connect(node.folder / "other.db")
        self.addCleanup(other.close)
        other.executescript("PRAGMA journal_mode = WAL;"
                            "CREATE TABLE b AS SELECT zeroblob(3000000)")
        foreign = (node.folder / "other.db-shm").read_bytes()
        for then in "SELECT 1", "PRAGMA wal_checkpoint(TRUNCATE)":
            with marmot.Session(node.path()) as session:
                self.writes(session, "INSERT INTO rows VALUES(zeroblob(9000), 1)")
                session.sql(then)
                rows = session.value(COUNT)
            with open(node.path() + "-shm", "r+b") as index:
                index.write(foreign)
            node.wait_log(r" I restored db=main")
            self.assertSees(node, [(rows,)], COUNT)
            node.mark = node.log_path.stat().st_size
        self.assertIntact(node)

    def test_a_slot_file_that_is_cut_ends_no_node(self):
        cluster = self.begin()
        node = cluster[1]
        os.truncate(node.path() + "-marmot-slot", 0)
        cluster.session(2).sql("INSERT INTO rows VALUES('elsewhere', 1)")
        node.wait_log(" W socket_gone ")
        with marmot.Session(node.path()) as session:
            self.writes(session, "INSERT INTO rows VALUES('here', 1)")
        self.assertIntact(node)

    def test_the_socket_and_the_slot_file_are_made_again(self):
        """Programs that are connected notice nothing, others find the node."""
        cluster = self.begin(1)
        node, count = cluster[1], 1
        with marmot.Session(node.path()) as connected:
            for suffixes in (["-marmot"], ["-marmot-slot"],
                             ["-marmot", "-marmot-slot"]):
                connected.sql("INSERT INTO rows VALUES('connected', 1)")
                node.mark = node.log_path.stat().st_size
                delete(node, *suffixes)
                node.wait_log(" W socket_gone ")
                connected.sql("INSERT INTO rows VALUES('connected', 2)")
                with marmot.Session(node.path()) as new:
                    new.sql("INSERT INTO rows VALUES('new', 1)")
                connected.sql("INSERT INTO rows VALUES('connected', 3)")
                count += 4
                self.assertEqual(connected.value(COUNT), count)
        self.assertIntact(node)

    def test_a_copy_over_it_is_kept_aside(self):
        """Smaller than the file, and as large."""
        for rows in (0, 3000):
            cluster = self.begin()
            with marmot.Session(cluster[1].path()) as session:
                if rows:
                    session.sql("CREATE TABLE more AS SELECT randomblob(999)")
            copy = other_database(cluster.folder, "copied")
            shutil.copyfile(copy, cluster[1].path())
            cluster[1].wait_log(r"W kept_aside .*marmot restore main FILE")
            self.assertHeals(cluster)
            self.assertEqual(asides(cluster[1]), [[("copied",)]])

    def test_a_commit_that_has_read_a_foreign_write_is_not_replicated(self):
        cluster = self.begin()
        node = cluster[1]
        with marmot.Session(node.path()) as session:
            self.writes(session, "CREATE TABLE seen(tag)")
            self.assertTrue(eventually(
                lambda: session.value("PRAGMA wal_checkpoint(TRUNCATE)") == 0))
        with marmot.Session(node.path()) as session:
            session.sql("BEGIN IMMEDIATE")
            with open(node.path(), "r+b") as file:
                file.seek(file.read().index(b"first"))
                file.write(b"wrong")
            session.sql("INSERT INTO seen SELECT tag FROM rows")
            self.assertRefused(session, "COMMIT", "SQLITE_ABORT_ROLLBACK")
        node.wait_log("W kept_aside")
        self.assertHeals(cluster)
        self.assertSees(cluster[2], [], "SELECT tag FROM seen")

    def test_a_wal_that_is_deleted_while_the_node_is_down(self):
        """A connection that still has the old one open must not write."""
        for suffixes, error in ((["-wal"], "SQLITE_CANTOPEN"),
                                (["-wal", "-shm"], "SQLITE_READONLY_DBMOVED")):
            cluster = self.begin()
            node = cluster[1]
            with marmot.Session(node.path()) as old:
                self.assertEqual(old.value(COUNT), 1)
                node.kill()
                for suffix in suffixes:
                    os.unlink(node.path() + suffix)
                node.start()
                node.wait_log(r" I ready db=main")
                self.assertRefused(old, "INSERT INTO rows VALUES('old', 1)", error)
                self.assertSees(node, [("first",)], "SELECT tag FROM rows")
                with marmot.Session(node.path()) as new:
                    self.writes(new, "INSERT INTO rows VALUES('new', 1)")
            self.assertIntact(node)

    def test_a_copy_over_it_that_the_wal_hides_is_saved(self):
        cluster = self.begin()
        copy = other_database(cluster.folder, "copied")
        marmot.make_database(copy, "PRAGMA user_version=7")
        with marmot.Session(cluster[1].path()) as session:
            self.writes(session, "PRAGMA user_version=1")  # This is page 1.
        with open(copy, "rb") as source, open(cluster[1].path(), "r+b") as file:
            file.write(source.read())
        cluster[1].wait_log(r"W kept_aside .*marmot restore main FILE")
        self.assertHeals(cluster)
        self.assertEqual(asides(cluster[1]), [[("copied",)]])

    def test_another_file_in_its_place_is_kept_aside(self):
        cluster = self.begin()
        os.rename(other_database(cluster.folder, "moved"), cluster[1].path())
        self.assertHeals(cluster)
        self.assertEqual(asides(cluster[1]), [[("moved",)]])

    def test_without_other_nodes_the_file_is_the_database(self):
        """As in SQLite; what was there before is kept where it still is."""
        for put in (os.rename, shutil.copyfile):
            cluster = self.begin(1)
            put(other_database(cluster.folder, "new"), cluster[1].path())
            self.assertHeals(cluster, [("new",)])

    def test_without_other_nodes_a_copy_counts_when_it_is_complete(self):
        cluster = self.begin(1)
        copy = str(cluster.folder / "copy.db")
        marmot.make_database(copy, f"""{ROWS};
            CREATE TABLE more AS SELECT randomblob(900000) AS x;
            INSERT INTO rows VALUES('copied', 0)""")
        copy_slowly(copy, cluster[1].path())
        self.assertHeals(cluster, [("copied",)])

    def test_what_a_program_makes_anew_is_the_database(self):
        """On all nodes, and each keeps what was there before."""
        cluster = self.begin()
        with_marmot("rm", cluster[1].path())
        with marmot.Session(cluster[1].path()) as session:
            self.assertEqual(session.sql("SELECT * FROM sqlite_schema"), [])
            session.script(f"{ROWS}; INSERT INTO rows VALUES('anew', 1)")
        for node in cluster.nodes:
            self.assertSees(node, [("anew",)], "SELECT tag FROM rows")
            self.assertEqual(asides(node), [[("first",)]])

    def test_a_program_cannot_recreate_what_was_deleted_without_marmot(self):
        cluster = self.begin()
        delete(cluster[1], "", "-wal", "-shm")
        marmot.cli(cluster[1].path(), "CREATE TABLE IF NOT EXISTS rows(tag, n)")
        self.assertHeals(cluster)

    def test_without_other_nodes_a_program_recreates_a_deleted_database(self):
        cluster = self.begin(1)
        os.unlink(cluster[1].path())
        with marmot.Session(cluster[1].path()) as session:
            session.script(f"{ROWS}; INSERT INTO rows VALUES('anew', 1)")
        self.assertHeals(cluster, [("anew",)])
        self.assertEqual(asides(cluster[1]), [[("first",)]])

    def test_a_file_that_was_only_touched_is_as_it_was(self):
        cluster = self.begin(1)
        os.utime(cluster[1].path())
        cluster[1].wait_log("W files_changed")
        self.assertHeals(cluster)
        self.assertEqual(asides(cluster[1]), [])


class InFolder(Case):
    """-db-dir: a program with Marmot creates and deletes databases, as in SQLite."""

    injects_failures = True

    def begin(self, n=3):
        cluster = self.cluster(n, databases=(), start=False)
        for node in cluster.nodes:
            (node.folder / "dbs").mkdir()
            node.start("-db-dir", node.folder / "dbs")
        for node in cluster.nodes:
            node.wait_ready()
        self.make(cluster[1], "first")
        for node in cluster.nodes:
            self.holds(node, [("first",)])
        return cluster

    @staticmethod
    def path(node):
        return str(node.folder / "dbs" / "app.db")

    def make(self, node, row):
        """As a test suite would, which expects an empty database."""
        with marmot.Session(self.path(node), busy_ms=20000) as session:
            self.assertEqual(session.sql("SELECT name FROM sqlite_schema"), [])
            session.script(f"{ROWS}; INSERT INTO rows VALUES('{row}', 1)")
            session.sql("INSERT INTO rows VALUES(?, 2)", row)
            self.assertEqual(session.sql("SELECT tag FROM rows"),
                             [[row], [row]])

    def holds(self, node, tags):
        def rows():
            try:
                return marmot.read_plain(self.path(node),
                                         "SELECT DISTINCT tag FROM rows")
            except sqlite3.Error as error:  # not there yet
                return error

        self.assertTrue(eventually(lambda: rows() == tags),
                        f"node {node.id}: {rows()}")

    def test_made_and_deleted_before_the_node_knows_it(self):
        """The node opens files that vanish and come again as it does."""
        cluster = self.begin()
        for i in range(30):
            path = str(cluster[1].folder / "dbs" / f"new{i // 10}.db")
            with_marmot("rm", "-f", path)
            with marmot.Session(path, busy_ms=20000) as session:
                session.script(f"{ROWS}; INSERT INTO rows VALUES('r{i}', 1)")
        for node in cluster.nodes:
            for i in (9, 19, 29):
                path = str(node.folder / "dbs" / f"new{i // 10}.db")
                node.wait_log(rf"\bready db=new{i // 10}\.db\b")
                self.assertTrue(eventually(lambda p=path, i=i: self.tags(p)
                                           == [(f"r{i}",)]), f"{path} {i}")

    @staticmethod
    def tags(path):
        try:
            return marmot.read_plain(path, "SELECT tag FROM rows")
        except sqlite3.Error as error:  # not there yet
            return error

    def test_deleted_and_made_again_and_again(self):
        """With and without the files beside it, renamed away, at once and
        after a moment; the last one is everywhere."""
        cluster = self.begin()
        path = self.path(cluster[1])
        for i in range(20):
            if i % 4 == 1:
                with_marmot("mv", path, cluster.folder / f"away{i}.db")
            else:
                with_marmot("rm", path)
            if i % 4 == 2:
                with_marmot("rm", "-f", f"{path}-wal", f"{path}-shm")
            if i % 4 == 3:
                time.sleep(0.4)
            self.make(cluster[1], f"round {i}")
        for node in cluster.nodes:
            self.holds(node, [("round 19",)])

    def test_made_again_by_a_transaction_that_reads_first(self):
        """SQLite does not wait with it while the node lets go of the old file;
        the node does."""
        cluster = self.begin()
        path = self.path(cluster[1])
        for i in range(10):
            with_marmot("rm", path)
            with marmot.Session(path, busy_ms=20000) as session:
                session.sql("BEGIN")
                self.assertEqual(session.sql("SELECT name FROM sqlite_schema"),
                                 [])
                session.sql(ROWS)
                session.sql("INSERT INTO rows VALUES(?, 1)", f"round {i}")
                session.sql("COMMIT")
            for node in cluster.nodes:
                self.holds(node, [(f"round {i}",)])

    def test_a_file_that_is_deleted_right_after_its_first_commit(self):
        """The node may not have opened the file yet."""
        cluster = self.begin()
        path = self.path(cluster[1])
        for i in range(10):
            with_marmot("rm", path)
            with marmot.Session(path, busy_ms=20000) as session:
                self.assertEqual(session.sql("SELECT name FROM sqlite_schema"),
                                 [])
                session.sql(f"CREATE TABLE rows AS SELECT '{i}' AS tag")
        for node in cluster.nodes:
            self.holds(node, [("9",)])

    def test_a_deleted_one_is_there_again(self):
        """Who deletes a file on one host does not take it from the others."""
        cluster = self.begin()
        os.unlink(self.path(cluster[1]))
        cluster[1].wait_log("W files_changed")
        self.assertTrue(eventually(
            lambda: os.path.exists(self.path(cluster[1])), 20))
        for node in cluster.nodes:
            self.holds(node, [("first",)])
            self.assertEqual(glob.glob(self.path(node) + ".dropped-*"), [])

    def test_on_a_single_node_it_is_gone(self):
        cluster = self.begin(1)
        cluster[1].wait_log(r"\bready db=app\.db\b")
        os.unlink(self.path(cluster[1]))
        cluster[1].wait_log(r"\bdetached db=app\.db\b")
        cluster[1].stop()
        cluster[1].start("-db-dir", cluster[1].folder / "dbs").wait_ready()
        self.assertFalse(os.path.exists(self.path(cluster[1])))

    def test_without_its_folder_nothing_is_deleted(self):
        """A disk that was unmounted, a folder that was moved."""
        cluster = self.begin()
        folder = cluster[1].folder / "dbs"
        os.rename(folder, cluster[1].folder / "away")
        cluster[1].wait_log("W files_changed")
        with marmot.Session(self.path(cluster[2])) as session:
            self.writes(session, "INSERT INTO rows VALUES('second', 1)")
        os.rename(cluster[1].folder / "away", folder)
        for node in cluster.nodes:
            self.holds(node, [("first",), ("second",)])

    def test_another_file_in_its_place_is_saved(self):
        cluster = self.begin()
        # The node must have opened the file that it created.
        cluster[3].wait_log(r"ready db=app\.db shard=\d+ txid=[1-9]")
        os.rename(other_database(cluster.folder, "moved"), self.path(cluster[3]))
        cluster[3].wait_log("COMMITS NOT REPLICATED")
        for node in cluster.nodes:
            self.holds(node, [("first",)])
        saved, = glob.glob(self.path(cluster[3]) + ".before-marmot-*[0-9]")
        self.assertEqual(self.tags(saved), [("moved",)])
        self.assertIn(saved, str(ask(cluster[3], "/health").json()["warnings"]))

    def test_a_file_that_version_1_2_0_rejected_is_still_reported(self):
        node = self.begin(1)[1]
        saved = other_database(node.folder, "rejected")
        (node.raft / "replaced").write_text(f"rejected app.db {saved}\n")
        self.assertBecomes(lambda: f"the saved copy {saved} may hold commits"
                           in str(ask(node, "/health").json()), True)

    def test_health_names_the_copy_that_a_replacement_saved(self):
        node = self.begin(1)[1]
        os.rename(other_database(node.folder, "moved"), self.path(node))
        self.holds(node, [("moved",)])
        node.wait_log("DATABASE REPLACED")
        saved, = glob.glob(self.path(node) + ".*-*[0-9]")
        self.assertEqual(self.tags(saved), [("first",)] * 2)
        warning, = (text for text in ask(node, "/health").json()["warnings"]
                    if "DATABASE REPLACED" in text)
        self.assertIn(saved, warning)
        os.unlink(saved)
        self.assertNotIn("REPLACED", str(ask(node, "/health").json()))

    def test_a_dropped_database_is_not_listed_after_a_restart(self):
        cluster = self.begin(1)
        node = cluster[1]
        self.assertEqual(ask(node, "/drop/app.db", "POST").status, 202)
        node.wait_log(r"\bdetached db=app\.db")
        node.stop()
        node.start("-db-dir", node.folder / "dbs").wait_ready()
        self.assertTrue(eventually(
            lambda: ask(node, "/status").json()["databases"] == [], 10))

    def test_the_import_waits_for_a_wal_that_is_being_copied(self):
        node = self.begin(1)[1]
        source, target = node.folder / "source.db", node.folder / "dbs/copy.db"
        writer = sqlite3.connect(source)
        self.addCleanup(writer.close)
        writer.executescript("PRAGMA journal_mode = WAL; CREATE TABLE t AS SELECT 1")
        with open(f"{target}-wal", "wb") as wal:
            shutil.copyfile(source, target)
            shutil.copyfile(source, target.with_name("later.db"))
            node.wait_log(r"\bready db=later\.db")
            wal.write(pathlib.Path(f"{source}-wal").read_bytes())
        node.wait_log(r"\bready db=copy\.db")
        self.assertEqual(marmot.read_plain(str(target), "SELECT * FROM t"), [(1,)])

    def test_what_is_copied_there_counts_when_it_is_complete(self):
        """In either journal mode."""
        cluster = self.begin(2)
        for journal in ("delete", "wal"):
            source = str(cluster.folder / f"{journal}.db")
            marmot.make_database(source, """
                CREATE TABLE large AS SELECT randomblob(900000) AS x;
                CREATE TABLE last AS SELECT 1 AS x""", journal)
            copy_slowly(source, cluster[1].folder / "dbs" / f"{journal}.db")
            for node in cluster.nodes:
                path = str(node.folder / "dbs" / f"{journal}.db")
                self.assertTrue(eventually(lambda p=path: os.path.exists(p)))
                node.wait_log(rf"\bready db={journal}\.db\b")
                self.assertEqual(marmot.read_plain(path, "SELECT x FROM last"),
                                 [(1,)])
                self.assertEqual(
                    marmot.read_plain(path, "PRAGMA integrity_check"),
                    [("ok",)])
        self.assertNotIn(" E refused ", cluster[1].log())
