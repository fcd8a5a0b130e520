"""Hosts with notes.py: a web service and a worker, with a module, a key and settings."""

import json
import shutil

import hosts
from application_route import BALANCER, PATIENCE, ApplicationRoute, fetch
from hosts import do, eventually

DATABASE = "/srv/shop/shop.db"
ROWS = "SELECT name FROM notes"
PROGRAM, PLUGIN, SETTINGS = "/opt/notes/notes", "/opt/notes/notes_plugin.py", "/etc/notes/notes.ini"
FILES = "-files /srv/shop/files"
CONNECT = f"marmot connect -check http://localhost:8000/ notes.service worker.service {DATABASE}"
SERVICE = """\
[Unit]
Requires=queue.service
[Service]
User=shop
SupplementaryGroups=render
WorkingDirectory=/opt/notes/site
EnvironmentFile=/etc/notes/environment
ExecStart=/opt/notes/notes {}
Restart=on-failure
[Install]
WantedBy=multi-user.target
"""
INSTALLED = {
    PLUGIN: "GREETING = b'hello'\n",
    SETTINGS: "[web]\nport = 8000\nstatus = 200\nhangs = no\n[worker]\nthreads = 1\n",
    "/etc/notes/key": "the same on every host\n",
    "/etc/notes/environment": "PYTHONDONTWRITEBYTECODE=1\n",
    "/usr/lib/systemd/system/notes.service": SERVICE.format("web"),
    "/usr/lib/systemd/system/worker.service": SERVICE.format("worker"),
    "/usr/lib/systemd/system/queue.service": "[Service]\nExecStart=/usr/bin/sleep infinity\n",
}


class NotesRoute(ApplicationRoute):
    def install_application(self, host):
        for path in "/opt/notes/site", "/etc/notes", "/srv/shop/files":
            host.path(path).mkdir(parents=True)
        source = (hosts.ROOT / "tests/hosts/notes.py").read_text("utf-8")
        host.write(PROGRAM, f"#!/usr/bin/python3\n{source}")
        host.path(PROGRAM).chmod(0o755)
        for path, text in INSTALLED.items():
            host.write(path, text)
        do("chroot", host.root, "sh", "-ec", "groupadd -f render; chown -R shop: /srv/shop")

    def connect_three(self, flags):
        """Follows the guide, with a first row from before Marmot."""
        self.balance(("http", 8080, 8000, 6011))
        three = [self.boot(number) for number in (1, 2, 3)]
        sql = "CREATE TABLE notes(name); INSERT INTO notes VALUES('old')"
        three[0].type(f'runuser -u shop sqlite3 {DATABASE} "{sql}"; systemctl start notes worker')
        self.create_cluster(three, "-user shop")
        for host in three:
            host.type(f"systemctl -q enable notes worker && {CONNECT} {flags}")
        self.assertHealthy(three)
        return three

    def add(self, name, path="/"):
        return fetch(BALANCER, 8080, path, name)

    def conditions(self, host):
        """Returns the text of each condition that is more than a notice."""
        found = self.status(host)["health"]["conditions"]
        return {c["name"]: " ".join(c["messages"]) for c in found if c["severity"] != "notice"}

    def assertCondition(self, host, name, pattern=""):
        def is_reported():
            text = self.conditions(host).get(name)
            return text is not None and pattern in text

        self.assertTrue(eventually(is_reported, PATIENCE, 0.5), self.conditions(host))

    def drill(self, host, flags="", name="notes"):
        """Returns the result for each host by its name. The exit status must agree."""
        status = host.type(f"marmot drill -json {flags} {name} >result 2>progress </dev/null; echo $?")
        result = json.loads(host.path("/root/result").read_text("utf-8"))
        self.assertEqual(status, "0\n" if result["passed"] else "1\n")
        return {row["label"].split("(")[1].rstrip(")"): row for row in result["hosts"]}

    def assertDrill(self, host, results, flags="", name="notes"):
        rows = self.drill(host, flags, name)
        self.assertEqual([rows[h]["result"] for h in sorted(rows)], results.split(), rows)
        return rows

    def deploy(self, host, version):
        """Installs another build of the program, and restarts it where it runs."""
        shutil.copy(host.path(PROGRAM), host.path(f"{PROGRAM}.new"))
        host.type(f"echo '# {version}' >>{PROGRAM}.new && mv {PROGRAM}.new {PROGRAM}")
        host.type("systemctl try-restart notes worker")
