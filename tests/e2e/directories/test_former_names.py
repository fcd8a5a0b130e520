"""After marmot rename, a flag or command with the old name never creates a second database."""

import itertools
import os
import time

import marmot
from case import ROWS, Case
from sharding import names

import pane


class FormerNames(Case):
    def start(self, release=None):
        self.hosts = self.cluster(2, start=False, flags=["-shards", "2", "-max-log-entries", "16"])
        marmot.make_database(self.hosts[1].path(), ROWS)
        self.use_release(self.hosts.nodes, release)
        self.hosts.start()
        self.assertBecomes(lambda: all(pane.leaders(self.hosts[1]).values()), True)

    def ask(self, *words, node=1):
        done = pane.command(*words, node=self.hosts[node])
        self.assertEqual(done.returncode, 0, done.stdout)

    def rename(self, *chain):
        for old, new in itertools.pairwise(chain):
            self.ask("rename", old, new)
            for node in self.hosts.nodes:
                self.assertBecomes(lambda node=node, new=new: new in names(node), True)

    def restart(self, *flags):
        """Restart each node with the name in `flags`, so that no peer reports an alias."""
        self.hosts.stop()
        self.hosts.databases = []
        for node, name in zip(self.hosts.nodes, flags, strict=True):
            node.start("-db-path", f"{name}={node.path()}")
        for node in self.hosts.nodes:
            node.wait_ready()

    def compact(self):
        """Write to both shards until only snapshots tell of the renames."""
        for name in "x1", "x2", "x3", "x4":
            for node in self.hosts.nodes:
                self.ask("attach", f"{name}={node.path(name)}", node=node.id)
            with self.hosts.session(1, name, busy_ms=30000) as session:
                for i in range(30):
                    session.sql(f"CREATE TABLE t{i}(a)")
        fillers = [d for d in pane.status(self.hosts[1])["databases"] if d["name"][0] == "x"]
        self.assertEqual({d["shard"] for d in fillers}, {0, 1})
        self.wait_compacted(self.hosts)

    def new_host(self):
        self.hosts.databases = []
        node = self.hosts.add(3, self.hosts.nodes[:1])
        (node.folder / "own").mkdir()
        return node

    def join(self, name):
        node = self.new_host()
        return node.start("-db-path", f"{name}={node.path()}", "-db-dir", node.folder / "own")

    def assertOneDatabase(self, writer, name):
        writer.wait_ready()
        with marmot.Session(writer.path(), busy_ms=30000) as session:
            self.writes(session, "CREATE TABLE proof AS SELECT 1")
        for node in self.hosts.nodes:
            self.assertSees(node, [(1,)], "SELECT * FROM proof")
            self.assertBecomes(lambda n=node: [x for x in names(n) if x[0] != "x"], [name])

    def test_a_new_host_follows_a_chain_of_renames_in_snapshots(self):
        self.start()
        self.rename("main", "alpha", "beta", "gamma")
        self.compact()
        self.restart("gamma", "gamma")
        self.assertOneDatabase(self.join("main"), "gamma")
        self.assertEqual(
            pane.status(self.hosts[3])["former_names"],
            dict.fromkeys(["main", "alpha", "beta"], "gamma"),
        )

    def test_a_new_host_follows_after_shards_were_added(self):
        self.start()
        self.rename("main", "alpha")
        self.restart("alpha", "alpha")
        self.ask("shards", "7")
        self.hosts.flags += ["-shards", "7"]
        self.assertOneDatabase(self.join("main"), "alpha")

    def test_attach_follows_the_rename(self):
        self.start()
        self.rename("main", "alpha")
        self.ask("detach", "alpha", node=2)
        self.assertBecomes(lambda: names(self.hosts[2]), [])
        self.ask("attach", f"main={self.hosts[2].path()}", node=2)
        self.assertOneDatabase(self.hosts[2], "alpha")

    def test_a_new_host_recreates_a_deleted_database_for_all(self):
        self.start()
        self.rename("main", "alpha")
        self.assertEqual(marmot.run(["rm", self.hosts[1].path()], preload=True).returncode, 0)
        self.assertOneDatabase(self.join("main"), "alpha")

    def test_old_and_new_flags_share_the_successor_of_a_dropped_database(self):
        self.start()
        self.rename("main", "alpha")
        self.restart("main", "alpha")
        self.ask("drop", "alpha", "-yes")
        for node in self.hosts.nodes:
            node.wait_log("detached db=alpha")
        time.sleep(2)  # The empty path of node 2 becomes idle.
        self.assertOneDatabase(self.hosts[1], "main")

    def test_a_file_with_other_rows_is_neither_imported_nor_changed(self):
        self.start()
        self.rename("main", "alpha")
        self.restart("alpha", "alpha")
        node = self.new_host()
        marmot.make_database(node.path(), "CREATE TABLE mine AS SELECT 7")
        node.start("-db-path", f"main={node.path()}").wait_log("accept-cluster-copy")
        self.assertEqual(node.wait_exit(), 1)
        self.assertNotIn("enrolling", node.log())
        self.assertSees(node, [(7,)], "SELECT * FROM mine")

    def test_a_copy_in_the_directory_is_kept_until_it_is_moved_to_the_flag(self):
        self.start()
        node = self.new_host()
        flags = ["-db-dir", node.folder / "own"]
        node.start(*flags).wait_log("ready db=main")
        self.rename("main", "alpha")
        node.stop()
        flags += ["-db-path", f"main={node.path()}"]
        node.start(*flags).wait_log("main is a former name of database alpha")
        done = marmot.run(["sqlite3", node.path(), "CREATE TABLE t(a)"], preload=True)
        self.assertNotEqual(done.returncode, 0)
        node.stop()
        for suffix in "", "-wal", "-shm":
            os.rename(node.folder / f"own/main{suffix}", node.path() + suffix)
        with self.hosts.session(1) as session:
            for i in range(60):
                self.writes(session, f"INSERT INTO rows VALUES('a', {i})")
        self.wait_compacted(self.hosts)
        self.assertOneDatabase(node.start(*flags), "alpha")
        self.assertEqual([*node.folder.glob("own/[a-z]*"), *node.folder.glob("*.before*")], [])

    @marmot.expensive
    def test_a_rename_of_version_1_1_0_is_recorded_after_the_upgrade(self):
        self.start(marmot.release("1.1.0"))
        self.rename("main", "alpha")
        self.compact()
        self.use_release(self.hosts.nodes)
        self.restart("main", "main")
        self.rename("alpha", "beta")
        self.restart("main", "main")
        self.assertBecomes(lambda: pane.status(self.hosts[2])["former_names"].get("main"), "beta")
        self.restart("beta", "beta")
        self.assertOneDatabase(self.join("main"), "beta")
