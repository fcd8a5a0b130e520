"""The manual, followed on fresh systemd hosts while an application writes."""

import collections
import glob
import json
import re
import shutil
import sqlite3

import hosts
import manual
import route
from hosts import SHOP, eventually, notes_of
from hosts_case import Booted, say
from idle_service import make_service, rows

ORDERS = (
    "CREATE TABLE orders(item); INSERT INTO orders VALUES('imported');"
    "CREATE TABLE rows(name, n)"
)


class SetupCommands(Booted):
    def test_the_package_has_the_same_route_as_the_tarball(self):
        three = db1, db2, db3 = [self.boot(hosts.package) for _ in range(3)]
        for host in three:
            host.type("useradd -r shop && apt install ./marmot_*.deb")
            make_service(host, "app", "row" if host is db1 else None)
        token = route.TOKEN.search(db1.type("marmot init -user shop db1 db2 db3"))[0]
        for host in db2, db3:
            host.write("/root/token", token)
            host.type("marmot join token")
            token = route.TOKEN.search(host.type("marmot token"))[0]
        for host in three:
            self.assertIn("reached 3 hosts", host.type("marmot connect app /srv/app/app.db"))
        self.assertIn("apt install", db2.type("marmot upgrade"))
        # The host gets another program, and the permissions of version 1.1.0.
        db2.type("cp /usr/bin/marmot old && echo >>old && mv old /usr/bin/marmot")
        db2.type("systemctl restart marmot-companion-app")
        db2.type("chown root /etc/marmot/secret && chmod 640 /etc/marmot/secret")
        db2.type("apt reinstall ./marmot_*.deb")
        db2.type("cmp /usr/bin/marmot /proc/$(systemctl show -P MainPID marmot-companion-app)/exe")
        self.assertEqual(db2.type("stat -c %a /etc/marmot/secret"), "400\n")
        db2.shut_down()
        db2.boot()
        db2.type("systemctl start app")  # It is not enabled.
        insert = "sqlite3 -cmd '.timeout 20000' /srv/app/app.db \"INSERT INTO t VALUES('later')\""
        self.assertTrue(eventually(lambda: db2.type("marmot status; :").startswith("healthy")))
        db2.type(f"(cd / && runuser -u shop -- marmot run -- {insert})")
        db1.type("marmot disconnect app")
        db3.type("marmot uninstall && apt purge marmot")
        for host in db1, db3:
            self.assertEqual(rows(host, "/srv/app/app.db"), ["row", "later"])


class Steps(Booted):
    # ---- the checked writer

    def notes(self, *these):
        return [path for h in these for path in h.path("/var/lib/shop").glob("*")]

    def assertWrite(self, *these):
        """The application on each of these hosts gets more rows acknowledged."""

        def count(host):
            return sum(map(self.acknowledged, self.notes(host)))

        for host in these:
            goal = count(host) + 10
            self.assertTrue(
                eventually(lambda h=host, n=goal: count(h) >= n, 60),
                host.type("journalctl -n 30 -u shop -u marmot"),
            )

    def assertRedundant(self, host):
        wanted = "nodes: 3 of 3 connected; failures tolerated: 1"
        self.assertTrue(eventually(lambda: wanted in host.type("marmot status; :"), 90, 1))

    def stop_writers(self, *these):
        for host in these:
            host.type("systemctl stop shop")

    def assertAllRows(self, *these):
        """Each host has every acknowledged row once, and no row that nobody wrote."""
        wanted, perhaps, errors = set(), set(), collections.Counter()
        for path in self.notes(*self.network.hosts):
            notes = notes_of(path)
            perhaps.add(f"{path.name} {len(notes) + 1}")  # if its host died
            for n, _, _, word in notes:
                (wanted if word == "ok" else perhaps).add(f"{path.name} {n}")
                errors[word] += word != "ok"
        query = (
            f"sqlite3 -cmd '.timeout 20000' {SHOP} \"SELECT name||' '||n FROM rows\""
        )
        for host in these:

            def rows(host=host):
                return host.type(query).splitlines()

            eventually(lambda: wanted <= self.saved | set(rows()))
            found = rows()
            self.assertEqual(wanted - self.saved - set(found), set(), host.name)
            self.assertEqual(len(found), len(set(found)), host.name)
            self.assertLessEqual(set(found), wanted | perhaps, host.name)
        say(f"{len(wanted)} rows acknowledged, none lost; errors: {dict(+errors)}")

    # ---- procedures

    def connect(self, *these):
        group, doctor, restart = manual.steps(
            "MANUAL-SETUP.md#connect-an-application"
        )
        (unit,) = manual.blocks("ini")["MANUAL-SETUP.md#connect-an-application"]
        for host in these:
            group.on(host)
            host.path("/etc/systemd/system/shop.service.d").mkdir()
            host.write(  # as `systemctl edit` does
                "/etc/systemd/system/shop.service.d/override.conf",
                unit,
            )
            host.type("systemctl daemon-reload")
            doctor.on(host)
            restart.on(host)

    def import_orders(self, db1, db2, db3):
        db2.type(f'mkdir /srv/shop && sqlite3 /srv/shop/shop.db "{ORDERS}"')
        bring, check = manual.steps("MANUAL-SETUP.md#import-an-existing-database")
        bring.on(db2)
        check.on(db1, db3)
        for host in db1, db2, db3:
            self.assertRegex(host.type(f"stat -c %U:%G:%a {SHOP}"), "^marmot:marmot:66")
        say("imported")

    def upgrade(self, *three):
        for host in three:
            before = host.type("marmot version")
            shutil.copy(hosts.package, host.path("/root/marmot_1.deb"))
            host.type("apt install ./marmot_*.deb")
            self.assertRedundant(host)
            running = json.loads(host.type("marmot info -json"))["version"]
            self.assertNotIn(running, before)
            self.assertWrite(*three)
        say(f"upgraded to {running}")

    def replace_and_promote(self, db1, db2, db3):
        """Returns the hosts that are left: three voters and a replica."""
        db3.pull_the_plug()
        self.assertWrite(db1, db2)
        remove, peers, *_ = manual.steps("OPERATING.md#replace-a-host")
        install, replica = manual.steps("MANUAL-SETUP.md#join-a-host")
        for command in remove.commands + peers.commands:  # The output has full host names.
            db1.type(command)
        db4 = self.boot(hosts.package)
        install.on(db4)
        self.assertRedundant(db4)
        self.connect(db4)
        self.assertWrite(db1, db2, db4)
        say("db4 has replaced db3")

        db5 = self.boot(hosts.package)
        install.on(db5)
        replica.on(db5)
        self.connect(db5)
        self.assertTrue(
            eventually(
                lambda: any("readonly" in p.read_text() for p in self.notes(db5))
            )
        )
        db4.type("marmot promote db5")
        self.assertWrite(db5)
        self.stop_writers(db2)
        db2.type("marmot demote db2")
        self.assertWrite(db1, db4, db5)
        say("db5 votes instead of db2")
        return db1, db4, db5, db2

    def back_up_and_restore(self, *voters):
        (others,) = manual.steps("RESTORE.md#backups")
        host = voters[0]
        host.type("marmot backup shop.db /var/backups/shop-1.db")
        others.on(host)
        host.type("zcat /var/backups/shop-*.gz | head -c 15 | grep -q '^SQLite format'")
        host.type("sqlite3 /var/backups/marmot-*/shop.db 'SELECT count(*) FROM rows'")
        self.assertWrite(*voters)
        printed = host.type("marmot restore -yes shop.db /var/backups/shop-1.db")
        saved = re.search(r"saved as (\S+)", printed)[1]
        self.assertWrite(*voters)

        def rows_of(path):
            file = sqlite3.connect(f"file:{path}?immutable=1", uri=True)
            self.addCleanup(file.close)
            return {row for (row,) in file.execute("SELECT name||' '||n FROM rows")}

        (backup,) = glob.glob(f"{host.path('/var/backups')}/shop-*.db")
        self.saved = rows_of(host.path(saved)) - rows_of(backup)
        self.assertTrue(self.saved)
        now = host.type(f"sqlite3 {SHOP} \"SELECT name||' '||n FROM rows\"")
        self.assertEqual(self.saved & set(now.splitlines()), set())
        say(f"restored; {len(self.saved)} later rows are in the saved copy")

    def secure(self, db1, db2, db3):
        monitor, firewall, check = manual.steps("ACCESS.md#ports-and-firewalls")
        (status,) = manual.steps("OPERATING.md#check-the-cluster")
        count = "journalctl -u marmot | grep -c secrets_read || :"
        for step in manual.steps("PEERS.md#change-the-secret"):
            before = {host: host.type(count) for host in (db1, db2, db3)}
            step.on(db1)
            for host, n in before.items():
                self.assertTrue(eventually(lambda h=host, n=n: h.type(count) != n))
        for host in db1, db2, db3:
            monitor.on(host)
            firewall.on(host)
            status.on(host)
        check.on(db2)
        self.assertWrite(db1, db2, db3)
        say("new secret, monitoring port and firewall")

    def recover_and_leave(self, survivor, replica, *lost):
        for host in lost:
            host.pull_the_plug()
        (recover,) = manual.steps("OPERATING.md#lose-the-majority")
        self.assertNotIn("-join", recover.on(survivor))
        survivor.type("systemctl start shop")
        self.assertWrite(survivor)
        replica.type("systemctl stop marmot")
        for name in "raft", "databases":
            replica.type(f"mv /var/lib/marmot/{name} /var/lib/marmot/{name}.old")
        replica.type("systemd-tmpfiles --create marmot.conf")
        replica.type("systemctl start marmot")
        self.assertTrue(eventually(lambda: "ready" in replica.type("marmot list"), 90))
        replica.type("systemctl start shop")
        self.assertWrite(survivor, replica)
        self.stop_writers(survivor, replica)
        self.assertAllRows(survivor, replica)
        for step in manual.steps("MANUAL-SETUP.md#leave-marmot"):
            step.on(survivor)
        survivor.type(f"sqlite3 {SHOP} \"INSERT INTO orders VALUES('plain')\"")
        self.assertAllRows(survivor)
        say("recovered from the loss of the majority, and left Marmot")

    # ---- tests

    def test_from_the_installation_to_leaving(self):
        three = self.install(hosts.package)
        self.import_orders(*three)
        self.connect(*three)
        self.assertWrite(*three)
        self.secure(*three)
        db1, db4, db5, db2 = self.replace_and_promote(*three)
        self.back_up_and_restore(db1, db4, db5)
        self.stop_writers(db1, db4, db5)
        self.assertAllRows(db1, db2, db4, db5)
        self.assertEqual(
            db5.type(f"sqlite3 {SHOP} 'SELECT * FROM orders'"), "imported\n"
        )
        self.recover_and_leave(db1, db2, db4, db5)

    def test_an_upgrade_from_the_released_package_and_a_reboot(self):
        three = self.install(hosts.old)
        self.connect(*three)
        self.assertWrite(*three)
        self.upgrade(*three)
        for host in three:
            host.shut_down()
        for host in three:
            host.boot()
            host.type("systemctl start shop")  # The first one has no majority yet.
        self.assertWrite(*three)
        db1, db4, db5, db2 = self.replace_and_promote(*three)
        self.back_up_and_restore(db1, db4, db5)
        self.stop_writers(db1, db4, db5)
        self.assertAllRows(db1, db2, db4, db5)

    def test_one_command_for_every_host(self):
        three = [self.boot(hosts.package) for _ in range(3)]
        for host in three:
            host.type("apt install ./marmot_1.deb")
        three[0].type(
            "for h in db2 db3; do scp /etc/marmot/secret $h:/etc/marmot; done"
        )
        for host in three:
            host.reader.follow("MANUAL-SETUP.md#one-command-for-every-host")
        for host in three:
            host.reader.wait_for_nodes()
            printed = host.type(
                "LD_PRELOAD=libmarmot-preload.so sqlite3 /srv/app.db "
                f"\"CREATE TABLE IF NOT EXISTS t(a); INSERT INTO t VALUES('{host.name}');"
                'SELECT a FROM t"'
            )
        self.assertEqual(printed.split(), ["db1", "db2", "db3"])
