"""Django with a huey worker, a timer and uploads, as one singleton."""

import itertools
import os
import random
import re
import time

import route
from application_route import PATIENCE, fetch, visits
from gallery_route import GalleryRoute
from hosts import eventually
from hosts_case import say
from shop_route import NAMES, SHOP

CONNECT = (
    "marmot connect -singleton -files /srv/shop/uploads -check http://localhost:8000/"
    " web.service worker.service nightly.timer /srv/shop/"
)
MIRROR_LAG = 2  # seconds, as HOSTING-RULES.md promises
PAUSE_COMPANION = "systemctl kill -s STOP marmot-companion-web; sleep 12"


class Workers(GalleryRoute):
    def set_up_shop(self):
        self.balance(("http", 8080, 8000, 6011))
        three = [self.boot(number) for number in (1, 2, 3)]
        three[0].type("systemctl start web worker nightly.timer")
        self.upload_to_plain_host(three[0])
        self.create_cluster(three, "-user shop")
        for host in three:
            host.type("systemctl -q enable web worker nightly.timer")
            host.type(CONNECT)
        self.assertHealthy(three)
        return three

    def jobs(self, host, outcome):
        names = host.type(f"sqlite3 -readonly {SHOP} '{NAMES}'").split()
        return {name.split("-")[1] for name in names if name.startswith(f"{outcome}-")}

    def timer_visits(self, three):
        logs = [host.path("/var/log/shop/nightly") for host in three]
        lines = "".join(log.read_text("ascii") for log in logs if log.exists()).splitlines()
        return visits((float(at), name) for at, name in map(str.split, lines))

    def assertTimerFollows(self, three, active_hosts):
        expected = visits(enumerate(host.name for host in active_hosts))
        eventually(lambda: self.timer_visits(three) == expected, PATIENCE)
        self.assertEqual(self.timer_visits(three), expected)

    def test_it_survives_a_lost_host_and_a_reboot(self):
        three = self.set_up_shop()
        clients = {"web": self.run_client(self.upload)}
        self.assertProgress(clients, "the start")
        first = self.active(three, "web")
        self.assertTimerFollows(three, [first])

        self.assertTrue(self.upload("postponed", delay=MIRROR_LAG + 5))
        time.sleep(MIRROR_LAG)
        lost_at = self.lose(first)
        self.assertLess(self.assertProgress(clients, "a lost host")["web"], route.PAUSE_SECONDS_MAX)
        second = self.active([host for host in three if host is not first], "worker")
        self.assertTrue(eventually(lambda: "postponed" in self.jobs(second, "found"), PATIENCE))
        self.bring_back(first)
        self.assertHealthy(three)
        self.assertTimerFollows(three, [first, second])

        # The last host loses its majority while it serves, so its mirror cannot finish.
        crashes = [(lost_at, lost_at + 1), self.timed(self.reboot, three)]
        self.assertProgress(clients, "a reboot of all hosts")
        self.assertHealthy(three)
        third = self.active(three, "web")
        self.assertEqual(self.timer_visits(three)[:2], [first.name, second.name])
        self.assertTrue(eventually(lambda: self.timer_visits(three)[-1] == third.name, PATIENCE))
        self.assertLessEqual(len(self.timer_visits(three)), 4)  # A takeover during the shutdown.
        self.assertRows(three, clients["web"], SHOP, NAMES)
        self.assertJobsFoundTheirUploads(third, clients["web"].acknowledged, crashes)

    def timed(self, action, *arguments):
        began = time.monotonic()
        action(*arguments)
        return began, time.monotonic()

    def saved_uploads(self, host):
        return set(re.findall(r"row\d+", host.type("find /var/lib/marmot -path '*/saved/*' -type f")))

    def assertJobsFoundTheirUploads(self, host, uploads, crashes, backlog=frozenset()):
        """An upload may be missing only if a crash ended the service just after it, or if it is in `backlog`."""
        self.assertTrue(eventually(lambda: uploads[-1][0] in self.jobs(host, "found"), PATIENCE))
        outages = [at for (_, at), (_, later) in itertools.pairwise(uploads) if later - at > 1]
        ends = [at for at in outages if any(began - 1 < at < ended for began, ended in crashes)]
        at_risk = {name for name, at in uploads for end in ends if end - MIRROR_LAG < at <= end}
        found, missing = self.jobs(host, "found"), self.jobs(host, "missing")
        absent = {name for name, _ in uploads} - set(host.type("ls /srv/shop/uploads").split())
        say(f"{len(found)} jobs found their upload, {len(missing)} did not; {len(absent)} absent")
        self.assertLessEqual(missing | absent, at_risk | backlog)
        # huey takes a job from its queue before it runs it, so a crash can lose one.
        self.assertLessEqual(len({name for name, _ in uploads} - found - missing), 2 * len(crashes))

    def test_a_hung_server_is_replaced(self):
        three = self.set_up_shop()
        clients = {"web": self.run_client(self.upload)}
        self.assertProgress(clients, "the start")
        hung = self.active(three, "web")
        observer = next(host for host in three if host is not hung)
        hung.type("systemctl kill -s STOP web")
        hung_at = time.monotonic()
        self.assertTrue(eventually(lambda: self.verdict(observer) != "healthy"))
        say(f"status reported the hung server after {time.monotonic() - hung_at:.1f} s")
        self.assertTrue(eventually(lambda: self.verdict(observer) == "healthy", PATIENCE, 0.5))
        self.assertTrue(any(fetch(host.address, 8000, "/") for host in three))
        self.assertLess(self.assertProgress(clients, "a hung server")["web"], 60)
        self.assertRows(three, clients["web"], SHOP, NAMES)

    def cut_off(self, host):
        host.link("down")
        time.sleep(12)
        host.link("up")

    def cut_the_power(self, host):
        self.lose(host)
        self.bring_back(host)

    def reboot_one(self, host):
        self.reboot([host])

    def assertBacklogIsSaved(self, three, paused, uploads, since):
        """The service outlives a paused mirror until its lease ends. Returns the uploads that only `paused` has."""
        recent = {name for name, at in list(uploads) if at > since}
        backlog = recent - set(self.active(three, "web").type("ls /srv/shop/uploads").split())
        eventually(lambda: backlog <= self.saved_uploads(paused), PATIENCE)
        self.assertEqual(backlog - self.saved_uploads(paused), set())
        say(f"the paused host has saved {len(backlog)} uploads")
        return backlog

    def test_random_faults(self):
        """MARMOT_SEED chooses the order of the faults, and the hosts that they hit."""
        seed = int(os.environ.get("MARMOT_SEED", "1"))
        chance, three = random.Random(seed), self.set_up_shop()
        crashing = [
            "systemctl kill -s KILL marmot-companion-web",
            PAUSE_COMPANION,
            "systemctl kill -s KILL web worker || test ! -e /run/marmot-companion-web/active",
            self.cut_off,
            self.cut_the_power,
        ]
        faults = [
            *crashing,
            "systemctl restart marmot",
            "systemctl restart web worker",
            "marmot switchover web",
            "marmot stop web && marmot resume web",
            self.reboot_one,
        ]
        clients, crashes, backlog = {"web": self.run_client(self.upload)}, [], set()
        for count, fault in enumerate(chance.sample(faults, len(faults)), 1):
            self.assertProgress(clients, f"seed {seed}")
            active = self.active(three, "web")
            standby = next(host for host in three if host is not active)
            host = chance.choice([active, active, active, standby])
            say(f"{getattr(fault, '__name__', fault)} on {'the active host' if host is active else 'a standby'}")
            began, ended = self.timed(host.type, fault) if isinstance(fault, str) else self.timed(fault, host)
            crashes += [(began, ended + 1)] if fault in crashing else []
            self.assertProgress(clients, "the fault")
            self.assertHealthy(three)
            self.assertLessEqual(len(self.timer_visits(three)), 1 + 2 * count)
            if fault == PAUSE_COMPANION and host is active:
                backlog = self.assertBacklogIsSaved(three, host, clients["web"].acknowledged, began - MIRROR_LAG)
        self.assertRows(three, clients["web"], SHOP, NAMES)
        self.assertJobsFoundTheirUploads(self.active(three, "web"), clients["web"].acknowledged, crashes, backlog)
