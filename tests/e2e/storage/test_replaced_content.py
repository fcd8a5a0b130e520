"""A connection stays open while its database gets content with another schema.

Both contents have the tables a and b and the same schema cookie, but the tables
were created in another order. A connection that kept its schema would read the
rows of b when it asks for a."""

import os
import sqlite3

import marmot
from case import Case
from methods import METHODS, session_with

READ = "SELECT x FROM a"
FAILS = "fails"


def tables(order, owner):
    return "".join(
        f"CREATE TABLE {name}(x); INSERT INTO {name} VALUES('{owner} {name}');"
        for name in order
    )


OLD, NEW = tables("ab", "old"), tables("ba", "new")
SWAP = "ALTER TABLE a RENAME TO c; ALTER TABLE b RENAME TO a;"


def change_plainly(path, script):
    db = sqlite3.connect(path, isolation_level=None)
    db.executescript(script)
    db.close()


class ReplacedContent(Case):
    def readers(self, path, rows="old a"):
        found = {name: session_with(self, name, path, busy_ms=0) for name in METHODS}
        found["plain"] = self.enterContext(marmot.Session(path, preload=False, busy_ms=0))
        for reader in found.values():
            self.assertEqual(reader.value(READ), rows)
        return found

    def assertRead(self, readers, expected):
        def result(reader):
            try:
                return reader.value(READ)
            except marmot.SqlError:
                return FAILS

        results = {name: result(reader) for name, reader in readers.items()}
        self.assertEqual(results, dict.fromkeys(readers, expected))

    def started(self, script, n=3, absent=None):
        cluster = self.cluster(n, start=False, flags=["-shards", 1])
        marmot.make_database(cluster[1].path(), script)
        if absent is None:
            return cluster.start()
        for node in cluster[1], cluster[2]:
            node.start()
        self.assertSees(cluster[2], [("new a",)], READ)
        return cluster

    def saved_rows(self, node):
        (saved,) = node.folder.glob("main.db.before-marmot-*[0-9]")
        return marmot.read_plain(saved, READ)

    def new_file(self, cluster, extra=""):
        path = str(cluster.folder / "new.db")
        marmot.make_database(path, NEW + extra)
        return path

    def first_copy(self, journal):
        cluster = self.started(NEW, absent=3)
        node = cluster[3]
        marmot.make_database(node.path(), OLD, journal)
        readers = self.readers(node.path())
        node.start("-accept-cluster-copy").wait_log(r"\bready db=main")
        # This puts the first page and both tables into the WAL.
        cluster.session(1).script(
            "BEGIN IMMEDIATE; PRAGMA user_version=1; INSERT INTO a VALUES(2);"
            "INSERT INTO b VALUES(2); COMMIT",
        )
        self.assertSees(node, [("new a",), (2,)], READ)
        self.assertRead(readers, FAILS)
        self.assertEqual(self.saved_rows(node), [("old a",)])
        self.readers(node.path(), "new a")
        self.writes(cluster.session(3), "INSERT INTO a VALUES(3)")

    def test_the_first_copy_replaces_a_file_in_wal_mode(self):
        self.first_copy("wal")

    def test_the_first_copy_replaces_a_file_in_rollback_mode(self):
        self.first_copy("delete")

    def test_a_repair_undoes_a_schema_change_whose_cookie_the_cluster_reaches_later(self):
        cluster = self.started(NEW)
        node = cluster[3]
        node.stop()
        change_plainly(node.path(), SWAP)
        readers = self.readers(node.path(), "new b")
        node.start().wait_log(r"(?s)image_installed.*\bready db=main")
        cluster.session(1).script("CREATE TABLE y(x); CREATE TABLE z(x)")
        self.assertSees(node, [], "SELECT * FROM z")
        self.assertRead(readers, FAILS)

    def test_connections_survive_a_repair_that_keeps_or_advances_the_schema(self):
        cluster = self.started(NEW)
        node = cluster[3]
        readers = self.readers(node.path(), "new a")
        for change, rows in ("PRAGMA user_version=1", "new a"), (SWAP, "new b"):
            node.stop()
            change_plainly(node.path(), "UPDATE a SET x='local'")
            cluster.session(1, busy_ms=30000).script(change)
            node.start().wait_log(r"(?s)image_installed.*\bready db=main")
            self.assertSees(node, [(rows,)], READ)
            self.assertRead(readers, rows)

    def test_a_repair_displaces_a_file_in_rollback_mode(self):
        cluster = self.started(NEW)
        node, other = cluster[3], str(cluster.folder / "other.db")
        marmot.make_database(other, OLD, "delete")
        with marmot.Session(node.path(), preload=False, busy_ms=0) as reader:
            self.assertEqual(reader.value(READ), "new a")
            displaced = self.enterContext(marmot.Session(other, preload=False, busy_ms=0))
            self.assertEqual(displaced.value(READ), "old a")
            os.rename(other, node.path())
            node.wait_log(r"(?s)files_changed.* ready db=main")
            self.assertRead({"before": reader, "displaced": displaced}, FAILS)
        self.assertEqual(self.saved_rows(node), [("old a",)])

    def check_command(self, replace, expected):
        cluster = self.started(OLD)
        readers = {
            f"{node.id} {name}": reader
            for node in (cluster[1], cluster[3])
            for name, reader in self.readers(node.path()).items()
        }
        replace(cluster)
        for node in cluster.nodes:
            self.assertSees(node, [("new a",)], READ)
        self.assertRead(readers, expected)

    def succeeds(self, *words):
        done = marmot.run([marmot.MARMOT, *words])
        self.assertEqual(done.returncode, 0, done.stdout)

    def command(self, node, *words):
        self.succeeds("-pane", f"localhost:{node.pane}", *words)

    def restore(self, extra):
        self.check_command(
            lambda c: self.command(c[1], "restore", "-yes", "main", self.new_file(c, extra)),
            "new a",
        )

    def test_a_restore(self):
        self.restore("")

    @marmot.expensive
    def test_a_staged_restore(self):
        self.restore("INSERT INTO b VALUES(zeroblob(34000000))")

    def test_a_recovery_from_a_file(self):
        def recover(cluster):
            node = cluster[1]
            node.stop()
            self.succeeds("recover", "-from", self.new_file(cluster),
                          "-raft-path", node.raft, "-node-id", node.id, "-yes")
            node.start()

        self.check_command(recover, "new a")

    def test_a_drop_and_a_new_database(self):
        """Connections keep the dropped file, as with plain SQLite."""

        def recreate(cluster):
            self.command(cluster[1], "drop", "-yes", "main")
            for node in cluster.nodes:
                self.assertBecomes(lambda n=node: any(n.folder.glob("*.dropped-*")), True)
            cluster.session(2, busy_ms=30000).script(f"BEGIN IMMEDIATE; {NEW} COMMIT")

        self.check_command(recreate, "old a")

    def test_a_rename_over_the_database(self):
        self.check_command(
            lambda c: self.succeeds("run", "--", "mv", self.new_file(c), c[1].path()), "old a"
        )
