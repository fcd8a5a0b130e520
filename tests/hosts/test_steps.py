"""What docs/OPERATING.md has somebody type on three hosts."""

import json
import re
import shlex
import shutil
import unittest

import booted
import hosts
import manual
import test_hosts
from hosts import SHOP, do, eventually

# An application with a unit of its own, which has never heard of Marmot.
SERVICE = f"""\
[Service]
Type=oneshot
User=www-data
ExecStart=sqlite3 {SHOP} "CREATE TABLE IF NOT EXISTS t(a); INSERT INTO t VALUES('%H')"
"""


class Steps(unittest.TestCase):
    def setUp(self):
        self.lan = hosts.Lan(f"{test_hosts.base}-booted")
        self.addCleanup(self.lan.close)
        self.hosts = self.lan.hosts
        for number in 1, 2, 3:
            self.hosts.append(booted.Host(self.lan, number))
        names = "".join(f"{h.address} {h.name}.example {h.name}\n" for h in self.hosts)
        for host in self.hosts:
            host.write("/etc/hosts", "127.0.0.1 localhost\n" + names)
            shutil.copy(test_hosts.package, host.path("/root/marmot_1.deb"))
            host.boot()

    def everywhere(self, command):
        """In all terminals at once: a service starts when the others do."""
        for host in self.hosts:
            host.reader.begin(command)
        return [host.reader.end() for host in self.hosts]

    def assertRows(self, path, rows):
        command = f"sqlite3 -cmd '.timeout 5000' {path} 'SELECT a FROM t' || :"
        wanted = ["".join(f"{row}\n" for row in rows)] * 3
        eventually(lambda: self.everywhere(command) == wanted)
        self.assertEqual(self.everywhere(command), wanted)

    def shop(self):
        for host in self.hosts:
            host.reader.type("systemctl start shop || ! journalctl -u shop -u marmot")

    def test_from_the_package_to_an_upgrade_and_a_reboot(self):
        place = "OPERATING.md#three-hosts-step-by-step"
        install, *rest = manual.commands("OPERATING.md#three-hosts-step-by-step")
        *copy, enable, status, group = rest
        (config,) = manual.blocks("text")[place]
        (unit,) = manual.blocks("ini")[place]
        self.everywhere(install)
        for command in copy:
            self.hosts[0].reader.type(command)
        self.everywhere(f"printf %s {shlex.quote(config)} > /etc/marmot/marmot.conf")
        self.everywhere(enable)
        for said in self.everywhere(status):
            self.assertRegex(said, "health: ")
        self.everywhere(group)
        for host in self.hosts:
            host.write("/etc/systemd/system/shop.service", SERVICE + unit)
        self.shop()
        rows = ["db1", "db2", "db3"]
        self.assertRows(SHOP, rows)

        version = self.upgrade()
        self.shop()
        self.assertRows(SHOP, rows * 2)

        for host in self.hosts:
            host.shut_down()
        for host in self.hosts:
            host.boot()
        self.shop()
        self.assertRows(SHOP, rows * 3)
        self.assertEqual(
            self.everywhere("dpkg-query -Wf '${Version}' marmot")[0], version
        )

    def upgrade(self):
        """To the same package under a later version, which is returned."""
        tree = self.lan.folder / "package"
        do("dpkg-deb", "-R", test_hosts.package, tree)
        control = (tree / "DEBIAN/control").read_text("utf-8")
        version = re.search(r"Version: (.*)", control)[1]
        control = control.replace(version, f"{version}.1")
        (tree / "DEBIAN/control").write_text(control, "utf-8")
        install, status = manual.commands("OPERATING.md#upgrading-a-cluster-that-runs")
        for host in self.hosts:
            do("dpkg-deb", "-b", tree, host.path("/root/marmot_1.deb"))
            process = "systemctl show -P MainPID marmot"
            before = host.reader.type(process)
            host.reader.type(install)
            self.assertNotIn(host.reader.type(process), (before, "0\n"))
            self.assertTrue(
                eventually(lambda h=host: "1 more may be lost" in h.reader.type(status))
            )
        return f"{version}.1"

    def test_one_command_for_every_host(self):
        self.everywhere("apt install ./marmot_1.deb")
        self.hosts[0].reader.type(
            "for h in db2 db3; do scp /etc/marmot/secret $h:/etc/marmot; done"
        )
        for host in self.hosts:
            host.reader.follow("OPERATING.md#one-command-for-every-host")
        for host in self.hosts:
            host.reader.wait_for_nodes()
            host.reader.type(
                "LD_PRELOAD=libmarmot-preload.so sqlite3 /srv/app.db "
                f"\"CREATE TABLE IF NOT EXISTS t(a); INSERT INTO t VALUES('{host.name}')\""
            )
        self.assertRows("/srv/app.db", ["db1", "db2", "db3"])
        numbers = [
            json.loads(said)["node"]["id"]
            for said in self.everywhere("marmot status -json")
        ]
        self.assertEqual(sorted(numbers), [1, 2, 3])
