"""The image and the Compose file, under Podman."""

import concurrent.futures
import contextlib
import functools
import http.client
import os
import pathlib
import re
import shlex
import signal
import sqlite3
import sys
import tempfile
import threading
import unittest

import applications
import manual
import yaml
from marmot import ROOT, read_plain
from release import PREPARED, Case, run

COMPOSE = ROOT / "container/compose.yaml"
APPLICATION = yaml.safe_load(COMPOSE.read_text("utf-8"))["services"]["application"]
PATHS = "-db-dir=/var/lib/marmot/databases", "-raft-path=/var/lib/marmot/raft"
POCKETBASE = "pocketbase", "--dir=/var/lib/marmot/databases"
SHELL_VISITS = """set -e; while sleep 0.2; do
sqlite3 -cmd '.timeout 60000' /var/lib/marmot/databases/shop.db \
    'CREATE TABLE IF NOT EXISTS visits(at); INSERT INTO visits VALUES(abs(random()))' \
    "SELECT 'visit ' || at FROM visits WHERE rowid = last_insert_rowid()"; done"""
# The image and the command for each prepared root.
APPLICATIONS = {
    "debian": (APPLICATION["image"], APPLICATION["command"]),
    "musl": ("localhost/musl", ["sh", "-c", SHELL_VISITS]),
    "static": ("localhost/static", ["sh", "-c", SHELL_VISITS]),
}
# These settings work without systemd, and with either version of cgroups.
CONTAINERS_CONF = """
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
lock_type = "file"
[network]
network_backend = "netavark"
network_config_dir = "/run/networks"
"""


def podman(*words, **options):
    return run("podman", *words, **options)


def setUpModule():
    top = pathlib.Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    storage = (
        f'[storage]\ndriver="vfs"\nrunroot="/run/storage"\ngraphroot="{top}/graph"\n'
    )
    for name, text in ("CONF", CONTAINERS_CONF), ("STORAGE_CONF", storage):
        (top / name).write_text(text, "utf-8")
        os.environ[f"CONTAINERS_{name}"] = str(top / name)
    os.environ["DISABLE_HC_SYSTEMD"] = "true"
    podman(
        *("build", "--format=docker", "-t", "marmot"),
        *("-f", ROOT / "container/Containerfile", ROOT / "build/portable/amd64/image"),
    )


@functools.cache
def import_root(system, image):
    run("sh", "-c", 'tar -c -C "$0" . | podman import - "$1"', PREPARED / system, image)
    return image


def application_of(system):
    """Imports a prepared root. Returns the image and the command."""
    image, command = APPLICATIONS[system]
    return import_root(system, image), command


def inspect(container, field):
    return podman("container", "inspect", f"-f{{{{.{field}}}}}", container).strip()


def mount_point(volume):
    return podman("volume", "inspect", "-f{{.Mountpoint}}", volume).strip()


def logs(container):
    return podman("logs", container)


def acknowledged(container):
    return {
        int(at) for at in re.findall(r"^visit (\d+)\n", logs(container), re.MULTILINE)
    }


class Containers(Case):
    def tearDown(self):
        podman("pod", "rm", "--all", "--force", "--time=0")
        podman("rm", "--all", "--force", "--depend", "--time=0")
        podman("volume", "rm", "--all")

    def wait_healthy(self, node):
        self.wait_for(
            lambda: podman("healthcheck", "run", node, check=False) == "",
            lambda: logs(node),
        )

    def wait_writes(self, application, rows=None):
        rows = rows or functools.partial(acknowledged, application)
        wanted = len(rows()) + 3
        self.wait_for(lambda: len(rows()) >= wanted, lambda: logs(application))

    def assert_has(self, volume, rows, database="shop.db"):
        def missing():
            path = f"{volume}/databases/{database}"
            try:
                return rows - {
                    at for (at,) in read_plain(path, "SELECT at FROM visits")
                }
            except sqlite3.OperationalError as error:
                return error  # The node may not have received the database yet.

        self.assertTrue(rows)
        self.wait_for(lambda: not missing(), missing)


class Image(Containers):
    def test_size(self):
        self.assertLess(int(podman("image", "inspect", "-f{{.Size}}", "marmot")), 50e6)

    def test_install_launcher_names_a_directory_that_it_cannot_write(self):
        said = podman("run", "marmot", "install-launcher", "/opt", check=False)
        self.assertRegex(said, "cannot write to /opt.* user 999 ")

    def test_the_example_of_the_manual(self):
        (block,) = manual.blocks("console")["CONTAINERS.md#the-image"]
        start, status = block.strip().rsplit("\n", 1)
        run("sh", "-c", start)
        self.wait_healthy("db")
        self.assertRegex(run("sh", "-c", status), "^healthy")

    def test_any_user_with_a_read_only_root_and_a_secret(self):
        secret = self.directory / "secret"
        secret.write_text(podman("run", "marmot", "secret"), "utf-8")
        podman("secret", "create", "cluster", secret)
        podman(
            *("run", "-d", "--name=node", "--user=54321:54321"),
            "--secret=cluster,target=/etc/marmot/secret",
            *("--read-only", "--read-only-tmpfs=false", "--cap-drop=all", "marmot"),
            *("-node-id=1", *PATHS),
            "-secret-file=/etc/marmot/secret",
        )
        self.wait_healthy("node")
        podman("stop", "node")
        self.assertEqual(podman("wait", "node"), "0\n")

    def test_the_health_check_fails_without_a_majority(self):
        podman(
            *("run", "-d", "--name=node", "marmot", "-node-id=1"),
            *("-bootstrap=2@127.0.0.1:8612", *PATHS),
        )
        status = "exec", "node", "marmot", "status"
        self.wait_for(
            lambda: "unhealthy" in podman(*status, check=False), lambda: logs("node")
        )
        self.assertIn("unhealthy", podman("healthcheck", "run", "node", check=False))


class OneContainer(Containers):
    def test_an_empty_container_gets_every_row_of_a_stopped_one(self):
        image, command = application_of("debian")
        (self.directory / "Containerfile").write_text(
            f"FROM {image}\nCOPY --from=marmot /opt/marmot /opt/marmot\n"
            "ENV PATH=/opt/marmot/bin:/bin\n",
            "utf-8",
        )
        podman("build", "-t", "shop", self.directory)
        podman("run", "--rm", "-varchive:/archive", "shop", "marmot", "create-archive", "/archive")
        rows = set()
        for volume in "first", "second", "third":
            # With this interval, only the stop can archive the last commits.
            podman(
                *("run", "-d", "--name=shop", "-varchive:/archive"),
                *(
                    f"-v{volume}:/var/lib/marmot",
                    "shop",
                    "marmot",
                    "-node-id=1",
                    *PATHS,
                ),
                *("-archive=/archive", "-archive-every=1h", "-archive-restore"),
                *("-exec", shlex.join(command)),
            )
            self.wait_writes("shop")
            self.assert_has(mount_point(volume), rows | acknowledged("shop"))
            podman("stop", "--time=60", "shop")
            self.assertEqual(podman("wait", "shop"), "143\n", logs("shop"))
            rows |= acknowledged("shop")
            podman("rm", "shop")
            podman("volume", "rm", volume)


class PocketBaseClient:
    """Creates records in a PocketBase container, whose address changes at a restart."""

    ask = applications.PocketBase.ask

    def __init__(self, container):
        self.container, self.token, self.acknowledged = container, "", set()
        self.stopped = threading.Event()
        self.find()
        mail, password = applications.MAIL, applications.PASSWORD
        podman(
            *("exec", container, *APPLICATION["entrypoint"], *POCKETBASE),
            *("superuser", "upsert", mail, password),
        )
        login = "_superusers/auth-with-password"
        self.token = self.ask(login, identity=mail, password=password)["token"]
        self.ask(
            "", name="visits", type="base", fields=[{"name": "at", "type": "number"}]
        )

    def find(self):
        field = "NetworkSettings.Networks.marmot_default.IPAddress"
        if host := inspect(self.container, field):
            self.address = f"{host}:8090"

    def write(self):
        at = 0
        while not self.stopped.wait(0.05):
            at += 1
            try:
                self.acknowledged.add(self.ask("visits/records", at=at)["at"])
            except (OSError, http.client.HTTPException):
                self.stopped.wait(0.5)
                self.find()

    @contextlib.contextmanager
    def writing(self):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(self.write)
            try:
                yield
            finally:
                self.stopped.set()
            writer.result()


class Compose(Containers):
    application = "marmot_application_1"
    nodes = "marmot_db1_1", "marmot_db2_1", "marmot_db3_1"

    def up(self, image, command):
        """Runs the commands at the top of the file, with another application."""
        override = self.directory / "override.yaml"
        changes = {"services": {"application": {"image": image, "command": command}}}
        override.write_text(yaml.safe_dump(changes), "utf-8")
        compose = functools.partial(
            run,
            *(sys.executable, "-c", "import podman_compose; podman_compose.main()"),
            *("-f", COMPOSE, "-f", override),
        )
        pattern = r"# +podman-compose -f \S+ (.*)"
        setup, up, _ = map(str.split, re.findall(pattern, COMPOSE.read_text("utf-8")))
        compose(*setup)
        compose(*up)
        for node in self.nodes:
            self.wait_healthy(node)
        compose(*setup)  # An upgrade repeats it beside the running containers.

    def kill(self, container):
        """Unlike `podman kill`, this leaves the restart policy in effect."""
        pid = inspect(container, "State.Pid")
        self.assertNotEqual(pid, "0", logs(container))
        os.kill(int(pid), signal.SIGKILL)
        self.wait_for(
            lambda: inspect(container, "State.Pid") not in ("0", pid),
            lambda: f"{container} was not restarted",
        )
        if container in self.nodes:
            self.wait_healthy(container)

    def assert_replicated(self, rows, database="shop.db"):
        for node in self.nodes:
            self.assert_has(mount_point(node.removesuffix("_1")), rows, database)

    def survives_kills(self, system):
        self.up(*application_of(system))
        self.wait_writes(self.application)
        for container in self.nodes[0], self.application:
            self.kill(container)
            self.wait_writes(self.application)
        self.assert_replicated(acknowledged(self.application))

    def test_debian(self):
        self.survives_kills("debian")
        podman("stop", "--time=0", self.nodes[1])
        self.wait_writes(self.application)

    def test_musl(self):
        self.survives_kills("musl")

    def test_static(self):
        self.survives_kills("static")

    def test_pocketbase(self):
        image = import_root("pocketbase", "localhost/pocketbase")
        self.up(image, [*POCKETBASE, "serve", "--http=0.0.0.0:8090"])
        log = functools.partial(logs, self.application)
        self.wait_for(lambda: "Server started" in log(), log)
        client = PocketBaseClient(self.application)
        with client.writing():
            self.wait_writes(self.application, client.acknowledged.copy)
            for container in *self.nodes, self.application:
                self.kill(container)
                self.wait_writes(self.application, client.acknowledged.copy)
        self.assert_replicated(client.acknowledged, "data.db")
        print(len(client.acknowledged), "records", end=" ", flush=True)
