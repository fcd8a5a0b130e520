"""A copy of a database outlasts many compactions of the log, beside a writer that
changes pages faster than the copy moves them. long_copy.py does the same at full
size, and tests/sim/cluster/test_long_copy.c covers crashes and other long jobs."""

import shutil
import time

import marmot
from case import Case

import pane

LOG_BYTES = 1 << 20
FLAGS = "-max-log-bytes", LOG_BYTES, "-absent-log-bytes", 16 * LOG_BYTES, "-image-rate", 1 << 20
BOUND_BYTES = 10 * LOG_BYTES
SCRIPT = """
CREATE TABLE wide(id INTEGER PRIMARY KEY, bytes);
WITH RECURSIVE n(x) AS (VALUES(0) UNION ALL SELECT x + 1 FROM n WHERE x < 199)
INSERT INTO wide SELECT x, randomblob(20000) FROM n;
"""
REWRITE = "UPDATE wide SET bytes = randomblob(20000) WHERE id = (SELECT abs(random()) % 200)"


class SecondVoter(Case):
    def test_writes_continue_while_it_copies_an_imported_file(self):
        cluster = self.cluster(1, start=False, flags=["-image-rate", 400_000])
        marmot.make_database(cluster[1].path(), SCRIPT)
        writer = cluster.start().session(1, busy_ms=3000)
        self.writes(writer, REWRITE)
        joiner = cluster.add(2, via=[cluster[1]]).start()
        deadline = time.monotonic() + 2 * marmot.DEADLINE
        while "single_copy_ended" not in cluster[1].log():
            self.assertLess(time.monotonic(), deadline, joiner.log())
            writer.sql(REWRITE)
            time.sleep(0.1)
        self.assertSamePages(cluster)


class LongCopy(Case):
    def setUp(self):
        self.nodes = self.cluster(3, start=False, flags=FLAGS)
        marmot.make_database(self.nodes[1].path(), SCRIPT)
        for node in self.nodes.nodes[1:]:
            shutil.copy(self.nodes[1].path(), node.path())
        self.nodes.start()
        self.writer = self.nodes.session(1, busy_ms=30000)
        self.nodes[3].stop()
        for _ in range(400):
            self.writes(self.writer, REWRITE)

    def assertCatchesUpWithinBound(self):
        fetcher, commits = self.nodes[3].start(), 0
        fetcher.wait_log("image_fetching db=main")
        deadline = time.monotonic() + 2 * marmot.DEADLINE
        while "ready db=main" not in fetcher.log() or commits * 20000 < 2 * BOUND_BYTES:
            self.assertLess(time.monotonic(), deadline, "the copy does not end")
            commits += self.writer.call("repeat", sql=[REWRITE], count=20, tag="")
            for node in self.nodes.nodes:
                log_bytes = pane.status(node)["node"]["log_bytes"]
                self.assertLess(log_bytes, BOUND_BYTES, f"node {node.id}")
        self.assertSamePages(self.nodes)
        self.assertIntact(fetcher)
        self.assertEqual(list(fetcher.folder.glob("main.db.before-marmot-*")), [])

    def test_a_new_file(self):
        for file in self.nodes[3].folder.glob("main.db*"):
            file.unlink()
        self.assertCatchesUpWithinBound()

    def test_a_patch(self):
        self.assertCatchesUpWithinBound()
        self.assertIn("in_place=yes", self.nodes[3].log())
