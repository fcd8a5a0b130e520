"""marmot restore saves what it replaces, logs it, and asks on a terminal."""

import json
import os
import pty
import subprocess

import marmot
from case import Case

from pane import command


class RestoreSaves(Case):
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
