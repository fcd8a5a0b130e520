"""What the companion does about faults, for which a plain host is no model."""

import time

import route
import shape_site
from hosts import eventually
from shape_site import NOTES
from shapes import SERVER, Shape

SHAPES = [
    Shape("ends", SERVER, {"-worker.service": SERVER}, application="ends"),
    Shape("stopped", SERVER, {"-worker.service": SERVER}, application="stopped", flags="-grace 9s"),
    Shape(
        "crashes",
        SERVER,
        {"-worker.service": "ExecStart=sh -c 'sleep 3 && ! test -e /broken'; Restart=always"},
        application="crashes",
    ),
    Shape(
        "stuck",
        f"ExecStartPre=sh -c '! test -e /broken || sleep infinity'; {SERVER}; TimeoutStartSec=0",
        application="stuck",
        flags="-grace 9s",
    ),
    Shape(
        "locked",
        f"{SERVER}; RestartSec=9; ExecStopPost=PROBE hook cleanup delay=3 result",
        application="locked",
    ),
    Shape("eager", f"{SERVER}; RestartSec=0; ExecStopPost=PROBE hook cleanup", application="eager"),
    Shape(
        "nightly",
        "Type=oneshot; ExecStart=PROBE hook run",
        {".timer": "OnCalendar=2099-01-01; Persistent=yes"},
        application="nightly",
        on_demand=True,
    ),
]


class Remedies(route.Route):
    def install_application(self, host):
        shape_site.install(host, SHAPES)

    def start(self, count, *names):
        shapes = [shape for shape in SHAPES if shape.name in names]
        site = self.site = shape_site.Connected(self.quick_cluster(count), shapes, "-singleton")
        site.prepare()
        site.news()
        site.start()
        site.ask("start")
        for standby in site.machines[1:]:
            site.add_standby(standby)
        site.news()
        self.addCleanup(lambda: self.assertEqual(site.problems, []))
        return site.machines

    def count(self, unit, event="start"):
        return (self.site.events() - self.site.earlier)[unit, event]

    def assertCount(self, count, *event):
        eventually(lambda: self.count(*event) >= count, 180, 0.2)
        log = self.site.host.type("journalctl -n 70 -o short-precise")
        self.assertEqual(self.count(*event), count, log)

    def test_a_worker_that_has_ended_or_was_stopped_is_restarted_alone(self):
        (host,) = self.start(1, "ends", "stopped")
        host.type("systemctl disable ends-worker stopped-worker")
        began = time.monotonic()
        host.type(f"kill $(cat {NOTES}/ends-worker.pid); systemctl stop stopped-worker")
        self.site.await_state(host, "impaired")
        self.assertCount(1, "stopped-worker")
        self.assertTrue(9 <= time.monotonic() - began < 30)
        self.assertCount(1, "ends-worker")
        self.assertGreaterEqual(time.monotonic() - began, 30)
        self.assertEqual((self.count("ends"), self.count("stopped")), (0, 0))

    def test_a_worker_that_keeps_crashing_gets_each_remedy_in_turn(self):
        first, second = self.start(2, "crashes")
        first.write("/broken", "")
        self.assertCount(1, "crashes")
        self.assertCount(2, "crashes")
        self.site.await_state(second, "running")
        self.assertRegex(
            first.type("journalctl -u marmot-companion-crashes"),
            "(?s)restarting crashes-worker.*so it is restarted.*a standby takes over",
        )

    def test_the_role_returns_from_a_start_that_never_finishes(self):
        first, second = self.start(2, "stuck")
        second.write("/broken", "")
        first.type("! marmot switchover -timeout 5 stuck")
        self.assertCount(1, "stuck")
        self.site.await_state(first, "running")

    def test_a_unit_cleans_up_after_the_death_of_its_companion(self):
        (host,) = self.start(1, "locked")
        host.type(f"touch {NOTES}/hang")
        self.addCleanup(host.type, f"rm {NOTES}/hang")
        for count, user in enumerate(("root", "shop"), 1):
            host.type(f"kill -KILL $(pgrep -o -u {user} -f '^[^ ]*marmot companion')")
            self.assertCount(count, "locked")
            self.assertCount(count, "locked", "hook cleanup signal killed KILL")
            self.site.await_state(host, "running")

    def test_a_unit_does_not_outlive_its_lease_while_systemctl_hangs(self):
        (host,) = self.start(1, "eager")
        slow = "/usr/local/bin/systemctl"
        host.write(slow, f'#!/bin/sh\nwhile test -e {slow}; do sleep 0.1; done\nsystemctl "$@"\n')
        host.type(f"touch {NOTES}/hang; chmod +x {slow}; /usr/bin/systemctl kill -s STOP marmot")
        state = f"ps -o state= -p $(cat {NOTES}/eager.pid); :"
        self.assertTrue(eventually(lambda: host.type(state) == "T\n"))
        host.type(f"rm {slow}")
        self.site.await_end()
        self.assertEqual((self.count("eager"), self.count("eager", "hook cleanup")), (0, 1))
        host.type(f"rm {NOTES}/hang; systemctl kill -s CONT marmot")
        self.assertCount(1, "eager")

    def schedule(self, cluster):
        due = int(time.time()) + 10
        for host in cluster:
            timer = "/usr/lib/systemd/system/nightly.timer"
            host.type(f"sed -i s/2099-01-01/@{due}/ {timer} && systemctl daemon-reload")
        return due

    def test_another_host_makes_up_for_a_run_of_a_persistent_timer(self):
        first, second = self.start(2, "nightly")
        self.site.stop()
        self.site.companions(first, "stop")
        due = self.schedule([first, second])
        eventually(lambda: time.time() > due + 1)
        second.type("marmot resume nightly")
        self.assertCount(1, "nightly", "hook run")

    def test_another_host_does_not_repeat_a_run_of_a_persistent_timer(self):
        first, second = self.start(2, "nightly")
        due = self.schedule([first, second])
        self.assertCount(1, "nightly", "hook run")
        stamp = second.path("/var/lib/systemd/timers/stamp-nightly.timer")
        self.assertTrue(eventually(lambda: stamp.stat().st_mtime > due, 90))
        first.type("marmot switchover nightly")
        self.assertCount(1, "nightly", "hook run")
