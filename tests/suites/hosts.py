"""What the recipes share: three hosts, their servers, and an HTTP client."""

from __future__ import annotations

import contextlib
import http.cookiejar
import json
import pathlib
import socket
import subprocess
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from common import folder_of, marmot

# isort: split
import manual
import singleton

DIRECTORY = "/var/lib/marmot/databases"
PASSWORD = "a-long-password-1"
START_SECONDS = 180
PRELOADED = {"LD_PRELOAD": marmot.PRELOAD, "MARMOT_BEGIN": "reserve"}


def expect(what: str, seen: object, wanted: object) -> None:
    if seen != wanted:
        raise AssertionError(f"{what}: {seen!r}, not {wanted!r}")


def recipe(section: str, language: str, node: marmot.Node | None = None) -> str:
    """Returns a block of RECIPES.md, with the paths of `node` if it is given."""
    (block,) = manual.blocks(language)[f"RECIPES.md#{section}"]
    return block.replace(DIRECTORY, str(folder_of(node))) if node else block


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Client:
    """Keeps cookies and follows redirects, as a browser does."""

    def __init__(self, **headers: str) -> None:
        self.cookies, self.headers = http.cookiejar.CookieJar(), headers
        self.opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}),
            urllib.request.HTTPCookieProcessor(self.cookies),
        )

    def text(
        self, port: int, path: str, body: bytes | None = None, **headers: str
    ) -> str:
        request = urllib.request.Request(
            f"http://127.0.0.1:{port}{path}", body, {**self.headers, **headers}
        )
        try:
            with self.opener.open(request, timeout=START_SECONDS) as answer:
                return answer.read().decode(errors="replace")
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{path}: {error} {error.read()[:300]!r}") from None

    def form(self, port: int, path: str, /, **fields: object) -> str:
        return self.text(port, path, urllib.parse.urlencode(fields).encode())

    def json(self, port: int, path: str, /, **fields: object) -> Any:
        body = json.dumps(fields).encode() if fields else None
        text = self.text(port, path, body, **{"Content-Type": "application/json"})
        return json.loads(text or "null")

    def upload(
        self, port: int, path: str, file: tuple[str, str, str], **fields: str
    ) -> Any:
        """Posts a form with a text file, given as its field, name and content."""
        field, name, content = file
        parts = [f'"{key}"\r\n\r\n{value}' for key, value in fields.items()]
        parts.append(
            f'"{field}"; filename="{name}.txt"\r\n'
            f"Content-Type: text/plain\r\n\r\n{content}"
        )
        start = "--part\r\nContent-Disposition: form-data; name="
        body = "".join(f"{start}{part}\r\n" for part in parts) + "--part--\r\n"
        headers = {"Content-Type": "multipart/form-data; boundary=part"}
        return json.loads(self.text(port, path, body.encode(), **headers))


class Hosts:
    """Three nodes. The application of each has the port `node.app`."""

    def __init__(self) -> None:
        self.cluster = marmot.Cluster(databases=())
        self.nodes, self.folder = self.cluster.nodes, self.cluster.folder
        self.servers: list[subprocess.Popen] = []
        for node in self.nodes:
            node.app, node.monitor = marmot.free_port(), marmot.free_port()
            folder_of(node).mkdir()

    def start_node(self, node: marmot.Node) -> marmot.Node:
        settings = recipe("load-balancer", "conf", node)
        settings = settings.replace("0.0.0.0:6011", f"127.0.0.1:{node.monitor}")
        (node.folder / "marmot.conf").write_text(settings)
        return node.start(
            *("-db-dir", folder_of(node), "-socket-dir", node.folder / "sockets"),
            *("-config", node.folder / "marmot.conf"),
        )

    def spawn(
        self, node: marmot.Node, *command: object, **env: object
    ) -> subprocess.Popen:
        with open(node.folder / "application.log", "a") as log:
            self.servers.append(
                marmot.spawn(
                    command,
                    cwd=node.folder,
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    env=marmot.environment(False, **{"HOME": node.folder, **env}),
                )
            )
        return self.servers[-1]

    def run(self, node: marmot.Node, *command: object, **env: object) -> None:
        status = self.spawn(node, *command, **env).wait(START_SECONDS)
        expect(f"the status of {command}", status, 0)

    def wait_listening(self, port: int) -> None:
        up = marmot.eventually(lambda: is_listening(port), START_SECONDS)
        expect(f"port {port} is open", up, True)

    def wait_for_file(self, name: str, statement: str) -> None:
        """Waits until the query has a row on every host."""

        def has_row(path: pathlib.Path) -> bool:
            with contextlib.suppress(marmot.sqlite3.OperationalError):
                return bool(marmot.read_plain(path, statement))
            return False

        for path in (folder_of(node) / name for node in self.nodes):
            found = marmot.eventually(lambda path=path: has_row(path))
            expect(f"{path} has the schema", found, True)

    def active(self, name: str) -> marmot.Node:
        """Waits for the host of the active instance, and for its port."""
        nodes = marmot.eventually(lambda: singleton.active_nodes(self.nodes, name))
        expect("active instances", len(nodes), 1)
        self.wait_listening(nodes[0].app)
        return nodes[0]

    def lose(self, node: marmot.Node, supervisor: subprocess.Popen) -> None:
        node.kill()
        self.kill(supervisor)

    @staticmethod
    def kill(server: subprocess.Popen) -> None:
        if server.poll() is None:
            singleton.send([server.pid, *singleton.descendants(server.pid)], 9)
        server.wait()

    def in_parallel(self, work: Callable[[int, int, int], None], count: int) -> None:
        """Calls work(number, port, port of the next host) on all hosts at once."""

        def on_host(i: int) -> None:
            for number in range(i, count, 3):
                work(number, self.nodes[i].app, self.nodes[(i + 1) % 3].app)

        with ThreadPoolExecutor(3) as pool:
            list(pool.map(on_host, range(3)))

    def warm_up(self, read: Callable[[int], object]) -> None:
        """Waits until the application answers on every host."""
        for node in self.nodes:
            self.wait_listening(node.app)
            read(node.app)

    def check_files(self) -> None:
        for node in filter(marmot.Node.running, self.nodes):
            for marker in folder_of(node).glob("*-marmot"):
                path = str(marker).removesuffix("-marmot")
                result = marmot.read_plain(path, "PRAGMA quick_check")
                expect(f"the check of {path}", result, [("ok",)])


@contextlib.contextmanager
def three_hosts() -> Iterator[Hosts]:
    hosts = Hosts()
    try:
        for node in [hosts.start_node(node) for node in hosts.nodes]:
            node.wait_ready()
        yield hosts
        hosts.check_files()
    except BaseException:
        hosts.cluster.failed = True
        print(f"The logs are in {hosts.folder}/n*/.")
        raise
    finally:
        for server in hosts.servers:
            hosts.kill(server)
        hosts.cluster.close()
