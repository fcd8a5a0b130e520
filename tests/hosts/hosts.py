"""Hosts with an address, a name and a Debian of their own, on one machine.

A host is a network and a host name of its own (namespaces), and a folder over a
base that scripts/debian-root has made. All hosts hang on one bridge. Needs root; run.py
has put us into namespaces that end with us."""

import json
import pathlib
import re
import subprocess
import sys
import tempfile
import time

# run.py sets the current package, the released package and the root file system.
package = old = base = None

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests" / "lib"))

from marmot import DEADLINE, eventually, spawn
from node_process import NodeProcess, problems, require_none

DATABASES = "/var/lib/marmot/databases"
SHOP = f"{DATABASES}/shop.db"
NODE = ["/usr/bin/marmot", "-config", "/etc/marmot/marmot.conf"]  # the unit's
CONFIG = f"""\
db-dir {DATABASES}
raft-path /var/lib/marmot/raft
secret-file /etc/marmot/secret
bind 0.0.0.0:8610
bind-pane localhost:6010
"""


def do(*words, check=True, **options):
    done = subprocess.run(
        [str(w) for w in words],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
        **options,
    )
    if check and done.returncode != 0:
        raise AssertionError(f"{words}: {done.returncode}\n{done.stdout}")
    return done


class Lan:
    """The bridge, and where the hosts' folders are."""

    def __init__(self, base):
        self.base = base
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="marmot-hosts-"))
        do("mount", "-t", "tmpfs", "-o", "size=3g", "hosts", self.folder)
        do("ip", "link", "add", "lan", "type", "bridge")
        do("ip", "link", "set", "lan", "up")
        self.hosts = []

    def close(self):
        found = [problem for host in self.hosts for problem in host.close()]
        do("ip", "link", "del", "lan")
        do("umount", "-l", self.folder)
        self.folder.rmdir()
        require_none(found)

    def add(self, package, config="", name=None):
        host = Host(self, len(self.hosts) + 1, name)
        self.hosts.append(host)
        names = "".join(f"{h.address} {h.name}\n" for h in self.hosts)
        for other in self.hosts:
            other.write("/etc/hosts", "127.0.0.1 localhost\n" + names)
        host.install(package)
        host.write("/etc/marmot/marmot.conf", CONFIG + config)
        secret = self.hosts[0].path("/etc/marmot/secret").read_bytes()
        host.path("/etc/marmot/secret").write_bytes(secret)
        return host


class Host:
    def __init__(self, lan, number, name=None):
        self.number, self.name = number, name or f"db{number}"
        self.address = f"10.77.0.{number}"
        self.port = f"port{number}"
        self.folder = lan.folder / f"host{number}"
        self.root = self.folder / "root"
        self.node = None
        self.started = []  # Each start of a node adds its process and its log.
        self.writers = {}
        self.logs = 0
        for part in "root", "upper", "work", "data":
            (self.folder / part).mkdir(parents=True)
        do(
            "mount",
            "-t",
            "overlay",
            "overlay",
            "-o",
            f"lowerdir={lan.base},"
            f"upperdir={self.folder}/upper,workdir={self.folder}/work",
            self.root,
        )
        do("mount", "-t", "proc", "proc", self.root / "proc")
        do("mount", "--rbind", "/dev", self.root / "dev")
        # As its own disk would be.
        self.path("/var/lib/marmot").mkdir(exist_ok=True)
        do("mount", "--bind", self.folder / "data", self.path("/var/lib/marmot"))
        self.holder = spawn(
            [
                "unshare",
                "-n",
                "-u",
                "sh",
                "-c",
                f"hostname {self.name}; echo; exec sleep infinity",
            ],
            stdout=subprocess.PIPE,
        )
        self.holder.stdout.readline()
        do(
            "ip",
            "link",
            "add",
            self.port,
            "type",
            "veth",
            "peer",
            "name",
            "eth0",
            "netns",
            self.holder.pid,
        )
        do("ip", "link", "set", self.port, "master", "lan", "up")
        self.run("ip", "link", "set", "lo", "up")
        self.run("ip", "addr", "add", f"{self.address}/24", "dev", "eth0")
        self.run("ip", "link", "set", "eth0", "up")

    def path(self, path):
        return self.root / path.lstrip("/")

    def write(self, path, text):
        if not self.path(path).resolve().is_relative_to(self.root):
            raise AssertionError(f"{path} is a link that leads out of {self.name}")
        self.path(path).write_text(text, encoding="utf-8")

    # ---- programs

    def inside(self, words, user=None, **variables):
        become = (
            ["setpriv", f"--reuid={user}", f"--regid={user}", "--init-groups"]
            if user
            else []
        )
        return [
            "nsenter",
            "-t",
            self.holder.pid,
            "-n",
            "-u",
            "chroot",
            self.root,
            "env",
            "-i",
            "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
            *(f"{k}={v}" for k, v in variables.items()),
            *become,
            *words,
        ]

    def run(self, *words, user=None, check=True, **variables):
        return do(*self.inside(words, user, **variables), check=check)

    def install(self, package):
        """As `apt install` does once the libraries are there."""
        target = self.path("/tmp/marmot.deb")
        target.write_bytes(pathlib.Path(package).read_bytes())
        self.run(
            "dpkg",
            "--force-confold",
            "-i",
            "/tmp/marmot.deb",
            DEBIAN_FRONTEND="noninteractive",
        )
        self.make_folders()
        if self.run("id", "app", check=False).returncode != 0:
            self.run("useradd", "-G", "marmot", "app")

    def make_folders(self):
        """What systemd does at the boot, by the package's list."""
        lines = self.path("/usr/lib/tmpfiles.d/marmot.conf").read_text("utf-8")
        for _, path, mode, user, group in map(str.split, lines.splitlines()):
            self.run("install", "-d", "-o", user, "-g", group, "-m", mode, path)

    # ---- the node

    def start(self, command=NODE):
        """What `systemctl start marmot` runs."""
        self.logs += 1
        self.begun = time.monotonic()
        self.node = self.spawn(self.inside(command, "marmot"), f"log{self.logs}")
        return self

    def spawn(self, command, log_name):
        """Starts a process whose exit and log are checked when the host closes."""
        with open(self.folder / log_name, "ab") as log:
            process = NodeProcess(command, stdout=log, stderr=log)
        self.started.append((process, self.folder / log_name))
        return process

    def log(self):
        return (self.folder / f"log{self.logs}").read_text("utf-8", "replace")

    def wait_log(self, pattern, timeout=DEADLINE):
        """The match; remembers in `took` how long after the start that was."""
        found = eventually(lambda: re.search(pattern, self.log()), timeout, 0.01)
        self.took = time.monotonic() - self.begun
        if not found:
            raise AssertionError(
                f"{self.name} did not log {pattern!r}:\n" + self.log()[-4000:]
            )
        return re.search(pattern, self.log())

    def stop(self):
        self.node.terminate()
        return self.node.wait(DEADLINE)

    def kill(self):
        self.node.kill()
        self.node.wait(DEADLINE)

    def wipe(self):
        """Its disk is lost; somebody puts in a new one."""
        do("sh", "-c", f"rm -rf {self.folder}/data/*")
        self.make_folders()

    def marmot(self, *words, check=True):
        return self.run("marmot", *words, check=check).stdout

    def status(self):
        return json.loads(self.marmot("status", "-json"))

    def link(self, state):
        do("ip", "link", "set", self.port, state)

    # ---- applications

    def write_rows(self, name):
        """A program that has never heard of Marmot."""
        notes = self.path(f"/tmp/{name}")
        source = (ROOT / "tests/hosts/writer.py").read_text("utf-8")
        self.write("/tmp/writer.py", source)
        notes.touch()
        notes.chmod(0o666)
        self.writers[name] = spawn(
            self.inside(
                ["python3", "/tmp/writer.py", SHOP, name, f"/tmp/{name}"],
                "app",
                LD_PRELOAD="libmarmot-preload.so",
            )
        )
        return notes

    def end_writer(self, name):
        writer = self.writers.pop(name)
        writer.terminate()
        status = writer.wait(DEADLINE)
        if status != 0:
            raise AssertionError(f"the writer {name} ended with {status}")

    def rows(self):
        """What any program reads here."""
        said = self.run("sqlite3", SHOP, "SELECT name || ' ' || n FROM rows")
        return said.stdout.split("\n")[:-1]

    def close(self):
        """Returns the problems of the nodes that have run here."""
        do("ip", "link", "del", self.port)  # The kernel would remove it only later.
        for one in [*self.writers.values(), self.node, self.holder]:
            if one is not None and one.poll() is None:
                one.kill()
                one.wait()
        do("umount", "-R", "-l", self.root)
        found = []
        for process, log in self.started:
            found += problems(self.name, [process], log.read_text("utf-8", "replace"))
        return found


def notes_of(path):
    """[(number, time, seconds, "ok" or why it failed)]"""
    lines = [line.split(" ", 3) for line in path.read_text("utf-8").split("\n")[:-1]]
    return [(int(n), float(at), float(took), word) for n, at, took, word in lines]
