"""Applications with -files lose no upload in failures and in planned work.

Each application goes through $MARMOT_FAULTS faults, by default two. The active host
alternately loses its power and is cut off from the other hosts, but not from its client."""

import concurrent.futures
import json
import os
import shutil
import threading
import time

import manual
import route
from application_route import PATIENCE, ApplicationRoute, fetch
from gallery_route import GalleryRoute
from hosts import do, eventually
from hosts_case import say
from ntfy_route import COMPOSE, Containers
from pocketbase import MAIL, PASSWORD, RECORDS, build_pocketbase

FAULTS = int(os.environ.get("MARMOT_FAULTS", "2"))
CONTENT = os.urandom(50_000)
UNIT = "[Service]\nUser=shop\nRestart=always\nExecStart={}\n[Install]\nWantedBy=multi-user.target\n"


class Uploader(threading.Thread):
    """Begins ten uploads a second on the host that answers, and keeps the acknowledged names."""

    def __init__(self, three, upload):
        super().__init__(daemon=True)
        self.three, self.upload, self.host = three, upload, three[0]
        self.acknowledged, self.ending = [], threading.Event()
        self.start()

    def attempt(self, host):
        if name := self.upload(host):
            self.acknowledged.append((name, host))
        elif self.host is host:
            self.host = self.three[(self.three.index(host) + 1) % 3]

    def run(self):
        with concurrent.futures.ThreadPoolExecutor(64) as pool:
            while not self.ending.wait(0.1):
                pool.submit(self.attempt, self.host)

    def stop(self):
        self.ending.set()
        self.join()


class Faults:
    """A subclass defines send(host), which returns the name of an acknowledged upload."""

    def await_uploads(self, client, count, without=None):
        """Returns the host that has acknowledged the last of them."""
        first = len(client.acknowledged)

        def later():
            return [host for _, host in client.acknowledged[first:] if host is not without]

        self.assertTrue(eventually(lambda: len(later()) >= count, PATIENCE), "no upload succeeds")
        return later()[-1]

    def cut_off(self, host, three):
        others = [other.address for other in three if other is not host]
        host.type("; ".join(f"ip neigh replace {ip} lladdr 02:00:00:00:00:99 dev eth0" for ip in others))

    def go_through_faults(self, three, partitions=True):
        self.assertHealthy(three)
        client = Uploader(three, self.send)
        self.addCleanup(client.stop)
        for number in range(FAULTS):
            victim = self.await_uploads(client, 30)
            is_lost = number % 2 == 0 or not partitions
            if is_lost:
                self.lose(victim)
            else:
                self.cut_off(victim, three)
            active = self.await_uploads(client, 10, without=victim)
            if is_lost:
                self.bring_back(victim)
            else:
                victim.type("ip neigh flush dev eth0 nud permanent")
            self.assertHealthy([active, victim])
        self.await_uploads(client, 10)
        client.stop()
        return client


class Uploads(Faults):
    """A subclass also defines connect() and audit(host)."""

    def test_no_upload_is_lost_with_the_active_host(self):
        client = self.go_through_faults(self.connect())
        rows, files = self.audit(client.acknowledged[-1][1])
        acknowledged = {name for name, _ in client.acknowledged}
        self.assertEqual(acknowledged - rows, set())
        self.assertEqual(rows - files, set())
        say(f"{FAULTS} faults: {len(acknowledged)} acknowledged uploads, and {len(rows)} rows with their files")

    def names(self, host, database, query, directory):
        """Returns the names in the rows, and those of the whole files."""
        rows = host.type(f"sqlite3 -readonly {database} '{query}'").split()
        files = host.type(f"find {directory} -type f -size {len(CONTENT)}c -printf '%f\\n'").split()
        return set(rows), set(files)


class Django(Uploads, GalleryRoute):
    def connect(self):
        three = self.quick_cluster(3)
        three[0].type("systemctl start web")
        self.assertTrue(eventually(lambda: fetch(three[0].address, 8000, "/"), PATIENCE))
        for host in three:
            host.type("marmot connect -singleton -files /srv/shop/uploads -check 8000 web /srv/shop")
        return three

    def send(self, host):
        name = f"upload{time.monotonic_ns()}"
        return fetch(host.address, 8000, f"/uploads/{name}", CONTENT) == CONTENT and name

    def audit(self, host):
        return self.names(host, "/srv/shop/shop.db", "SELECT name FROM auth_group", "/srv/shop/uploads")


class PocketBase(Uploads, ApplicationRoute):
    @classmethod
    def prepare(cls):
        build_pocketbase()

    def install_application(self, host):
        shutil.copy(build_pocketbase(), host.path("/usr/bin/pocketbase"))
        host.write("/etc/systemd/system/pocketbase.service", UNIT.format("pocketbase serve --dir /srv/pb --http 0.0.0.0:8000"))
        do("chroot", host.root, "install", "-d", "-o", "shop", "/srv/pb")

    def api(self, host, path, body, kind="application/json"):
        answer = fetch(host.address, 8000, f"/api/{path}", body, headers={"Authorization": self.session, "Content-Type": kind})
        return answer and json.loads(answer)

    def connect(self):
        three, self.session = self.quick_cluster(3), ""
        first = three[0]
        first.type(f"(cd / && runuser -u shop -- pocketbase superuser upsert {MAIL} {PASSWORD} --dir /srv/pb)")
        first.type("systemctl start pocketbase")
        self.assertTrue(eventually(lambda: fetch(first.address, 8000, "/api/health"), PATIENCE))
        login = json.dumps({"identity": MAIL, "password": PASSWORD})
        self.session = self.api(first, "collections/_superusers/auth-with-password", login)["token"]
        self.assertTrue(self.api(first, "collections", json.dumps({"name": "notes", "fields": [{"name": "file", "type": "file"}]})))
        for host in three:
            host.type("marmot connect -singleton -files /srv/pb -check 8000 pocketbase /srv/pb")
        return three

    def send(self, host):
        head = b'--part\r\nContent-Disposition: form-data; name="file"; filename="upload.bin"\r\n\r\n'
        record = self.api(host, RECORDS, head + CONTENT + b"\r\n--part--\r\n", "multipart/form-data; boundary=part")
        return record and record["file"]

    def audit(self, host):
        return self.names(host, "/srv/pb/data.db", "SELECT file FROM notes", "/srv/pb/storage")


class Ntfy(Uploads, Containers):
    def connect(self):
        limits = "    environment: [NTFY_VISITOR_ATTACHMENT_TOTAL_SIZE_LIMIT=5G, NTFY_VISITOR_ATTACHMENT_DAILY_BANDWIDTH_LIMIT=1G]\n"
        compose = COMPOSE.replace("    restart:", f"{limits}    restart:")
        three = self.boot_three({"/srv/ntfy/compose.yaml": compose})
        three[0].type("(cd /srv/ntfy && docker compose up -d)")
        self.assertTrue(eventually(lambda: fetch(three[0].address, 8000, "/v1/health"), PATIENCE))
        self.create_cluster(three, "-user 101")
        (step,) = manual.steps("CONTAINERS.md#connect-a-container")
        for host in three:
            host.type(step.commands[0])
        return three

    def send(self, host):
        answer = fetch(host.address, 8000, "/files", CONTENT, "PUT", {"Filename": "a.bin"})
        return answer and json.loads(answer)["id"]

    def audit(self, host):
        volume = "/var/lib/marmot.volumes/ntfy/*"
        return self.names(host, f"{volume}/cache.db", "SELECT mid FROM messages", f"{volume}/attachments")


# Each request overwrites keys, so the store keeps compacting. A start reads all of them.
STORE = """
import http.server, os, plyvel, random, socket
store = plyvel.DB("/srv/shop/store/db", create_if_missing=not os.path.exists("/srv/shop/store/created"),
                  paranoid_checks=True, write_buffer_size=1 << 20)
keys = sum(1 for _ in store.iterator(verify_checksums=True))
open("/srv/shop/store/created", "a").close()
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        for _ in range(50):
            store.put(str(random.randrange(5000)).encode(), os.urandom(1000))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"{socket.gethostname()}:{os.getpid()}:{keys}".encode())
http.server.HTTPServer(("", 8000), Handler).serve_forever()
"""


class Shop(ApplicationRoute):
    """Connects `program`, which mirrors /srv/shop/store."""

    def install_application(self, host):
        host.write("/opt/shop.py", self.program)
        host.write("/etc/systemd/system/shop.service", UNIT.format("python3 /opt/shop.py"))
        do("chroot", host.root, "install", "-d", "-o", "shop", "/srv/shop", "/srv/shop/store")

    def connect(self, units="shop"):
        three = self.quick_cluster(3)
        three[0].type("runuser -u shop sqlite3 /srv/shop/shop.db 'CREATE TABLE t(a)'")
        for host in three:
            host.type(f"marmot connect -singleton -files /srv/shop/store -check 8000 {units} /srv/shop/shop.db")
        return three


class LevelDb(Faults, Shop):
    layer = route.Layer("leveldb", "apt-get install -q --no-install-recommends python3-plyvel")
    program = STORE

    def test_the_store_opens_after_each_lost_host(self):
        three = self.connect()
        client = self.go_through_faults(three, partitions=False)
        starts = list(dict.fromkeys(name for name, _ in client.acknowledged))
        keys = [int(start.split(":")[2]) for start in starts]
        self.assertGreater(len(keys), FAULTS)
        self.assertEqual(keys, sorted(keys))
        self.assertGreater(keys[1], 0)
        for host in three:
            self.assertNotIn("plyvel", host.type("journalctl -u shop"))
        say(f"{FAULTS} lost hosts: the store opened with {keys} keys")

    def send(self, host):
        return (fetch(host.address, 8000, "/") or b"").decode()


# The count is in memory, and is saved when the program is stopped.
COUNTER = """
import http.server, os, pathlib, signal
path = pathlib.Path("/srv/shop/store/count")
count = int(path.read_text()) if path.exists() else 0
def save(*_):
    path.write_text(str(count))
    os._exit(0)
signal.signal(signal.SIGTERM, save)
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        global count
        count += self.path == "/add"
        self.send_response(200)
        self.end_headers()
        self.wfile.write(str(count).encode())
http.server.HTTPServer(("", 8000), Handler).serve_forever()
"""


class PlannedWork(Shop):
    program = COUNTER

    def install_application(self, host):
        super().install_application(host)
        host.write("/etc/systemd/system/job.service", "[Service]\nType=oneshot\nUser=shop\nExecStart=sleep 600\n")
        host.write("/etc/systemd/system/job.timer", "[Timer]\nOnCalendar=yearly\n[Install]\nWantedBy=timers.target\n")

    def count(self, three, path="/"):
        answers = eventually(lambda: [a for h in three if (a := fetch(h.address, 8000, path))], PATIENCE)
        self.assertTrue(answers, "the application runs nowhere")
        return int(answers[0])

    def test_a_switchover_during_a_job_stores_the_last_files(self):
        three = self.connect("shop job.timer")
        self.assertHealthy(three)
        self.assertEqual(self.count(three, "/add"), 1)
        active = self.active(three, "shop")
        active.type("systemctl start --no-block job && until pgrep -x sleep; do sleep 0.1; done")
        active.type("marmot switchover shop")
        self.assertEqual(self.count(three), 1)

    def test_a_migration_during_a_stop_keeps_its_files(self):
        three = self.connect()
        self.assertHealthy(three)
        self.assertEqual(self.count(three, "/add"), 1)
        three[0].type("marmot stop shop")
        change = "marmot exec shop -- sh -c 'cd /srv/shop/store && expr $(cat count) + 10 >new && mv new count; exit 3'"
        for host in three:
            self.assertEqual(host.type(f"{change}; echo $?"), "3\n")
            self.assertEqual(host.type("systemctl is-active shop; :"), "inactive\n")
        self.lose(three[2])
        three[0].type("marmot resume shop; :")
        self.assertEqual(self.count(three[:2]), 31)

    def test_a_tool_that_loses_the_role_is_stopped(self):
        three = self.connect()
        three[0].type("marmot stop shop")
        said = three[1].type("! marmot exec shop -- sh -c 'touch /tmp/began; exec sleep 100' & until [ -e /tmp/began ]; do sleep 0.1; done; systemctl stop marmot; wait")
        self.assertIn("has lost the role", said)

    def test_a_shutdown_of_all_hosts_keeps_the_last_files(self):
        three = self.connect()
        self.assertHealthy(three)
        self.assertEqual(self.count(three, "/add"), 1)
        active = self.active(three, "shop")
        standbys = [host for host in three if host is not active]
        for host in *standbys, active:
            host.shut_down()
        for host in *standbys, active:
            host.boot()
        self.assertEqual(self.count(three), 1)
