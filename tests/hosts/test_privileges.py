"""Local users can do no more than SECURITY.md says."""

import re
import shutil

import hosts
import manual
import route
from hosts import eventually
from one_host import OneHost, states, write_service

DB = "/srv/shop/a.db"
CONNECT = f"marmot connect -singleton -files /srv/shop/keys shop {DB}"
AS_SHOP = "runuser -u shop --"
VERSION_1_1 = "5b649a85"
ALL_FILES = (
    r"find /etc /opt /run /srv /tmp /usr/local /var /dev/shm"
    r" \( -ipath '*marmot*' -o -path '/srv/shop/*' -o -path '/srv/archive/*' \) -print0 2>/dev/null"
)


class Root(OneHost):
    def test_exec_gives_the_unit_environment_only_to_its_command(self):
        host = self.alone()
        host.type("mkdir -p /srv/shop/bin")
        host.write("/srv/shop/bin/systemctl", '#!/bin/sh\ntouch /srv/ran\nexec /bin/systemctl "$@"\n')
        host.write("/etc/shop.env", "FIRST=1\nGONE=1\n")
        host.write("/srv/shop/shared.env", "SECOND=2\n")
        host.write("/etc/other.env", "OTHERS=1\n")
        host.type("chmod 600 /etc/*.env; chmod +x /srv/shop/bin/*; chown -R shop /srv/shop")
        host.type(f"{AS_SHOP} ln -s shared.env /srv/shop/env; {AS_SHOP} sqlite3 {DB} VACUUM")
        settings = """User=shop
            Environment=PATH=/srv/shop/bin:/usr/bin
            EnvironmentFile=/etc/shop.env
            EnvironmentFile=-/etc/missing.env
            EnvironmentFile=/srv/shop/env
            UnsetEnvironment=GONE
            StateDirectory=shop shop/more
            RuntimeDirectory=shop"""
        write_service(host, "shop", DB, more=settings)
        host.type(f"marmot connect shop {DB}")
        unit = host.type(r"tr '\0' '\n' </proc/$(systemctl show -P MainPID shop)/environ")
        tool = host.type("PATH=/srv/shop/bin:$PATH ROOTS=1 TERM=vt100 marmot exec shop -- env")
        host.type("! test -e /srv/ran")
        differences = set(unit.splitlines()) ^ set(tool.splitlines())
        of_one_run = "INVOCATION_ID|JOURNAL_STREAM|SYSTEMD_EXEC_PID|MEMORY_PRESSURE|LD_PRELOAD|MARMOT_"
        self.assertEqual([v for v in differences if not re.match(of_one_run, v)], ["TERM=vt100"])
        host.type("systemctl stop shop && marmot exec shop -- touch /run/shop/file")

        host.type(f"{AS_SHOP} ln -sf /etc/other.env /srv/shop/env")
        self.assertIn("EnvironmentFile", host.type("! marmot exec shop -- env"))
        host.type("rm /etc/systemd/system/shop.service && systemctl daemon-reload")
        self.assertIn("cannot tell the user", host.type("! marmot exec shop -- id"))
        host.type("ln -s /bin/false /usr/local/bin/systemctl")
        self.assertIn("cannot read the unit", host.type("! marmot exec shop -- id"))

    def test_connect_follows_a_link_only_where_its_user_can_write(self):
        host = self.alone()
        host.type("mkdir /etc/target; install -d -o shop /srv/shop{,/7,/7/uploads}")
        host.type(f"{AS_SHOP} sqlite3 /srv/shop/7/a.db VACUUM")
        host.type(f"for name in current data; do {AS_SHOP} ln -s 7 /srv/shop/$name; done")
        write_service(host, "shop", "/srv/shop/current/a.db")
        connect = "marmot connect -singleton -files /srv/shop/data/uploads shop /srv/shop/current/a.db"
        host.type(connect)
        for name in "data", "current":
            for target in "/etc/target", "/etc/target/new", "new/../../../etc/target":
                host.type(f"{AS_SHOP} ln -sfn {target} /srv/shop/{name}")
                self.assertIn("root does not follow", said := host.type(f"! {connect}"))
                self.assertNotIn("Stopping", said)
            host.type(f"{AS_SHOP} ln -sfn 7 /srv/shop/{name}")
        self.assertEqual(host.type("ls -A /etc/target"), "")


class PrivateApplication(OneHost):
    """Its user has the primary group nogroup, and its own files have mode 600."""

    def set_up(self, count, tarball=None):
        cluster = [self.boot(number + 1) for number in range(count)]
        for host in cluster:
            if tarball:
                host.type("mkdir new && mv marmot-*.tar.gz new")
                shutil.copy(tarball, host.path("/root"))
            shutil.copy(hosts.ROOT / "tests/hosts/reach.py", host.path("/srv"))
            host.type("usermod -g nogroup shop && useradd -r stranger")
            host.type("install -d -o shop -g nogroup /srv/shop")
            write_service(host, "shop", DB)
        first, *others = cluster
        files = f"umask 077; mkdir /srv/shop/keys; echo hush-hush >/srv/shop/keys/key; sqlite3 {DB} VACUUM"
        first.type(f"{AS_SHOP} sh -ec '{files}'")
        if others:
            self.init(first)
        else:
            first.type("install -d -o shop -g nogroup /srv/archive && tar xf marmot-*.tar.gz")
            first.type("marmot-*/bin/marmot init -user shop -archive /srv/archive db1")
        for host in others:
            self.join(host)
        for host in cluster:
            host.type(CONNECT)
            self.assertTrue(eventually(host.path("/srv/shop/keys/key").exists))
        return cluster

    def reach(self, host, user):
        probe = "python3 /srv/reach.py hush-hush $(cat /etc/marmot/secret)"
        return host.type(f"{ALL_FILES} | runuser -u {user} -- {probe}").splitlines()

    def assertClosed(self, host):
        self.assertIn("read /etc/marmot/secret", self.reach(host, "shop"))
        for user in "stranger", "nobody":
            self.assertEqual(self.reach(host, user), [], (host.name, user))
        for user in "stranger", "nobody", "shop", "root":
            request = f"runuser -u {user} -- curl -so /dev/null -w %{{http_code}} localhost:6010"
            self.assertEqual(host.type(f"{request}/status").strip(), "200")
            for call in "/backup/srv-shop-a.db", "/drop/srv-shop-a.db -X POST":
                self.assertIn(host.type(request + call).strip(), ("401", "403"))


class OtherUsers(PrivateApplication):
    def test_the_active_host_and_its_standbys_are_closed(self):
        for host in self.set_up(3):
            self.assertClosed(host)

    def test_only_the_administrator_shares_the_databases(self):
        (host,) = self.set_up(1)
        host.type("marmot verify -archive && systemd-tmpfiles --create marmot.conf")
        self.assertClosed(host)
        host.type(f"chmod 700 /srv/shop && chmod 666 {DB} && systemctl restart marmot")
        self.assertTrue(eventually(lambda: host.type("marmot status; :").startswith("healthy")))
        self.assertClosed(host)
        host.type("sed -i 's/2700 shop .*/2770 shop stranger/' /etc/tmpfiles.d/marmot.conf")
        host.type("systemd-tmpfiles --create marmot.conf")
        self.assertIn("Kept the permissions", host.type("marmot upgrade"))
        self.assertIn("write /var/lib/marmot/databases", self.reach(host, "stranger"))
        self.assertEqual(self.reach(host, "nobody"), [])


class UpgradeOfOpenHosts(PrivateApplication):
    @classmethod
    def prepare(cls):
        route.released_tarball(VERSION_1_1)
        route.released_tarball(route.VERSION_1_3)

    def old_programs(self, host):
        return host.type("grep -ls '/opt/marmot/.*deleted' /proc/[0-9]*/maps; :").split()

    def test_a_stopped_upgrade_closes_the_files(self):
        three = self.set_up(3, route.released_tarball(VERSION_1_1))
        upgrade = "cd /root/new && tar xf marmot-*.tar.gz && marmot-*/bin/marmot upgrade"
        self.assertIn("stop all nodes", three[0].type(f"! ({upgrade})"))
        for host in three:
            self.assertIn("read /etc/marmot/secret", self.reach(host, "nobody"))
            host.type("systemctl stop marmot-companion-shop marmot")
        for host in three:
            host.reader.begin(f"{upgrade} && systemctl start marmot-companion-shop")
        for host in three:
            self.assertRegex(host.reader.end(), "Warning: .*nobody.*replace the secret")
        for host in three:
            self.assertClosed(host)
            self.assertVerdict(host, "^healthy")

    def test_a_rolling_upgrade_ends_every_old_program(self):
        three = self.set_up(3, route.released_tarball(route.VERSION_1_3))
        (upgrade,) = manual.steps("UPGRADE.md#upgrade-the-hosts")
        restart = "systemctl restart marmot-companion-shop"
        (active,) = [host for host in three if states(host, "shop") == ["active"]]
        standbys = [host for host in three if host is not active]
        for host in standbys:
            host.type("cd /root/new")
            upgrade.on(host)
            self.assertClosed(host)
            self.assertVerdict(host, "^healthy")
            host.type("systemctl stop marmot-companion-shop")
        # Without a standby, the singleton stays and keeps its companion.
        self.assertVerdict(active, "has no standby")
        active.type("cd /root/new")
        self.assertIn(restart, upgrade.on(active))
        self.assertClosed(active)
        for host in standbys:
            host.type("systemctl start marmot-companion-shop")
        self.assertEqual([host for host in three if self.old_programs(host)], [active])
        self.assertVerdict(active, f"^warning.*{restart}")
        active.type(restart)
        for host in three:
            self.assertVerdict(host, "^healthy")
            self.assertEqual(self.old_programs(host), [])
            # The restarted standby is unfit until it has compared its files.
            eventually(lambda h=host: "warning" not in h.type("marmot status"))
            self.assertNotIn("warning", host.type("marmot status"))
