"""A cluster of three nodes for one test file, and the checks of its replicas."""

import contextlib
import os
import pathlib
import re
import sqlite3
from http import HTTPStatus

import marmot

import pane

DEADLINE_SECONDS = 60
# A node that repairs its copy would hide a difference from the comparison.
# disk_hangs is the only error that a busy machine can cause.
BAD_LOG_LINE = re.compile(
    r"^\S+ (E (?!disk_hangs)|W (damaged|unknown_state|files_changed|kept_aside)\b).*",
    re.MULTILINE,
)


def read_pages(path):
    """Returns the pages that plain SQLite sees, or the error that it reports."""
    try:
        uri = f"{path.as_uri()}?mode=ro"
        with contextlib.closing(sqlite3.connect(uri, uri=True)) as connection:
            # Some tests leave a schema that this SQLite cannot parse.
            connection.execute("PRAGMA writable_schema=ON")
            return connection.serialize()
    except sqlite3.Error as error:
        return error


def wait_until(condition):
    return marmot.eventually(condition, DEADLINE_SECONDS, every=0.01)


class Replicas:
    """Replicates every database in `directory`, which belongs to node `writer`."""

    def __init__(self, writer):
        self.cluster = marmot.Cluster(databases=(), flags=("-shards", 1))
        self.writer = self.cluster[writer]
        self.directories = [node.folder / "dbs" for node in self.cluster.nodes]
        self.directory = self.writer.folder / "dbs"
        self.problems = []
        self.databases = 0  # This many had content and three identical copies.
        self.commits = 0  # The cluster counted this many in those databases.

    def start(self):
        for node, directory in zip(self.cluster.nodes, self.directories):
            directory.mkdir()
            node.start("-db-dir", directory)
        for node in self.cluster.nodes:
            node.wait_log(r"\bcluster id=", DEADLINE_SECONDS)

    def catalog(self):
        """Returns the writer's status of each database, by file name."""
        databases = pane.status(self.writer)["databases"]
        return {pathlib.Path(d["path"]).name: d for d in databases if d["path"]}

    def compare(self, name):
        def identical():
            first, *others = (read_pages(d / name) for d in self.directories)
            return all(other == first for other in others)

        if not wait_until(identical):
            self.problems.append(f"the replicas of {name} differ or are unreadable")
            return
        self.databases += 1
        self.commits += int(self.catalog()[name]["position"].split(":")[0])

    def has_content(self, name):
        path = self.directory / name
        if name.endswith("-marmot-slot") or not path.is_file() or path.is_symlink():
            return False
        if not os.access(path, os.R_OK):
            path.chmod(0o644)  # A test has removed the permissions.
        with path.open("rb") as file:
            return file.read(16) == b"SQLite format 3\0"

    def request_drop(self, name):
        """Returns False if the node refuses for now, as during an election."""
        database = self.catalog().get(name)
        if database is None:
            return True
        answer = pane.ask(self.writer, f"/drop/{database['name']}", "POST")
        if answer.status == HTTPStatus.NOT_FOUND:
            # The cluster does not know a file that was never written.
            answer = pane.ask(self.writer, f"/detach/{database['name']}", "POST")
        return answer.status == HTTPStatus.ACCEPTED

    def drop(self, path):
        """Compares the replicas of a database, and removes it from all nodes."""

        def detached():
            sockets = (d / f"{path.name}-marmot" for d in self.directories)
            return not any(socket.exists() for socket in sockets)

        if self.has_content(path.name):
            self.compare(path.name)
        if not (
            wait_until(lambda: self.request_drop(path.name)) and wait_until(detached)
        ):
            self.problems.append(f"the cluster did not drop {path.name}")
        path.unlink(missing_ok=True)
        for directory in self.directories:
            for saved in directory.glob("*.dropped-*"):
                saved.unlink(missing_ok=True)

    def compare_all(self):
        for path in sorted(self.directory.iterdir()):
            if self.has_content(path.name):
                self.compare(path.name)

    def close(self, logs):
        """Checks the nodes, saves their logs in the directory `logs`, and kills them."""
        for node in self.cluster.nodes:
            (logs / f"node{node.id}.log").write_text(node.log())
            if not node.running():
                self.problems.append(f"node {node.id} exited")
            if line := BAD_LOG_LINE.search(node.log()):
                self.problems.append(f"node {node.id} logged: {line[0]}")
        self.cluster.close()
