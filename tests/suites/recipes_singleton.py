"""The recipes of RECIPES.md in which one host runs the application.

Each writes through the application, loses the active host, and then reads and
writes through the standby."""

from __future__ import annotations

import base64
import json
import pathlib
import shlex
import subprocess
from collections.abc import Callable

from applications import MAIL
from common import WORK, marmot, need
from hosts import PASSWORD, Client, Hosts, expect, recipe
from installations import from_pypi

GITEA, SYNAPSE = "1.25.5", "1.163.2"


def command_of(section: str, node: marmot.Node, *replace: tuple[str, object]) -> list:
    """Returns the recipe's command, with these words replaced."""
    words = {"marmot": marmot.MARMOT, **dict(replace)}
    return [words.get(w, w) for w in shlex.split(recipe(section, "console", node))]


def fail_over(
    hosts: Hosts,
    name: str,
    start: Callable[[marmot.Node], subprocess.Popen],
    prepare: Callable[[int], None],
    write: Callable[[int, str], None],
    read: Callable[[int], list[str]],
    count: int,
) -> str:
    supervisors = {node: start(node) for node in hosts.nodes}
    first, texts = hosts.active(name), [f"text {i}" for i in range(count + 1)]
    prepare(first.app)
    for text in texts[:-1]:
        write(first.app, text)
    hosts.lose(first, supervisors[first])
    second = hosts.active(name)
    write(second.app, texts[-1])
    expect("what the standby shows", sorted(read(second.app)), sorted(texts))
    return f"{count} writes on node {first.id}, all there after a failover to node {second.id}"


# The repositories are in one directory, as on shared storage.
GITEA_CONFIG = """
WORK_PATH = {node.folder}/gitea
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {node.app}
DISABLE_SSH = true
OFFLINE_MODE = true
[repository]
ROOT = {shared}/repositories
[security]
INSTALL_LOCK = true
SECRET_KEY = {secret}
PASSWORD_HASH_ALGO = pbkdf2$1000$50
[cron.update_checker]
ENABLED = false
[federation]
ENABLED = false
[api]
MAX_RESPONSE_ITEMS = 100000
"""


def install_gitea() -> pathlib.Path:
    prefix = WORK / "gitea"
    if not (prefix / "bin" / "gitea").exists():
        need(marmot.ROOT / "scripts/conda-install", prefix, f"gitea =={GITEA}")
    return prefix / "bin" / "gitea"


def gitea(hosts: Hosts, count: int) -> str:
    binary, first = install_gitea(), hosts.nodes[0]
    env = {"GITEA_I_AM_BEING_UNSAFE_RUNNING_AS_ROOT": "true"}
    issues = "/api/v1/repos/owner/project/issues"
    credentials = base64.b64encode(f"owner:{PASSWORD}".encode()).decode()
    client = Client(Authorization=f"Basic {credentials}")
    for node in hosts.nodes:
        text = GITEA_CONFIG.format(node=node, shared=hosts.folder, secret=PASSWORD)
        (node.folder / "app.ini").write_text(text + recipe("gitea", "ini", node))
    tool = [marmot.MARMOT, "run", "--", binary, "--config", first.folder / "app.ini"]
    user = ["--username=owner", f"--password={PASSWORD}", f"--email={MAIL}"]
    hosts.run(first, *tool, "migrate", **env)
    hosts.run(first, *tool, "admin", "user", "create", *user, **env)
    (first.folder / "gitea/data/jwt").mkdir(parents=True, exist_ok=True)
    hosts.run(first, marmot.MARMOT, "files", "import", first.folder / "gitea/data/jwt")
    public_keys = []

    def start(node: marmot.Node) -> subprocess.Popen:
        config = "/etc/gitea/app.ini", node.folder / "app.ini"
        keys = "/var/lib/gitea/data/jwt", node.folder / "gitea/data/jwt"
        command = command_of("gitea", node, ("gitea", binary), config, keys)
        return hosts.spawn(node, *command, **env)

    def prepare(port: int) -> None:
        public_keys.append(Client().json(port, "/login/oauth/keys")["keys"][0])
        client.json(port, "/api/v1/user/repos", name="project", auto_init=True)

    def write(port: int, text: str) -> None:
        client.json(port, issues, title=text)

    def read(port: int) -> list[str]:
        keys = Client().json(port, "/login/oauth/keys")["keys"]
        expect("the OpenID keys", keys, public_keys)
        return [i["title"] for i in client.json(port, issues + "?limit=100000")]

    done = fail_over(hosts, "gitea.db", start, prepare, write, read, count // 4)
    return done + ", with the same OpenID key"


def install_synapse() -> pathlib.Path:
    return from_pypi("synapse", f"matrix-synapse=={SYNAPSE}") / "python"


def synapse_config(hosts: Hosts, node: marmot.Node) -> str:
    listener = {"port": node.app, "bind_addresses": ["127.0.0.1"], "type": "http"}
    settings = {
        "server_name": "example.org",
        "listeners": [{**listener, "resources": [{"names": ["client"]}]}],
        "signing_key_path": str(hosts.folder / "signing.key"),
        "media_store_path": str(node.folder / "media"),
        "macaroon_secret_key": PASSWORD,
        "enable_registration": True,
        "enable_registration_without_verification": True,
        "rc_message": {"per_second": 1000, "burst_count": 1000},
        "report_stats": False,
        "federation_domain_whitelist": [],
        "trusted_key_servers": [],
    }
    lines = "".join(f"{key}: {json.dumps(value)}\n" for key, value in settings.items())
    return lines + recipe("synapse", "yaml", node)


def synapse(hosts: Hosts, count: int) -> str:
    interpreter, client = install_synapse(), Client()
    api, room = "/_matrix/client/v3", []
    (hosts.folder / "signing.key").write_text(f"ed25519 test {'A' * 43}\n")

    def start(node: marmot.Node) -> subprocess.Popen:
        config = node.folder / "homeserver.yaml"
        config.write_text(synapse_config(hosts, node))
        words = ("python", interpreter), ("/etc/synapse/homeserver.yaml", config)
        return hosts.spawn(node, *command_of("synapse", node, *words))

    def prepare(port: int) -> None:
        user = {"username": "user", "password": PASSWORD}
        login = client.json(
            port, f"{api}/register", auth={"type": "m.login.dummy"}, **user
        )
        client.headers["Authorization"] = f"Bearer {login['access_token']}"
        room.append(client.json(port, f"{api}/createRoom", name="room")["room_id"])

    def write(port: int, text: str) -> None:
        path = f"{api}/rooms/{room[0]}/send/m.room.message"
        client.json(port, path, msgtype="m.text", body=text)

    def read(port: int) -> list[str]:
        events = client.json(port, f"{api}/rooms/{room[0]}/messages?dir=b&limit=1000")
        return [e["content"]["body"] for e in events["chunk"] if "body" in e["content"]]

    count = min(count // 4, 900)
    return fail_over(hosts, "homeserver.db", start, prepare, write, read, count)
