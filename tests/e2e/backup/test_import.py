"""marmot import, and backups and restores of unusual or large databases."""

import os
import sqlite3
import subprocess

import marmot
from marmot import eventually
from restores import COUNT, RestoreCase, make_large

from pane import ask, command


class Import(RestoreCase):
    def test_import_and_restore_work_under_marmot_run(self):
        refused = command("run", "--", "/bin/true")
        if refused.returncode != 0:
            self.skipTest(refused.stdout.strip())
        cluster = self.cluster(1, databases=(), start=False)
        node = cluster[1]
        (node.folder / "dbs").mkdir()
        node.start("-db-dir", node.folder / "dbs").wait_ready()
        source = make_large(cluster.folder / "shop.db", "t", 1)
        dump = cluster.folder / "shop.sql"
        dump.write_text("CREATE TABLE t(a); INSERT INTO t VALUES(1), (2);\n")
        for words, rows, require in (
            (("import", source), 1, "0"),
            (("restore", "shop.db", dump), 2, "0"),
            (("restore", "shop.db", source), 1, "1"),
        ):
            self.succeeds("run", "--", marmot.MARMOT, *words, node=node,
                          env={"MARMOT_REQUIRE": require})
            self.assertSees(node, [(rows,)], COUNT, "dbs/shop")

    def test_a_private_source_stays_private_unless_the_directory_is_shared(self):
        cluster = self.cluster(1, databases=(), start=False)
        node = cluster[1]
        (node.folder / "dbs").mkdir()
        (node.folder / "dbs").chmod(0o755)
        node.start("-db-dir", node.folder / "dbs").wait_ready()
        for mode in 0o600, 0o640, 0o644:
            source = make_large(cluster.folder / f"mode{mode:o}.db", "t", 1)
            os.chmod(source, mode)
            self.succeeds("import", source, node=node)
            self.assertEqual(os.stat(node.path(f"dbs/mode{mode:o}")).st_mode & 0o777, mode)

    def test_into_a_directory_and_never_over_tables(self):
        cluster = self.cluster(3, databases=(), start=False)
        for node in cluster.nodes:
            (node.folder / "dbs").mkdir()
            (node.folder / "dbs").chmod(0o2770)
            node.start("-db-dir", node.folder / "dbs")
        for node in cluster.nodes:
            node.wait_ready()
        source = cluster.folder / "shop.db"
        marmot.make_database(
            source,
            "PRAGMA page_size=8192; CREATE TABLE t(a); INSERT INTO t VALUES(1)",
            journal="delete",
        )
        source.chmod(0o600)
        before = source.read_bytes()
        self.succeeds("import", source, node=cluster[1])
        self.succeeds("import", source, "my shop.db", node=cluster[2])
        for name in "dbs/shop", "dbs/my shop":
            self.assertSees(cluster[3], [(1,)], COUNT, name)
        self.assertEqual(source.read_bytes(), before)
        self.assertEqual(os.stat(cluster[1].path("dbs/shop")).st_mode & 0o777, 0o660)

        again = command("import", source, node=cluster[3])
        self.assertEqual(again.returncode, 1)
        self.assertRegex(again.stdout, "already has tables.*marmot restore shop.db")
        source.write_text("no database")
        bad = command("import", source, "bad.db", node=cluster[1])
        self.assertEqual(bad.returncode, 1)
        self.assertFalse(os.path.exists(cluster[1].path("dbs/bad")))

        target = cluster.folder / "backups"
        self.succeeds("backup", "-all", target, node=cluster[3])
        self.assertEqual(
            [marmot.read_plain(file, COUNT) for file in [*target.iterdir()]],
            [[(1,)], [(1,)]],
        )

    @marmot.expensive
    def test_a_large_file_and_a_restore_under_a_reader(self):
        cluster = self.cluster(3, start=False)
        cluster[2].start("-changes", cluster[2].folder / "changes")
        for node in cluster[1], cluster[3]:
            node.start()
        cluster[1].wait_ready()
        first = make_large(cluster.folder / "first.db", "t", 35)
        self.succeeds("import", first, node=cluster[1])
        self.assertSees(cluster[2], [(35,)], COUNT)

        second = make_large(cluster.folder / "second.db", "u", 38)
        reader, seen = cluster.session(2), set()
        restore = marmot.spawn(
            [marmot.MARMOT, "restore", "main", second],
            env=marmot.environment(
                False,
                MARMOT_PANE=f"127.0.0.1:{cluster[3].pane}",
                MARMOT_LIBRARY=marmot.BUILD / "libmarmot.so",
            ),
            stdout=subprocess.DEVNULL,
        )

        def read():
            reader.sql("BEGIN")
            table = reader.value("SELECT group_concat(name) FROM sqlite_master")
            seen.add((table, reader.value(f"SELECT count(*) FROM {table}")))
            reader.sql("COMMIT")
            return restore.poll() is not None and table == "u"

        self.assertTrue(eventually(read, 120, every=0.02))
        self.assertEqual(restore.returncode, 0)
        self.assertEqual(seen, {("t", 35), ("u", 38)})
        self.assertIn("restore_published db=main", cluster[3].log())
        (saved,) = cluster[3].folder.glob("main.db.before-marmot-*")
        self.assertEqual(marmot.read_plain(saved, COUNT), [(35,)])
        self.assertEqual(list(cluster[3].folder.glob(".marmot-restore*")), [])
        self.writes(reader, "INSERT INTO u VALUES(1)")
        self.assertSamePages(cluster)
        self.assertIntact(cluster[1])
        self.assertNotIn("changes_lost", cluster[2].log())

        reader.sql("BEGIN IMMEDIATE")
        refused = ask(cluster[2], f"/restore/main?path={cluster[2].path()}", "POST")
        self.assertEqual(refused.status, 400)


class Unusual(RestoreCase):
    def test_an_index_that_the_application_computes_differently_is_not_corrupt(self):
        cluster = self.cluster(1)
        node, source = cluster[1], cluster.folder / "source.db"
        db = sqlite3.connect(source)
        db.create_function("lower", 1, str.lower, deterministic=True)
        db.create_collation("NOCASE", lambda a, b: (a < b) - (a > b))
        db.executescript(
            """CREATE TABLE t(a, b AS (lower(a))); CREATE TABLE u(a UNIQUE);
               CREATE INDEX expression ON t(lower(a)); CREATE INDEX computed ON t(b);
               CREATE INDEX partial ON t(a) WHERE lower(a) = a;
               CREATE INDEX collated ON t(a COLLATE NOCASE);
               INSERT INTO t VALUES('Ä'), ('b'), ('c'); INSERT INTO u VALUES('intact')"""
        )
        db.close()
        self.assertIn("REINDEX", self.succeeds("restore", "main", source, node=node))
        copy = cluster.folder / "copy.db"
        self.assertIn("REINDEX", self.succeeds("backup", "main", copy, node=node))
        source.write_bytes(source.read_bytes().replace(b"intact", b"broken", 1))
        refused = command("restore", "main", source, node=node)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("is corrupt", refused.stdout)

    def test_own_collations_and_functions_and_the_standard_output(self):
        cluster = self.cluster(1, start=False)
        node = cluster[1]
        db = sqlite3.connect(node.path())
        db.create_collation("reverse", lambda a, b: (a < b) - (a > b))
        db.create_function("twice", 1, lambda a: a * 2, deterministic=True)
        db.executescript(
            """CREATE TABLE t(a COLLATE reverse PRIMARY KEY, b CHECK(twice(b) > 0))
                   WITHOUT ROWID;
               CREATE INDEX i ON t(twice(b));
               INSERT INTO t VALUES('a', 1), ('b', 2), ('c', 3)"""
        )
        db.close()
        cluster.start()
        copy = cluster.folder / "copy.db"
        self.assertNotIn("warning", self.succeeds("backup", "main", copy, node=node))
        piped = subprocess.run(
            [marmot.MARMOT, "backup", "main", "-", "-pane", f"127.0.0.1:{node.pane}"],
            capture_output=True,
            check=True,
        )
        self.assertEqual(piped.stdout, copy.read_bytes())
        self.succeeds("restore", "main", copy, node=node)

        corrupt = cluster.folder / "corrupt.db"
        corrupt.write_bytes(piped.stdout[:4096] + b"\xff" * 8 + piped.stdout[4104:])
        refused = command("restore", "main", corrupt, node=node)
        self.assertEqual(refused.returncode, 1)
        self.assertIn("is corrupt", refused.stdout)
