"""Status explains states in which replacing a host would separate the data."""

import shutil

import marmot
from case import Case

from pane import command


class Warnings(Case):
    def succeeds(self, *words, node=None):
        done = command(*words, node=node)
        self.assertEqual(done.returncode, 0, done.stdout)

    def await_status(self, node, text, present=True):
        def matches():
            done = command("status", node=node)
            return "health:" in done.stdout and (text in done.stdout) == present

        self.assertTrue(marmot.eventually(matches), command("status", node=node).stdout)

    def test_flags_that_would_give_a_new_host_another_database(self):
        node = self.cluster(1, start=False, databases=())[1]
        directory = node.folder / "dbs"
        directory.mkdir()
        marmot.make_database(directory / "a.db", "CREATE TABLE t(a)")
        node.start("-db-path", directory / "a.db").wait_log("ready db=main")
        self.await_status(node, "separate database", present=False)
        node.stop()
        node.start("-db-dir", directory).wait_log("ready db=main")
        self.await_status(node, "Run marmot rename main a.db")
        self.succeeds("rename", "main", "a.db", node=node)
        self.await_status(node, "separate database", present=False)
        node.stop()
        node.start("-db-path", directory / "a.db")
        self.await_status(node, "Change the flag to -db-path a.db=")

    def test_a_wiped_majority_reports_the_survivor(self):
        cluster = self.cluster(3)
        for node in cluster.nodes:
            node.wait_log("cluster id=")
        cluster.stop()
        for node in cluster[2], cluster[3]:
            shutil.rmtree(node.raft)
            node.start()
        cluster[2].wait_log("cluster id=")
        cluster[1].start()
        warning = f"warning: node 1 ({cluster[1].address()}) refuses this node"
        self.await_status(cluster[2], warning)

    def test_a_recovered_node_whose_file_is_behind_its_log(self):
        flags = "-max-log-entries", "16", "-image-rate", "64K"
        flags += "-max-log-bytes", "1M", "-absent-log-bytes", "1M"
        cluster = self.cluster(3, flags=flags)
        node, session = cluster[3], cluster.session(1)
        self.writes(session, "CREATE TABLE t(a)")
        self.assertSees(node, [(0,)], "SELECT count(*) FROM t")
        node.stop()
        for _ in range(100):
            self.writes(session, "INSERT INTO t VALUES(randomblob(100000))")
        node.start().wait_log("image_fetching")
        cluster.stop()
        self.succeeds("recover", "-yes", "-raft-path", node.raft)
        node.start()
        self.await_status(node, "there is no other node to fetch them from")
        node.stop()
        self.succeeds("recover", "-yes", "-raft-path", node.raft, "-from", node.path())
        node.start().wait_log("order_done")
        self.writes(cluster.session(3), "INSERT INTO t VALUES(1)")
        self.assertSees(node, [(1,)], "SELECT a FROM t")
