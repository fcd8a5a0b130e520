"""Under a managed path, a commit is replicated or refused."""

import itertools
import os
import pathlib
import shutil
import unittest

import manual
import marmot
from case import ROWS
from managed_paths import CIPHER, WRITE, PathsCase, rows_of
from marmot import eventually

from pane import ask

CLEARS_ENVIRONMENT = """
import os, sqlite3, sys
os.environ.clear()
sqlite3.connect(sys.argv[1]).execute("CREATE TABLE t(a)")
"""


class Paths(PathsCase):
    def test_any_file_name_is_replicated(self):
        names = ["my shop.db", "müller.db", "anna@example.org.db", ".hidden.db",
                 "time-slot", "a" * 120, "ü" * 100 + ".db", "acme/eu/main.db"]
        cluster = self.directories()
        self.start(cluster.nodes)
        (cluster[1].dbs / "acme/eu").mkdir(parents=True)
        for name in names:
            self.write(cluster[1].dbs / name)
        for name in names:
            self.assertArrives(cluster[3].dbs / name)
        cluster[3].stop()
        self.start([cluster[3]])
        for name in names:
            self.write(cluster[3].dbs / name, "UPDATE rows SET n = 2")
            self.assertArrives(cluster[2].dbs / name, [("x", 2)])
        self.assertNotIn("is not replicated", self.warnings(cluster[3]))

    def test_a_node_claims_its_paths_while_it_waits_for_peers(self):
        cluster = self.directories(2)
        node, file = cluster[1], cluster[1].folder / "single.db"
        marmot.make_database(str(node.dbs / "old.db"), ROWS, journal="delete")
        node.via = [cluster[2]]  # which does not run
        node.start("-db-dir", node.dbs, "-db-path", file)
        self.assertTrue(eventually(lambda: os.path.exists(f"{file}-marmot")))
        for path in file, node.dbs / "new.db", node.dbs / "old.db":
            self.assertCannotWrite(path, "locked")

    def test_a_claim_holds_from_before_the_first_start_until_cleanup(self):
        cluster = self.directories(1)
        node = cluster[1]
        flags = ["-db-dir", node.dbs, "-raft-path", node.raft]
        done = marmot.run([marmot.MARMOT, "-claim", *flags])
        self.assertEqual(done.returncode, 0, done.stdout)
        marmot.make_database(str(node.dbs / "wal.db"), ROWS)
        alone = {"LD_PRELOAD": marmot.alone(marmot.PRELOAD, node.folder)}
        supervised = [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD"]
        for name in "new.db", "wal.db":
            self.assertCannotWrite(node.dbs / name, "locked")
            write = ["sqlite3", node.dbs / name, "CREATE TABLE more(a)"]
            self.assertIn("locked", marmot.run(write, env=alone).stdout)
            self.assertIn("locked", marmot.run([*supervised, *write]).stdout)
        with marmot.Session(node.dbs / "new.db", busy_ms=20000) as early:
            early.send("script", sql=WRITE)
            self.start([node])
            early.receive()
        node.wait_log(r"\bready db=new\.db\b")
        node.stop()
        self.assertCannotWrite(node.dbs / "later.db", "locked")
        marmot.run([marmot.MARMOT, "-cleanup", *flags])
        self.write(node.dbs / "later.db")

    def test_a_database_with_the_name_of_a_journal_is_refused(self):
        node = self.directories(1)[1]
        self.start([node])
        alone = {"LD_PRELOAD": marmot.alone(marmot.PRELOAD, node.folder)}
        supervised = [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD"]
        runs = itertools.product((([], alone), (supervised, {})),
                                 ("wal", "shm", "journal"), ("delete", "off"))
        for i, ((via, env), suffix, journal) in enumerate(runs):
            path = node.dbs / f"{i}-{suffix}"
            done = marmot.run([*via, "sqlite3", "-bail", path,
                               f"PRAGMA journal_mode={journal}; {WRITE}"], env=env)
            with self.subTest(path.name):
                self.assertIn("locked", done.stdout)
                self.assertEqual(path.stat().st_size, 0)

    def test_a_database_with_bytes_after_its_last_page_is_refused(self):
        node = self.directories(1)[1]
        path = node.dbs / "padded.db"
        marmot.make_database(str(path), WRITE, journal="delete")
        path.write_bytes(path.read_bytes() + b"padding")
        self.start([node])
        done = marmot.run([marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD",
                           "sqlite3", path, "DELETE FROM rows"])
        self.assertIn("locked", done.stdout)
        self.assertNamed(node, path.name, "it has extra bytes")
        marmot.run(["sqlite3", "-cmd", ".timeout 20000", path, "VACUUM"])
        node.wait_log(r"\bready db=padded\.db\b")
        self.write(path, "DELETE FROM rows")

    def test_files_that_are_not_replicated_are_named(self):
        cluster = self.directories(1)
        node = cluster[1]
        reasons = {"a.db.dropped-17": "it is a saved copy",
                   "travel-journal": "SQLite reserves",
                   "b" * 230: "its name is longer",
                   ".rsync.x1": "it is a hidden file"}
        for name in reasons:
            marmot.make_database(str(node.dbs / name), WRITE)
        (node.dbs / "secret.db").write_bytes(os.urandom(4096))
        (node.dbs / "notes.txt").write_text("text" * 1024)
        self.start([node])
        for name, reason in reasons.items():
            self.assertNamed(node, name, reason)
        self.assertNamed(node, "secret.db", "it appears to be encrypted")
        self.assertNotIn("notes.txt", self.warnings(node))
        saved = node.dbs / "a.db.dropped-17"
        self.assertCannotWrite(saved, "readonly")
        self.assertEqual(marmot.cli(saved, "SELECT n FROM rows").stdout, "1\n")
        self.assertCannotWrite(node.dbs / ("c" * 230), "longer than 220 bytes")
        (node.dbs / "secret.db").unlink()
        self.assertTrue(eventually(
            lambda: "secret.db" not in self.warnings(node)))

    @unittest.skipIf(os.geteuid() != 0, "needs root, to start the node as nobody")
    def test_a_file_that_the_node_cannot_read_is_only_named(self):
        cluster = self.directories(1)
        node = cluster[1]
        cluster.folder.chmod(0o755)
        for directory in node.folder, node.dbs:
            directory.chmod(0o777)
        marmot.make_database(str(node.dbs / "private.db"), WRITE)
        (node.dbs / "private.db").chmod(0o600)
        node.program = shutil.copy(marmot.MARMOT, cluster.folder)
        node.start_command(["setpriv", "--reuid=65534", "--regid=65534",
                            "--clear-groups", *node.command("-db-dir", node.dbs)])
        node.wait_ready()
        self.assertNamed(node, "private.db", "the node cannot read it")
        self.assertEqual(ask(node, "/status").json()["databases"], [])

    def test_a_new_database_with_an_unreadable_header_is_refused(self):
        """A copy of SQLite with another magic string stands in for a cipher."""
        node = self.directories(1)[1]
        self.start([node])
        maps = pathlib.Path("/proc/self/maps").read_text().split()
        library = pathlib.Path(next(w for w in maps if "/libsqlite3.so" in w))
        (node.folder / "libsqlite3.so.0").write_bytes(
            library.read_bytes().replace(b"SQLite format 3", b"Cipher format 3")
            .replace(b"SQLite f", b"Cipher f"))
        alone = marmot.alone(marmot.PRELOAD, node.folder)
        for name, preload in ("vfs.db", marmot.PRELOAD), ("calls.db", alone):
            done = marmot.run(
                [marmot.PYTHON, "-c", CLEARS_ENVIRONMENT, node.dbs / name],
                env={"LD_PRELOAD": preload, "LD_LIBRARY_PATH": node.folder,
                     "MARMOT_LOG": "stderr"})
            self.assertNotEqual(done.returncode, 0, name)
            self.assertIn("its header is encrypted", done.stdout)
            self.assertEqual((node.dbs / name).stat().st_size, 0)

    def test_a_first_commit_without_sync_or_unlock_is_replicated(self):
        """Only its writes show such a commit of a compiled-in SQLite."""
        cluster = self.directories()
        self.start(cluster.nodes)
        alone = {"LD_PRELOAD": marmot.alone(marmot.PRELOAD, cluster.folder)}
        supervised = [marmot.MARMOT, "run", "--", "env", "-u", "LD_PRELOAD"]
        large = "CREATE TABLE large(a); INSERT INTO large " \
            "SELECT randomblob(900) FROM generate_series(1, 500);"
        wait = cluster.folder / "wait.sh"
        wait.write_text('for i in $(seq 400); do [ -s "$1" ] && exec echo arrived;'
                        " sleep 0.05; done")
        runs = itertools.product((([], alone), (supervised, {})),
                                 ("delete", "memory", "off"), ("", large))
        for i, ((via, env), journal, more) in enumerate(runs):
            # The program waits for the other copy while it still holds its lock.
            done = marmot.run(
                [*via, "sqlite3", "-bail", "-cmd", ".timeout 20000",
                 cluster[1].dbs / f"{i}.db",
                 ("PRAGMA locking_mode=EXCLUSIVE; PRAGMA synchronous=OFF;"
                 f"PRAGMA cache_size=10; PRAGMA journal_mode={journal};"
                 f"BEGIN; {WRITE}; {more} COMMIT"),
                 f".shell sh {wait} {cluster[2].dbs}/{i}.db"], env=env)
            self.assertIn("arrived", done.stdout)
            self.assertArrives(cluster[2].dbs / f"{i}.db")
        spilled = marmot.run(
            ["sqlite3", "-bail", "-cmd", ".timeout 20000", cluster[1].dbs / "s.db",
             ("PRAGMA locking_mode=EXCLUSIVE; PRAGMA synchronous=OFF;"
             f"PRAGMA cache_size=10; BEGIN; {large}"
             "UPDATE large SET a = randomblob(900) WHERE rowid < 300; COMMIT")],
            env={**alone, "MARMOT_LOG": "stderr"})
        self.assertNotEqual(spilled.returncode, 0)
        self.assertIn("Commit a small transaction first", spilled.stdout)

    def test_doctor_reports_sqlcipher_and_encrypted_files(self):
        node = self.directories(1)[1]
        (node.dbs / "secret.db").write_bytes(os.urandom(4096))
        self.start([node])
        source = node.folder / "cipher.c"
        source.write_text(
            'const char *texts = "SQLite format 3 sqlite_sequence(name,seq) '
            'cipher_default_kdf_iter"; int main(void) { return 0; }')
        for flags in [], ["-static"]:
            program = node.folder / "cipher"
            built = marmot.run(["gcc", *flags, "-o", program, source])
            self.assertEqual(built.returncode, 0, built.stdout)
            done = marmot.run([marmot.MARMOT, "doctor", "-pane",
                               f"localhost:{node.pane}", program])
            self.assertIn("contains SQLCipher", done.stdout)
            self.assertIn("secret.db is not replicated", done.stdout)

    def test_settings_outlive_the_environment(self):
        folder = self.directories(1)[1].folder
        done = marmot.run(
            [marmot.PYTHON, "-c", CLEARS_ENVIRONMENT, folder / "stray.db"], True,
            env={"MARMOT_REQUIRE": 1, "MARMOT_LOG": folder / "library.log"})
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("MARMOT_REQUIRE=1", (folder / "library.log").read_text())

    @unittest.skipUnless(marmot.MODULES.exists(), "run scripts/get/python-modules")
    def test_the_sqlcipher_statements_of_the_manual(self):
        (setup,) = manual.blocks("sql")["PATHS.md#encrypted-databases"]
        cluster = self.directories()
        self.start(cluster.nodes)

        def run(node, script):
            command = [marmot.PYTHON, "-c", CIPHER, node.dbs / "a.db", setup + script]
            return marmot.run(command, True).stdout

        self.assertEqual(run(cluster[1], WRITE), "[]\n")
        cluster[2].wait_log(r"\bready db=a\.db\b")
        self.assertTrue(
            eventually(lambda: run(cluster[2], "SELECT count(*) FROM rows") == "[(1,)]\n"))

    @unittest.skipUnless(marmot.MODULES.exists(), "run scripts/get/python-modules")
    def test_sqlcipher_is_replicated_only_with_a_plain_header(self):
        def run(path, script, preload=True):
            return marmot.run([marmot.PYTHON, "-c", CIPHER, path, script],
                              preload).stdout

        plain = "PRAGMA cipher_plaintext_header_size = 32;"
        cluster = self.directories()
        dbs = cluster[1].dbs
        run(dbs / "closed.db", WRITE, False)
        run(dbs / "old.db", plain + WRITE, False)
        before = (dbs / "closed.db").read_bytes()
        self.start(cluster.nodes)
        self.assertIn("Error", run(dbs / "closed.db", "DELETE FROM rows"))
        self.assertEqual((dbs / "closed.db").read_bytes(), before)
        self.assertNamed(cluster[1], "closed.db", "it appears to be encrypted")
        self.assertIn("Error", run(dbs / "refused.db", WRITE))
        self.assertEqual((dbs / "refused.db").stat().st_size, 0)
        self.assertEqual(run(dbs / "new.db", plain + WRITE), "[]\n")
        for name in "old.db", "new.db":
            there = cluster[2].dbs / name
            cluster[2].wait_log(rf"\bready db={name}\b")
            self.assertEqual(run(there, plain + "UPDATE rows SET n = 2"), "[]\n")
            self.assertTrue(eventually(
                lambda name=name: run(dbs / name, plain + "SELECT n FROM rows")
                == "[(2,)]\n"))
            self.assertEqual(run(there, plain + "PRAGMA cipher_integrity_check"),
                             "[]\n")

    def test_files_that_differ_between_hosts_are_all_kept(self):
        cluster = self.directories()
        files = [node.dbs / "müller.db" for node in cluster.nodes]
        marmot.make_database(str(files[0]), WRITE)
        self.start(cluster.nodes[:2])
        self.assertArrives(files[1])
        marmot.make_database(str(files[2]),
                             f"{ROWS}; INSERT INTO rows VALUES('y', 3)")
        cluster[3].start("-db-dir", cluster[3].dbs)
        cluster[3].wait_log("E refused db=m_C3_BCller.db-marmot .*Nothing was")
        self.assertCannotWrite(files[2], "Error")
        self.assertEqual(rows_of(files[2]), [("y", 3)])
        cluster[3].stop()
        self.start([cluster[3]], "-accept-cluster-copy")
        self.assertArrives(files[2])
        saved, = cluster[3].dbs.glob("müller.db.before-marmot-*[0-9]")
        self.assertEqual(rows_of(saved), [("y", 3)])
