"""An operator's mistakes with a directory of databases and with its archive."""

import pathlib
import shutil
import signal
import threading

import marmot
from archive_recovery import RecoveryCase

import pane


class Mistakes(RecoveryCase):
    def shell(self, node, script):
        command = ["sh", "-ec", f"cd {node.folder}; {script}"]
        done = marmot.run(command, preload=True)
        self.assertEqual(done.returncode, 0, done.stdout)

    def test_calls_in_a_copy_made_of_links_are_local(self):
        for flags in (), ("-socket-dir", self.folder / "sockets"):
            node = self.site(1, *flags, archives=False)[1]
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

    def test_a_file_without_tables_does_not_prevent_a_recovery(self):
        old = self.site(1)
        for file in "wal.db", "delete.db":
            self.write(old[1], "a", file)
        marmot.make_database(old[1].folder / "data/blank.db", "VACUUM")
        self.flush(old[1], "blank.db")
        old.stop()
        new = self.site(3, "-archive-restore", start=False)
        for node in new[1], new[3]:
            data = node.folder / "data"
            data.mkdir()
            for mode in "wal", "delete":
                marmot.make_database(data / f"{mode}.db", "VACUUM", journal=mode)
        marmot.make_database(data / "new.db", "VACUUM")
        self.start_site(new)
        for name, before in ("wal", "a"), ("delete", "a"), ("blank", ""), ("new", ""):
            for node in reversed(new.nodes):
                self.add(node, f"{name}.db", "b")
            self.assert_values(new[1], f"{name}.db", before + "bbb")

    def test_a_former_member_does_not_bring_back_a_dropped_database(self):
        cluster = self.site(3, archives=False)
        old = cluster[3]
        for file in "a.db", "b.db":
            self.add(old, file, "a")
        old.stop()
        self.command("drop", "b.db", "-yes", node=cluster[1])
        new = cluster.add(4, [cluster[1]])
        data = (old.folder / "data").rename(new.folder / "data")
        new.start("-db-dir", data).wait_ready()
        self.assertTrue(marmot.eventually(lambda: list(data.glob("b.db.dropped-*"))))
        self.add(cluster[1], "b.db", "b")
        self.assert_values(new, "b.db", "b")
        self.assert_values(new, "a.db", "a")

    def test_a_backup_of_all_waits_for_databases_that_the_node_has_missed(self):
        cluster = self.site(3, archives=False)
        self.add(cluster[3], "a.db", "a")
        cluster[3].stop()
        self.add(cluster[1], "b.db", "b")
        cluster[2].stop()
        cluster[1].process.send_signal(signal.SIGSTOP)
        node = cluster[3].start("-db-dir", cluster[3].folder / "data")
        node.wait_log("started node=3")
        threading.Timer(0.3, cluster[1].process.send_signal, [signal.SIGCONT]).start()
        done = pane.command("backup", "-all", self.folder / "all", node=node)
        # On a slow machine, the node can give up first, and has to report that.
        if not (self.folder / "all/b.db").exists():
            self.assertIn("may lack databases", done.stdout)

    def test_an_archive_that_a_database_waits_for_is_not_verified(self):
        flags = "-archive", self.folder / "missing", "-archive-restore"
        node = self.cluster(1, start=False, flags=flags)[1].start()
        node.wait_log("archive_restore_failed")
        self.command("verify", "-archive", node=node, status=1)

    def test_a_recovery_includes_subdirectories(self):
        cluster = self.site(1)
        (cluster[1].folder / "data/s").mkdir()
        self.add(cluster[1], "s/a.db", "a")
        self.flush(cluster[1], "s_2Fa.db-marmot")
        cluster.stop()
        self.assert_values(self.site(1, "-archive-restore")[1], "s/a.db", "a")
