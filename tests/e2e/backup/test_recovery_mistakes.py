"""Replacing or recovering a host neither separates nor locks the data."""

import shutil

import marmot
from case import Case

from pane import command

COUNT = "SELECT count(*) FROM t"
INSERT = "INSERT INTO t VALUES(1)"


class Commands(Case):
    def succeeds(self, *words, node=None):
        done = command(*words, node=node)
        self.assertEqual(done.returncode, 0, done.stdout)

    def await_status(self, node, text):
        def status():
            return command("status", node=node).stdout

        self.assertTrue(marmot.eventually(lambda: text in status()), status())

    def insert(self, node, name="main"):
        session = marmot.Session(node.path(name))
        try:
            self.writes(session, INSERT)
        finally:
            session.close()


def by_path(node):
    return "-db-path", node.path("d/a")


def by_directory(node):
    return "-db-dir", node.folder / "d"


class ChangedFlags(Commands):
    def hosts(self, before, after):
        """Returns a host whose flags have changed, and one that has yet to join."""
        cluster = self.cluster(1, start=False, databases=())
        old = cluster[1]
        new = cluster.add(2, [old])
        for node in old, new:
            (node.folder / "d").mkdir()
        marmot.make_database(old.path("d/a"), "CREATE TABLE t(a)")
        old.start(*before(old)).wait_log("ready db=")
        old.stop()
        shutil.copy(old.path("d/a"), new.path("copy"))
        old.start(*after(old)).wait_log("ready db=")
        return old, new

    def assertShared(self, old, new):
        self.insert(new, "d/a")
        self.assertSees(old, [(1,)], COUNT, "d/a")

    def test_a_new_host_puts_the_file_where_the_others_have_it(self):
        old, new = self.hosts(by_path, by_directory)
        new.start(*by_directory(new)).wait_log("ready db=main")
        self.assertFalse((new.folder / "d/main").exists())
        self.assertShared(old, new)

    def test_a_host_that_joins_with_its_file_finds_the_database(self):
        old, new = self.hosts(by_path, by_directory)
        shutil.copy(new.path("copy"), new.path("d/a"))
        new.start(*by_directory(new)).wait_log("ready db=main")
        self.assertNotIn("enrolling", new.log())
        self.assertShared(old, new)

    def test_a_host_with_the_file_elsewhere_refuses_a_second_one(self):
        old, new = self.hosts(by_path, by_path)
        new.start(*by_directory(new)).wait_log("ready db=main")
        old.stop()
        old.start(*by_directory(old)).wait_log("ready db=main")
        self.assertCannotCreate(new, "Run marmot rename main a.db on that node")
        self.succeeds("rename", "main", "a.db", node=old)
        new.wait_log("file_renamed")
        self.assertShared(old, new)

    def assertCannotCreate(self, node, remedy):
        done = marmot.run(
            [
                "sqlite3",
                "-cmd",
                ".timeout 20000",
                node.path("d/a"),
                "CREATE TABLE u(a)",
            ],
            preload=True,
        )
        self.assertNotEqual(done.returncode, 0)
        self.await_status(node, remedy)

    def test_a_flag_without_the_name_is_refused(self):
        old, new = self.hosts(by_directory, by_path)
        new.start(*by_path(new)).wait_log("leader shard=0")
        flag = f"a.db={new.path('d/a')}"
        self.assertCannotCreate(new, f"Restart this node with -db-path {flag}")
        new.stop()
        new.start("-db-path", flag).wait_log("ready db=a.db")
        self.assertShared(old, new)


class Attach(Commands):
    def attach_after_a_mistyped_name(self, cluster, rows):
        node = cluster[2]
        self.assertSees(node, [(rows,)], COUNT)
        self.succeeds("detach", "main", node=node)
        self.succeeds("attach", f"typo={node.path()}", node=node)
        node.wait_log("ready db=typo")
        self.succeeds("detach", "typo", node=node)
        self.insert(cluster[1])
        self.succeeds("attach", f"main={node.path()}", node=node)
        self.assertSees(node, [(rows + 1,)], COUNT)
        self.insert(node)

    def test_an_older_copy_is_found_in_the_log(self):
        cluster = self.cluster(2)
        self.writes(cluster.session(1), "CREATE TABLE t(a)")
        self.attach_after_a_mistyped_name(cluster, 0)

    def test_an_older_copy_is_found_after_a_compaction(self):
        cluster = self.cluster(2, flags=("-max-log-entries", "64"))
        session = cluster.session(1)
        self.writes(session, "CREATE TABLE t(a)")
        for _ in range(70):
            self.writes(session, INSERT)
        self.wait_compacted(cluster)
        self.attach_after_a_mistyped_name(cluster, 70)


class Recover(Commands):
    def recover(self, node, *flags):
        self.succeeds("recover", "-yes", "-raft-path", node.raft, *flags)

    def assertNotRecovered(self, node, text, *flags):
        members = (node.raft / "members").read_bytes()
        done = command("recover", "-yes", "-raft-path", node.raft, *flags)
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn(text, done.stdout)
        self.assertEqual((node.raft / "members").read_bytes(), members)

    def test_the_survivor_of_a_wiped_majority_keeps_its_rows(self):
        cluster = self.cluster(3, start=False)
        marmot.make_database(cluster[1].path(), f"CREATE TABLE t(a); {INSERT}")
        cluster.start()
        for node in cluster.nodes:
            node.wait_log("cluster id=")
        cluster.stop()
        for node in cluster[2], cluster[3]:
            shutil.rmtree(node.folder)
            node.folder.mkdir()
            node.start()
        cluster[2].wait_log("cluster id=")
        cluster[1].start()
        warning = f"warning: node 1 ({cluster[1].address()}) refuses this node"
        self.await_status(cluster[2], warning)
        cluster.stop()
        self.recover(cluster[1])
        cluster[1].start().wait_log("ready db=main")
        self.assertSees(cluster[1], [(1,)], COUNT)

    def test_a_moved_copy_is_checked_at_its_new_path(self):
        cluster = self.rows_cluster(2)
        node = cluster[2]
        node.stop()
        shutil.move(node.path(), node.path("moved"))
        for sidecar in node.folder.glob("main.db*"):
            sidecar.unlink()
        cluster.databases = []
        node.start("-db-path", f"main={node.path('moved')}").wait_log("ready db=main")
        node.kill()
        done = command("recover", "-yes", "-raft-path", node.raft)
        self.assertEqual(done.returncode, 0, done.stdout)
        self.assertNotIn("cannot tell whether", done.stdout)

    def test_a_node_that_was_fetching_is_not_recovered(self):
        flags = "-max-log-entries", "16", "-image-rate", "64K", "-shards", "1"
        flags += "-max-log-bytes", "1M", "-absent-log-bytes", "1M"
        cluster = self.cluster(3, flags=flags)
        node, session = cluster[3], cluster.session(1)
        self.writes(session, "CREATE TABLE t(a)")
        self.assertSees(node, [(0,)], COUNT)
        node.stop()
        for _ in range(100):
            self.writes(session, "INSERT INTO t VALUES(randomblob(100000))")
        node.start().wait_log("image_fetching")
        new = cluster.add(4, [cluster[1]])
        new.start().wait_log("image_fetching")
        cluster.stop()
        self.recover(cluster[2])

        self.assertNotRecovered(node, f"{node.path()} lacks commits")
        self.recover(node, "-from", node.path())
        self.recover(node)
        node.start().wait_log("order_done")
        self.insert(node)
        self.assertSees(node, [(1,)], COUNT)

        config = new.folder / "marmot.conf"
        config.write_text(f"db-path {new.path()}\n")
        self.assertNotRecovered(
            new, "has not received database main", "-config", config
        )
        self.recover(new, "-config", config, "-accept-incomplete")
        new.start().wait_log("leader shard=0 node=4")
