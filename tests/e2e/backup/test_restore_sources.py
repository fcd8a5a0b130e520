"""Backups and restores of files as people have them."""

import gzip
import lzma
import os
import resource
import sqlite3
import subprocess
import unittest

import marmot
from managed_paths import CIPHER
from restores import RestoreCase

from pane import command

VALUES = "SELECT a FROM t"
KILLED = """import os, sqlite3, sys
db = sqlite3.connect(sys.argv[1])
db.executescript(f'''PRAGMA journal_mode={sys.argv[2]}; CREATE TABLE t(a);
    INSERT INTO t VALUES('{sys.argv[2]}'); PRAGMA cache_size=2; BEGIN; UPDATE t SET a = 'open';
    CREATE TABLE u AS SELECT randomblob(500000)''')
os._exit(0)"""


def contents(directory):
    return {path.name: path.read_bytes() for path in directory.iterdir()}


class Sources(RestoreCase):
    def setUp(self):
        self.one = self.cluster(1)
        self.node, self.files = self.one[1], self.one.folder / "files"
        self.files.mkdir()
        self.session = self.one.session(1)
        self.writes(self.session, "CREATE TABLE t AS SELECT 'live' AS a")

    def database(self, value, more=""):
        path = self.files / f"{value}.db"
        marmot.make_database(path, f"CREATE TABLE t AS SELECT '{value}' AS a; {more}")
        return path

    def pipe(self, content):
        done = subprocess.run(
            [marmot.MARMOT, "restore", "main", "-", "-pane", f"127.0.0.1:{self.node.pane}"],
            input=content, capture_output=True, timeout=60, check=False)
        self.assertEqual(list(self.node.folder.glob(".marmot-restore*")), [])
        return done.returncode, done.stderr.decode()

    def test_pipes_gzip_and_dumps(self):
        self.assertEqual(self.pipe(self.database("piped").read_bytes()), (0, ""))
        self.assertEqual(self.session.value(VALUES), "piped")
        packed = self.files / "packed.gz"
        plain = self.database("packed").read_bytes()
        packed.write_bytes(gzip.compress(plain[:5]) + gzip.compress(plain[5:]))
        self.succeeds("restore", "main", packed, node=self.node)
        self.assertEqual(self.session.value(VALUES), "packed")
        source = self.database("dumped", """CREATE VIRTUAL TABLE f USING fts5(x);
            INSERT INTO f VALUES('a;\nword'); CREATE TABLE b AS SELECT randomblob(200000);
            CREATE TRIGGER g AFTER INSERT ON t BEGIN\nDELETE FROM b;\nEND""")
        dump = marmot.cli(source, ".dump", preload=False).stdout + "-- the end"
        self.assertEqual(self.pipe(gzip.compress(dump.encode())), (0, ""))
        self.assertEqual(self.session.sql("SELECT a, x FROM t, f('word')"),
                         [["dumped", "a;\nword"]])

    def test_a_dump_whose_values_and_comments_have_a_million_lines(self):
        lines = b"x;\n" * 1000000
        dump = b"""CREATE TABLE t(a, [b'], "c'", `d'`); -- it's
            /*/ ' %s */ INSERT INTO t(a) VALUES('--''%s');\n""" % (lines, lines)
        self.assertEqual(self.pipe(dump), (0, ""))
        self.assertEqual(self.session.value("SELECT length(a) FROM t"), len(lines) + 3)
        self.assertIn("line 2000003:", self.pipe(dump + b"nonsense;\n\n")[1])

    def test_bad_input_changes_nothing(self):
        whole = self.database("whole", "INSERT INTO t VALUES(randomblob(9000))").read_bytes()
        other = bytes(self.files / "other.db")
        for content, said in (
                (b"", "is empty"),
                (whole[:-10], "ends before its last page"),
                (gzip.compress(whole)[:-4], "cannot be decompressed"),
                (gzip.compress(whole)[:-8] + bytes(8), "cannot be decompressed"),
                (lzma.compress(whole), "xz -dc"),
                (b"BEGIN;\nCREATE TABLE t(a);\n", "ends early"),
                (b"CREATE TABLE t(a);\nDELETE FROM t", "ends early"),
                (b"CREATE TABLE t(a);\n\0DROP TABLE t;\n", "zero byte"),
                (b"BEGIN;\nCREATE TABLE t(a);\nROLLBACK; -- due to errors\n", "ROLLBACK"),
                (b"BEGIN;\nCOMMIT;\n", "no table"),
                (b"CREATE TABLE t(a);\nnonsense;\n", "line 2: .*syntax error"),
                (b"CREATE TABLE t(a); ATTACH '%s' AS o;" % other, "other files"),
                (b"CREATE TABLE t(a); VACUUM INTO '%s';" % other, "other files"),
                (b"CREATE TABLE t AS SELECT load_extension('%s');" % other, "load code")):
            with self.subTest(said=said):
                status, output = self.pipe(content)
                self.assertRegex(output, f"{said}.*nothing was changed")
                self.assertEqual(status, 1)
        self.assertFalse(os.path.exists(other))
        self.assertEqual(self.session.value(VALUES), "live")

    def test_the_files_of_a_killed_program_are_recovered_in_a_copy(self):
        for mode, suffix in ("delete", "-journal"), ("wal", "-wal"):
            marmot.run([marmot.PYTHON, "-c", KILLED, self.files / mode, mode])
            link = self.one.folder / mode
            link.symlink_to(self.files / mode)
            before = contents(self.files)
            self.assertTrue(before[mode + suffix])
            self.succeeds("restore", "main", link, node=self.node)
            self.assertEqual(self.session.sql(VALUES), [[mode]])
            self.assertEqual(contents(self.files), before)

    def test_a_compressed_or_redirected_file_is_refused_without_its_log(self):
        for mode, suffix in ("delete", "-journal"), ("wal", "-wal"):
            path = self.files / mode
            marmot.run([marmot.PYTHON, "-c", KILLED, path, mode])
            done = marmot.run(["sh", "-c", '"$0" restore main - -pane "$1" < "$2"',
                               marmot.MARMOT, f"127.0.0.1:{self.node.pane}", path])
            self.assertIn("is incomplete without", done.stdout)
            os.utime(f"{path}{suffix}", (1, 1))
            for arguments in ("-k", path), ("-f", path), (f"{path}{suffix}",):
                marmot.run(["gzip", *arguments])
                done = command("restore", "main", f"{path}.gz", node=self.node)
                self.assertRegex(done.stdout, f"is incomplete without .*{mode}{suffix}")
        self.assertEqual(self.session.value(VALUES), "live")

    def test_empty_logs_and_those_of_another_file_do_not_count(self):
        marmot.run(["gzip", "-k", self.database("a")])
        (self.files / "a.db-wal").write_bytes(b"pages of a.db")
        (self.files / "a.db-wal.gz").write_bytes(gzip.compress(b""))
        self.succeeds("restore", "main", self.files / "a.db.gz", node=self.node)

    def test_the_dump_of_a_newer_shell(self):
        dump = b".dbconfig defensive off\nCREATE TABLE t AS SELECT unistr('%s') AS a;"
        self.assertEqual(self.pipe(dump % rb"a\u000ab\\u000a"), (0, ""))
        self.assertEqual(self.pipe(dump % rb"\u000")[0], 1)
        self.assertEqual(self.session.value(VALUES), "a\nb\\u000a")

    def test_a_dump_resets_only_the_settings_that_it_names(self):
        settings = b"PRAGMA auto_vacuum=2; PRAGMA user_version=7; PRAGMA application_id=-1;"
        for _ in range(2):
            self.assertEqual(self.pipe(settings + b"CREATE TABLE t(a);"), (0, ""))
        dump = b"CREATE TABLE u(a); PRAGMA user_version;"
        for more, advice in (
                (b"", "`PRAGMA user_version=7; PRAGMA application_id=-1;`"),
                (b"PRAGMA USER_VERSION=6;", "`PRAGMA application_id=-1;`")):
            status, output = self.pipe(dump + more)
            self.assertRegex(output, f"{advice}.*nothing was changed")
            self.assertEqual((status, self.session.value("PRAGMA user_version")), (1, 7))
        status, output = self.pipe(dump + b"PRAGMA user_version=0; PRAGMA application_id=0;")
        self.assertRegex(output, "user_version.* 7,.*\n.*application_id.* -1,.*\n.*auto_vacuum.* 2,")
        self.assertEqual((status, self.session.value("PRAGMA user_version")), (0, 0))

    def test_a_recovery_from_a_dump_does_not_reset_the_user_version(self):
        self.writes(self.session, "PRAGMA user_version=7")
        self.one.close_sessions()
        self.node.stop()
        dump = self.files / "dump.sql"
        recover = marmot.MARMOT, "recover", "-yes", "-from", dump, "-raft-path", self.node.raft
        dump.write_text("CREATE TABLE t(a);")
        done = marmot.run(recover)
        self.assertRegex(done.stdout, "PRAGMA user_version=7;.*nothing was changed")
        self.assertEqual((done.returncode, list(self.node.raft.glob("main.order*"))), (1, []))
        dump.write_text("CREATE TABLE t(a); PRAGMA user_version=7;")
        self.assertEqual(marmot.run(recover).returncode, 0)

    def test_a_dump_without_a_transaction_is_about_as_fast(self):
        def seconds(dump):
            before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
            self.assertEqual(self.pipe(dump.encode()), (0, ""))
            self.assertEqual(self.session.value("SELECT count(*) FROM t"), 20000)
            return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before

        rows = "CREATE TABLE t(a);\n" + "INSERT INTO t VALUES('some text');\n" * 20000
        self.assertLess(seconds(rows), 8 * max(seconds(f"BEGIN;\n{rows}COMMIT;"), 0.1))

    def test_the_transactions_and_pragmas_of_a_dump_keep_their_meaning(self):
        dump = b"""PRAGMA auto_vacuum=1; PRAGMA encoding='UTF-16le';
            CREATE TABLE p(k PRIMARY KEY); CREATE TABLE t(a REFERENCES p ON DELETE CASCADE);
            INSERT INTO p VALUES('gone'); INSERT INTO t VALUES('gone'), ('orphan');
            PRAGMA foreign_keys=ON; DELETE FROM p; PRAGMA foreign_keys=OFF;
            SAVEPOINT s; DELETE FROM t; ROLLBACK TO s; RELEASE s;
            BEGIN; INSERT INTO t VALUES('last'); COMMIT;\n"""
        self.assertEqual(self.pipe(dump)[0], 0)
        session = self.one.session(1)
        self.assertEqual(session.sql(VALUES), [["orphan"], ["last"]])
        self.assertEqual(session.value("PRAGMA auto_vacuum"), 1)
        self.assertEqual(session.value("PRAGMA encoding"), "UTF-16le")

    def test_a_backup_with_the_name_of_a_compressed_file_warns(self):
        self.assertIn("is not compressed",
                      self.succeeds("backup", "main", self.files / "a.gz", node=self.node))

    def test_a_file_in_use_gives_its_committed_rows(self):
        path = self.database("used")
        db = sqlite3.connect(path)
        self.addCleanup(db.close)
        db.executescript("UPDATE t SET a = 'committed'; BEGIN; DELETE FROM t")
        self.succeeds("restore", "main", path, node=self.node)
        self.assertEqual(self.session.value(VALUES), "committed")

    def test_a_schema_that_this_sqlite_cannot_parse(self):
        newer = self.database("newer", """CREATE VIEW v AS SELECT 1; PRAGMA writable_schema=ON;
            UPDATE sqlite_master SET sql = sql || ' WITH FUTURE SYNTAX' WHERE name = 'v'""")
        copy = self.files / "copy.db"
        for verb, file in ("restore", newer), ("backup", copy), ("restore", copy):
            self.assertIn("may need a newer version",
                          self.succeeds(verb, "main", file, node=self.node))
        self.session.sql("PRAGMA writable_schema=ON")
        self.assertEqual(self.session.value(VALUES), "newer")

    def test_no_backup_is_written_beside_a_leftover_log(self):
        for name, suffix in ("a", "-wal"), ("b", "-journal"):
            (self.files / (name + suffix)).write_bytes(b"pages")
            done = command("backup", "main", self.files / name, node=self.node)
            self.assertIn(f"{name}{suffix} exists", done.stdout)
            self.assertFalse((self.files / name).exists())

    def test_the_name_of_a_backup_that_was_read_can_be_used_again(self):
        backup = self.files / "nightly.db"
        for _ in range(2):
            self.succeeds("backup", "main", backup, node=self.node)
            self.assertEqual(marmot.read_plain(backup, VALUES), [("live",)])
            backup.unlink()

    def test_the_backup_of_a_corrupt_database_is_kept_and_reported(self):
        self.session.script("PRAGMA writable_schema=ON; DELETE FROM sqlite_master;"
                            "CREATE TABLE u(a)")
        done = command("backup", "main", self.files / "copy.db", node=self.node)
        self.assertRegex(done.stdout, "exact copy.*is corrupt")
        self.assertEqual((done.returncode, list(contents(self.files))), (1, ["copy.db"]))


class Directories(RestoreCase):
    def directory_node(self):
        node = self.cluster(1, databases=(), start=False)[1]
        (node.folder / "dbs").mkdir()
        return node.start("-db-dir", node.folder / "dbs").wait_ready()

    def test_all_backups_return_to_their_paths(self):
        old, new = self.directory_node(), self.directory_node()
        names = ["plain", "a@b.org", "acme/main", "@" * 100, "renamed"]
        (old.folder / "dbs/acme").mkdir()
        for name in names:
            self.writes(old.cluster.session(1, f"dbs/{name}"),
                        f"CREATE TABLE t AS SELECT '{name}' AS a")
        old.cluster.session(1, "dbs/empty").script("BEGIN; CREATE TABLE t(a); ROLLBACK")
        self.succeeds("rename", "renamed.db", "other", node=old)
        backups = old.folder / "nightly"
        self.succeeds("backup", "-all", backups, node=old)
        self.assertEqual({file.name for file in backups.glob("[!.]*")},
                         {"plain.db", "a@b.org.db", "acme_2Fmain.db-marmot", "@" * 100 + ".db", "other"})
        marmot.run(["gzip", backups / "plain.db"])
        (backups / "plain.db-wal.gz").write_bytes(gzip.compress(b""))
        self.succeeds("import", "-all", backups, node=new)
        self.assertIn("5 of 5 databases failed", command("import", backups, node=new).stdout)
        for name in names:
            self.assertSees(new, [(name,)], VALUES, f"dbs/{name}")
            self.writes(new.cluster.session(1, f"dbs/{name}"), "DELETE FROM t")
        self.succeeds("restore", "-all", backups, node=new)
        for name in names:
            self.assertSees(new, [(name,)], VALUES, f"dbs/{name}")
        (backups / "a@b.org.db").rename(backups / "a_40b.org.db-marmot")  # Version 1.3.0 names it so.
        for name in "other", "a@b.org.db", "@" * 100 + ".db":
            self.succeeds("restore", name, backups, node=old)
        marmot.make_database(old.folder / "tree/a/b/c.db", "CREATE TABLE t AS SELECT 1 AS a")
        self.succeeds("import", "-all", old.folder / "tree", node=new)
        self.assertSees(new, [(1,)], VALUES, "dbs/a/b/c")
        outside = command("import", backups / "other", "acme/../../out.db", node=new)
        self.assertIn("cannot be the name of a database", outside.stdout)

    @unittest.skipUnless(marmot.MODULES.exists(), "run scripts/get/python-modules")
    def test_an_encrypted_database(self):
        def run(path, script):
            script = "PRAGMA cipher_plaintext_header_size = 32;" + script
            return marmot.run([marmot.PYTHON, "-c", CIPHER, path, script], True).stdout

        node = self.directory_node()
        live, copy = node.path("dbs/a"), node.folder / "copy.db"
        run(live, "CREATE TABLE t AS SELECT 1 AS a")
        self.succeeds("backup", "a.db", copy, node=node)
        run(live, "CREATE TABLE u(b); UPDATE t SET a = 2")
        saved = self.succeeds("restore", "a.db", copy, node=node).split("saved as ")[1].split()[0]
        self.succeeds("restore", "a.db", copy, node=node)
        self.succeeds("import", saved, "b.db", node=node)
        self.assertEqual(run(live, "UPDATE t SET a = -a;" + VALUES), "[(-1,)]\n")
        self.assertEqual(run(node.path("dbs/b"), VALUES), "[(2,)]\n")
