"""Applications with their own nodes on the same hosts, from the tarball and the package."""

import json
import re
import shutil

import hosts
import manual
import route
from hosts import eventually
from hosts_case import Booted
from idle_service import make_service, rows

APPLICATIONS = "shop", "blog"
LISTENER = """\
[Service]
Type=notify
NotifyAccess=all
ExecStart=/usr/bin/python3 -c 'import os, socket, time; s = socket.create_server(("", {port})); \
os.system("systemd-notify --ready"); time.sleep(9999)'
"""


class NamedNodes:
    """`self.three` have the default node, which runs as the user shop."""

    def join_others(self, said):
        for host in self.three[1:]:
            host.write("/root/token", route.TOKEN.search(said)[0])
            host.type("marmot join token")

    def install_services(self):
        for host in self.three:
            host.type("useradd -r blog")
            for name in APPLICATIONS:
                make_service(host, name, name if host is self.three[0] else None, user=name)
            host.type("systemctl -q enable shop blog && marmot connect shop /srv/shop/shop.db")

    def add_blog(self):
        init, connect = manual.steps("OPERATING.md#add-another-application")
        self.join_others(init.on(self.three[0]))
        connect.on(*self.three)

    def assertReplicates(self, row, names=APPLICATIONS):
        for name in names:
            path = f"/srv/{name}/{name}.db"
            insert = f"sqlite3 -cmd '.timeout 60000' {path} \"INSERT INTO t VALUES('{row}')\""
            self.three[1].type(f"(cd / && runuser -u {name} -- marmot run -- {insert})")
            for host in self.three:
                self.assertTrue(eventually(lambda h=host, p=path: rows(h, p)[-1:] == [row]))
                self.assertEqual(rows(host, path)[0], name)

    def assertHealthy(self):
        for host in self.three:

            def status(host=host):
                return host.type("marmot status; :")

            self.assertTrue(eventually(lambda: status().startswith("healthy"), 60), status())

    def pid(self, host, unit):
        return int(host.type(f"systemctl show --value -p MainPID {unit}"))


class Tarball(NamedNodes, route.Route):
    def setUp(self):
        super().setUp()
        self.three = self.three_hosts()
        self.install_services()

    def status(self, host):
        nodes = json.loads(host.type("marmot status -json"))["nodes"]
        self.assertEqual(nodes["blog"]["node"]["version"], nodes["default"]["node"]["version"])
        return nodes["blog"]

    def test_two_applications_stay_apart_from_init_to_uninstall(self):
        db1, db2, _ = self.three
        shop_node = self.pid(db1, "marmot")
        self.add_blog()
        self.assertEqual(self.pid(db1, "marmot"), shop_node)
        self.assertReplicates("first")
        db1.type("! runuser -u blog -- cat /etc/marmot/secret")
        db1.type("! runuser -u shop -- cat /etc/marmot-blog/secret")
        self.assertIn("belongs to the node blog", db1.type("! marmot disconnect -name default blog"))
        db1.type("useradd -r wiki")
        make_service(db1, "wiki", "row", user="wiki")
        said = db1.type("! marmot connect wiki /srv/wiki/wiki.db")
        self.assertIn("marmot init -name wiki -user wiki db1 db2 db3\n", said)

        self.reboot(self.three)
        self.assertHealthy()
        self.assertReplicates("rebooted")
        self.upgrade(self.three)
        self.assertReplicates("upgraded")
        self.assertIn("another version", db1.type("! /root/marmot-*/bin/marmot init -name wiki db1"))

        db2.type("marmot disconnect blog")
        self.assertEqual(rows(db2, "/srv/blog/blog.db"), ["blog", "first", "rebooted", "upgraded"])
        for host in self.three:
            host.type("marmot uninstall -name blog && ! ls -d /etc/marmot-blog /etc/*/*/*marmot@blog*")
        self.assertHealthy()
        self.assertReplicates("alone", ["shop"])

    def test_a_service_that_starts_as_root_joins_the_node_of_its_database(self):
        """Its user does not tell which node is meant, as with PHP-FPM."""
        db1 = self.three[0]
        self.add_blog()
        make_service(db1, "pool", user="root")
        said = db1.type("marmot connect -add blog pool /srv/blog/blog.db")
        self.assertNotIn("could be meant", said)
        self.assertRegex(said, "pool.service is connected to .* through LD_PRELOAD")

    def test_the_remedy_for_a_busy_port_works(self):
        db1, db2, db3 = self.three
        init = "marmot init -name blog -user blog db1 db2 db3"
        said = db1.type(init)
        port = re.search(r"TCP port (\d+) between", said)[1]
        db3.write("/etc/systemd/system/listener.service", LISTENER.format(port=port))
        db3.type("systemctl start listener")
        for host in db2, db3:
            host.write("/root/token", route.TOKEN.search(said)[0])
        db2.type("marmot join token")
        refusal = db3.type("! marmot join token")
        self.assertIn(f"another program uses TCP port {port}", refusal)

        self.join_others(db1.type(f"{init} {re.search('-port [0-9]+', refusal)[0]}"))
        for host in self.three:
            host.type("marmot connect blog /srv/blog/blog.db")
        self.assertReplicates("moved")


class Released(NamedNodes, route.Route):
    @classmethod
    def prepare(cls):
        route.released_tarball(route.VERSION_1_3)

    def test_a_host_of_1_3_0_exchanges_tokens_with_a_new_one(self):
        old, new, other = (self.boot(number) for number in (1, 2, 3))
        for host in old, other:
            host.type("rm marmot-*.tar.gz")
            shutil.copy(route.released_tarball(route.VERSION_1_3), host.path("/root"))
        self.init(old)
        self.join(new)
        self.token = new.type("marmot token")
        self.assertIn("The cluster has 3 voters", self.join(other))
        other.type("grep -x 'bind-monitor 0.0.0.0:6011' /etc/marmot/marmot.conf")


class Package(NamedNodes, Booted):
    def test_the_package_restarts_stops_and_purges_named_nodes(self):
        self.three = db1, db2, db3 = [self.boot(hosts.package) for _ in range(3)]
        for host in self.three:
            host.type("useradd -r blog && apt install ./marmot_*.deb")
            make_service(host, "blog", "blog" if host is db1 else None, user="blog")
        self.add_blog()
        # The package's template for the default node is no second node.
        self.assertIn("/srv/blog/blog.db", db1.type("marmot list"))

        before = self.pid(db2, "marmot@blog")
        db2.type("apt reinstall ./marmot_*.deb")
        self.assertNotIn(self.pid(db2, "marmot@blog"), (0, before))
        self.assertReplicates("reinstalled", ["blog"])

        db3.type("apt purge marmot && ! ls /etc/marmot-blog/secret")
        self.assertEqual(self.pid(db3, "marmot@blog"), 0)
        self.assertEqual(rows(db3, "/srv/blog/blog.db"), ["blog", "reinstalled"])
