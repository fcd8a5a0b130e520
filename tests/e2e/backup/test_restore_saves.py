"""marmot restore saves what it replaces, logs it, and asks on a terminal."""

import json
import os
import pty
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import marmot
from case import Case
from restores import make_large

from pane import command, status


def bytes_read(node):
    return int(Path(f"/proc/{node.process.pid}/io").read_text().split()[1])


class RestoreSaves(Case):
    def test_the_copy_precedes_the_lock_and_gets_the_last_commit(self):
        cluster = self.cluster(1)
        node, session = cluster[1], cluster.session(1)
        self.writes(session, "CREATE TABLE t AS SELECT zeroblob(1000000) AS b")
        source = make_large(cluster.folder / "new.db", "new", 1)
        session.sql("BEGIN IMMEDIATE")
        with ThreadPoolExecutor() as pool:
            restore = pool.submit(command, "restore", "-json", "main", source, node=node)
            self.assertBecomes(lambda: status(node)["databases"][0]["writing"]["waiting"], 1)
            scratch = node.folder.glob(".marmot-restore-??????")
            self.assertEqual([f.stat().st_size > 1000000 for f in scratch], [True, True])
            session.sql("INSERT INTO t VALUES(zeroblob(2000000))")
            session.sql("COMMIT")
        done = restore.result()
        self.assertEqual(done.returncode, 0, done.stdout)
        saved = json.loads(done.stdout)["saved"]
        rows = marmot.read_plain(saved, "SELECT length(b) FROM t")
        self.assertEqual(rows, [(1000000,), (2000000,)])
        self.assertEqual(marmot.read_plain(saved, "PRAGMA integrity_check"), [("ok",)])

    def test_each_concurrent_commit_is_saved_or_follows_the_restore(self):
        cluster = self.cluster(1, start=False)
        node, backup = cluster[1], cluster.folder / "backup.db"
        make_large(node.path(), "fill", 40)
        node.start()
        node.wait_ready()
        session = cluster.session(1)
        self.writes(session, "CREATE TABLE t(n, b)")
        self.assertEqual(command("backup", "main", backup, node=node).returncode, 0)
        count = 0
        with ThreadPoolExecutor() as pool:
            restore = pool.submit(command, "restore", "-json", "main", backup, node=node)
            while not restore.done():
                self.writes(session, f"INSERT INTO t VALUES({count}, randomblob(500))")
                count += 1
        done = restore.result()
        self.assertEqual(done.returncode, 0, done.stdout)
        saved, numbers = json.loads(done.stdout)["saved"], "SELECT n FROM t"
        rows = marmot.read_plain(saved, numbers) + marmot.read_plain(node.path(), numbers)
        self.assertEqual(rows, [(n,) for n in range(count)])
        self.assertEqual(marmot.read_plain(saved, "PRAGMA integrity_check"), [("ok",)])
        self.assertIntact(node)

    def test_the_node_reads_only_the_pages_that_differ(self):
        cluster = self.cluster(1, flags=["-scrub-hours", "0"])
        node, session = cluster[1], cluster.session(1)
        source = make_large(cluster.folder / "new.db", "t", 40)
        self.assertEqual(command("import", source, "main", node=node).returncode, 0)
        self.writes(session, "UPDATE t SET b = 1 WHERE rowid = 20")
        session.sql("PRAGMA wal_checkpoint(TRUNCATE)")  # This reads the import's WAL.
        before = bytes_read(node)
        done = command("restore", "main", source, node=node)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertLess(bytes_read(node) - before, 20000000)
        self.assertEqual(session.value("SELECT sum(length(b)) FROM t"), 40000000)
        self.assertEqual([*node.folder.glob(".marmot-restore*")], [])
        self.assertIntact(node)

    def test_a_change_of_the_text_encoding_is_reported(self):
        cluster = self.cluster(1)
        self.writes(cluster.session(1), "CREATE TABLE t(a)")
        source = cluster.folder / "utf16.db"
        marmot.make_database(
            source, "PRAGMA encoding=utf16; CREATE TABLE t AS SELECT 'wide' AS a",
            journal="delete")
        for changes in True, False:
            done = command("restore", "main", source, node=cluster[1])
            self.assertEqual(done.returncode, 0, done.stdout)
            self.assertEqual("text encoding" in done.stdout, changes, done.stdout)
        self.assertEqual(cluster.session(1).value("SELECT a FROM t"), "wide")

    def test_the_old_content_is_saved_and_a_terminal_is_asked(self):
        cluster = self.cluster(1)
        node, backup = cluster[1], str(cluster.folder / "backup.db")
        session = cluster.session(1)
        self.writes(session, "CREATE TABLE t(a)")
        made = command("backup", "main", backup, node=node)
        self.assertEqual(made.returncode, 0, made.stdout)
        session.sql("INSERT INTO t VALUES(1)")

        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        os.write(keyboard, b"no\n")
        words = [{"backup": "restore"}.get(word, word) for word in made.args]
        declined = subprocess.run(words, stdin=terminal, stderr=terminal,
                                  timeout=60, check=False)
        self.assertEqual(declined.returncode, 1)
        self.assertEqual(session.value("SELECT count(*) FROM t"), 1)

        done = command("restore", "-json", "main", backup, node=node)
        self.assertEqual(done.returncode, 0, done.stdout)
        saved = json.loads(done.stdout)["saved"]
        self.assertEqual(session.value("SELECT count(*) FROM t"), 0)
        self.assertEqual(marmot.read_plain(saved, "SELECT a FROM t"), [(1,)])
        node.wait_log("database_restored db=main")
