"""PocketBase as a singleton under systemd and behind HAProxy, as the manual sets it up."""

import itertools
import json
import re
import shutil
import time

import hosts
import manual
from hosts import DATABASES, eventually
from hosts_case import Booted, say
from pocketbase import MAIL, PASSWORD, RECORDS, build_pocketbase

RESUME_SECONDS = 15


class PocketBase(Booted):
    def boot(self, package):
        host = super().boot(package)
        host.type(
            f"mkdir -p {DATABASES} && mount -t tmpfs -o size=32m none {DATABASES}"
        )
        shutil.copy(build_pocketbase(), host.path("/usr/bin/pocketbase"))
        return host

    def install_service(self, host):
        (unit,) = manual.blocks("ini")["SINGLETON.md#without-marmot-connect"]
        start = (
            f"ExecStart=marmot run -singleton {DATABASES}/data.db -check 8000"
            f" -- pocketbase serve --dir {DATABASES} --http 0.0.0.0:8000"
        )
        host.write(
            "/etc/systemd/system/app.service", re.sub("ExecStart=.*", start, unit)
        )
        for line in "bind-monitor 0.0.0.0:6011", "socket-dir /run/marmot":
            host.type(f"echo {line} >> /etc/marmot/marmot.conf")
        host.type("useradd -G marmot app && systemctl daemon-reload")
        host.type("systemctl restart marmot")

    def start_balancer(self, host):
        (text,) = manual.blocks("haproxy")["GETTING-STARTED.md#add-a-load-balancer"]
        host.write("/etc/haproxy/haproxy.cfg", text)
        host.type("systemctl restart haproxy")
        self.balancer, self.token = host, ""

    def api(self, path, **fields):
        """Returns the answer, or None after an error."""
        done = self.balancer.run(
            *("curl", "-fsm", 2, "-H", f"Authorization: {self.token}"),
            *(("--json", json.dumps(fields)) if fields else ()),
            f"http://localhost:8080/api/{path}",
            check=False,
        )
        return json.loads(done.stdout) if done.returncode == 0 else None

    def create_notes(self, host):
        self.assertTrue(
            eventually(lambda: self.api("health")), host.type("journalctl -u app")
        )
        upsert = f"pocketbase superuser upsert {MAIL} {PASSWORD} --dir {DATABASES}"
        host.type(f"(cd / && runuser -u app -- marmot run -- {upsert})")
        login = "collections/_superusers/auth-with-password"
        self.token = self.api(login, identity=MAIL, password=PASSWORD)["token"]
        fields = [{"name": "text", "type": "text"}]
        self.assertTrue(self.api("collections", name="notes", fields=fields))

    def write_notes(self, seconds):
        """Returns the time of each acknowledged note, by its id."""
        written, end = {}, time.monotonic() + seconds
        while time.monotonic() < end:
            if note := self.api(RECORDS, text="x" * 4000):
                written[note["id"]] = time.monotonic()
            time.sleep(0.1)
        return written

    def role(self):
        return json.loads(self.balancer.type("marmot status -json"))["singletons"][0]

    def test_pocketbase_survives_a_full_disk(self):
        db1, db2, db3 = self.install(hosts.package)
        for host in db1, db2, db3:
            self.install_service(host)
        self.start_balancer(db3)
        db1.type("systemctl start app")
        self.create_notes(db1)
        for host in db2, db3:
            host.type("systemctl start app")
        self.assertTrue(eventually(lambda: self.role()["standbys"] == 2))
        written, first = self.write_notes(2), self.role()["node"]

        db1.type(f"! cat /dev/zero > {DATABASES}/filler")
        written |= self.write_notes(RESUME_SECONDS + 5)
        times = [*written.values(), time.monotonic()]
        pause = max(later - earlier for earlier, later in itertools.pairwise(times))
        say(f"{len(written)} notes, with a longest pause of {pause:.1f} s")
        self.assertLess(pause, RESUME_SECONDS)
        self.assertNotEqual(self.role()["node"], first)
        self.assertRegex(db2.type("marmot status"), r"db1.* is not fit .* is full")

        db1.type(f"rm {DATABASES}/filler")
        self.assertTrue(eventually(lambda: self.role()["standbys"] == 2))
        db2.type(f"marmot switchover data.db {first}")
        found = eventually(lambda: self.api(RECORDS + "?perPage=1000&fields=id"))
        self.assertLessEqual(set(written), {note["id"] for note in found["items"]})
