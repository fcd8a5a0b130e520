"""Applications with an SQLite of their own, used as people use them.

Each keeps its databases in a folder that three nodes manage, and returns what
is wrong."""

import json
import shutil
import threading
import urllib.request

from common import MissingError, folder_of, go_program, keep_folder, marmot, nodes

POCKETBASE = "github.com/pocketbase/pocketbase@v0.40.4"
MAIL, PASSWORD = "a@example.org", "a-long-password"


# ---- PocketBase ----------------------------------------------------------


def build_pocketbase(name="pocketbase"):
    return go_program(name, name, POCKETBASE, CGO_ENABLED=0)


class PocketBase:
    """One that serves what a node has."""

    def __init__(self, node):
        self.command = [marmot.MARMOT, "run", "--", build_pocketbase()]
        self.folder = ["--dir", folder_of(node)]
        self.address = f"127.0.0.1:{marmot.free_port()}"
        self.log, self.token = node.folder / "pocketbase.log", ""

    def __enter__(self):
        made = marmot.run(
            [*self.command, "superuser", "upsert", MAIL, PASSWORD, *self.folder]
        )
        if made.returncode != 0:
            raise AssertionError(f"PocketBase: {made.stdout[-500:]}")
        with open(self.log, "w") as log:
            self.process = marmot.spawn(
                [*self.command, "serve", "--http", self.address, *self.folder],
                stdout=log,
                stderr=log,
                env=marmot.environment(False),
            )
        marmot.eventually(lambda: "Server started" in self.log.read_text())
        self.token = self.ask(
            "_superusers/auth-with-password", identity=MAIL, password=PASSWORD
        )["token"]
        return self

    def __exit__(self, *exc):
        self.process.terminate()
        self.process.wait(marmot.DEADLINE)

    def ask(self, what, **body):
        request = urllib.request.Request(
            f"http://{self.address}/api/collections{what and '/' + what}",
            json.dumps(body).encode() if body else None,
            {"Content-Type": "application/json", "Authorization": self.token},
        )
        with urllib.request.urlopen(request, timeout=60) as answer:
            return json.load(answer)


def pocketbase(count):
    """Records written on node 1 by its own interface, and read on node 3."""
    build_pocketbase()
    with nodes(keep_folder) as cluster:
        with PocketBase(cluster[1]) as first:
            field = {"name": "text", "type": "text"}
            first.ask("", name="notes", type="base", fields=[field])
            written = {
                first.ask("notes/records", text=f"note {i}")["id"] for i in range(count)
            }
        with PocketBase(cluster[3]) as last:
            found = last.ask(f"notes/records?perPage={count + 1}")["items"]
            last.ask("notes/records", text="from node 3")
        seen = {record["id"] for record in found}
    return [] if seen == written else [f"node 3 has {len(seen)} records"]


# ---- fossil --------------------------------------------------------------


def repository(node):
    return folder_of(node) / "repository"


def pages_of(node):
    pages = "SELECT count(*) FROM event WHERE type='w'"
    return marmot.read_plain(repository(node), pages)[0][0]


def fossil(count):
    """Pages that are put into one repository on all nodes at once. It reads in a
    transaction before it writes, and is refused often, also on plain SQLite."""
    if shutil.which("fossil") is None:
        raise MissingError("there is no fossil")
    wrong = []

    def run(node, *words):
        return marmot.run(
            ["fossil", *words],
            preload=True,
            env={"HOME": node.folder, "USER": "somebody"},
        ).stdout

    def write(node):
        for i in range(count):
            page = f"page {node.id}-{i}"
            words = ["wiki", "create", page, __file__, "-R", repository(node)]
            said = run(node, *words)
            while "database is locked" in said:
                said = run(node, *words)
            if f"Created new wiki page {page}" not in said:
                wrong.append(f"node {node.id}: {said.strip()[-300:]}")
                break

    with nodes(keep_folder) as cluster:
        run(cluster[1], "new", repository(cluster[1]))
        for node in cluster.nodes:
            marmot.eventually(repository(node).exists)
        writers = [threading.Thread(target=write, args=[n]) for n in cluster.nodes]
        for writer in writers:
            writer.start()
        for writer in writers:
            writer.join()
        for node in cluster.nodes:
            if not marmot.eventually(lambda node=node: pages_of(node) == 3 * count):
                wrong.append(f"node {node.id} has {pages_of(node)} pages")
            said = run(node, "test-integrity", "-R", repository(node))
            if "0 errors" not in said or "check: ok" not in said:
                wrong.append(f"node {node.id}: {said}")
    return wrong


APPLICATIONS = {"fossil": fossil, "pocketbase": pocketbase}
