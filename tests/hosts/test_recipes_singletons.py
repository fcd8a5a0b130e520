"""The recipes of RECIPES.md in which one host runs the application.

Each logs in, uploads files before and after `marmot connect`, cuts the power of the
active host after the last upload, and downloads the files from the next host."""

import base64
import contextlib
import json
import re
import secrets
import shutil
import time
import urllib.parse

import manual
import recipe_programs as programs
from hosts import do, eventually
from hosts_case import say
from pocketbase import MAIL, PASSWORD, RECORDS, build_pocketbase
from recipe_programs import APT, PROGRAMS
from recipe_route import COUNT, START_SECONDS, Client, Recipe, recipe

UPLOAD_BYTES = 100_000
# Calibre-Web cannot create a library, so the schema comes from Calibre.
CALIBRE_SCHEMA = """cd /tmp && apt-get download calibre && dpkg -x calibre_*.deb calibre
mv calibre/usr/share/calibre/metadata_sqlite.sql /opt && rm -r calibre*"""
GITEA_CONFIG = f"""
WORK_PATH = /var/lib/gitea
[server]
DISABLE_SSH = true
OFFLINE_MODE = true
[oauth2]
JWT_SECRET = {"A" * 43}
[security]
INSTALL_LOCK = true
SECRET_KEY = {PASSWORD}
INTERNAL_TOKEN = {PASSWORD}
PASSWORD_HASH_ALGO = pbkdf2$1000$50
[cron.update_checker]
ENABLED = false
"""
SYNAPSE_CONFIG = f"""
server_name: example.org
listeners: [{{port: 8008, bind_addresses: [0.0.0.0], type: http, resources: [names: [client]]}}]
signing_key_path: /etc/synapse/signing.key
macaroon_secret_key: {PASSWORD}
enable_registration: true
enable_registration_without_verification: true
rc_message: {{per_second: 1000, burst_count: 1000}}
report_stats: false
federation_domain_whitelist: []
trusted_key_servers: []
"""


class Singleton(Recipe):
    """A subclass uses its application's HTTP API in these methods:

    log_in(host) also completes the application's first setup.
    upload(host, name, content) returns the argument for download().
    state(host) returns what must survive besides the uploads."""

    mirror_seconds = 0  # An upload that a commit follows needs no time.

    def resume(self, host):
        """Runs after each start. By default, the session must still be valid."""

    def download(self, host, upload):
        return self.browser.text(host, upload)

    def upload_random(self, host):
        content = secrets.token_hex(UPLOAD_BYTES // 2)
        return self.upload(host, f"file{content[:8]}", content), content

    def active_host(self, hosts):
        host = self.active(hosts, self.service)
        self.await_answer(host)
        self.resume(host)
        return host

    def fail_over(self, steps):
        self.start_on_first_host()
        self.log_in(self.first)
        uploads = [self.upload_random(self.first)]
        printed = self.connect(steps)
        self.assertIs(self.active_host(self.three), self.first)
        state = self.state(self.first)
        uploads += [self.upload_random(self.first) for _ in range(COUNT // 4)]
        time.sleep(self.mirror_seconds)
        self.lose(self.first)
        second = self.active_host(self.three[1:])
        self.assertEqual(self.state(second), state)
        for upload, content in [*uploads, self.upload_random(second)]:
            self.assertTrue(self.download(second, upload) == content, f"{upload} differs")
        say(f"a login and {len(uploads)} uploads, all there after a failover to {second.name}")
        self.assertNotIn("other hosts do not get", printed)


class PocketBase(Singleton):
    service, home = "pocketbase", "/var/lib/pocketbase"
    port, health = 8090, "/api/health"
    program = f"/usr/bin/pocketbase --dir {home}/pb_data"

    @classmethod
    def prepare(cls):
        build_pocketbase()

    def configure(self, host):
        shutil.copy(build_pocketbase(), host.path("/usr/bin/pocketbase"))
        self.write_unit(host, f"{self.program} serve --http 0.0.0.0:8090")

    def log_in(self, host):
        self.without_marmot(f"{self.program} superuser upsert {MAIL} {PASSWORD}")
        path = "/api/collections/_superusers/auth-with-password"
        login = self.browser.json(host, path, identity=MAIL, password=PASSWORD)
        self.browser.headers["Authorization"] = login["token"]
        fields = [{"name": "file", "type": "file"}]
        self.browser.json(
            host, "/api/collections", name="notes", type="base", fields=fields
        )

    def upload(self, host, name, content):
        record = self.browser.upload(
            host, f"/api/{RECORDS}", ("file", name, content)
        )
        return f"/api/files/notes/{record['id']}/{record['file']}"

    def state(self, host):
        """Also checks that backups work, and stay on their host."""
        self.browser.json(host, "/api/backups", name=f"backup{host.number}.zip")
        self.assertEqual(len(self.browser.json(host, "/api/backups")), 1)
        return self.browser.json(host, "/api/collections/notes")

    def test_recipe_pocketbase(self):
        self.fail_over(manual.steps("RECIPES.md#pocketbase"))


class CalibreWeb(Singleton):
    layer = programs.from_pypi(
        "calibre-web", "calibreweb==0.6.27", f"{APT} libmagic1t64\n{CALIBRE_SCHEMA}"
    )
    service, home = "calibre-web", "/var/lib/calibre-web"
    port, health = 8083, "/login"

    def configure(self, host):
        self.write_unit(host, f"/opt/calibre-web/bin/cps -p {self.home}/app.db")

    def log_in(self, host):
        self.without_marmot("mkdir library")
        self.without_marmot(
            "sqlite3 library/metadata.db '.read /opt/metadata_sqlite.sql'"
            " \"INSERT INTO library_id(uuid) VALUES('test')\""
        )
        page = self.browser.text(host, "/login")
        self.browser.headers["X-CSRFToken"] = re.findall(
            r'name="csrf_token" value="(.*?)"', page
        )[0]
        self.browser.form(host, "/login", username="admin", password="admin123")
        self.browser.form(host, "/admin/dbconfig", config_calibre_dir=f"{self.home}/library")
        answer = self.browser.form(
            host,
            "/admin/ajaxconfig",
            config_uploading="on",
            config_ratelimiter="on",
            config_password_min_length=8,
        )
        self.assertEqual(json.loads(answer)["result"][0]["type"], "success", answer)

    def upload(self, host, name, content):
        answer = self.browser.upload(host, "/upload", ("btn-upload", name, content))
        return f"/download/{answer['location'].split('/')[-1]}/txt"

    def state(self, host):
        """No page shows the passwords that this key encrypts."""
        return host.type(f"cat {self.home}/.key")

    def test_recipe_calibre_web(self):
        self.fail_over(manual.steps("RECIPES.md#calibre-web"))


class PgAdmin(Singleton):
    layer = programs.from_pypi("pgadmin", "pgadmin4==9.18 gunicorn")
    service, home = "pgadmin", "/var/lib/pgadmin"
    port, health = 5050, "/misc/ping"
    mirror_seconds = 2  # No commit follows its uploads.

    def configure(self, host):
        (package,) = host.path("/opt/pgadmin").glob("lib/*/site-packages/pgadmin4")
        (package / "config_local.py").write_text("UPGRADE_CHECK_ENABLED = False\n")
        do("chroot", host.root, "install", "-d", "-o", self.user, "/var/log/pgadmin")
        self.write_unit(
            host,
            "/opt/pgadmin/bin/gunicorn --workers 1 --threads 25 --bind 0.0.0.0:5050"
            f" --timeout {START_SECONDS} --chdir /{package.relative_to(host.root)} pgAdmin4:app",
            PGADMIN_SETUP_EMAIL=MAIL,
            PGADMIN_SETUP_PASSWORD=PASSWORD,
        )

    def log_in(self, host):
        self.resume(host)
        self.browser.json(host, "/browser/server_group/obj/", name="production")

    def resume(self, host):
        """A session needs a key that pgAdmin keeps only in memory."""
        self.browser = Client(self.port)
        token = re.findall(r'"csrfToken": "(.*?)"', self.browser.text(host, "/login"))[0]
        self.browser.form(
            host, "/authenticate/login", email=MAIL, password=PASSWORD, csrf_token=token
        )
        script = self.browser.text(host, "/browser/js/utils.js")
        self.browser.headers["X-pgA-CSRFToken"] = re.findall(
            r"'csrf_token'\] = '(.*?)'", script
        )[0]

    def file_manager(self, host):
        dialog = self.browser.json(
            host,
            "/file_manager/init",
            dialog_type="storage_dialog",
            supported_types=["*"],
        )
        return f"/file_manager/filemanager/{dialog['data']['transId']}/"

    def upload(self, host, name, content):
        self.browser.upload(
            host,
            self.file_manager(host),
            ("newfile", name, content),
            mode="add",
            currentpath="/",
            storage_folder="my_storage",
        )
        return f"/{name}.txt"

    def download(self, host, upload):
        body = json.dumps({"mode": "download", "path": upload}).encode()
        return self.browser.text(
            host, self.file_manager(host), body, **{"Content-Type": "application/json"}
        )

    def state(self, host):
        return self.browser.json(host, "/browser/server_group/nodes/")["data"]

    def test_recipe_pgadmin(self):
        self.fail_over(manual.steps("RECIPES.md#pgadmin"))


def protobuf(*fields):
    """Encodes numbered ASCII strings of fewer than 128 characters."""
    return "".join(chr(n << 3 | 2) + chr(len(text)) + text for n, text in fields)


class Actual(Singleton):
    """Each budget is a file, and a database of its own with the later changes."""

    service, home = "actual", "/var/lib/actual"
    port, health = 5006, "/health"

    @classmethod
    def prepare(cls):
        programs.from_npm("actual", "@actual-app/sync-server@26.9.0", "better-sqlite3")

    def configure(self, host):
        program = f"{PROGRAMS}/actual/node_modules/.bin/actual-server"
        self.write_unit(host, program, ACTUAL_DATA_DIR=self.home)

    def log_in(self, host):
        self.browser.json(host, "/account/bootstrap", password=PASSWORD)
        login = self.browser.json(host, "/account/login", password=PASSWORD)
        self.browser.headers["X-Actual-Token"] = login["data"]["token"]

    def sync(self, host, budget, *changes):
        info = self.browser.text(
            host, "/sync/get-user-file-info", **{"X-Actual-File-Id": budget}
        )
        group = json.loads(info)["data"]["groupId"]
        body = protobuf(*changes, (2, budget), (3, group), (6, "1970")).encode()
        return self.browser.text(
            host, "/sync/sync", body, **{"Content-Type": "application/actual-sync"}
        )

    def upload(self, host, name, content):
        headers = {
            "Content-Type": "application/encrypted-file",
            "X-Actual-File-Id": name,
            "X-Actual-Name": name,
            "X-Actual-Format": "2",
        }
        self.browser.text(host, "/sync/upload-user-file", content.encode(), **headers)
        when = "2026-01-01T00:00:00.000Z-0000-0123456789abcdef"
        self.sync(host, name, (1, protobuf((1, when), (3, f"change of {name}"))))
        return name

    def download(self, host, upload):
        self.assertIn(f"change of {upload}", self.sync(host, upload))
        return self.browser.text(
            host, "/sync/download-user-file", **{"X-Actual-File-Id": upload}
        )

    def state(self, host):
        return self.browser.json(host, "/account/validate")["data"]

    def test_recipe_actual(self):
        self.fail_over(manual.steps("RECIPES.md#actual"))


class N8n(Singleton):
    """A workflow receives each file through a webhook, and its execution keeps it."""

    service, home = "n8n", "/var/lib/n8n"
    port, health = 5678, "/healthz/readiness"

    @classmethod
    def prepare(cls):
        programs.from_npm("n8n", "n8n@2.40.7", "sqlite3")

    def configure(self, host):
        self.write_unit(
            host,
            f"{PROGRAMS}/n8n/node_modules/.bin/n8n start",
            N8N_SECURE_COOKIE="false",
            N8N_DIAGNOSTICS_ENABLED="false",
            N8N_VERSION_NOTIFICATIONS_ENABLED="false",
            N8N_DISABLED_MODULES="mcp-registry",
            N8N_TEMPLATES_ENABLED="false",
            N8N_COMMUNITY_PACKAGES_ENABLED="false",
            N8N_LICENSE_AUTO_RENEW_ENABLED="false",
            AWS_EC2_METADATA_DISABLED="true",
        )

    def rest(self, host, path, /, **fields):
        return self.browser.json(host, f"/rest/{path}", **fields)["data"]

    def log_in(self, host):
        password = f"{PASSWORD.title()}-1"
        self.rest(
            host,
            "owner/setup",
            email=MAIL,
            password=password,
            firstName="A",
            lastName="B",
        )
        self.rest(host, "login", emailOrLdapLoginId=MAIL, password=password)
        # The webhook must decrypt this credential to accept a file.
        header = {"name": "X-Key", "value": PASSWORD}
        key = self.rest(
            host, "credentials", name="key", type="httpHeaderAuth", data=header
        )
        self.browser.headers["X-Key"] = PASSWORD
        hook = {
            "id": "hook",
            "name": "Webhook",
            "type": "n8n-nodes-base.webhook",
            "typeVersion": 2,
            "position": [0, 0],
            "webhookId": "hook",
            "credentials": {"httpHeaderAuth": {"id": key["id"], "name": "key"}},
            "parameters": {
                "httpMethod": "POST",
                "path": "upload",
                "authentication": "headerAuth",
                "responseMode": "lastNode",
            },
        }
        flow = self.rest(host, "workflows", name="upload", nodes=[hook], connections={})
        self.rest(host, f"workflows/{flow['id']}/activate", versionId=flow["versionId"])
        self.resume(host)

    def resume(self, host):
        """Waits for the webhook, which n8n registers in the background."""

        def is_registered():
            with contextlib.suppress(AssertionError):
                return bool(self.browser.json(host, "/webhook/upload", ready=True))
            return False

        self.assertTrue(eventually(is_registered, START_SECONDS, 1))

    def upload(self, host, name, content):
        self.browser.upload(host, "/webhook/upload", ("file", name, content))
        return self.rest(host, "executions?limit=1")["results"][0]["id"]

    def download(self, host, upload):
        data = self.rest(host, f"executions/{upload}")["data"]
        file = urllib.parse.quote(re.findall(r'"(filesystem-v2:.*?)"', data)[-1])
        return self.browser.text(host, f"/rest/binary-data?action=download&id={file}")

    def state(self, host):
        return [flow["name"] for flow in self.rest(host, "workflows")]

    def test_recipe_n8n(self):
        self.fail_over(manual.steps("RECIPES.md#n8n"))


class Gitea(Singleton):
    """Each upload is a commit to a Git repository."""

    service, user, home = "gitea", "git", "/var/lib/gitea"
    port, health = 3000, "/api/healthz"
    program = f"{PROGRAMS}/gitea/bin/gitea --config /etc/gitea/app.ini"
    project = "/api/v1/repos/owner/project"

    @classmethod
    def prepare(cls):
        programs.from_conda("gitea", "gitea ==1.25.5")

    def configure(self, host):
        host.path("/etc/gitea").mkdir()
        host.write("/etc/gitea/app.ini", GITEA_CONFIG + recipe("gitea", "ini"))
        self.write_unit(host, f"{self.program} web")

    def log_in(self, host):
        user = f"--username=owner --password={PASSWORD} --email={MAIL}"
        self.without_marmot(f"{self.program} admin user create {user}")
        credentials = base64.b64encode(f"owner:{PASSWORD}".encode()).decode()
        self.browser.headers["Authorization"] = f"Basic {credentials}"
        self.browser.json(host, "/api/v1/user/repos", name="project", auto_init=True)
        self.browser.json(host, f"{self.project}/issues", title="old")

    def upload(self, host, name, content):
        encoded = base64.b64encode(content.encode()).decode()
        self.browser.json(host, f"{self.project}/contents/{name}", content=encoded)
        return f"{self.project}/raw/{name}"

    def state(self, host):
        host.type(f"(cd {self.home}/data/*/owner/project.git && runuser -u git -- git fsck)")
        issues = self.browser.json(host, f"{self.project}/issues")
        return [issue["title"] for issue in issues], self.browser.json(host, "/login/oauth/keys")

    def test_recipe_gitea(self):
        self.fail_over(manual.steps("RECIPES.md#gitea"))


class Synapse(Singleton):
    """Each upload is a file in the media store, and a message that names it."""

    layer = programs.from_pypi("synapse", "matrix-synapse==1.163.2")
    service, home = "synapse", "/var/lib/synapse"
    port, health = 8008, "/health"
    api = "/_matrix/client/v3"

    def configure(self, host):
        config = "/etc/synapse/homeserver.yaml"
        host.path("/etc/synapse").mkdir()
        host.write("/etc/synapse/signing.key", f"ed25519 test {'A' * 43}\n")
        host.write(config, SYNAPSE_CONFIG + recipe("synapse", "yaml"))
        self.write_unit(host, f"/opt/synapse/bin/python -m synapse.app.homeserver -c {config}")

    def log_in(self, host):
        user = {"username": "user", "password": PASSWORD, "auth": {"type": "m.login.dummy"}}
        login = self.browser.json(host, f"{self.api}/register", **user)
        self.browser.headers["Authorization"] = f"Bearer {login['access_token']}"
        room = self.browser.json(host, f"{self.api}/createRoom", name="room")["room_id"]
        self.room = f"{self.api}/rooms/{room}"

    def upload(self, host, name, content):
        path, kind = "/_matrix/media/v3/upload", {"Content-Type": "text/plain"}
        url = json.loads(self.browser.text(host, path, content.encode(), **kind))["content_uri"]
        message = {"msgtype": "m.file", "body": name, "url": url}
        return self.browser.json(host, f"{self.room}/send/m.room.message", **message)["event_id"]

    def download(self, host, upload):
        url = self.browser.json(host, f"{self.room}/event/{upload}")["content"]["url"]
        return self.browser.text(host, url.replace("mxc://", "/_matrix/client/v1/media/download/"))

    def state(self, host):
        return self.browser.json(host, f"{self.api}/joined_rooms")

    def test_recipe_synapse(self):
        self.fail_over(manual.steps("RECIPES.md#synapse"))
