"""Checks a node's log. Ordinary events must not look like corruption or tampering."""

import re

from diary import Finding
from node_process import BUG

# A node logs these events when it distrusts a file, its Raft log or a peer.
SUSPICION = re.compile(
    r"\S+ \S (files_changed|unknown_state|damaged|log_corrupt|duplicate_node|kept_aside) "
)


def check(name, log):
    """Yields the findings in the log of the host `name`."""
    for line in log.splitlines():
        if BUG.search(line):
            yield Finding("a node logged a bug", f"{name}: {line}")
        elif SUSPICION.match(line):
            yield Finding("a node suspects damage", f"{name}: {line}")
