"""Compare the commit rates of two builds of the node: speed.py DIRECTORY DIRECTORY

One writer alternates between two clusters of three nodes. The exit status is 1 if
the second build reaches less than 95% of the first one's rate.
"""

import contextlib
import pathlib
import sys

import marmot

COMMITS = 5000


def main():
    paths = []
    with contextlib.ExitStack() as stack:
        for directory in sys.argv[1:]:
            cluster = stack.enter_context(contextlib.closing(marmot.Cluster(3)))
            for node in cluster.nodes:
                node.program = pathlib.Path(directory, "marmot").resolve()
            cluster.start()
            paths.append([node.path() for node in cluster.nodes])
        # Each node has the writer once, so it does not matter which one leads.
        writer = [marmot.PYTHON, marmot.ROOT / "tests/hosts/commits.py", COMMITS]
        medians = []
        for pair in zip(*paths, strict=True):
            done = marmot.run([*writer, *pair], preload=True, timeout=600)
            done.check_returncode()
            medians.append([int(us) for us in done.stdout.split()])
    first, second = (3e6 / sum(us) for us in zip(*medians, strict=True))
    print(f"{first:.0f} and {second:.0f} commits per second: {second / first:.3f}")
    return second / first < 0.95


sys.exit(main())
