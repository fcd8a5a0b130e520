"""What importing small files costs: import_cost.py [FILES], by default 50,000 of 2,000 bytes.

Three nodes on the disk of TMPDIR or /var/tmp import a tenth of the files, and three others
all of them. The figures are bytes written and processor time, which load hardly affects.
The exit status is 1 if a target is missed.
"""

import os
import pathlib
import sys

os.environ.setdefault("TMPDIR", "/var/tmp")

import bench
import marmot
from mirrored_files import Application, start_node

FILE_BYTES = 2000
WRITTEN_PER_BYTE_MAX, TIME_RATIO_MAX, MEGABYTES_MAX = 5, 12, 64


def written(process: pathlib.Path) -> int:
    fields = dict(line.split(": ") for line in (process / "io").read_text().splitlines())
    return int(fields["write_bytes"])


def seconds(process: pathlib.Path) -> float:
    tasks = (process / "task").iterdir()
    return sum(int((task / "schedstat").read_text().split()[0]) for task in tasks) / 1e9


def measure(count: int) -> tuple[int, float, float]:
    """Returns the most bytes of a node, the seconds of all, and the mirror's megabytes."""
    cluster = marmot.Cluster(databases=())
    app = Application(cluster, program=bench.PROGRAM)
    try:
        for node in [start_node(node) for node in cluster.nodes]:
            node.wait_ready()
        nodes = [pathlib.Path(f"/proc/{node.process.pid}") for node in cluster.nodes]
        bench.create_files(app, count, FILE_BYTES)
        before = [(written(node), seconds(node)) for node in nodes]
        bench.import_files(app, count)
        for node in cluster.nodes:
            assert sum(1 for _ in app.directory(node).glob("*/*")) == count
        most, total = 0, 0.0
        for node, mirror, (old_bytes, old_seconds) in zip(
            nodes, bench.mirrors(app), before, strict=True
        ):
            size, spent = written(node) - old_bytes, seconds(node) - old_seconds
            print(
                f"  node: {size / 1e6:.0f} MB written, {spent:.2f} s; "
                f"mirror: {written(mirror) / 1e6:.0f} MB written, {seconds(mirror):.2f} s"
            )
            most, total = max(most, size), total + spent + seconds(mirror)
        return most, total, bench.peak_megabytes(app)
    finally:
        app.close()
        cluster.close()


def main() -> bool:
    count = int(sys.argv[1]) if sys.argv[1:] else 50000
    tenth = measure(count // 10)[1]
    size, total, memory = measure(count)
    print(
        f"{count} files: at most {size / 1e6:.0f} MB written by a node, {total:.1f} s of "
        f"processor time ({total / tenth:.1f} times that of a tenth), "
        f"{memory:.0f} MB of memory in the mirror"
    )
    return (
        size > WRITTEN_PER_BYTE_MAX * count * FILE_BYTES
        or total > TIME_RATIO_MAX * tenth
        or memory >= MEGABYTES_MAX
    )


if __name__ == "__main__":
    sys.exit(main())
