"""What a stream of small commits on one node does to the files of others."""

import os
import time
from unittest import mock

import failpoints
import marmot
from case import Case

import pane

SUM = "SELECT sum(length(tag)) FROM rows"


def database(node):
    return pane.status(node)["databases"][0]


def txid(node):
    return int(database(node)["position"].split(":")[0])


class Streams(Case):
    def setUp(self):
        self.nodes = self.rows_cluster(flags=["-read-your-writes", "auto"])
        self.writer = self.nodes.session(1)
        self.writes(self.writer, "INSERT INTO rows VALUES('', 0)")

    def stream(self, commits):
        """Each changes the same page."""
        self.writer.script("UPDATE rows SET tag = tag || 'x';" * commits)

    def test_read_and_unread_files_end_with_the_same_pages(self):
        self.assertSees(self.nodes[2], [(0,)], SUM)
        self.stream(900)
        self.assertSees(self.nodes[3], [(900,)], SUM)
        self.assertSamePages(self.nodes)

    @mock.patch.dict(os.environ)
    def test_a_file_that_nobody_reads_gets_batches(self):
        """Each pause of 100 ms suspends batching for 64 commits. These nodes
        therefore run without injected pauses, and a busy machine may need
        another attempt."""
        os.environ.pop("MARMOT_PAUSE_MS", None)
        for _ in range(3):
            self.nodes.close()
            self.setUp()
            self.assertSees(self.nodes[2], [(0,)], SUM)
            self.stream(900)
            read, unread = (database(self.nodes[i])["copy"]["wal_frames"]
                            for i in (2, 3))
            if unread < read / 2:
                break
        self.assertLess(unread, read / 2)
        self.assertSees(self.nodes[3], [(900,)], SUM)
        self.assertSamePages(self.nodes)

    def test_a_stop_leaves_no_batch_behind(self):
        node = self.nodes[3]
        self.writer.send("script", sql=(
            "UPDATE rows SET tag = tag || 'x';" * 3000))
        self.assertTrue(marmot.eventually(
            lambda: txid(node) > 200, every=0.01))
        known = txid(node)
        node.stop()
        self.writer.receive()
        self.assertGreaterEqual(marmot.read_plain(node.path(), SUM)[0][0],
                                known - 1)

    def test_a_wal_is_written_back_once_it_is_full_and_not_again(self):
        """It starts over with the next commit, which is waiting by then."""
        node = self.nodes[2]
        node.stop()
        node.program = failpoints.BUILD / "marmot"
        node.env = {"MARMOT_FAIL": "checkpoint.done:1+:delay=30"}
        node.start()
        node.wait_ready()
        self.writer.sql("INSERT INTO rows VALUES(zeroblob(13000000), 1)")
        for i in range(100):
            self.writer.sql("INSERT INTO rows VALUES('', ?)", i)
            time.sleep(0.005)
        self.assertSees(node, [(102,)], "SELECT count(*) FROM rows")
        self.assertLess(database(node)["counts"]["checkpoints"], 4)
