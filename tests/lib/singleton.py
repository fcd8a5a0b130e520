"""Supervisors of `marmot run -singleton`, one for each node of a cluster."""

import os
import pathlib
import signal
import subprocess

import marmot

import pane

TABLE = "CREATE TABLE IF NOT EXISTS log(generation, node, time)"

# Commits as fast as it can, and goes on after any error. The database is
# usually locked by an open transaction when a fault hits the program.
WRITER = f"""
import os, sqlite3, sys, time
generation = int(os.environ["MARMOT_SINGLETON"].split(":")[0])
os.environ.clear()
while True:
    try:
        db = sqlite3.connect(sys.argv[1], timeout=1, isolation_level=None)
        db.execute("{TABLE}")
        while True:
            db.execute("BEGIN IMMEDIATE")
            row = generation, int(sys.argv[2]), time.time()
            db.execute("INSERT INTO log VALUES(?, ?, ?)", row)
            time.sleep(0.05)
            db.execute("COMMIT")
    except sqlite3.Error:
        db.close()
        time.sleep(0.05)
"""


def descendants(pid):
    """Returns the pids below a process, parents first."""
    found = []
    try:
        for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
            for child in map(int, (task / "children").read_text().split()):
                found += [child, *descendants(child)]
    except (FileNotFoundError, ProcessLookupError):
        pass
    return found


def send(pids, number):
    for pid in pids:
        try:
            os.kill(pid, number)
        except ProcessLookupError:
            pass


class Supervisor:
    """Runs `command`, or WRITER, on the host of `node`."""

    def __init__(
        self,
        node,
        *command,
        database="main",
        flags=(),
        env=None,
        launcher=(marmot.MARMOT,),
    ):
        self.node, self.log_path = node, node.folder / "singleton.log"
        command = command or [marmot.PYTHON, "-S", "-c", WRITER, node.path(), node.id]
        with open(self.log_path, "a") as log:
            self.process = marmot.spawn(
                [*launcher, "run", "-singleton", database, *flags]
                + ["-pane", f"localhost:{node.pane}", "--", *command],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=marmot.environment(False, **(env or {})),
            )

    def log(self):
        return self.log_path.read_text()

    def pids(self):
        if self.process.poll() is not None:
            return []
        return [self.process.pid, *descendants(self.process.pid)]

    def program(self):
        """The pid of the program, below the two processes of `marmot run`."""
        return self.pids()[3]

    def kill(self):
        send(self.pids(), signal.SIGKILL)
        self.process.wait()


def role(node, name="main"):
    """The document of /health?singleton, with its HTTP status as "code"."""
    try:
        answer = pane.ask(node, f"/health?singleton={name}")
    except OSError:
        return {"code": None}
    return {"code": answer.status, **answer.json().get("singleton", {})}


def active_nodes(nodes, name="main"):
    return [node for node in nodes if role(node, name)["code"] == 200]
