"""/health, status and the alerts agree with a client, whatever happens to three hosts.

MARMOT_SEED chooses the events, and MARMOT_MINUTES how long they go on. The client
writes to each host directly, and is the oracle for three promises:

1. /health of each host agrees with the client within 15 s.
2. If no host accepts a write for a minute, a critical alert fires, except after marmot stop.
3. A settled cluster has no warning or alert, except for an upload that a failed host has saved."""

import os
import random
import threading
import time

import prometheus
from application_route import PATIENCE, fetch
from hosts import eventually
from hosts_case import say
from notes_route import DATABASE, FILES, ROWS, SETTINGS, NotesRoute

AGREEMENT_SECONDS = 15
OUTAGE_SECONDS = 60
STEP_SECONDS = 0.5
SAVED = "/var/lib/marmot/applications/.marmot-mirror-*/*/saved"


class Watch(threading.Thread):
    """Repeats `step` until it is stopped."""

    def __init__(self, step):
        super().__init__(daemon=True)
        self.step, self.ending, self.error = step, threading.Event(), None
        self.start()

    def run(self):
        try:
            while not self.ending.wait(STEP_SECONDS):
                self.step()
        except (AssertionError, OSError) as error:
            self.error = error

    def stop(self):
        self.ending.set()
        self.join()


class Oracle:
    def __init__(self, three, alerts):
        self.alerts, self.violations, self.acknowledged = alerts, [], []
        self.served_at = time.monotonic()  # marmot stop counts as service.
        self.is_stopped = False
        self.longest_disagreement, self.alert_delays, self.alerted_for = 0, [], None
        self.works = dict.fromkeys(three, False)
        self.agreed_at = dict.fromkeys(three, time.monotonic())
        self.watches = [Watch(self.check_alerts)]
        for host in three:
            self.watches += [Watch(lambda h=host: self.write(h)), Watch(lambda h=host: self.compare(h))]

    def stop(self):
        for watch in self.watches:
            watch.stop()

    def write(self, host):
        name = f"row{time.monotonic_ns()}"
        self.works[host] = fetch(host.address, 8000, "/upload", name) is not None
        if self.works[host]:
            self.served_at = time.monotonic()
            self.acknowledged.append((name, self.served_at))

    def compare(self, host):
        passes = fetch(host.address, 6011, "/health") is not None
        if passes == self.works[host]:
            self.agreed_at[host] = time.monotonic()
        seconds = time.monotonic() - self.agreed_at[host]
        self.longest_disagreement = max(self.longest_disagreement, seconds)
        if seconds > AGREEMENT_SECONDS:
            self.violations.append(f"{host.name}: /health passes: {passes}, for {seconds:.0f} s")

    def check_alerts(self):
        if self.is_stopped:
            self.served_at = time.monotonic()
        since, firing = self.served_at, self.alerts.query('ALERTS{severity="critical",alertstate="firing"}')
        seconds = time.monotonic() - since
        if firing and seconds > AGREEMENT_SECONDS and self.alerted_for != since:
            self.alerted_for = since
            self.alert_delays.append(round(seconds))
        if seconds >= OUTAGE_SECONDS and not firing:
            self.violations.append(f"no critical alert after an outage of {seconds:.0f} s")

    def problems(self):
        return self.violations[:3] + [watch.error for watch in self.watches if watch.error]


class Truth(NotesRoute):
    @classmethod
    def prepare(cls):
        prometheus.program("prometheus")

    # ---- events; each ends with all hosts running

    def outlast_a_minute(self):
        """The oracle checks the alerts meanwhile."""
        oracle = self.oracle
        self.assertTrue(eventually(lambda: time.monotonic() - oracle.served_at > OUTAGE_SECONDS + 5, 2 * PATIENCE, 1))

    def deploy_everywhere(self, three):
        version = self.chance.random()
        for host in three:
            self.deploy(host, version)

    def forget_the_standbys(self, three):
        version, active = self.chance.random(), self.active(three, "notes")
        self.deploy(active, version)
        self.assertCondition(three[0], "application-outdated")
        for host in three:
            if host is not active:
                self.deploy(host, version)

    def deploy_a_fault(self, three):
        for host in three:
            host.type(f"sed -i s/200/500/ {SETTINGS} && systemctl try-restart notes")
        self.outlast_a_minute()
        self.assertCondition(three[0], "application-outage")
        for host in three:
            host.type(f"sed -i s/500/200/ {SETTINGS} && systemctl try-restart notes")
        self.run_a_drill(three)  # The guide's update ends with it.

    def stop_the_service(self, three):
        active = self.active(three, "notes")
        active.type("systemctl stop notes")
        self.outlast_a_minute()
        active.type("systemctl start notes")

    def stop_for_maintenance(self, three):
        self.oracle.is_stopped = True
        three[0].type("marmot stop notes")
        time.sleep(self.chance.choice([5, 40]))
        self.assertEqual(list(self.conditions(three[1])), ["application-stopped"])
        self.assertEqual(self.alerts.query('ALERTS{severity="critical",alertstate="firing"}'), [])
        three[2].type("marmot resume notes")
        self.oracle.is_stopped = False

    def switch_over(self, three):
        three[0].type("marmot switchover notes")

    def run_a_drill(self, three):
        self.assertDrill(three[0], "works works works")

    def reboot_a_host(self, three):
        self.reboot(three[:1])

    def reboot_all_hosts(self, three):
        self.reboot(three)

    def lose_hosts(self, lost, wait):
        for host in lost:
            self.lose(host)
        wait()
        for host in lost:
            self.bring_back(host)

    def lose_the_active_host(self, three):
        self.lose_hosts([self.active(three, "notes")], lambda: time.sleep(self.chance.uniform(0, 25)))

    def lose_any_host(self, three):
        self.lose_hosts(three[:1], lambda: time.sleep(self.chance.uniform(0, 25)))

    def lose_the_majority(self, three):
        self.lose_hosts(three[: self.chance.choice([2, 3])], self.outlast_a_minute)

    EVENTS = (
        deploy_everywhere,
        forget_the_standbys,
        deploy_a_fault,
        stop_the_service,
        stop_for_maintenance,
        switch_over,
        run_a_drill,
        reboot_a_host,
        reboot_all_hosts,
        lose_the_active_host,
        lose_any_host,
        lose_the_majority,
    )

    # ---- the test

    def settle(self, three):
        """Acts on the one warning that needs a person, and requires all others to end."""

        def remaining():
            for host in three:
                if f"{host.name}): " in self.conditions(host).get("files-saved", ""):
                    self.assertRegex(host.type(f"find {SAVED} -type f"), r"row\d+")
                    host.type(f"rm -r {SAVED}")
                    self.saved += 1
            return [self.conditions(host) for host in three] + [self.alerts.alerts()]

        self.assertHealthy(three)
        self.assertTrue(eventually(lambda: not any(remaining()), PATIENCE, 1), remaining())
        self.assertEqual(self.oracle.problems(), [])

    def test_random_operations_and_faults(self):
        seed, minutes = int(os.environ.get("MARMOT_SEED", "1")), float(os.environ.get("MARMOT_MINUTES", "3"))
        self.chance, self.saved = random.Random(seed), 0
        three = self.connect_three(f"-singleton {FILES}")
        self.alerts = prometheus.Prometheus(self.network, targets=[f"{host.address}:6011" for host in three])
        self.addCleanup(self.alerts.close)
        oracle = self.oracle = Oracle(three, self.alerts)
        self.addCleanup(oracle.stop)
        end, events, count = time.monotonic() + 60 * minutes, [], 0
        while time.monotonic() < end:
            events = events or self.chance.sample(self.EVENTS, len(self.EVENTS))
            event, count = events.pop(), count + 1
            say(f"seed {seed}: {event.__name__}")
            event(self, self.chance.sample(three, 3))
            self.settle(three)
        self.assertRows(three, oracle, DATABASE, ROWS)
        say(
            f"{count} events; /health disagreed for at most {oracle.longest_disagreement:.1f} s; "
            f"outages fired after {oracle.alert_delays} s; {self.saved} warnings of saved uploads"
        )
