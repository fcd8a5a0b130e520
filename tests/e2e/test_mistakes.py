"""An operator's mistakes with a directory of databases and with its archive."""

import pathlib
import shutil

import marmot
from test_archive_recovery import RecoveryCase
from test_file_calls import EXPLICIT


class Mistakes(RecoveryCase):
    def shell(self, node, script):
        command = ["sh", "-ec", f"cd {node.folder}; {script}"]
        done = marmot.run(command, preload=True)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_calls_in_a_copy_made_of_links_are_local(self):
        for flags in (), ("-socket-dir", self.folder / "sockets"):
            node = self.site(1, *EXPLICIT, *flags, archives=False)[1]
            self.add(node, "a.db", "a")
            self.add(node, "a.db", "b")  # This commit is in the -wal.
            move = "mv new.db copy/a.db"
            # A symbolic link leads to the live database, so it must be deleted first.
            delete_first = f"if {move}; then exit 1; fi; rm copy/a.db; {move}"
            for copy, replace in ("cp -al", move), ("cp -as", delete_first):
                marmot.make_database(node.folder / "new.db", "CREATE TABLE u(a)")
                for call in "true", "mv copy/a.db copy/b.db", replace:
                    self.shell(node, f"{copy} $PWD/data copy; {call}; rm -r copy")
            self.add(node, "a.db", "c")
            self.assert_values(node, "a.db", "abc")
            self.assertNotIn("dropped db=a.db", node.log())
            self.shell(node, "cp -al data copy; rm data/a.db")
            node.wait_log("dropped db=a.db")

    def test_refusals_name_the_next_step(self):
        node = self.site(1, archives=False)[1]
        self.add(node, "a.db", "a")
        saved, empty = self.folder / "b.db.dropped-1798410579", self.folder / "empty"
        marmot.make_database(saved, "CREATE TABLE t(v)")
        empty.mkdir()
        for advice, *words in (
            ("marmot backup", "detach", "a.db"),
            ("marmot import FILE b.db", "restore", "b.db", saved),
            ("marmot import FILE NAME", "import", saved),
            ("marmot backup -all", "restore", "-all", empty),
        ):
            self.assertIn(advice, self.command(*words, node=node, status=1))

    def test_an_emptied_archive_gets_idle_databases_again(self):
        node = self.site(1)[1]
        self.write(node, "a")
        archive = pathlib.Path(self.url)
        shutil.rmtree(archive / "a.db")
        for path in sorted(archive.glob("@*.json")):
            path.unlink()
        self.assert_warns(node, "files were deleted")
        self.assertTrue(marmot.eventually(lambda: list(archive.rglob("*.ltx"))))
        self.flush(node, "a.db")
        self.assertEqual(self.text(), "a")

    def test_a_recovery_without_db_subdirs_warns(self):
        cluster = self.site(1, "-db-subdirs")
        (cluster[1].folder / "data/s").mkdir()
        self.add(cluster[1], "s/a.db", "a")
        self.flush(cluster[1], "s_2Fa.db-marmot")
        cluster.stop()
        self.assert_warns(self.site(1, "-archive-restore")[1], "with -db-subdirs")
