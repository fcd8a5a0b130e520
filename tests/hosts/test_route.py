"""Two existing services go to three hosts by the manual, and survive there."""

import json
import shutil
import uuid

import manual
import route
from hosts import eventually
from pocketbase import MAIL, PASSWORD, RECORDS, build_pocketbase
from shop_route import NAMES, SHOP, ShopRoute

POCKETBASE = """\
[Service]
User=shop
StateDirectory=pocketbase
ExecStart=/usr/bin/pocketbase serve --dir /var/lib/pocketbase \\
    --http 0.0.0.0:8000
ProtectSystem=strict
ProtectHome=yes
SystemCallFilter=@system-service
SystemCallFilter=~@privileged
RestrictAddressFamilies=AF_INET AF_INET6
CapabilityBoundingSet=
PrivateUsers=yes
PrivateTmp=yes
NoNewPrivileges=yes
UMask=0077

[Install]
WantedBy=multi-user.target
"""
KEEPER_PROGRAM = """\
cd /var/lib/keeper
sqlite3 app.db '.timeout 20000' 'CREATE TABLE IF NOT EXISTS t(a)'
uname -n >>starts
exec sleep infinity >$(uname -n).log
"""
PRIVATE_UNIT = """\
[Service]
User=shop
StateDirectory=private-app
StateDirectoryMode=0700
ExecStart=/usr/bin/python3 /srv/private.py
PrivateUsers=yes
UMask=0077
"""
PRIVATE_PROGRAM = """\
import os, socket, sqlite3, time
def write(path):
    db = sqlite3.connect(path, timeout=20, isolation_level=None)
    db.execute("CREATE TABLE IF NOT EXISTS t(host)")
    os.chmod(path, 0o600)
    db.execute("INSERT INTO t VALUES(?)", [socket.gethostname()])
os.chdir("/var/lib/private-app")
for mode in 0o777, 0o755, 0o700:
    tenant = f"{time.time_ns()}-{mode:o}"
    os.mkdir(tenant, mode)
    write(f"{tenant}/tenant.db")
write("app.db")
time.sleep(9999)
"""


class Django(ShopRoute):
    def test_django_survives(self):
        self.start_balancer()
        db1, db2, db3 = self.three_hosts()
        self.run_alone(db1, "old")
        for host in db1, db2, db3:
            self.connect(host)
        self.start_client(self.add)

        self.discard(db3)
        self.assertLess(self.assertWrites("a lost host"), route.PAUSE_SECONDS_MAX)
        remove, edit, token, join, connect = manual.steps("OPERATING.md#replace-a-host")
        remove.on(db1)
        edit.on(db1, db2)
        db4 = self.boot(4)
        db4.write("/root/token", token.on(db1))
        join.commands[-1] += " < token"  # This stands for pasting it.
        join.on(db4)
        connect.on(db4)
        self.assertTrue(eventually(lambda: self.add("new", "db4:8000")))
        self.assertWrites("its replacement")

        three = [db1, db2, db4]
        self.reboot(three)
        self.assertWrites("a reboot of all hosts")
        self.upgrade(three)
        self.assertLess(self.assertWrites("an upgrade"), route.PAUSE_SECONDS_MAX)
        self.assertHasEveryRow(three, SHOP, NAMES, ["old", "new"])

        disconnect, uninstall = manual.steps("OPERATING.md#disconnect-or-uninstall")
        disconnect.on(db1)
        self.assertEqual(self.status(db1)["overview"]["may_lose"], 1)
        uninstall.on(db1, db2, db4)
        self.assertHasEveryRow(three, SHOP, NAMES, ["old", "new"])
        for host in three:
            self.run_alone(host, "plain")
            left = "/opt/marmot /etc/marmot /usr/local/bin/marmot /srv/shop/*marmot*"
            self.assertEqual(host.type(f"ls -d {left} /etc/*/*/*marmot* 2>/dev/null; :"), "")

    def test_a_host_with_other_rows_must_choose(self):
        self.start_balancer()
        three = db1, db2, db3 = self.three_hosts()
        for host in three:
            self.run_alone(host, host.name)
        self.connect(db1)
        for host in db2, db3:
            host.type("until marmot status | grep 'not-connected.*marmot connect'; do sleep 1; done")

        def only_db1_serves():
            return all(self.request("/groups") == {"names": ["db1"]} for _ in range(6))

        self.assertTrue(eventually(only_db1_serves))
        command = f"marmot connect shop {SHOP}"
        self.assertRegex(db2.type(f"! {command}"), r"(?s)differs.*-keep cluster.*-keep local")
        self.assertEqual(self.request("/groups", server="db2:8000"), {"names": ["db2"]})
        self.assertIn("Would rename", db2.type(f"{command} -keep cluster -dry-run"))
        self.assertEqual(self.request("/groups", server="db2:8000"), {"names": ["db2"]})
        for host, keep, row in (db2, "cluster", "db1"), (db3, "local", "db3"):
            host.type(f"{command} -keep {keep}")
            for server in "db1:8000", f"{host.name}:8000":
                self.assertEqual(self.request("/groups", server=server), {"names": [row]})
        saved = "for f in $(find /srv/shop /var/lib/marmot -name '*.before-marmot-*[0-9]')"
        for host, row in (db2, "db2"), (db3, "db1"):
            self.assertIn(row, host.type(f"{saved}; do sqlite3 $f '{NAMES}'; done").split())

    def test_connect_outlasts_a_hangup_and_the_balancer_a_busy_application(self):
        self.start_balancer()
        db1, db2, _ = self.three_hosts()
        self.run_alone(db1, "old")
        self.connect(db1)
        hangup = "strace -o /dev/null -e trace=write -e inject=write:signal=HUP"
        db2.type(f"{hangup} marmot connect shop {SHOP} | true")
        self.assertEqual(db2.type(f"stat -c %a {SHOP}"), "644\n")
        db1.type("marmot disconnect shop && ! grep unconnected-dir /etc/marmot/marmot.conf")
        self.assertTrue(eventually(lambda: all(self.add(str(uuid.uuid4())) for _ in range(6))))
        db2.type("systemctl kill -s STOP shop && sleep 3")
        self.balancer.type("curl -sm 1 localhost:8080/groups; test $? = 28")  # It waits.
        db2.type("systemctl kill -s CONT shop")

    def test_a_service_runs_as_before_after_a_failure(self):
        self.start_balancer()
        db1, db2, _ = self.three_hosts()
        # The service does not start with the library.
        hidden = "[Service]\nExecStartPre=test -z ${LD_PRELOAD}\n"
        for host, flags in (db1, ""), (db2, "-keep cluster"):
            host.type("mkdir /etc/systemd/system/shop.service.d")
            host.write("/etc/systemd/system/shop.service.d/hidden.conf", hidden)
            self.run_alone(host, host.name)
            said = host.type(f"! marmot connect {flags} shop {SHOP}")
            self.assertRegex(said, r"(?s)systemctl start shop.service.*shop is as before")
            self.run_alone(host, "later")
            names = self.request("/groups", server=f"{host.name}:8000")["names"]
            self.assertEqual(sorted(names), [host.name, "later"])
            self.assertNotIn("marmot", host.type("systemctl cat shop; ls /srv/shop"))
            self.assertTrue(eventually(lambda h=host: self.status(h)["overview"]["may_lose"] == 1))
        db1.type("rm /etc/systemd/system/shop.service.d/hidden.conf")
        db1.type(f"marmot connect -keep local shop {SHOP}")
        self.assertEqual(sorted(db1.type(f"sqlite3 {SHOP} '{NAMES}'").split()), ["db1", "later"])


class PocketBase(route.Route):
    @classmethod
    def prepare(cls):
        build_pocketbase()

    def install_application(self, host):
        shutil.copy(build_pocketbase(), host.path("/usr/bin/pocketbase"))
        host.write("/etc/systemd/system/pocketbase.service", POCKETBASE)

    def api(self, path, server="localhost:8080", **fields):
        options = "-H", f"Authorization: {self.session}", "--json", json.dumps(fields)
        return self.request(f"/api/{path}", *options, server=server)

    def create_notes(self, host):
        self.session, server = "", f"{host.name}:8000"
        host.type("systemctl enable --now pocketbase")
        self.assertTrue(eventually(lambda: self.request("/api/health", server=server)))
        upsert = f"pocketbase superuser upsert {MAIL} {PASSWORD} --dir /var/lib/pocketbase"
        host.type(f"(cd / && runuser -u shop -- {upsert})")
        login = "collections/_superusers/auth-with-password"
        self.session = self.api(login, server, identity=MAIL, password=PASSWORD)["token"]
        fields = [{"name": "text", "type": "text"}]
        self.assertTrue(self.api("collections", server, name="notes", fields=fields))
        self.assertTrue(self.api(RECORDS, server, text="old"))

    def connect(self, host):
        (step,) = manual.steps("SINGLETON.md#run-one-instance")
        host.type("systemctl enable pocketbase")
        step.on(host)

    def test_pocketbase_survives_as_a_singleton_in_a_hardened_unit(self):
        self.start_balancer()
        db1, db2, db3 = self.three_hosts()
        self.create_notes(db1)
        self.connect(db1)
        self.assertIn("Add -singleton", db2.type("! marmot connect pocketbase /var/lib/pocketbase/"))
        self.connect(db2)
        self.connect(db3)
        self.start_client(lambda name: self.api(RECORDS, text=name))

        self.token = db2.type("marmot token")
        self.discard(db1)
        self.assertLess(self.assertWrites("a lost host"), route.PAUSE_SECONDS_MAX)
        db1 = self.boot(1)
        self.assertIn("This host is a voter", self.join(db1))
        self.connect(db1)
        db1.type(f"marmot switchover pocketbase {self.status(db1)['node']['id']}")
        self.assertWrites("its replacement")

        three = [db1, db2, db3]
        self.reboot(three)
        self.assertWrites("a reboot of all hosts")
        self.upgrade(three)
        self.assertLess(self.assertWrites("an upgrade"), route.PAUSE_SECONDS_MAX)
        self.assertHasEveryRow(three, "/var/lib/pocketbase/data.db", "SELECT text FROM notes", ["old"])
        self.assertEqual(sum(host.type("pgrep -cx pocketbase; :") == "1\n" for host in three), 1)


class MirroredFiles(route.Route):
    """Each start of the program appends its host's name to a file."""

    def install_application(self, host):
        host.write("/srv/keeper", KEEPER_PROGRAM)
        start = POCKETBASE.index("ExecStart"), POCKETBASE.index("ProtectSystem")
        unit = POCKETBASE.replace(POCKETBASE[slice(*start)], "ExecStart=sh /srv/keeper\n")
        host.write("/etc/systemd/system/keeper.service", unit.replace("pocketbase", "keeper"))

    def assertStarts(self, host, expected):
        command = "cat /var/lib/keeper/starts; :"
        eventually(lambda: host.type(command).split() == expected)
        self.assertEqual(host.type(command).split(), expected)

    def survive(self, path, added_later):
        three = db1, db2, db3 = self.three_hosts()
        db1.type("systemctl start keeper")
        self.assertStarts(db1, ["db1"])
        flags = "-singleton -files /var/lib/keeper -files-exclude '*.log'"
        if added_later:
            db1.type(f"marmot connect -singleton keeper {path}")
        starts = ["db1"] * (2 + added_later)
        for host in three:
            host.type(f"marmot connect {flags} keeper {path}")
            self.assertStarts(host, starts)
        db3.type("systemctl stop marmot-companion-keeper")
        self.discard(db1)
        db2.type("test ! -e /var/lib/keeper/db1.log")
        self.assertStarts(db2, [*starts, "db2"])

    def test_files_beside_one_database(self):
        self.survive("/var/lib/keeper/app.db", added_later=False)

    def test_files_are_added_to_a_connected_directory(self):
        self.survive("/var/lib/keeper/", added_later=True)


class PrivateFiles(route.Route):
    """With separate users, this program fails in three ways."""

    def install_application(self, host):
        host.write("/srv/private.py", PRIVATE_PROGRAM)
        host.write("/etc/systemd/system/private.service", PRIVATE_UNIT)

    def assertRows(self, host, pattern, expected):
        query = "runuser -u shop -- sqlite3 -readonly $f 'SELECT host FROM t' 2>&1"
        command = f"for f in /var/lib/private-app/{pattern}; do {query}; done; :"
        eventually(lambda: host.type(command).split() == expected)
        self.assertEqual(host.type(command).split(), expected)

    def test_a_program_sets_modes_and_creates_private_directories(self):
        three = db1, db2, db3 = self.three_hosts()
        db1.type("systemctl start private")
        self.assertRows(db1, "app.db", ["db1"])
        for host in three:
            host.type("marmot connect -singleton private /var/lib/private-app/")
        self.assertRows(db2, "app.db", ["db1", "db1"])
        db3.type("systemctl stop marmot-companion-private")
        self.discard(db1)
        for host in db2, db3:
            self.assertRows(host, "app.db", ["db1", "db1", "db2"])
            self.assertRows(host, "*/tenant.db", ["db1"] * 6 + ["db2"] * 3)
            self.assertEqual(host.type("stat -c %a /var/lib/private-app/app.db"), "600\n")
