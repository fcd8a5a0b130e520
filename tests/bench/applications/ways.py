"""Times reads, opens and commits through every integration method and copy.

One C program runs on a small database and on one that is a hundred times as
large. Each cell is the median ratio of its rate to the rate of the same build of
that program on a plain file, in interleaved rounds. Three voters have the settings
of `marmot init`, and the writer is on the leader. The replica is read-only, so
it has no commits, like the follower. With --before, the figures of an earlier
build follow in parentheses.
"""

import argparse
import contextlib
import dataclasses
import json
import pathlib
import statistics
import subprocess

import marmot
from followers import Follower, create_token, serve_followers
from run import heading, row
from secret_files import use_guide_settings
from systems import START_SECONDS, TOOLS, background, directory, keep_open

import pane

SIZES = {"small": 10_000, "large": 1_000_000}
PLAIN = "plain"


def schema(rows):
    return f"""
    CREATE TABLE orders(id INTEGER PRIMARY KEY, customer TEXT, total REAL, note TEXT);
    WITH RECURSIVE n(i) AS (VALUES(0) UNION ALL SELECT i + 1 FROM n WHERE i < {rows - 1})
    INSERT INTO orders SELECT i, 'c' || (i * 7919 % {rows // 4}), i / 100.0, hex(randomblob(70)) FROM n;
    CREATE INDEX orders_customer ON orders(customer)"""


@dataclasses.dataclass(frozen=True)
class Operation:
    statement: str
    seconds: float = 0.3
    argument: str = ""  # This is the client's last one.
    processes: int = 1
    is_strict: bool = False

    @property
    def writes(self):
        return not self.statement.startswith("SELECT")

    @property
    def repeats(self):
        """Reads differ by a few percent, which takes many short rounds to see."""
        return 1 if self.writes or self.is_strict else 5


def operations(rows):
    read = f"SELECT sum(total) FROM orders WHERE customer = 'c' || (?1 % {rows // 4})"
    update = "UPDATE orders SET total = total + 1 WHERE id"
    one, first = f"{update} = ?1 % {rows}", f"?1 % {rows - 1000}"
    return {
        "read": Operation(read, 0.1),
        "open and read": Operation(read, 0.1, "request"),
        "read with `MARMOT_READ=now`": Operation(read, is_strict=True),
        "commit": Operation(one),
        "commit, twelve writers": Operation(one, 0.6, processes=12),
        "commit 1,000 rows": Operation(f"{update} BETWEEN {first} AND {first} + 999"),
        "rewrite every row": Operation("UPDATE orders SET note = hex(randomblob(70))"),
    }


@dataclasses.dataclass(frozen=True)
class Way:
    client: str
    place: str
    method: str = ""
    build: pathlib.Path = marmot.BUILD

    def reference(self):
        return Way(self.client, PLAIN)

    def offers(self, operation):
        if self.place == "follower" and operation.is_strict:
            return self.build == marmot.BUILD  # Earlier followers ignore MARMOT_READ.
        return self.place == "voter" or not operation.writes


WAYS = {
    "`LD_PRELOAD`": Way("client", "voter", "preload"),
    "a compiled-in SQLite": Way("client_builtin", "voter", "preload"),
    "`marmot run`, a static program": Way("client_static", "voter", "run"),
    "`vfs=marmot`": Way("client", "voter", "extension"),
    "a replica": Way("client", "replica"),
    "a follower": Way("client", "follower"),
}


def start_cluster(stack, rows, build):
    marmot.FAST_FOLDER = None
    cluster = use_guide_settings(marmot.Cluster(3, replicas=1, flags=["-shards", "1"]))
    stack.callback(cluster.close)
    marmot.make_database(cluster[1].path(), schema(rows))
    for node in cluster.nodes:
        node.program = build / "marmot"
        serve_followers(node)
    cluster.start(START_SECONDS)
    pane.command("move", "0", "1", node=cluster[1])
    if not marmot.eventually(lambda: pane.leaders(cluster[1])[0] == 1):
        raise RuntimeError("node 1 does not lead")
    follower = Follower(cluster.folder / "follower", create_token(cluster, "bench"))
    follower.program = build / "marmot"
    stack.callback(follower.close)
    follower.start().wait_following(START_SECONDS)
    places = {"voter": cluster[1].path(), "replica": cluster[4].path(), "follower": follower.path}
    return {(build, place): path for place, path in places.items()}


def start(stack, rows, before):
    """Returns the path of the database for each build and place."""
    # SQLite examines each directory of a path, so all paths are equally deep.
    plain = directory(stack) / PLAIN / "main.db"
    plain.parent.mkdir()
    marmot.make_database(plain, schema(rows))
    keep_open(stack, plain)
    paths = {(marmot.BUILD, PLAIN): plain, **start_cluster(stack, rows, marmot.BUILD)}
    return paths | start_cluster(stack, rows, before) if before else paths


def start_client(stack, way, path, operation):
    is_strict = operation.is_strict and way.place != PLAIN
    method = way.method or "preload" * is_strict
    env = marmot.environment(
        False,
        LD_PRELOAD=way.build / marmot.PRELOAD.name if method == "preload" else None,
        EXTENSION=way.build / marmot.EXTENSION.name if method == "extension" else None,
        MARMOT_READ="now" if is_strict else None,
    )
    command = [way.build / "marmot", "run", "--"] * (method == "run")
    command += [TOOLS / way.client, f"file:{path}?vfs=marmot" if method == "extension" else path]
    command += [operation.statement, 1, operation.seconds, 0, operation.argument]
    return background(stack, command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def rate(way, paths, operation):
    path = paths[way.build, way.place]
    with contextlib.ExitStack() as stack:
        clients = [start_client(stack, way, path, operation) for _ in range(operation.processes)]
        if any(client.stdout.readline() != "ready\n" for client in clients):
            raise RuntimeError(f"{way} did not start")
        for client in clients:
            print(file=client.stdin, flush=True)
        reports = [json.loads(client.communicate()[0]) for client in clients]
    if any(report["failed"] for report in reports):
        raise RuntimeError(f"{way}, {operation}: {reports}")
    return sum(report["runs"] for report in reports) / max(report["seconds"] for report in reports)


def measure(paths, operation, options):
    """Returns the cells of one row: the plain file's rate, and each way's ratio."""
    builds = [marmot.BUILD, *filter(None, [options.before])]
    columns = [[dataclasses.replace(way, build=build) for build in builds] for way in WAYS.values()]
    columns = [[way for way in column if way.offers(operation)] for column in columns]
    arms = list(dict.fromkeys(arm for column in columns for way in column for arm in (way, way.reference())))
    rates = {arm: [] for arm in arms}
    marmot.run(["cksum", *paths.values()])  # This fills the page cache.
    for number in range(options.rounds * operation.repeats):
        first = number % len(arms)
        for arm in arms[first:] + arms[:first]:
            rates[arm].append(rate(arm, paths, operation))

    def ratio(way):
        value = statistics.median(a / b for a, b in zip(rates[way], rates[way.reference()]))
        text = f"{value:.2f}" if value >= 0.1 else f"{value:.3f}"
        return text if way.build == marmot.BUILD else f"({text})"

    plain = statistics.median(rates[Way("client", PLAIN)])
    return [f"{plain:,.{0 if plain >= 10 else 2}f}", *(" ".join(map(ratio, column)) for column in columns)]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help="selects the operations that have one of these in their names")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--before", type=lambda text: pathlib.Path(text).resolve(), help="an earlier build's directory")
    options = parser.parse_args()
    heading("operation", "a plain file, per second", *WAYS)
    for size, rows in SIZES.items():
        with contextlib.ExitStack() as stack:
            paths = start(stack, rows, options.before)
            for name, operation in operations(rows).items():
                if not options.parts or any(part in name for part in options.parts):
                    row(f"{name}, {size}", *measure(paths, operation, options))


if __name__ == "__main__":
    main()
