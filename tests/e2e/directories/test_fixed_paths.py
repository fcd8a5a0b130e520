"""A path of -db-path or marmot attach keeps its name when a program deletes or replaces its file."""

import os
import socket
import struct

import marmot
from case import Case
from file_calls import count, plain_file
from sharding import names

import pane


class FixedPaths(Case):
    def start(self, *flags, third=None):
        """Start three nodes with main.db from a flag, and with extra.db attached."""
        self.hosts = self.cluster(3, flags=list(flags), start=False)
        self.hosts[3].program = third or self.hosts[3].program
        self.hosts.start()
        for node in self.hosts.nodes:
            self.ask("attach", f"extra={node.path('extra')}", node=node.id)
        self.create(1)

    def ask(self, *words, node=1):
        done = pane.command(*words, node=self.hosts[node])
        self.assertEqual(done.returncode, 0, done.stdout)

    def call(self, *words):
        done = marmot.run(list(words), preload=True)
        self.assertEqual(done.returncode, 0, done.stdout)

    def create(self, node):
        for file in "main", "extra":
            with marmot.Session(self.hosts[node].path(file), busy_ms=30000) as session:
                session.sql("CREATE TABLE t AS SELECT 1 AS a")
            self.assertRows(file, 1)

    def delete(self):
        self.call("rm", self.hosts[1].path(), self.hosts[1].path("extra"))

    def rename(self, old, new):
        self.ask("rename", old, new)
        for node in self.hosts.nodes:
            if node.running():
                self.assertBecomes(lambda node=node: new in names(node), True)

    def assertRows(self, file, rows):
        for node in self.hosts.nodes:
            if node.running():
                self.assertBecomes(lambda node=node: count(node.path(file)), rows)

    def assertEmptyPaths(self, *expected):
        for file in "main", "extra":
            self.assertRows(file, None)
        for node in self.hosts.nodes:
            self.assertBecomes(lambda node=node: names(node), list(expected))

    def replace_and_recreate(self):
        self.rename("main", "shop")
        for file in "main", "extra":
            self.call("mv", plain_file(self.hosts.folder / "new", 3), self.hosts[1].path(file))
            self.assertRows(file, 3)
        self.delete()
        self.assertEmptyPaths("extra", "shop")
        self.create(1)

    def test_a_new_file_is_replicated_under_the_current_name(self):
        self.start()
        self.replace_and_recreate()

    @marmot.expensive
    def test_a_node_of_the_previous_release_keeps_its_paths(self):
        self.start("-shards", "2", third=marmot.release("1.3.0") / "marmot")
        self.replace_and_recreate()
        # A node goes back to that release while its paths are empty.
        self.delete()
        self.assertEmptyPaths("extra", "shop")
        self.hosts[2].stop()
        self.hosts[2].program = self.hosts[3].program
        self.hosts[2].start().wait_ready()
        self.assertEmptyPaths("extra", "shop")
        self.create(2)

    def test_programs_wait_between_the_steps_of_a_replacement(self):
        self.start("-shards", "1")
        new = plain_file(self.hosts[1].folder / "new", 3)
        with socket.socket(socket.AF_UNIX) as line:
            line.connect(self.hosts[1].path() + "-marmot")
            inode = self.hosts[1].folder.stat().st_ino
            line.sendall(struct.pack("<IBBHI4sQ", 16, 1, 30, 0, 3, b"new", inode))  # FILE_DROP
            for node in self.hosts.nodes:
                node.wait_log("detached db=main")
        for sql in "SELECT * FROM t", "CREATE TABLE t(a)":
            words = ["sqlite3", "-cmd", ".timeout 200", self.hosts[2].path(), sql]
            self.assertIn("database is locked", marmot.run(words, preload=True).stdout)
        os.rename(new, self.hosts[1].path())
        self.assertRows("main", 3)

    def test_the_names_survive_an_outage_and_a_restart(self):
        self.start("-shards", "4")
        self.hosts[3].stop()
        self.rename("main", "alpha")
        self.rename("extra", "beta")
        self.delete()
        self.hosts[3].start()
        self.assertEmptyPaths("alpha", "beta")
        self.hosts.stop()
        self.hosts.start()
        self.assertEmptyPaths("alpha", "beta")
        self.create(3)

    def miss_in_snapshot(self, action):
        self.start("-shards", "1", "-max-log-entries", "16")
        self.rename("main", "shop")
        self.hosts[3].stop()
        action()
        for node in 1, 2:
            self.ask("attach", f"filler={self.hosts[node].path('filler')}", node=node)
        with marmot.Session(self.hosts[1].path("filler"), busy_ms=30000) as session:
            for i in range(60):
                session.sql(f"CREATE TABLE t{i}(a)")
        self.wait_compacted(self.hosts)
        self.ask("drop", "filler", "-yes")
        self.hosts[3].start()

    def test_a_snapshot_shows_that_a_program_deleted_the_files(self):
        def rename_and_delete():
            self.rename("shop", "store")
            self.delete()

        self.miss_in_snapshot(rename_and_delete)
        self.assertEmptyPaths("extra", "store")
        self.create(3)

    def recreate_and_rename(self, main):
        self.delete()
        self.create(1)
        self.rename(main, "alpha")
        self.rename("extra", "beta")

    def assertFollowsSuccessors(self):
        self.assertBecomes(lambda: names(self.hosts[3]), ["alpha", "beta"])
        for file in "main", "extra":
            with marmot.Session(self.hosts[3].path(file), busy_ms=30000) as session:
                self.writes(session, "INSERT INTO t VALUES(2)")
            self.assertRows(file, 2)

    def test_a_host_follows_a_successor_that_was_renamed_while_it_was_down(self):
        self.start("-shards", "4")
        self.hosts[3].stop()
        self.recreate_and_rename("main")
        directory = self.hosts[3].folder / "others"  # It must not get the successors.
        directory.mkdir()
        self.hosts[3].start("-db-dir", directory)
        self.assertFollowsSuccessors()

    @marmot.expensive
    def test_a_snapshot_shows_a_renamed_successor(self):
        self.miss_in_snapshot(lambda: self.recreate_and_rename("shop"))
        self.assertFollowsSuccessors()

    @marmot.expensive
    def test_the_hosts_share_a_successor_after_the_drop_is_forgotten(self):
        def delete_many():
            self.rename("extra", "beta")
            self.delete()
            for i in range(64):
                path = plain_file(self.hosts.folder / f"x{i}", 1)
                self.ask("attach", f"x{i}={path}")
                self.hosts[1].wait_log(f"ready db=x{i} ")
                self.ask("drop", f"x{i}", "-yes")

        self.miss_in_snapshot(delete_many)
        for file in "main", "extra":
            self.assertRows(file, None)
        self.create(3)

    @marmot.expensive
    def test_an_empty_path_learns_of_the_drop_command(self):
        self.start("-shards", "2")
        self.rename("main", "shop")
        self.delete()
        self.assertEmptyPaths("extra", "shop")
        self.hosts[3].stop()
        self.create(1)
        for name in "shop", "extra":
            self.ask("drop", name, "-yes")
        self.hosts[3].start()
        self.assertEmptyPaths("main")

    @marmot.expensive
    def test_the_drop_command_ends_an_attachment_and_restores_the_flag(self):
        self.miss_in_snapshot(lambda: [self.ask("drop", db, "-yes") for db in ("shop", "extra")])
        self.assertEmptyPaths("main")
        for node in self.hosts.nodes:
            self.assertFalse(os.path.exists(node.path("extra") + "-marmot"))
