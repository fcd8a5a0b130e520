"""A new voter copies a database over a slow link, while 2 GB are committed to that
database. All nodes have the default settings. No node may exceed 300 MB of memory,
all other databases must stay writable, and the copy must end beside the writer.

The test prints the peak memory and the peak size of the Raft directory of each node."""

import contextlib
import pathlib
import time

import marmot
import proxy
from case import Case

import pane

MEMORY_BYTES_MAX = 300_000_000
RAFT_BYTES_MAX = 400_000_000
COMMITTED_BYTES = 2_000_000_000
ROW_BYTES = 50_000  # Larger entries would move from memory to files.
BATCH = 200
OTHERS = [f"tenant{i}" for i in range(12)]
SCRIPT = f"""
CREATE TABLE wide(id INTEGER PRIMARY KEY, bytes);
WITH RECURSIVE n(x) AS (VALUES(0) UNION ALL SELECT x + 1 FROM n WHERE x < 3999)
INSERT INTO wide SELECT x, randomblob({ROW_BYTES}) FROM n;
"""
# The commits also fill the copy, so they leave half of the rows to the slow link.
REWRITE = (
    f"UPDATE wide SET bytes = randomblob({ROW_BYTES}) WHERE id = (SELECT abs(random()) % 2000 * 2)"
)


def peak_memory(node):
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) * 1024


def raft_bytes(node):
    total = 0
    for file in node.raft.rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            total += file.stat().st_blocks * 512
    return total


class NewVoter(Case):
    def setUp(self):
        self.nodes = self.cluster(3, start=False, databases=["main", *OTHERS])
        marmot.make_database(self.nodes[1].path(), SCRIPT)
        self.nodes.start(timeout=300)
        self.others = [self.nodes.session(2, name, busy_ms=30000) for name in OTHERS]
        for session in self.others:
            self.writes(session, "CREATE TABLE t(a)")
        self.writer = self.nodes.session(2, busy_ms=30000)
        self.peak_raft_bytes = {}

    def replace_node_3(self):
        """The copy comes from node 1 over the slow link, and the log from node 2,
        because a shard's leader follows its writer."""
        lost = self.nodes[3]
        lost.kill()
        self.nodes.forget(lost)
        self.assertBecomes(
            lambda: pane.command("remove", "-yes", lost.id, node=self.nodes[1]).returncode, 0
        )
        new = self.nodes.add(4, via=[self.nodes[1]])
        self.nodes[1].stop()
        self.network = proxy.Network([self.nodes[1], new])
        self.addCleanup(self.network.close)
        self.network.set("slow", [(1, 4)], rate=100_000)
        self.nodes[1].start().wait_log(r"\bready db=main\b", 300)
        new.start().wait_log("image_fetching db=main node=1", 120)
        return new

    def write_batch(self):
        self.writer.call("repeat", sql=[REWRITE], count=BATCH, tag="")
        for session in self.others:
            session.sql("INSERT INTO t VALUES(1)")
        for node in self.nodes.nodes:
            size = max(raft_bytes(node), self.peak_raft_bytes.get(node.id, 0))
            self.peak_raft_bytes[node.id] = size
            self.assertLess(peak_memory(node), MEMORY_BYTES_MAX, f"node {node.id}")
            self.assertLess(size, RAFT_BYTES_MAX, f"node {node.id}")

    def test_memory_and_the_log_stay_bounded(self):
        new = self.replace_node_3()
        for _ in range(COMMITTED_BYTES // ROW_BYTES // BATCH):
            self.write_batch()
        self.assertNotIn("image_installed db=main", new.log())
        self.assertTrue(any(g["leader"] == new.id for g in pane.status(new)["groups"]))

        self.network.set("slow", [(1, 4)], rate=5_000_000)
        deadline = time.monotonic() + 600
        while "ready db=main" not in new.log():
            self.assertLess(time.monotonic(), deadline, "the copy does not end")
            self.write_batch()
        self.assertSamePages(self.nodes, timeout=300)
        for node in self.nodes.nodes:
            print(
                f"node {node.id}: {peak_memory(node) / 1e6:.0f} MB of memory, "
                f"{self.peak_raft_bytes[node.id] / 1e6:.0f} MB in its Raft directory"
            )
            self.assertLess(peak_memory(node), MEMORY_BYTES_MAX)
