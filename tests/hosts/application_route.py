"""A base class for tests that take a whole application to three hosts."""

import http.client
import itertools
import re
import time

import manual
import route
from hosts import do, eventually
from hosts_case import say

TESTER = "10.77.0.100"
BALANCER = "10.77.0.5"
PATIENCE = 120


def fetch(address, port, path, body=None, method=None, headers=None, *, timeout=5):
    """Returns the body of a successful answer, or None."""
    connection = http.client.HTTPConnection(address, port, timeout=timeout)
    try:
        connection.request(method or ("GET" if body is None else "POST"), path, body, headers or {})
        answer = connection.getresponse()
        return answer.read() if answer.status < 300 else None
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()


def visits(events):
    """Reduces (time, host) pairs to the hosts in their order, without repetitions."""
    return [host for host, _ in itertools.groupby(host for _, host in sorted(events))]


class ApplicationRoute(route.Route):
    def setUp(self):
        super().setUp()
        do("ip", "addr", "add", f"{TESTER}/24", "dev", "lan")

    def create_cluster(self, three, flags):
        """Runs the guide's first two steps, with other flags for marmot init."""
        first, _, _ = manual.steps("GETTING-STARTED.md#three-hosts")
        unpack, init = first.commands
        three[0].type(unpack)
        self.token = route.TOKEN.search(three[0].type(init.replace("-user shop", flags)))[0]
        self.join(three[1])
        self.assertIn("1 host may fail", self.join(three[2]))

    def balance(self, *services):
        """Starts the guide's HAProxy for each (mode, public port, port, monitor port)."""
        (text,) = manual.blocks("haproxy")["GETTING-STARTED.md#add-a-load-balancer"]
        defaults, section = text.split("listen shop\n")
        for mode, public, port, monitor in services:
            numbers = {"8080": public, "8000": port, "6011": monitor}
            own = re.sub(r"\d{4}", lambda m, n=numbers: str(n.get(m[0], m[0])), section)
            defaults += f"listen port{public}\n    mode {mode}\n{own}"
        self.balancer = self.boot(5)
        self.balancer.write("/etc/haproxy/haproxy.cfg", defaults)
        self.balancer.type("systemctl restart haproxy")

    def active(self, three, unit):
        """Returns the one host on which the unit runs."""

        def running():
            return [h for h in three if h.type(f"systemctl is-active {unit}; :") == "active\n"]

        self.assertTrue(eventually(lambda: len(running()) == 1, PATIENCE), running())
        return running()[0]

    def verdict(self, host, flags=""):
        return host.type(f"marmot status {flags}; :").split(":")[0]

    def assertHealthy(self, three, flags=""):
        for host in three:
            healthy = eventually(lambda h=host: self.verdict(h, flags) == "healthy", PATIENCE, 1)
            self.assertTrue(healthy, host.type(f"marmot status {flags}; :"))

    def assertProgress(self, clients, event):
        """Requires 10 more rows of each client, and returns their longest pauses."""
        since = {name: len(client.acknowledged) for name, client in clients.items()}
        pauses = {}
        for name, client in clients.items():
            rows, goal = client.acknowledged, since[name] + 10
            self.assertTrue(eventually(lambda r=rows, g=goal: len(r) >= g, PATIENCE), (event, name))
        for name, client in clients.items():
            pauses[name] = client.longest_pause()
        say(f"{event}: longest pause " + ", ".join(f"{n} {s:.1f} s" for n, s in pauses.items()))
        return pauses

    def assertRows(self, three, client, path, query):
        client.stop()
        expected = {name for name, _ in client.acknowledged} | {"old"}
        for host in three:

            def missing(host=host):
                return expected - set(host.type(f"sqlite3 -readonly {path} '{query}'").split())

            self.assertTrue(eventually(lambda: not missing()), (host.name, missing()))
        say(f"{path}: all {len(expected)} acknowledged rows are on every host")

    def run_client(self, write):
        client = route.Client(write)
        self.addCleanup(client.stop)
        return client

    def lose(self, host):
        """Cuts the host's power, and returns the time."""
        lost_at = time.monotonic()
        host.pull_the_plug()
        return lost_at

    def bring_back(self, host):
        host.link("up")
        host.boot()
