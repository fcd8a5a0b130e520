"""Companions with a stand-in for systemctl, one for each node of a cluster."""

import json
import os
import pathlib
import signal
import subprocess

import marmot
from ports import free_port
from singleton import WRITER, descendants, send

FAKE_SYSTEMCTL = pathlib.Path(__file__).with_name("fake_systemctl.py")

# Answers with the status in a file, or with 200 without that file.
WEB = """
import os, socket, sys
listener = socket.create_server((sys.argv[3], int(sys.argv[1])))
while True:
    with listener.accept()[0] as client:
        if client.recv(4096):
            code = open(sys.argv[2]).read() if os.path.exists(sys.argv[2]) else 200
            client.sendall(f"HTTP/1.0 {code} X\\r\\n\\r\\n{sys.argv[3]}".encode())
"""


def start_nodes(cluster):
    """Starts the cluster with a configuration file for each node."""
    for node in cluster.nodes:
        (node.folder / "marmot.conf").touch()
        node.start("-config", node.folder / "marmot.conf")
    for node in cluster.nodes:
        node.wait_ready()
    return cluster


class Application:
    """The application "shop" on the host of `node`. `singletons` names those of
    web.service and worker.service that need the role."""

    def __init__(self, node, singletons=("web", "worker"), lines=(), check=True):
        self.node, self.process, self.ip = node, None, f"127.0.0.{node.id}"
        self.port = vars(node.cluster).setdefault("web_port", free_port())
        self.log_path = node.folder / "companion.log"
        self.answer = node.folder / "answer"
        self.description = node.folder / "marmot.applications" / "shop"
        for name in "marmot.applications", "units", "runtime", "state", "bin":
            (node.folder / name).mkdir(0o755)
        self.env = {
            "PATH": f"{node.folder / 'bin'}:{os.environ['PATH']}",
            "UNITS": node.folder / "units",
            "RUNTIME_DIRECTORY": node.folder / "runtime",
            "STATE_DIRECTORY": node.folder / "state",
        }
        program = node.folder / "bin" / "systemctl"
        program.write_text(f"#!{marmot.PYTHON} -SI\n{FAKE_SYSTEMCTL.read_text()}")
        program.chmod(0o755)
        worker = WRITER if "worker" in singletons else "import signal; signal.pause()"
        self.singletons = singletons
        self.unit("web", WEB, self.port, self.answer, self.ip)
        self.unit("worker", worker, node.path(), node.id)
        self.description.write_text(
            "\n".join(
                [
                    *(
                        f"unit {name}.service" + " singleton" * (name in singletons)
                        for name in ("web", "worker")
                    ),
                    f"role {node.path()}\nuser {os.getuid()}",
                    f"check http://{self.ip}:{self.port}/" if check else "",
                    *lines,
                ]
            )
        )
        self.description.chmod(0o644)

    def unit(self, name, code, *arguments):
        spec = {
            "command": [marmot.PYTHON, "-S", "-c", code, *map(str, arguments)],
            "singleton": name in self.singletons,
            "env": {"LD_PRELOAD": str(marmot.PRELOAD)},
        }
        (self.env["UNITS"] / f"{name}.service").write_text(json.dumps(spec))

    def start(self):
        with open(self.log_path, "a") as log:
            self.process = marmot.spawn(
                [marmot.MARMOT, "companion", self.description],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=marmot.environment(False, **self.env),
            )
        return self

    def systemctl(self, verb, *names):
        with open(self.log_path, "a") as log:
            return subprocess.run(
                ["systemctl", verb, "--", *(f"{name}.service" for name in names)],
                env=marmot.environment(False, **self.env),
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
                check=True,
            ).stdout

    def pid(self, name):
        """Returns the process of a unit, or None. A signal to 0 would reach the whole test run."""
        try:
            pid = int((self.env["UNITS"] / f"{name}.service.pid").read_text())
            stat = pathlib.Path(f"/proc/{pid}/stat").read_text()
        except (FileNotFoundError, ProcessLookupError):
            return None
        return pid if stat.rpartition(") ")[2][0] != "Z" else None

    def running(self):
        return [name for name in ("web", "worker") if self.pid(name)]

    def supervisor(self):
        return descendants(self.process.pid)[0]

    def state(self):
        path = self.env["RUNTIME_DIRECTORY"] / "state"
        return path.read_text().split()[0] if path.exists() else None

    def log(self):
        return self.log_path.read_text()

    def kill(self):
        """Ends every process, as the loss of the host would."""
        if self.process is not None and self.process.poll() is None:
            send([self.process.pid, *descendants(self.process.pid)], signal.SIGKILL)
            self.process.wait()
        send(filter(None, map(self.pid, ("web", "worker"))), signal.SIGKILL)
