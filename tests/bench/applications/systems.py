"""The systems that the application benchmark compares.

Each is started within an ExitStack, which stops it and removes its files.
"""

import contextlib
import dataclasses
import json
import os
import pathlib
import re
import shutil
import sqlite3
import subprocess
import tempfile

import marmot
from secret_files import use_guide_settings

import pane

HERE = pathlib.Path(__file__).resolve().parent
TOOLS = marmot.BUILD / "bench"
START_SECONDS = 300


@dataclasses.dataclass(frozen=True)
class Load:
    """One client process runs for each element of `nodes`; see client.py."""

    statements: str
    nodes: tuple = (1,) * 12
    language: str = "python"
    threads: int = 1
    rate: int = 0
    argument: str = ""
    provisional: bool = False
    synchronous: str = "FULL"
    one_write_connection: bool = False
    supervisor: pathlib.Path = marmot.MARMOT
    library: pathlib.Path = marmot.PRELOAD


@dataclasses.dataclass
class Result:
    rate: float
    failed: int
    latencies: list


def background(stack, command, **options):
    process = stack.enter_context(marmot.spawn(command, **options))
    stack.callback(process.terminate)
    return process


def directory(stack):
    made = tempfile.TemporaryDirectory(prefix="marmot-bench-")
    return pathlib.Path(stack.enter_context(made))


def delayed_port(stack, port, round_trip_ms):
    if not round_trip_ms:
        return port
    front = marmot.free_port()
    background(stack, [TOOLS / "relay", front, port, round(round_trip_ms * 500)])
    return front


def keep_open(stack, path):
    db = stack.enter_context(contextlib.closing(sqlite3.connect(path)))
    db.execute("PRAGMA user_version").fetchall()


def start_client(stack, load, path, seconds, replicated):
    command = {
        "python": [marmot.PYTHON, HERE / "client.py"],
        "php": ["php", HERE / "client.php"],
        "c": [TOOLS / "client"],
        "mattn": [TOOLS / "go/mattn"],
        "go": [load.supervisor, "run", "--"] * replicated + [TOOLS / "go/client"],
    }[load.language]
    command += [path, load.statements, load.threads, seconds, load.rate, load.argument]
    env = marmot.environment(
        False,
        LD_PRELOAD=load.library if replicated and load.language != "go" else None,
        PYTHONPATH=TOOLS / "wheels",
        MARMOT_RESULTS="provisional" if load.provisional else None,
        SYNCHRONOUS=load.synchronous,
        ONE_WRITE_CONNECTION="1" if load.one_write_connection else None,
    )
    pipe = subprocess.PIPE
    return background(stack, command, env=env, stdin=pipe, stdout=pipe, text=True)


def run_clients(load, paths, seconds, replicated):
    with contextlib.ExitStack() as stack:
        clients = [start_client(stack, load, p, seconds, replicated) for p in paths]
        if any(client.stdout.readline() != "ready\n" for client in clients):
            raise RuntimeError(f"a {load.language} client did not start")
        for client in clients:
            print(file=client.stdin, flush=True)
        reports = [json.loads(client.communicate()[0]) for client in clients]
    return Result(
        sum(report["done"] for report in reports) / seconds,
        sum(report["failed"] for report in reports),
        sorted(took for report in reports for took in report["latencies"]),
    )


class Variant:
    """Runs each load on `system` with some of its fields replaced."""

    def __init__(self, system, **changes):
        self.system, self.changes = system, changes

    def run(self, load, seconds):
        return self.system.run(dataclasses.replace(load, **self.changes), seconds)


class Sqlite:
    def __init__(self, stack, schema):
        self.path = directory(stack) / "plain.db"
        marmot.make_database(self.path, schema)
        # The last connection to close would checkpoint and delete the WAL.
        keep_open(stack, self.path)

    def run(self, load, seconds):
        return run_clients(load, [self.path] * len(load.nodes), seconds, False)


class Marmot:
    """Three nodes on disk, of which node 1 leads at the start."""

    def __init__(self, stack, schema, round_trip_ms, build=marmot.BUILD):
        marmot.FAST_FOLDER = None
        self.cluster = use_guide_settings(marmot.Cluster(3, flags=["-shards", "1"]))
        stack.callback(self.cluster.close)
        first = self.cluster[1]
        marmot.make_database(first.path(), schema)
        for node in self.cluster.nodes:
            port = delayed_port(stack, node.port, round_trip_ms)
            node.advertise = f"127.0.0.1:{port}"
            node.program = build / "marmot"
            if node is not first:
                shutil.copyfile(first.path(), node.path())
                with open(node.path()) as copy:
                    os.fsync(copy)
        self.cluster.start(START_SECONDS)
        move = [marmot.MARMOT, "move", 0, 1, "-pane", f"localhost:{first.pane}"]
        moved = marmot.run(move)
        if not marmot.eventually(lambda: pane.leaders(first)[0] == 1):
            raise RuntimeError(f"node 1 does not lead: {moved.stdout}")

    def run(self, load, seconds):
        paths = [self.cluster[node].path() for node in load.nodes]
        return run_clients(load, paths, seconds, True)


class Postgres:
    """A primary and two standbys. pgbench runs every client on the primary."""

    def __init__(self, stack, schema, round_trip_ms, same_promises=False):
        data = directory(stack) / "postgres" / "data"
        data.mkdir(parents=True)
        ports = [marmot.free_port() for _ in range(3)]
        front = delayed_port(stack, ports[0], round_trip_ms)
        script = marmot.ROOT / "scripts/bench-postgres"
        env = {**os.environ, "SAME_PROMISES": "1" * same_promises}
        servers = background(stack, [script, data, 0, 0, *ports, front], env=env)
        ready = (data / "ready").exists
        marmot.eventually(lambda: ready() or servers.poll() is not None, START_SECONDS)
        if not ready():
            raise RuntimeError("PostgreSQL did not start: scripts/install-deps bench")
        self.uri = f"postgresql://bench@127.0.0.1:{ports[0]}/postgres?sslmode=disable"
        schema = schema.replace("entry INTEGER", "entry SERIAL")
        self.call(["psql", "-X", "-vON_ERROR_STOP=1"], schema + "VACUUM ANALYZE;")

    def call(self, command, script):
        return subprocess.check_output([*command, self.uri], input=script, text=True)

    def run(self, load, seconds):
        sql = load.statements.replace(" IMMEDIATE", "").replace("?1", ":number")
        options = [f"-c{len(load.nodes) * load.threads}", f"-T{seconds}"]
        report = self.call(
            ["pgbench", "-n", "-Mprepared", "-f-", *options],
            f"\\set number random(0, {1 << 30})\n" + sql.replace(";", ";\n") + ";\n",
        )
        return Result(float(re.search(r"tps = (\S+)", report)[1]), 0, [])
