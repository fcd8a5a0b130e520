"""Times reads, opens and commits through every integration method and copy.

One C program runs on a small database and on one that is a hundred times as
large. Each cell is the median ratio of its rate to the rate of the same build of
that program on a plain file, in interleaved rounds. Three voters have the settings
of `marmot init`, and the writer is on the leader. The replica is read-only, so
it has no commits, like the follower.
"""

import argparse
import contextlib
import dataclasses
import json
import pathlib
import statistics

import marmot
from followers import Follower, create_token, serve_followers
from run import heading, row
from secret_files import use_guide_settings
from systems import START_SECONDS, TOOLS, directory, keep_open

import pane

SIZES = {"small": 10_000, "large": 1_000_000}
PLAIN = "plain"


def schema(rows):
    return f"""
    CREATE TABLE orders(id INTEGER PRIMARY KEY, customer TEXT, total REAL, note TEXT);
    WITH RECURSIVE n(i) AS (VALUES(0) UNION ALL SELECT i + 1 FROM n WHERE i < {rows - 1})
    INSERT INTO orders SELECT i, 'c' || (i * 7919 % {rows // 4}), i / 100.0, hex(randomblob(70)) FROM n;
    CREATE INDEX orders_customer ON orders(customer)"""


def operations(rows):
    """Returns the statement and the client's last argument for each operation."""
    read = f"SELECT sum(total) FROM orders WHERE customer = 'c' || (?1 % {rows // 4})"
    update = f"UPDATE orders SET total = total + 1 WHERE id = ?1 % {rows}"
    return {"read": (read, ""), "open and read": (read, "request"), "commit": (update, "")}


@dataclasses.dataclass(frozen=True)
class Way:
    client: str
    place: str
    preload: bool = False
    prefix: tuple = ()
    extension: pathlib.Path | None = None

    def reference(self):
        return Way(self.client, PLAIN)


WAYS = {
    "`LD_PRELOAD`": Way("client", "voter", preload=True),
    "a compiled-in SQLite": Way("client_builtin", "voter", preload=True),
    "`marmot run`, a static program": Way("client_static", "voter", prefix=(marmot.MARMOT, "run", "--")),
    "`vfs=marmot`": Way("client", "voter", extension=marmot.EXTENSION),
    "a replica": Way("client", "replica"),
    "a follower": Way("client", "follower"),
}


def start(stack, rows):
    """Returns the path of the database at each place."""
    marmot.FAST_FOLDER = None
    cluster = use_guide_settings(marmot.Cluster(3, replicas=1, flags=["-shards", "1"]))
    stack.callback(cluster.close)
    plain = directory(stack) / "plain.db"
    for path in plain, cluster[1].path():
        marmot.make_database(path, schema(rows))
    keep_open(stack, plain)
    for node in cluster.nodes:
        serve_followers(node)
    cluster.start(START_SECONDS)
    pane.command("move", "0", "1", node=cluster[1])
    if not marmot.eventually(lambda: pane.leaders(cluster[1])[0] == 1):
        raise RuntimeError("node 1 does not lead")
    follower = Follower(cluster.folder / "follower", create_token(cluster, "bench"))
    stack.callback(follower.close)
    follower.start().wait_following(START_SECONDS)
    return {
        PLAIN: plain,
        "voter": cluster[1].path(),
        "replica": cluster[4].path(),
        "follower": follower.path,
    }


def rate(way, paths, operation, seconds):
    statement, argument = operation
    path = f"file:{paths[way.place]}?vfs=marmot" if way.extension else paths[way.place]
    command = [*way.prefix, TOOLS / way.client, path, statement, 1, seconds, 0, argument]
    done = marmot.run(command, way.preload, env={"EXTENSION": way.extension})
    report = json.loads(done.stdout.splitlines()[-1])
    if done.returncode != 0 or report["failed"]:
        raise RuntimeError(f"{way}: {done.stdout}")
    return report["done"] / seconds


def measure(paths, name, operation, options):
    """Returns the cells of one column: the plain file's rate, and each way's ratio."""
    ways = [w for w in WAYS.values() if name != "commit" or w.place == "voter"]
    arms = list(dict.fromkeys([*ways, *(way.reference() for way in ways)]))
    rates = {arm: [] for arm in arms}
    marmot.run(["cksum", *paths.values()])  # This fills the page cache.
    for number in range(options.rounds):
        first = number % len(arms)
        for arm in arms[first:] + arms[:first]:
            rates[arm].append(rate(arm, paths, operation, options.seconds))

    def ratio(way):
        pairs = zip(rates[way], rates[way.reference()])
        return f"{statistics.median(a / b for a, b in pairs):.2f}"

    plain = f"{statistics.median(rates[Way('client', PLAIN)]):,.0f}"
    return [plain, *(ratio(way) if way in ways else "" for way in WAYS.values())]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--seconds", type=float, default=0.15)
    options = parser.parse_args()
    columns = {}
    for size, rows in SIZES.items():
        with contextlib.ExitStack() as stack:
            paths = start(stack, rows)
            for name, operation in operations(rows).items():
                columns[f"{name}, {size}"] = measure(paths, name, operation, options)
    heading("", *columns)
    for label, *cells in zip(["a plain file, per second", *WAYS], *columns.values()):
        row(label, *cells)


if __name__ == "__main__":
    main()
