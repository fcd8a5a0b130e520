"""How a switchover depends on the files: switchover_cost.py [FILES], by default 490,000.

Two singletons share three nodes, one with 2,000 files and one with FILES, and move in
turns. The exit status is 1 if the second takes more than twice as long.
"""

import os
import statistics
import sys
import time

os.environ.setdefault("TMPDIR", "/var/tmp")

import bench
import marmot
from mirrored_files import Application, start_node
from secret_files import use_guide_settings

FILE_BYTES, ROUNDS, RATIO_MAX = 100, 9, 2


def switch(app: Application) -> float:
    """Returns the seconds from the request to the program's start on the next host."""
    app.wait_for_standbys(bench.PATIENCE)
    began = time.time()
    app.switch_to(app.cluster[app.active.id % 3 + 1])
    return (app.starts / f"{app.generation}.{app.active.id}").stat().st_mtime - began


def measure(apps: dict[int, Application]) -> float:
    seconds: dict[int, list[float]] = {count: [] for count in apps}
    for count, app in apps.items():
        bench.create_files(app, count, FILE_BYTES)
        bench.import_files(app, count)
    for _ in range(ROUNDS):
        for count, app in apps.items():
            time.sleep(2)  # The lease reaches its steady state.
            seconds[count].append(switch(app))
    for count, times in seconds.items():
        bench.report(
            f"switchover with {count} files: median {statistics.median(times):.2f} s, "
            f"{min(times):.2f} to {max(times):.2f} s"
        )
    few, many = map(statistics.median, seconds.values())
    return many / few


def main() -> bool:
    cluster = use_guide_settings(marmot.Cluster(databases=()))
    counts = 2000, int(sys.argv[1]) if sys.argv[1:] else 490000
    apps = {n: Application(cluster, f"app{n}", program=bench.PROGRAM) for n in counts}
    try:
        for node in [start_node(node) for node in cluster.nodes]:
            node.wait_ready()
        return measure(apps) > RATIO_MAX
    finally:
        for app in apps.values():
            app.close()
        cluster.close()


if __name__ == "__main__":
    sys.exit(main())
