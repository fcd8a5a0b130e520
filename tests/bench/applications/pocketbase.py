"""PocketBase on one plain file or on three nodes, with clients that create records."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import subprocess
import sys
import time

import marmot
from secret_files import use_guide_settings
from systems import START_SECONDS, Result, background, delayed_port, directory

import pane

MAIL, PASSWORD = "a@example.org", "a-long-password"
RECORDS = "/notes/records"


def build(name):
    code = f"import applications; print(applications.build_pocketbase({name!r}))"
    suites = marmot.ROOT / "tests/suites"
    return subprocess.check_output([sys.executable, "-c", code], cwd=suites, text=True).strip()


def start_nodes(stack, program, round_trip_ms):
    """Returns the managed directories, beginning with that of the node that leads."""
    marmot.FAST_FOLDER = None
    cluster = use_guide_settings(marmot.Cluster(3, databases=(), flags=["-shards", "1"]))
    stack.callback(cluster.close)
    for node in cluster.nodes:
        node.program = program
        node.advertise = f"127.0.0.1:{delayed_port(stack, node.port, round_trip_ms)}"
    for node in cluster.nodes:
        (node.folder / "data").mkdir()
        node.start("-db-dir", node.folder / "data", "-socket-dir", directory(stack))
    for node in cluster.nodes:
        node.wait_ready(START_SECONDS)
    pane.placed_leaders(cluster[1])
    leader = cluster[pane.leaders(cluster[1])[0]]
    return [node.folder / "data" for node in sorted(cluster.nodes, key=lambda node: node is not leader)]


def on_plain_file(stack, synced_round_trip_ms=None):
    """With a round trip, each commit is synced and waits that long. Otherwise PocketBase is unchanged."""
    if synced_round_trip_ms is None:
        return PocketBase(stack, [build("pocketbase")], directory(stack))
    command = ["env", f"ROUND_TRIP={synced_round_trip_ms}ms", build("pocketbase_synced")]
    return PocketBase(stack, command, directory(stack))


def as_singleton(stack, program, round_trip_ms):
    """Runs PocketBase with the flags of its recipe and two standbys, under this `marmot`."""
    active, *standbys = start_nodes(stack, program, round_trip_ms)
    run = ["env", "MARMOT_REQUIRE=1", program, "run"]

    def singleton(data):
        return [*run, "-singleton", data / "data.db", "-files", data, "-files-exclude", "backups", "--"]

    server = PocketBase(stack, [*singleton(active), build("pocketbase")], active)
    for data in standbys:
        background(stack, [*singleton(data), "false"], stderr=subprocess.DEVNULL)
    return server


class PocketBase:
    def __init__(self, stack, command, data):
        self.port, self.token = marmot.free_port(), ""
        command = [*command, "--dir", data]
        made = marmot.run([*command, "superuser", "upsert", MAIL, PASSWORD], timeout=START_SECONDS)
        if made.returncode != 0:
            raise RuntimeError(f"PocketBase: {made.stdout}")
        serve = [*command, "serve", "--http", f"127.0.0.1:{self.port}"]
        server = background(stack, serve, stdout=subprocess.PIPE, text=True)
        if not any("Server started" in line for line in server.stdout):
            raise RuntimeError("PocketBase did not start")
        with self.connect() as connection:
            login = {"identity": MAIL, "password": PASSWORD}
            _, answer = self.post(connection, "/_superusers/auth-with-password", login)
            self.token = json.loads(answer)["token"]
            fields = [{"name": "text", "type": "text"}]
            status, answer = self.post(connection, "", {"name": "notes", "fields": fields})
        if status != 200:
            raise RuntimeError(f"PocketBase: {answer}")

    def connect(self):
        return contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60))

    def post(self, connection, path, body):
        headers = {"Content-Type": "application/json", "Authorization": self.token}
        connection.request("POST", f"/api/collections{path}", json.dumps(body).encode(), headers)
        response = connection.getresponse()
        return response.status, response.read()

    def create_until(self, end):
        statuses = []
        with self.connect() as connection:
            while time.monotonic() < end:
                statuses.append(self.post(connection, RECORDS, {"text": "n" * 100})[0])
        return statuses

    def run(self, clients, seconds):
        os.sync()
        began = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(clients) as pool:
            lists = list(pool.map(self.create_until, [began + seconds] * clients))
        done = sum(statuses.count(200) for statuses in lists)
        return Result(done / (time.monotonic() - began), sum(map(len, lists)) - done, [])
