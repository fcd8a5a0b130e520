"""The recipes of RECIPES.md in which the application runs on every host."""

from __future__ import annotations

import json
import pathlib
import re
import shlex
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import drivers
from common import HERE, MissingError, folder_of, marmot
from hosts import PASSWORD, PRELOADED, Client, Hosts, expect, manual, recipe
from run import DJANGO, python

MEDIAWIKI = pathlib.Path("/usr/share/mediawiki")


def program(*patterns: str) -> str:
    """Returns the path of a program that a Debian package provides."""
    for pattern in patterns:
        for directory in "/usr/bin", "/usr/sbin":
            for path in pathlib.Path(directory).glob(pattern):
                return str(path)
    raise MissingError(f"{patterns[0]} is missing: scripts/install-deps recipes")


# ---- Django behind HAProxy -----------------------------------------------

# Hashing a password with the default hasher takes longer than all the rest.
DJANGO_SETTINGS = """
from project.settings import *
DEBUG, ALLOWED_HOSTS = False, ["127.0.0.1"]
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
LOGGING = {"version": 1, "handlers": {"stderr": {"class": "logging.StreamHandler"}},
           "root": {"handlers": ["stderr"], "level": "WARNING"}}
"""


def install_django() -> pathlib.Path:
    program("haproxy")
    return python(f"django=={DJANGO}", "gunicorn")


def start_django(hosts: Hosts) -> None:
    interpreter = install_django()
    first, django = hosts.nodes[0], [interpreter, "-m", "django"]
    hosts.run(first, *django, "startproject", "project", hosts.folder)
    for node in hosts.nodes:
        settings = DJANGO_SETTINGS + recipe("django", "python", node)
        (node.folder / "host.py").write_text(settings)
    env = {**PRELOADED, "DJANGO_SETTINGS_MODULE": "host", "PYTHONPATH": hosts.folder}
    hosts.run(first, *django, "migrate", **env)
    hosts.run(
        first,
        *(*django, "createsuperuser", "--noinput", "--username=admin"),
        "--email=admin@example.org",
        DJANGO_SUPERUSER_PASSWORD=PASSWORD,
        **env,
    )
    hosts.wait_for_file("django.db", "SELECT 1 FROM auth_user")
    for node in hosts.nodes:
        server = ["-m", "gunicorn", "-w", 2, "-b", f"127.0.0.1:{node.app}"]
        hosts.spawn(node, interpreter, *server, "project.wsgi", **env)


def start_haproxy(hosts: Hosts) -> int:
    port = marmot.free_port()
    (text,) = manual.blocks("haproxy")["GETTING-STARTED.md#add-a-load-balancer"]
    for node in hosts.nodes:
        text = text.replace(
            f"db{node.id}:8000", f"127.0.0.1:{node.app} port {node.monitor}"
        )
    config = hosts.folder / "haproxy.cfg"
    config.write_text(
        "global\n maxconn 200\n" + text.replace(":8080", f"127.0.0.1:{port}")
    )
    hosts.spawn(hosts.nodes[0], program("haproxy"), "-f", config)
    hosts.wait_listening(port)
    return port


def log_in(port: int) -> None:
    """Three requests: the form, the login, and the page that it redirects to."""
    client, path = Client(), "/admin/login/?next=/admin/"
    token = re.search(r'csrfmiddlewaretoken" value="(\w+)"', client.text(port, path))[1]
    page = client.form(
        port, path, csrfmiddlewaretoken=token, username="admin", password=PASSWORD
    )
    expect("logged in after the redirect", "Site administration" in page, True)


def django(hosts: Hosts, count: int) -> str:
    start_django(hosts)
    hosts.warm_up(log_in)
    port, logins, failures = start_haproxy(hosts), [], []
    restarted = threading.Event()

    def keep_logging_in() -> None:
        while len(logins) < count or not restarted.is_set():
            try:
                log_in(port)
            except (AssertionError, OSError, TypeError) as error:
                failures.append(f"at {time.strftime('%T')}: {error}")
            logins.append(None)

    with ThreadPoolExecutor(4) as pool:
        clients = [pool.submit(keep_logging_in) for _ in range(4)]
        try:
            for node in hosts.nodes:
                due = node.id * count // 4
                marmot.eventually(lambda due=due: len(logins) >= due, count)
                expect("the status of a stopped node", node.stop(), 0)
                time.sleep(1)  # as long as a package upgrade may take
                hosts.start_node(node).wait_ready()
                time.sleep(1)  # HAProxy takes the host back
        finally:
            restarted.set()
    for client in clients:
        client.result()
    expect("failed logins", failures, [])
    return f"{len(logins)} logins through HAProxy during a rolling restart"


# ---- Rails and Node.js ---------------------------------------------------


def count_everywhere(hosts: Hosts, count: int) -> str:
    """Increments a counter on each host, and reads it on the next one at once."""
    client = Client()

    def increment(_: int, port: int, next_port: int) -> None:
        written = int(client.form(port, "/counter"))
        seen = int(client.text(next_port, "/counter"))
        expect(f"the next host shows at least {written}", seen >= written, True)

    hosts.warm_up(lambda port: client.text(port, "/counter"))
    hosts.in_parallel(increment, count)
    for node in hosts.nodes:
        expect("the counter", int(client.text(node.app, "/counter")), count)
    return f"{count} read-then-write transactions, each read on another host"


def install_rails() -> str:
    return program("puma")


def rails(hosts: Hosts, count: int) -> str:
    env = {**PRELOADED, "RAILS_ENV": "production", "SECRET_KEY_BASE": PASSWORD}
    for node in hosts.nodes:
        shutil.copytree(HERE / "programs" / "rails", node.folder, dirs_exist_ok=True)
        (node.folder / "config").mkdir()
        (node.folder / "config" / "database.yml").write_text(
            recipe("rails", "yaml", node)
        )
    hosts.run(hosts.nodes[0], program("ruby"), "schema.rb", **env)
    hosts.wait_for_file("rails.db", "SELECT 1 FROM counters")
    for node in hosts.nodes:
        address = f"tcp://127.0.0.1:{node.app}"
        hosts.spawn(node, install_rails(), "-w", 2, "-t", "1:1", "-b", address, **env)
    return count_everywhere(hosts, count)


NODE_SERVER = """
const Database = require("better-sqlite3");
{recipe}
require("http").createServer((request, response) => response.end(String(
  request.method === "POST" ? increment() : db.prepare("SELECT n FROM counter").get().n
))).listen({port}, "127.0.0.1");
"""


def install_node() -> pathlib.Path:
    return drivers.node_tests().parent


def node_js(hosts: Hosts, count: int) -> str:
    first = hosts.nodes[0]
    schema = "CREATE TABLE counter(n); INSERT INTO counter VALUES(0)"
    hosts.run(first, "sqlite3", folder_of(first) / "node.db", schema, **PRELOADED)
    hosts.wait_for_file("node.db", "SELECT 1 FROM counter")
    for node in hosts.nodes:
        text = recipe("nodejs", "javascript", node)
        script = NODE_SERVER.format(recipe=text, port=node.app)
        hosts.spawn(node, "node", "-e", script, NODE_PATH=install_node(), **PRELOADED)
    return count_everywhere(hosts, count)


# ---- MediaWiki on PHP-FPM ------------------------------------------------

FPM = """
[global]
error_log = /dev/stderr
[wiki]
listen = 127.0.0.1:{fpm}
pm = static
pm.max_children = 2
catch_workers_output = yes
env[MW_CONFIG_FILE] = {folder}/LocalSettings.php
"""
NGINX = """
daemon off;
master_process off;
pid {folder}/nginx.pid;
events {{}}
http {{
  access_log off;
  client_body_temp_path {folder}; fastcgi_temp_path {folder}; proxy_temp_path {folder};
  scgi_temp_path {folder}; uwsgi_temp_path {folder};
  server {{
    listen 127.0.0.1:{port};
    location / {{
      include /etc/nginx/fastcgi_params;
      fastcgi_param SCRIPT_FILENAME {root}$fastcgi_script_name;
      fastcgi_read_timeout 180s;
      fastcgi_pass 127.0.0.1:{fpm};
    }}
  }}
}}
"""
OFFLINE = "$wgPingback = false; $wgUseInstantCommons = false; $wgRateLimits = [];\n"


def install_mediawiki() -> tuple[str, str]:
    if not MEDIAWIKI.exists():
        raise MissingError("MediaWiki is missing: scripts/install-deps recipes")
    return program("php-fpm*"), program("nginx")


def start_mediawiki(hosts: Hosts) -> None:
    fpm, nginx = install_mediawiki()
    first = hosts.nodes[0]
    command = recipe("mediawiki", "console", first).replace("PASSWORD", PASSWORD)
    php, script, *arguments = shlex.split(command)
    hosts.run(
        first,
        *(php, MEDIAWIKI / script, "--confpath", hosts.folder, "--scriptpath=/"),
        *arguments,
        MW_CONFIG_FILE=hosts.folder / "LocalSettings.php",
        **PRELOADED,
    )
    hosts.wait_for_file("wiki.sqlite", "SELECT 1 FROM page")
    generated = (hosts.folder / "LocalSettings.php").read_text()
    for node in hosts.nodes:
        added = recipe("mediawiki", "php", node).replace("/var/cache", str(node.folder))
        settings = generated.replace(str(folder_of(first)), str(folder_of(node)))
        (node.folder / "LocalSettings.php").write_text(settings + added + OFFLINE)
        values = {"folder": node.folder, "port": node.app, "fpm": marmot.free_port()}
        (node.folder / "fpm.conf").write_text(FPM.format(**values))
        (node.folder / "nginx.conf").write_text(NGINX.format(root=MEDIAWIKI, **values))
        hosts.spawn(node, fpm, "-F", "-R", "-y", node.folder / "fpm.conf", **PRELOADED)
        hosts.spawn(node, nginx, "-e", "stderr", "-c", node.folder / "nginx.conf")
        hosts.wait_listening(values["fpm"])


def mediawiki(hosts: Hosts, count: int) -> str:
    start_mediawiki(hosts)
    client, count = Client(), count // 4

    def api(port: int, **fields: object) -> dict:
        answer = json.loads(client.form(port, "/api.php", format="json", **fields))
        expect("the error of the API", answer.get("error"), None)
        return answer

    def token(port: int, kind: str) -> str:
        tokens = api(port, action="query", meta="tokens", type=kind)["query"]["tokens"]
        return tokens[f"{kind}token"]

    def edit(number: int, port: int, next_port: int) -> None:
        title, text = f"Page {number}", f"Text {number}"
        api(
            port,
            action="edit",
            title=title,
            text=text,
            token=csrf,
            **{"assert": "user"},
        )
        page = api(next_port, action="parse", page=title, prop="wikitext")
        expect("the page on the next host", page["parse"]["wikitext"]["*"], text)

    hosts.warm_up(lambda port: token(port, "login"))
    ports = [node.app for node in hosts.nodes]
    secret = {"lgpassword": PASSWORD, "lgtoken": token(ports[0], "login")}
    login = api(ports[1], action="login", lgname="Admin", **secret)
    expect("the login", login["login"]["result"], "Success")
    csrf = token(ports[2], "csrf")
    hosts.in_parallel(edit, count)
    for node in hosts.nodes:
        mode = (folder_of(node) / "wiki.sqlite").stat().st_mode & 0o777
        expect(f"the mode of the database on node {node.id}", mode, 0o600)
    return f"one session on all hosts, and {count} edits, each read on another host"
