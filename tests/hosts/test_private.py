"""Private files stay private, and the application's user steers neither root nor its terminal."""

import json

from application_route import PATIENCE
from hosts import eventually
from one_host import PROGRAM, OneHost, write_service
from project_route import CONNECT, Projects, server, sidecar

MARKER = "bluehorse42"
UNIT = "marmot-compose-shop"
NOTES = "/srv/notes/a.db"
# Each of these must work, or its output would show nothing.
VIEWS = """set -o pipefail
    for url in db1:6011/{health,metrics} localhost:6010/{health,metrics,status}; do
        runuser -u nobody -- curl -s $url | grep -E 'verdict|databases' >/dev/null || echo "FAILED $url"
        runuser -u nobody -- curl -s $url
    done
    for user in nobody shop; do
        runuser -u $user -- sh -c 'marmot status -all; marmot status -json; systemctl --no-pager status marmot\\*'
        runuser -u $user -- grep -rsa -D skip %s /run/marmot* /etc/marmot /etc/systemd /var/lib/marmot*
    done; set +o pipefail"""


def project(**more):
    return json.dumps({"services": {"shop": server()}} | more)


class Marker(Projects):
    """Only root can read the inputs, and each of them has the marker."""

    def install_application(self, host):
        super().install_application(host)
        host.write("/srv/note.py", PROGRAM)

    def plant(self, host, files):
        for path, text in files.items():
            host.write(path, text)
            host.path(path).chmod(0o600)

    def assertHidden(self, host, application):
        """The drill makes the companion inspect its host."""
        drill = host.type(f"runuser -u shop -- marmot drill -timeout 1 {application}; :")
        self.assertIn("RESULT", drill)
        views = host.type(VIEWS % MARKER)
        self.assertNotIn("FAILED", views)
        self.assertEqual([line for line in (drill + views).splitlines() if MARKER in line], [])
        return drill

    def assertVerdict(self, host, is_healthy):
        has_it = eventually(lambda: (self.verdict(host, "") == "healthy") == is_healthy, PATIENCE, 0.3)
        self.assertTrue(has_it, host.type("marmot status; :"))

    def test_no_input_of_a_project_reaches_another_user(self):
        (host,) = self.quick_cluster(1)
        line = f"PASSWORD={MARKER}\n"
        other = json.dumps({"services": {"other": sidecar(environment=[line.strip()])}})
        shop = server(env_file="shop.env", secrets=["key"], extends={"file": "base.yaml", "service": "other"})
        main = {
            "include": ["more/more.yaml"],
            "services": {"shop": shop | {"image": "localhost/${IMAGE:-plain}"}},
            "secrets": {"key": {"file": "key"}},
            "x-password": MARKER,
        }
        quote, key = f'PASSWORD="{MARKER}\n', f"services: {{other: {{image: a, {MARKER}: 1}}}}\n"
        inputs = {  # The valid text comes first.
            ".env": [line, quote, f"IMAGE={MARKER}\n", f"COMPOSE_FILE={MARKER}\n"],
            "shop.env": [line, quote],
            "compose.yaml": [json.dumps(main), key],
            "base.yaml": [other, f"services: *{MARKER}\n"],
            "more/more.yaml": [other, key],
            "more/.env": [line, quote],
            "key": [MARKER],
        }
        host.type("mkdir /srv/shop/more")
        self.plant(host, {f"/srv/shop/{name}": texts[0] for name, texts in inputs.items()})
        self.deploy([host], json.dumps(main))
        host.type(CONNECT.replace(" -singleton", ""))
        for name, (_, *invalid) in inputs.items():
            path = f"/srv/shop/{name}"
            valid = host.path(path).read_text("utf-8")
            for text in invalid:
                with self.subTest(name=name, text=text):
                    self.plant(host, {path: text})
                    host.type("journalctl --rotate --vacuum-time=1us -q; systemctl daemon-reload")
                    self.assertVerdict(host, False)
                    self.assertHidden(host, "shop")
                    self.assertIn(MARKER, host.type("journalctl --no-pager -u marmot-companion-shop"))
                self.plant(host, {path: valid})
                host.type("systemctl daemon-reload")
                self.assertVerdict(host, True)

        # A failed start leaves Compose's message in the unit's journal, which the drill reads.
        self.plant(host, {"/srv/shop/shop.env": quote})
        host.type(f"! systemctl restart {UNIT}")
        self.assertHidden(host, "shop")
        self.plant(host, {"/srv/shop/shop.env": f"PASSWORD=a${MARKER}\n"})
        host.type(f"rm /srv/shop/key; ! systemctl restart {UNIT}")
        self.assertIn(MARKER, host.type(f"journalctl --no-pager -u {UNIT}"))
        self.assertIn("journalctl -u", self.assertHidden(host, "shop"))

    def test_no_input_of_a_unit_reaches_another_user(self):
        (host,) = self.quick_cluster(1)
        line = f"PASSWORD={MARKER}\n"
        self.plant(host, {"/etc/notes.env": line, "/etc/notes.key": MARKER})
        host.type(f"install -d -o shop /srv/notes; runuser -u shop sqlite3 {NOTES} VACUUM")
        settings = "User=shop\nEnvironmentFile=/etc/notes.env\nLoadCredential=key:/etc/notes.key"
        write_service(host, "notes", NOTES, more=settings)
        host.type(f"marmot connect notes {NOTES}")
        for text in f'PASSWORD="{MARKER}\n', f"LD_PRELOAD={MARKER}\n", f"PASS WORD={MARKER}\n":
            with self.subTest(text):
                self.plant(host, {"/etc/notes.env": text})
                self.assertHidden(host, "notes")

        # The test commit fails, and its journal has systemd's complaint about the last text.
        host.type("rm /etc/notes.key")
        self.assertIn("the test commit has failed", self.assertHidden(host, "notes"))
        self.assertIn(MARKER, host.type("journalctl --no-pager -u marmot-companion-notes"))
        host.type("! systemctl restart notes || :")
        self.assertVerdict(host, False)
        self.assertHidden(host, "notes")


class ProjectFiles(Projects):
    """The application's user is shop, and owns the directory /srv/own."""

    def set_up(self):
        (host,) = self.quick_cluster(1)
        other = json.dumps({"services": {"other": sidecar()}})
        host.type("mkdir /srv/own /srv/root /srv/shop/data; touch /srv/{own,root}/{a.env,Dockerfile}")
        for directory in "own", "root":
            host.write(f"/srv/{directory}/a.yaml", other)
        host.type("chown -R shop /srv/own /srv/shop/data")
        return host

    def test_connect_checks_every_file_that_compose_uses(self):
        host = self.set_up()
        extends = {"file": "/srv/own/a.yaml", "service": "other"}
        host.write("/srv/root/includes.yaml", "include: [../own/a.yaml]\n")
        host.write("/srv/root/extends.yaml", json.dumps({"services": {"b": {"extends": extends}}}))
        host.write("/srv/shop/.env", "WHERE=own\n")
        host.type("ln -s /srv/own/a.yaml /srv/root/link.yaml; ln -s /srv/root /srv/own/link")
        host.type("install -o shop /dev/null /srv/root/owned")

        def shop(**settings):
            return project(services={"shop": server(**settings)})

        refused = [
            (project(include=["/srv/${WHERE}/a.yaml"]), "/srv/own/a.yaml"),
            (project(include=["/srv/root/includes.yaml"]), "/srv/own/a.yaml"),
            (project(include=["/srv/root/extends.yaml"]), "/srv/own/a.yaml"),
            (project(include=["/srv/root/link.yaml"]), "/srv/root/link.yaml"),
            (project(include=["/srv/own/link/a.yaml"]), "/srv/own/link"),
            (project(include=[{"path": "/srv/root/a.yaml", "env_file": "/srv/own/a.env"}]), "/srv/own/a.env"),
            (project(include=[{"path": "/srv/root/a.yaml", "project_directory": "/srv/own"}]), "/srv/own/.env"),
            (shop(extends=extends), "/srv/own/a.yaml"),
            (shop(env_file="/srv/root/owned"), "/srv/root/owned"),
            (shop(env_file=[{"path": "data/later.env", "required": False}]), "data/later.env"),
            (shop(build="/srv/own"), "/srv/own/Dockerfile"),
            (project(services={"shop": server(secrets=["a"])}, secrets={"a": {"file": "data/a"}}), "data/a"),
            (project(services={"shop": server(configs=["a"])}, configs={"a": {"file": "data/a"}}), "data/a"),
        ]
        for text, path in refused:
            with self.subTest(text):
                host.write("/srv/shop/compose.yaml", text)
                self.assertRegex(host.type(f"! {CONNECT} -dry-run"), f"user shop can change \\S*{path}")
        self.assertIn("user shop can change", host.type(f"! {CONNECT}"))

        services = {"shop": server(env_file=["/srv/root/a.env", "/dev/null"], secrets=["a"], build="/srv/root")}
        secrets = {"a": {"file": "/srv/root/owned"}}
        host.write("/srv/shop/compose.yaml", project(services=services, secrets=secrets, include=["/srv/root/a.yaml"]))
        host.type(f"{CONNECT} -dry-run")
        host.write("/srv/shop/compose.yaml", refused[0][0])
        host.type(f"usermod -aG docker shop && {CONNECT} -dry-run")

    def test_each_start_checks_them_again(self):
        host = self.set_up()
        self.deploy([host], project(include=["/srv/root/a.yaml"]))
        host.type(CONNECT.replace(" -singleton", ""))
        host.type("chown shop /srv/root/a.yaml")
        host.write("/srv/root/a.yaml", json.dumps({"services": {"other": sidecar("/root:/mnt:ro")}}))
        refusal = "user shop can change /srv/root/a.yaml"
        host.type("systemctl daemon-reload")
        self.assertTrue(eventually(lambda: refusal in host.type("marmot status -all; :"), PATIENCE, 0.5))
        host.type(f"! systemctl restart {UNIT}")
        self.assertIn(refusal, host.type(f"journalctl --no-pager -u {UNIT}"))
        self.assertRuns(host)
        self.assertIn(refusal, host.type("! marmot exec shop -- true"))
        host.type("chown root /srv/root/a.yaml")
        self.assertRuns(host, "shop", "other")

    def test_the_output_of_compose_is_escaped(self):
        host = self.set_up()
        host.write("/srv/shop/compose.yaml", project(services={"shop": server(env_file="/srv/root/\x1b[2J")}))
        said = host.type(f"! {CONNECT}")
        self.assertIn(r"/srv/root/\x1b[2J", said)
        self.assertNotIn("\x1b", said)


class FileNames(OneHost):
    def test_a_name_cannot_control_the_terminal(self):
        host = self.alone()
        database = "/srv/shop/a.db"
        host.type(f"install -d -o shop /srv/shop; runuser -u shop sqlite3 {database} VACUUM")
        host.type(r"runuser -u shop touch /srv/shop/$'gr\303\274n\033[2J\302\233\377\nforged'")
        write_service(host, "shop", database)
        for command in f"connect -singleton shop {database}", "drill shop":
            self.assertIn(r"grün\x1b[2J\u009b\xff\nforged", host.type(f"marmot {command}"))
