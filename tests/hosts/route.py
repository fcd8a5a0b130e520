"""Fresh Debian hosts that follow GETTING-STARTED.md with the tarball."""

import itertools
import json
import os
import pathlib
import re
import shutil
import tempfile
import threading
import time
import unittest

import booted
import hosts
import manual
from hosts import do, eventually
from hosts_case import say

DEBIAN = os.environ.get("MARMOT_HOSTS_DEBIAN", "13")
BASE = f"/var/cache/marmot/route-{DEBIAN}"
GIVEN_TARBALL = os.environ.get("MARMOT_TARBALL")
PACKAGES = "python3 sqlite3 iproute2 strace python3-django gunicorn"
TOKEN = re.compile(r"^marmot-token-\S+$", re.MULTILINE)
PAUSE_SECONDS_MAX = 30
RELEASED = "fea86da5"
VERSION_1_2 = "1127a750"
VERSION_1_3 = "769583fb"


def make_base():
    made = pathlib.Path(f"{BASE}.made")
    if not made.exists() or made.read_text("utf-8") != PACKAGES:
        do("rm", "-rf", "--one-file-system", BASE, f"{BASE}-booted.made")
        do(hosts.ROOT / "scripts/debian-root", DEBIAN, BASE)
        script = f"apt-get update -q && apt-get install -yq --no-install-recommends {PACKAGES}"
        do("chroot", BASE, "env", "DEBIAN_FRONTEND=noninteractive", "sh", "-ec", script)
        made.write_text(PACKAGES, "utf-8")
    booted.make_base(BASE)


class Layer:
    """The hosts' Debian with more software, which a shell script installs once."""

    def __init__(self, name, script):
        self.root, self.script = pathlib.Path(f"{BASE}-{name}"), script

    def make(self):
        made = pathlib.Path(f"{self.root}.made")
        recipe = f"{PACKAGES} {booted.PACKAGES}\n{self.script}"
        if made.exists() and made.read_text("utf-8") == recipe:
            return
        print(f"installing {self.root}", flush=True)
        do("rm", "-rf", "--one-file-system", self.root, made)
        do("cp", "-a", f"{BASE}-booted", self.root)
        no_starts = self.root / "usr/sbin/policy-rc.d"
        no_starts.write_text("#!/bin/sh\nexit 101\n", "ascii")
        no_starts.chmod(0o755)
        inside = "chroot", self.root, "env", "DEBIAN_FRONTEND=noninteractive"
        do(*inside, "sh", "-ec", f"apt-get update -q\n{self.script}")
        no_starts.unlink()
        made.write_text(recipe, "utf-8")


def released_tarball(commit=RELEASED):
    """Returns the tarball of a release. The first call builds it, and needs the network."""
    cache = pathlib.Path(f"/var/cache/marmot/tarball-{commit}")
    if not any(cache.glob("*.tar.gz")):
        print(f"building the tarball of {commit}", flush=True)
        with tempfile.TemporaryDirectory() as source:
            do("git", "clone", "-q", "--no-checkout", hosts.ROOT, source)
            do("git", "-C", source, "checkout", "-q", commit)
            do("make", "-C", source, f"-j{os.cpu_count()}", "tarball")
            shutil.copytree(f"{source}/build/dist", cache, dirs_exist_ok=True)
    (path,) = cache.glob("*.tar.gz")
    return path


def upgrade_to_130(members):
    """An older cluster needs these steps before a rolling upgrade."""
    for version, commit in ("1.2.0", VERSION_1_2), ("1.3.0", VERSION_1_3):
        for host in members:
            host.path(f"/root/{version}").mkdir()
            shutil.copy(released_tarball(commit), host.path(f"/root/{version}"))
            host.type(f"(cd /root/{version} && tar xf marmot-*.tar.gz && marmot-*/bin/marmot upgrade)")

        def knows_all_versions(host, version=version):
            peers = json.loads(host.type("marmot status -json; :")).get("peers", [])
            return peers and all(str(peer.get("version")).startswith(version) for peer in peers)

        # A node shows the former version of a member for a moment.
        assert eventually(lambda: all(map(knows_all_versions, members)), hosts.DEADLINE, 0.5)


def tarball():
    if GIVEN_TARBALL:
        return pathlib.Path(GIVEN_TARBALL)
    (path,) = (hosts.ROOT / "build/dist").glob("marmot-*-linux-amd64.tar.gz")
    return path


class Client(threading.Thread):
    """Calls write(name) until it is stopped, and keeps the acknowledged names."""

    def __init__(self, write):
        super().__init__(daemon=True)
        self.write, self.acknowledged, self.ending = write, [], threading.Event()
        self.measured = 0
        self.start()

    def run(self):
        while not self.ending.wait(0.05):
            name = f"row{time.monotonic_ns()}"
            if self.write(name):
                self.acknowledged.append((name, time.monotonic()))

    def longest_pause(self):
        """Returns the longest time between two rows since the last call."""
        times = [at for _, at in self.acknowledged[self.measured :]]
        self.measured += len(times) - 1
        return max(later - earlier for earlier, later in itertools.pairwise(times))

    def stop(self):
        self.ending.set()
        self.join()


class Route(unittest.TestCase):
    layer = None
    is_heavy = False  # Two such tests at once overload two processors.

    @classmethod
    def missing_input(cls):
        """Says what the user must supply before these tests can run."""
        return

    @classmethod
    def prepare(cls):
        """Gets what these tests need, before run.py leaves the machine's network."""
        if cls.layer is not None:
            cls.layer.make()

    def setUp(self):
        self.network = hosts.Lan(self.layer.root if self.layer else f"{BASE}-booted")
        self.addCleanup(self.network.close)
        self.balancer = self.client = self.token = None

    def install_application(self, host):
        """A subclass adds its files to a host that has not booted yet."""

    def boot(self, number):
        host = booted.Host(self.network, number)
        self.network.hosts.append(host)
        names = "".join(f"10.77.0.{n} db{n}.example db{n}\n" for n in range(1, 6))
        host.write("/etc/hosts", f"127.0.0.1 localhost\n{names}")
        shutil.copy(tarball(), host.path("/root"))
        do("chroot", host.root, "useradd", "-r", "shop")
        self.install_application(host)
        host.boot()
        return host

    def discard(self, host):
        host.pull_the_plug()
        self.network.hosts.remove(host)
        self.assertEqual(host.close(), [])
        shutil.rmtree(host.folder)

    def quick_cluster(self, count):
        """Returns hosts whose nodes stop without waiting for a load balancer."""
        cluster = [self.boot(number + 1) for number in range(count)]
        marmot = "tar xf marmot-*.tar.gz && marmot-*/bin/marmot"
        printed = cluster[0].type(f"{marmot} init -user shop {' '.join(h.name for h in cluster)}")
        for host in cluster[1:]:
            host.write("/root/token", TOKEN.search(printed)[0])
            host.type(f"{marmot} join < token")
        for host in cluster:
            host.type("sed -i /^stop-delay/d /etc/marmot/marmot.conf")
        return cluster

    # ---- the manual

    def init(self, host):
        step, _, _ = manual.steps("GETTING-STARTED.md#three-hosts")
        self.token = TOKEN.search(step.on(host))[0]

    def join(self, host):
        _, step, _ = manual.steps("GETTING-STARTED.md#three-hosts")
        unpack, join = step.commands
        host.type(unpack)
        host.write("/root/token", self.token)
        return host.type(f"{join} < token")  # This stands for pasting it.

    def three_hosts(self):
        three = [self.boot(number) for number in (1, 2, 3)]
        self.init(three[0])
        self.assertIn("db3 has no node on port 8610 yet", self.join(three[1]))
        self.assertIn("The cluster has 3 voters, and 1 host may fail", self.join(three[2]))
        return three

    def upgrade(self, three):
        """The next version is this one with a higher number."""
        (step,) = manual.steps("UPGRADE.md#upgrade-the-hosts")
        folder = self.network.folder / "next"
        folder.mkdir()
        do("tar", "xf", tarball(), "-C", folder)
        (program,) = folder.glob("*/bin/marmot")
        old = re.search(r"\d\S*", do(program, "version").stdout)[0]
        new = f"9{old[1:]}"
        program.write_bytes(program.read_bytes().replace(old.encode(), new.encode()))
        packed = self.network.folder / f"marmot-{new}-linux-amd64.tar.gz"
        do("tar", "czf", packed, "-C", folder, program.parts[-3])
        for host in three:
            host.type("mkdir /root/next && cd /root/next")
            shutil.copy(packed, host.path("/root/next"))
            step.on(host)
            self.assertEqual(self.status(host)["node"]["version"], new)
        self.assertIn("pass -yes", three[0].type("! ../marmot-*/bin/marmot upgrade"))

    def reboot(self, three):
        for host in three:
            host.shut_down()
        for host in three:
            host.boot()

    def start_balancer(self):
        (text,) = manual.blocks("haproxy")["GETTING-STARTED.md#add-a-load-balancer"]
        self.balancer = self.boot(5)
        text += "    server db4 db4:8000\n"
        self.balancer.write("/etc/haproxy/haproxy.cfg", text)
        self.balancer.type("systemctl restart haproxy")

    # ---- observing

    def status(self, host):
        return json.loads(host.type("marmot status -json"))

    def request(self, path, *options, server="localhost:8080"):
        """Returns the answer, or None after an error."""
        done = self.balancer.run("curl", "-fsm", 3, *options, f"http://{server}{path}", check=False)
        return json.loads(done.stdout) if done.returncode == 0 else None

    def start_client(self, write):
        self.client = Client(write)
        self.addCleanup(self.client.stop)
        self.assertWrites("the start")

    def assertWrites(self, event):
        """Requires 20 more rows, and reports the longest pause since the last call."""
        rows = self.client.acknowledged
        goal = len(rows) + 20
        self.assertTrue(eventually(lambda: len(rows) >= goal, 2 * PAUSE_SECONDS_MAX), event)
        pause = self.client.longest_pause()
        say(f"{event}: {len(rows)} rows, longest pause {pause:.1f} s")
        return pause

    def assertHasEveryRow(self, three, path, query, more=()):
        self.client.stop()
        expected = {name for name, _ in self.client.acknowledged} | set(more)
        for host in three:

            def missing(host=host):
                return expected - set(host.type(f"sqlite3 {path} '{query}'").split())

            self.assertTrue(eventually(lambda: not missing()), missing())
