"""Compares connected applications with the same units on a plain host.

Both sides run every shape of shapes.py through the same steps (shape_site.py). After
each step, they must have the same starts, signals, hooks, environments, rows and
files, except for INTENDED. The plain host stops and starts its units in place of a
switchover, and kills them in place of a lost lease.

Containers does the same with a Compose project (container_shapes.py).
"""

import collections
import concurrent.futures
import operator
import re
import shutil
import time

import container_site
import hosts
import images
import route
import shape_site
from container_shapes import CONTAINERS
from hosts_case import say
from shapes import COMMON, SHAPES

# Each row has words of the manual's list, a pattern for units, and the part of a
# fact that is not compared.
INTENDED = [
    ("`LD_PRELOAD`", "", r"^variable LD_PRELOAD=[^:]*libmarmot[^:]*$|/[^:]*libmarmot[^:]*:"),
    ("`MARMOT_`", "", r"^variable MARMOT_.*"),
    ("the node's group", "cron|jupyterhub|nginx|php_fpm", r"^Groups:.*"),
    ("`NOTIFY_SOCKET`", "script", r"(?<=^variable NOTIFY_SOCKET=).*"),
    ("`NoNewPrivileges=yes`", "airflow|script", r"^NoNewPrivs:.*"),
]
WITH_MARMOT = "(?!caddy|ghost-proxy|ofelia|redis)"
INTENDED_IN_CONTAINERS = [
    *((words, WITH_MARMOT, part) for words, units, part in INTENDED if not units),
    ("`NoNewPrivileges=yes`", WITH_MARMOT, r"^NoNewPrivs:.*"),
    ("`init: true`", "directus", r"(?<=^exits with )(137|143)$"),
]
STEPS = ["start", "reload", "restart", "crash", "stop_units", "pause", "maintenance"]
VERSION_1_1 = "5b649a85"
ROLE_STEPS = ["switchover", "lost_lease"]


def comparable(facts, intended):
    kept = collections.Counter()
    for unit, fact in facts.elements():
        rest = fact
        for _, units, part in intended:
            rest = re.sub(part, "", rest) if re.match(units, unit) else rest
        kept[unit, rest] += rest != ""
    return kept


def surplus(side, facts):
    units = collections.defaultdict(list)
    for unit, fact in sorted(facts.elements()):
        units[unit].append(fact)
    for unit, own in units.items():
        yield f"{unit}: only {side}: {'answer' if 'answer' in own else '; '.join(own)}"


class Comparison(route.Route):
    sites, intended = shape_site, INTENDED

    def setUp(self):
        # A host dies with the thread that has booted it, so the threads end last.
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        super().setUp()

    def install_application(self, host):
        self.sites.install(host, self.shapes)

    def take(self, site, step):
        getattr(site, step)()
        site.ask(step)
        return comparable(site.news(), self.intended)

    def compare(self, shapes, flags, steps, kind=None):
        self.shapes = shapes
        cluster = self.quick_cluster(2 if "switchover" in steps else 1)
        connected = (kind or self.sites.Connected)(cluster, shapes, flags)
        plain = self.sites.Plain([self.boot(4)], shapes)
        sites, differences = {"plain": plain, "connected": connected}, []
        list(self.pool.map(operator.methodcaller("prepare"), sites.values()))
        connected.news()
        for step in steps:
            began = time.monotonic()
            expected, found = self.pool.map(self.take, sites.values(), [step] * 2)
            lines = [*surplus("plain", expected - found), *surplus("connected", found - expected)]
            lines += [f"plain: {u}: {fact}" for u, fact in expected if fact.startswith("error")]
            for name, site in sites.items():
                lines += [f"{name}: {problem}" for problem in site.problems]
                site.problems.clear()
            say(f"{step}: {expected.total()} facts, {time.monotonic() - began:.0f} s")
            for line in lines:
                say(f"    {line}")
                differences.append(f"{time.strftime('%T')} {step}: {line}")
        if differences:
            log = connected.host.type("journalctl -n 60 -u 'marmot-companion-*'")
            self.fail("\n".join([log, "The differences:", *differences]))


class Differential(Comparison):
    is_heavy = True

    def test_the_common_shapes_as_a_singleton(self):
        self.compare(COMMON, "-singleton", [*STEPS, *ROLE_STEPS, "reboot"])

    def test_all_shapes_as_singletons(self):
        self.compare(SHAPES, "-singleton", [*STEPS, *ROLE_STEPS, "reboot"])

    def test_all_shapes_on_all_hosts(self):
        self.compare(SHAPES, "", [*STEPS, "reboot"])

    def test_the_manual_lists_the_intended_differences(self):
        page = (hosts.ROOT / "docs/reference/SETUP-COMMANDS.md").read_text("utf-8")
        section = page.split("\n## Differences from a plain host\n")[1].split("\n## ")[0]
        for words, _, _ in INTENDED + INTENDED_IN_CONTAINERS:
            self.assertIn(words, section)


class Containers(Comparison):
    layer, sites, intended = images.LAYER, container_site, INTENDED_IN_CONTAINERS
    is_heavy = True

    def test_the_shapes_of_container_as_a_singleton(self):
        steps = "start", "reload", "restart", "crash", "update", "maintenance"
        self.compare(CONTAINERS, "-singleton", [*steps, *ROLE_STEPS, "reboot"])


class Upgraded(shape_site.Connected):
    def prepare(self):
        super().prepare()
        self.host.type("cd /root/next && tar xf marmot-*.tar.gz && marmot-*/bin/marmot upgrade")
        self.host.type("systemctl try-restart 'marmot-companion-*'")  # The node refuses 1.1.0.


class FormerSetup(Comparison):
    @classmethod
    def prepare(cls):
        route.released_tarball(VERSION_1_1)

    def install_application(self, host):
        super().install_application(host)
        host.path("/root/next").mkdir()
        shutil.move(host.path(f"/root/{route.tarball().name}"), host.path("/root/next"))
        shutil.copy(route.released_tarball(VERSION_1_1), host.path("/root"))

    def test_the_files_that_1_1_0_has_written_keep_working(self):
        names = "simple", "hooks", "script", "after", "required", "apt"
        steps = ["start", "restart", "crash", "maintenance", "lost_lease", "reboot"]
        self.compare([s for s in SHAPES if s.name in names], "-singleton", steps, Upgraded)
