"""How long a lost host pauses a connected singleton, compared with version 1.0.0."""

import shutil
import statistics
import time

import route
from application_route import PATIENCE, ApplicationRoute
from hosts import eventually
from hosts_case import say

PROGRAM = """\
import sqlite3, time
db = sqlite3.connect("/var/lib/beat/beat.db", timeout=30, isolation_level=None)
db.execute("CREATE TABLE IF NOT EXISTS t(at)")
with open("/var/log/beat/commits", "a", buffering=1) as log:
    while True:
        db.execute("INSERT INTO t VALUES(1)")
        print(time.monotonic(), file=log)
        time.sleep(0.1)
"""
UNIT = """\
[Service]
User=shop
StateDirectory=beat
LogsDirectory=beat
ExecStart=/usr/bin/python3 /srv/beat.py
[Install]
WantedBy=multi-user.target
"""
LOSSES = 5
# The tolerance in seconds. The pauses of one version differ from each other by this much.
SPREAD = 0.2


class TakeoverTime(ApplicationRoute):
    @classmethod
    def prepare(cls):
        route.released_tarball()

    def install_application(self, host):
        host.write("/srv/beat.py", PROGRAM)
        host.write("/etc/systemd/system/beat.service", UNIT)

    def commits(self, host, after):
        log = host.path("/var/log/beat/commits")
        lines = log.read_text("ascii").split("\n")[:-1] if log.exists() else []
        return [at for at in map(float, lines) if at > after]

    def next_commit(self, hosts, after):
        """Returns the time and the host of the first commit after that time."""

        def found():
            return [(at, host) for host in hosts for at in self.commits(host, after)[:1]]

        self.assertTrue(eventually(found, PATIENCE))
        return min(found(), key=lambda commit: commit[0])

    def median_pause(self, tarball):
        three = [self.boot(number) for number in (1, 2, 3)]
        for host in three:
            host.type("rm marmot-*; systemctl -q enable beat")
            shutil.copy(tarball, host.path("/root"))
        three[0].type("systemctl start beat")
        self.next_commit(three, 0)
        self.create_cluster(three, "-user shop")
        for host in three:
            host.type("marmot connect -singleton beat /var/lib/beat/beat.db")
        pauses = []
        for _ in range(LOSSES):
            self.assertHealthy(three)
            _, active = self.next_commit(three, time.monotonic())
            lost_at = self.lose(active)
            resumed_at, _ = self.next_commit([h for h in three if h is not active], lost_at)
            pauses.append(resumed_at - lost_at)
            self.bring_back(active)
        for host in three:
            self.discard(host)
        say(f"{tarball.name}: " + ", ".join(f"{pause:.1f} s" for pause in pauses))
        return statistics.median(pauses)

    def test_a_lost_host_pauses_a_singleton_no_longer_than_in_1_0_0(self):
        released = self.median_pause(route.released_tarball())
        self.assertLess(self.median_pause(route.tarball()), released + SPREAD)
