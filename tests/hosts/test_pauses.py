"""The pauses and the idle cost of a connected singleton, compared with version 1.1.0.

Both clusters run at once, and take turns in each round. The figures need a quiet machine."""

import collections
import os
import shutil
import statistics
import time

import route
from application_route import PATIENCE, ApplicationRoute, fetch
from hosts import eventually
from hosts_case import say

RELEASED = "5b649a85"
ROUNDS = int(os.environ.get("MARMOT_ROUNDS", "5"))
IDLE_SECONDS = 30
# A companion watches its units closely for a while after their start.
SETTLE_SECONDS = 15
PROGRAM = """\
import http.server, sqlite3
db = sqlite3.connect("/srv/shop/shop.db", timeout=30, isolation_level=None)
db.execute("CREATE TABLE IF NOT EXISTS t(a)")
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/add":
            db.execute("INSERT INTO t VALUES(1)")
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"ok")
    def log_message(self, *words):
        pass
http.server.HTTPServer(("", 8000), Handler).serve_forever()
"""
UNIT = """\
[Service]
User=shop
ExecStart=/usr/bin/python3 /opt/shop.py
[Install]
WantedBy=multi-user.target
"""
CONNECT = "marmot connect -singleton -files /srv/shop/uploads -check http://localhost:8000/ shop /srv/shop/shop.db"
SWITCHOVER = "seconds from marmot switchover to the next unit's start"
CRASH = "seconds without a commit after the node's crash"
LOST_HOST = "seconds without a commit after a lost host"
PROCESSOR = "processor seconds per idle hour, active host"
TRAFFIC = "kB that an idle host sends per second"
# Each figure may be at most this share of the release's.
SHARES_MAX = {SWITCHOVER: 0.5, CRASH: 0.6, LOST_HOST: 1.05, PROCESSOR: 0.75, TRAFFIC: 0.67}


def processor_seconds(host):
    """Counts Marmot's units, and systemd, which answers the companion."""
    payload = host.cgroup / "payload"
    cgroups = [payload / "init.scope", *payload.glob("system.slice/**/marmot*.service")]
    return sum(int((cgroup / "cpu.stat").read_text("ascii").split()[1]) for cgroup in cgroups) / 1e6


def bytes_sent(host):
    with open(f"/proc/{host.init()}/net/dev", encoding="ascii") as links:
        return next(int(line.split()[9]) for line in links if "eth0" in line)


def commits(host):
    return fetch(host.address, 8000, "/add")


class Pauses(ApplicationRoute):
    @classmethod
    def prepare(cls):
        route.released_tarball(RELEASED)

    def install_application(self, host):
        host.write("/etc/hosts", "127.0.0.1 localhost\n" + "".join(f"10.77.0.{n} db{n}\n" for n in range(1, 7)))
        host.write("/opt/shop.py", PROGRAM)
        host.write("/etc/systemd/system/shop.service", UNIT)
        found = host.service_problems
        host.service_problems = lambda: [p for p in found() if "status=9/KILL" not in p and "restart job" not in p]

    def connect(self, tarball, numbers):
        three = [self.boot(number) for number in numbers]
        for host in three:
            host.type("rm marmot-*; install -d -o shop /srv/shop /srv/shop/uploads; systemctl -q enable shop")
            shutil.copy(tarball, host.path("/root"))
            host.type("tar xf marmot-*.tar.gz")
        three[0].type("systemctl start shop")
        self.await_commit(three)
        printed = three[0].type(f"marmot-*/bin/marmot init -user shop {' '.join(host.name for host in three)}")
        for host in three[1:]:
            host.write("/root/token", route.TOKEN.search(printed)[0])
            host.type("marmot-*/bin/marmot join token")
        for host in three:
            host.type(CONNECT)
        return three

    def await_commit(self, hosts):
        """Returns the host that has committed."""
        end = time.monotonic() + PATIENCE
        while not (host := next(filter(commits, hosts), None)):
            self.assertLess(time.monotonic(), end)
            time.sleep(0.01)
        return host

    def settle(self, three):
        """Returns the active host and the standbys."""
        self.assertTrue(eventually(lambda: "2 standbys" in three[0].type("marmot status -all; :"), PATIENCE, 1))
        self.assertHealthy(three)
        active = self.await_commit(three)
        return active, [host for host in three if host is not active]

    def switch_over(self, three):
        active, standbys = self.settle(three)
        began = time.monotonic()
        active.type("marmot switchover shop")
        started_us = self.await_commit(standbys).type("systemctl show shop -P ExecMainStartTimestampMonotonic")
        return int(started_us) / 1e6 - began

    def crash_node(self, three):
        active, _ = self.settle(three)
        active.type("kill -KILL $(systemctl show marmot -P MainPID)")
        began = time.monotonic()
        self.await_commit(three)
        return time.monotonic() - began

    def lose_host(self, three):
        active, standbys = self.settle(three)
        lost_at = self.lose(active)
        self.await_commit(standbys)
        pause = time.monotonic() - lost_at
        self.bring_back(active)
        return pause

    def measure_rest(self, clusters, figures):
        active = {name: self.settle(three)[0] for name, three in clusters.items()}
        time.sleep(SETTLE_SECONDS)

        def counters(name):
            return processor_seconds(active[name]), statistics.mean(map(bytes_sent, clusters[name]))

        for _ in range(ROUNDS):
            before = {name: counters(name) for name in clusters}
            time.sleep(IDLE_SECONDS)
            for name, (seconds, sent) in before.items():
                seconds_now, sent_now = counters(name)
                figures[PROCESSOR][name].append((seconds_now - seconds) * 3600 / IDLE_SECONDS)
                figures[TRAFFIC][name].append((sent_now - sent) / 1000 / IDLE_SECONDS)

    def test_pauses_and_idle_cost_meet_their_targets(self):
        clusters = {
            "1.1.0": self.connect(route.released_tarball(RELEASED), (1, 2, 3)),
            "this build": self.connect(route.tarball(), (4, 5, 6)),
        }
        figures = collections.defaultdict(lambda: collections.defaultdict(list))
        self.measure_rest(clusters, figures)
        for what, measure in (SWITCHOVER, self.switch_over), (CRASH, self.crash_node), (LOST_HOST, self.lose_host):
            for _ in range(ROUNDS):
                for name, three in clusters.items():
                    figures[what][name].append(measure(three))
        for what, values in figures.items():
            before, now = map(statistics.median, values.values())
            rounds = "; ".join(f"{name}: {' '.join(f'{x:.2f}' for x in each)}" for name, each in values.items())
            say(f"{what}: {now:.2f} instead of {before:.2f}, ratio {now / before:.2f} ({rounds})")
            with self.subTest(what):
                self.assertLessEqual(now / before, SHARES_MAX[what])

    def test_an_idle_companion_starts_few_processes_and_sees_a_stop_at_once(self):
        active, _ = self.settle(self.connect(route.tarball(), (1, 2, 3)))
        time.sleep(SETTLE_SECONDS)
        for before in ":", "systemctl daemon-reexec; sleep 5":
            active.type(before)
            started = active.type(f"sleep {IDLE_SECONDS} & first=$!; wait; : & echo $(($! - first - 1))")
            self.assertLessEqual(int(started), 8)
            active.type("systemctl stop shop")
            self.assertTrue(eventually(lambda: "shop.service is not running" in active.type("marmot status; :"), 1))
            active.type("systemctl start shop")
            self.assertTrue(eventually(lambda: self.verdict(active) == "healthy", PATIENCE))
            time.sleep(SETTLE_SECONDS)
