"""Base classes for tests on several hosts."""

import collections
import shutil
import unittest

import booted
import hosts
import manual
from hosts import SHOP, eventually, notes_of

SAME = "peers db1,db2,db3\n"  # the configuration file is the same on all
READY = r"\bready node=(\d+)"


def say(text):
    print(f"    {text}", flush=True)


class Case(unittest.TestCase):
    def lan(self):
        lan = hosts.Lan(hosts.base)
        self.addCleanup(lan.close)
        return lan

    def three(self, config=SAME, first=None):
        lan = self.lan()
        return [lan.add(first or hosts.package, config) for _ in range(3)]

    def wait_ready(self, nodes):
        return [int(node.wait_log(READY)[1]) for node in nodes]

    def load(self, nodes):
        """A writer on each; each has had a row taken."""
        notes = {node.name: node.write_rows(node.name) for node in nodes}
        self.assertGrowth(notes.values())
        return notes

    def acknowledged(self, notes):
        return sum(word == "ok" for *_, word in notes_of(notes))

    def assertGrowth(self, all_notes, rows=20, timeout=60):
        """Each of these writers goes on."""
        before = {notes: self.acknowledged(notes) for notes in all_notes}
        self.assertTrue(
            eventually(
                lambda: all(
                    self.acknowledged(notes) >= n + rows for notes, n in before.items()
                ),
                timeout,
            ),
            [(str(n), notes_of(n)[-3:]) for n in before],
        )

    def assertNothingLost(self, nodes, notes):
        """Every row that was acknowledged is there once, on every host, and none
        that nobody wrote."""
        for node in nodes:
            for name in list(node.writers):
                node.end_writer(name)
        wanted, perhaps, slowest = set(), set(), 0.0
        for name, path in notes.items():
            for n, _, took, word in notes_of(path):
                (wanted if word == "ok" else perhaps).add(f"{name} {n}")
                slowest = max(slowest, took if word == "ok" else 0.0)
        for node in nodes:
            seen = {}

            def complete(node=node, seen=seen):
                seen["rows"] = node.rows()
                return wanted <= set(seen["rows"])

            self.assertTrue(
                eventually(complete),
                (node.name, sorted(wanted - set(seen["rows"]))[:5]),
            )
            twice = [r for r, n in collections.Counter(seen["rows"]).items() if n > 1]
            self.assertEqual(twice, [], node.name)
            self.assertLessEqual(set(seen["rows"]) - wanted, perhaps, node.name)
        verified = nodes[0].marmot("verify")
        say(
            f"{len(wanted)} rows acknowledged, {len(perhaps)} refused, none lost;"
            f" the slowest took {slowest:.1f} s; {verified.splitlines()[-1]}"
        )


class DnsCase(Case):
    """dnsmasq on each host's loopback, for names under `test`."""

    def serve(self, node, records):
        """A new list of records; a query in between gets no answer."""
        if getattr(node, "dns", None) is not None:
            node.dns.terminate()
            node.dns.wait()
        node.write("/etc/resolv.conf", "nameserver 127.0.0.1\noptions timeout:1\n")
        node.dns = hosts.spawn(
            [
                "nsenter",
                "-t",
                node.holder.pid,
                "-n",
                "dnsmasq",
                "-k",
                "-C",
                "/dev/null",
                "-a",
                "127.0.0.1",
                "--bind-interfaces",
                "--no-resolv",
                "--no-hosts",
                "--local=/test/",
                "--pid-file=",
                "-u",
                "root",
                *records,
            ]
        )
        self.addCleanup(node.dns.kill)


# The application knows nothing about Marmot. Each start has its own notes.
SERVICE = f"""\
[Service]
User=www-data
StateDirectory=shop
ExecStart=python3 /srv/writer.py {SHOP} %H-${{INVOCATION_ID}} \\
    /var/lib/shop/%H-${{INVOCATION_ID}} 0.03
"""


class Booted(Case):
    def setUp(self):
        self.network = hosts.Lan(f"{hosts.base}-booted")
        self.addCleanup(self.network.close)
        self.saved = set()  # The rows that a restore moved to its saved copy.

    def boot(self, package):
        """A new host, with the package in root's home directory."""
        host = booted.Host(self.network, len(self.network.hosts) + 1)
        self.network.hosts.append(host)
        names = "".join(f"10.77.0.{n} db{n}.example db{n}\n" for n in range(1, 6))
        host.write("/etc/hosts", "127.0.0.1 localhost\n" + names)
        shutil.copy(package, host.path("/root/marmot_1.deb"))
        shutil.copy(hosts.ROOT / "tests/hosts/writer.py", host.path("/srv"))
        host.write("/etc/systemd/system/shop.service", SERVICE)
        host.boot()
        return host

    def install(self, package):
        install, copy, start, status = manual.steps("MANUAL-SETUP.md#three-hosts")
        three = [self.boot(package) for _ in range(3)]
        install.on(*three)
        (config,) = manual.blocks("conf")["MANUAL-SETUP.md#three-hosts"]
        three[0].write("/etc/marmot/marmot.conf", config)
        copy.on(three[0])
        start.on(three[0])
        waiting = three[0].type("systemctl status marmot")
        self.assertIn('Status: "waiting: 1 of 3 hosts', waiting)
        self.assertIn("missing: db3.example", three[0].type("marmot status"))
        start.on(three[1], three[2])
        status.on(*three)
        say("installed " + three[0].type("marmot version").strip())
        return three
