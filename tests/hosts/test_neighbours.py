"""PowerDNS, Mumble and ntfy from Debian's packages, together on the same three hosts."""

import json
import re

import mumble
import route
from application_route import BALANCER, PATIENCE, ApplicationRoute, fetch
from hosts import do, eventually
from hosts_case import say

ZONES = "/var/lib/powerdns/pdns.sqlite3"
CHANNELS = "/var/lib/mumble-server/mumble-server.sqlite"
MESSAGES = "/var/cache/ntfy/cache.db"
ACCOUNTS = "/var/lib/ntfy/user.db"
PASSWORD = "a-long-password"

PDNS_CONF = f"""\
launch+=gsqlite3
gsqlite3-database={ZONES}
api=yes
api-key={PASSWORD}
webserver-address=0.0.0.0
webserver-allow-from=10.77.0.0/24
zone-cache-refresh-interval=0
"""
MUMBLE_INI = f"""\
database={CHANNELS}
autobanAttempts=0
channelcountlimit=0
messagelimit=1000
messageburst=1000
"""
NTFY_YML = f"""\
base-url: http://db5:8082
listen-http: ":2586"
cache-file: {MESSAGES}
auth-file: {ACCOUNTS}
attachment-cache-dir: /var/cache/ntfy/attachments
visitor-request-limit-exempt-hosts: 10.77.0.0/24
"""
USERS = {"dns": "pdns", "voice": "mumble-server", "push": "_ntfy"}
CONNECT = {
    "dns": f"marmot connect -check 8081 pdns {ZONES}",
    "voice": f"marmot connect -singleton -check {mumble.PORT} mumble-server {CHANNELS}",
    "push": "marmot connect -singleton -files /var/cache/ntfy/attachments"
    f" -check http://localhost:2586/v1/health ntfy {MESSAGES} {ACCOUNTS}",
}
COMPANION_KB_MAX = 10_000


def add_record(name, server=(BALANCER, 8081)):
    records = [{"content": "192.0.2.1"}]
    rrset = {"name": f"{name}.test.", "type": "A", "ttl": 1, "changetype": "REPLACE"}
    body = json.dumps({"rrsets": [{**rrset, "records": records}]})
    path = "/api/v1/servers/localhost/zones/test."
    return fetch(*server, path, body, "PATCH", {"X-API-Key": PASSWORD}) is not None


def publish(name, server=(BALANCER, 8082)):
    return fetch(*server, "/news", name) is not None


class Neighbours(ApplicationRoute):
    layer = route.Layer(
        "neighbours",
        "apt-get install -q --no-install-recommends"
        " pdns-server pdns-backend-sqlite3 bind9-dnsutils mumble-server ntfy\n"
        "apt-get install -q --download-only --reinstall mumble-server",
    )

    def install_application(self, host):
        """As after apt install, PowerDNS and Mumble start on every host."""
        if host.address == BALANCER:
            do("chroot", host.root, "systemctl", "disable", "pdns", "mumble-server")
            return
        host.write("/etc/powerdns/pdns.d/sqlite.conf", PDNS_CONF)
        host.write("/etc/mumble/mumble-server.ini", MUMBLE_INI)
        host.write("/etc/ntfy/server.yml", NTFY_YML)
        script = "install -d -o _ntfy -g _ntfy /var/lib/ntfy /var/cache/ntfy"
        if host.number == 1:
            script += f"""
            schema=/usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql
            runuser -u pdns -- sqlite3 {ZONES} <$schema
            runuser -u pdns -- pdnsutil --config-dir /etc/powerdns/ create-zone test ns.test
            runuser -u mumble-server -- \\
                mumble-server -ini /etc/mumble/mumble-server.ini -supw {PASSWORD}"""
        do("chroot", host.root, "sh", "-ec", script)

    def run_alone(self, host):
        host.type("systemctl start ntfy")
        voice = mumble.Mumble(host.address, PASSWORD)
        self.addCleanup(voice.close)
        self.assertTrue(eventually(lambda: voice.create_channel("old"), PATIENCE))
        self.assertTrue(eventually(lambda: add_record("old", (host.address, 8081))))
        self.assertTrue(eventually(lambda: publish("old", (host.address, 2586))))

    def move_to_three_hosts(self, three):
        monitors = {}
        for name, user in USERS.items():
            self.create_cluster(three, f"-name {name} -user {user}")
            config = three[0].type(f"cat /etc/marmot-{name}/marmot.conf")
            monitors[name] = re.search(r"bind-monitor \S+:(\d+)", config)[1]
        for host in three:
            host.type("systemctl -q enable ntfy")
            for name, command in CONNECT.items():
                if name == "voice" and host is not three[0]:  # It has its own, empty database.
                    self.assertIn("-keep cluster", host.type(f"! {command}"))
                    host.type(f"{command} -keep cluster")
                else:
                    host.type(command)
        self.balance(
            ("http", 8081, 8081, monitors["dns"]),
            ("tcp", mumble.PORT, mumble.PORT, monitors["voice"]),
            ("http", 8082, 2586, monitors["push"]),
        )

    def assertAllHealthy(self, three):
        for name in USERS:
            self.assertHealthy(three, f"-name {name}")

    def assertReinstallingMumbleIsHarmless(self, three, clients):
        show = "systemctl show -p MainPID pdns ntfy marmot@dns marmot@push"
        before = [host.type(show) for host in three]
        for host in three:
            host.type("dpkg --force-confold -i /var/cache/apt/archives/mumble-server_*.deb")
        self.assertProgress(clients, "reinstalling Mumble")
        self.assertEqual([host.type(show) for host in three], before)
        self.assertAllHealthy(three)
        self.active(three, "mumble-server")

    def assertCompanionIsSmall(self, host):
        main = "$(systemctl show --value -p MainPID marmot-companion-mumble-server)"
        sizes = host.type(f"ps -o rss= -p {main} -p $(pgrep -d, -x marmot -P {main})")
        total = sum(map(int, re.findall(r"\d+", sizes)))
        say(f"the processes of Mumble's companion have {total} kB resident")
        self.assertTrue(0 < total < COMPANION_KB_MAX, sizes)

    def test_they_survive_a_reinstallation_a_lost_host_and_a_reboot(self):
        three = [self.boot(number) for number in (1, 2, 3)]
        self.run_alone(three[0])
        self.move_to_three_hosts(three)
        self.assertAllHealthy(three)
        three[0].type("! runuser -u mumble-server -- cat /etc/marmot-push/secret")
        voice = mumble.Mumble(BALANCER, PASSWORD)
        self.addCleanup(voice.close)
        writers = {"dns": add_record, "voice": voice.create_channel, "push": publish}
        clients = {name: self.run_client(write) for name, write in writers.items()}
        self.assertProgress(clients, "the start")
        first = self.active(three, "ntfy")
        self.assertCompanionIsSmall(self.active(three, "mumble-server"))

        standby = next(host for host in three if host is not first)
        standby.type(f"marmot exec ntfy -- env NTFY_PASSWORD={PASSWORD} ntfy user add reader")
        answer = fetch(BALANCER, 8082, "/news", "old", "PUT", {"Filename": "a.txt"})
        attachment = json.loads(answer)["attachment"]["url"].removeprefix("http://db5:8082")
        self.assertReinstallingMumbleIsHarmless(three, clients)

        if self.active(three, "mumble-server") is not first:  # Both must lose their host.
            first.type(f"marmot switchover mumble-server {first.name}")
            self.assertProgress(clients, "a switchover of Mumble")
        self.assertIs(self.active(three, "mumble-server"), first)
        self.lose(first)
        pauses = self.assertProgress(clients, "a lost host")
        self.assertLess(max(pauses.values()), route.PAUSE_SECONDS_MAX)
        self.bring_back(first)
        self.assertAllHealthy(three)
        self.reboot(three)
        self.assertProgress(clients, "a reboot of all hosts")
        self.assertAllHealthy(three)

        self.assertEqual(fetch(BALANCER, 8082, attachment), b"old")
        self.balancer.type(f"curl -fs -u reader:{PASSWORD} localhost:8082/news/auth")
        names = "SELECT substr(name, 1, length(name) - 5) FROM records"  # without .test
        self.assertRows(three, clients["dns"], ZONES, names)
        self.assertRows(three, clients["voice"], CHANNELS, "SELECT name FROM channels")
        self.assertRows(three, clients["push"], MESSAGES, "SELECT message FROM messages")
        last, _ = clients["dns"].acknowledged[-1]
        for host in three:
            self.assertEqual(self.balancer.type(f"dig +short @{host.name} {last}.test"), "192.0.2.1\n")
