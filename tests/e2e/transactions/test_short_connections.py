"""A program that opens the database for each request costs the node little."""

import os
import pathlib
import re
import time

from case import Case


def wakeups(node):
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text()
    return int(re.search(r"(?m)^voluntary_ctxt_switches:\s+(\d+)", status)[1])


class ShortConnections(Case):
    def test_the_node_does_not_wake_for_every_close(self):
        """The limit grows with the time, so a slow machine cannot exceed it."""
        node = self.rows_cluster(1)[1]
        start, before = time.monotonic(), wakeups(node)
        for _ in range(2000):
            os.close(os.open(node.path(), os.O_RDWR))
            time.sleep(0.00005)
        count = wakeups(node) - before
        self.assertLess(count, 400 + 1500 * (time.monotonic() - start))
