"""A follower on a host outside the cluster, as a service and as a container."""

import shutil

import hosts
import images
import manual
import route
from hosts import SHOP, do, eventually

COPY = "/var/cache/marmot-follow/shop/shop.db"
COUNT = "'SELECT count(*) FROM t'"
APPLICATION = f"""\
services:
  application:
    image: localhost/plain
    user: nobody
    command: sleep infinity
    init: true
    volumes: [{images.USR}]
"""


class Followers(route.Route):
    def start_source(self):
        """Returns a host with a database of one row, and another one with its token."""
        (source,) = self.quick_cluster(1)
        source.type("echo bind-follow :8612 >>/etc/marmot/marmot.conf; systemctl restart marmot")
        self.commit(source, "CREATE TABLE t(x); INSERT INTO t VALUES(1)")
        source.type("marmot follow-token edge shop.db >token")
        edge = self.boot(2)
        shutil.copy(source.path("/root/token"), edge.path("/root"))
        return source, edge

    def commit(self, source, sql):
        source.type(f"runuser -u shop -- marmot run -- sqlite3 {SHOP} '.timeout 30000' '{sql}'")

    def assertFollows(self, source, count):
        before = int(count())
        self.commit(source, "INSERT INTO t VALUES(2)")
        self.assertTrue(eventually(lambda: int(count()) == before + 1))


class Service(Followers):
    def test_the_unit_has_a_copy_when_it_has_started_and_survives_a_power_cut(self):
        source, edge = self.start_source()
        for step in manual.steps("COPIES.md#with-systemd"):
            step.on(edge)
        edge.type("useradd -G marmot analyst")

        def count():
            return edge.type(f"runuser -u analyst -- sqlite3 -cmd '.timeout 9000' {COPY} {COUNT}")

        self.assertEqual(int(count()), 1)
        self.assertFollows(source, count)
        edge.type(f"! runuser -u nobody -- cat {COPY}")

        edge.pull_the_plug()
        self.commit(source, "INSERT INTO t VALUES(3)")
        edge.link("up")
        edge.boot()
        edge.type("systemctl start marmot-follow@shop")
        self.assertEqual(int(count()), 3)
        edge.type("systemctl stop marmot-follow@shop")
        self.assertEqual(int(count()), 3)

        edge.write("/etc/marmot/follow-shop.env", "FLAGS=-dir\nCOPY=copies\n")
        edge.type("systemctl start marmot-follow@shop")
        copy = COPY.replace("shop.db", "copies/shop.db")
        self.assertEqual(int(edge.type(f"runuser -u analyst -- sqlite3 {copy} {COUNT}")), 3)


class Container(Followers):
    layer = images.LAYER

    @classmethod
    def prepare(cls):
        super().prepare()
        do("make", "-s", "-C", hosts.ROOT, "image-root")

    def install_application(self, host):
        if host.number == 2:
            images.install(host)
            do("cp", "-a", hosts.ROOT / "build/portable/amd64/image", host.path("/root/image"))
            for name in "Containerfile", "compose-follower.yaml":
                shutil.copy(hosts.ROOT / "container" / name, host.path("/root"))
            host.write("/root/application.yaml", APPLICATION)

    def test_an_application_reads_the_copy_on_a_read_only_mount(self):
        source, edge = self.start_source()
        source.type(f"marmot follow-token -from {source.address} web shop.db >token")
        shutil.copy(source.path("/root/token"), edge.path("/root"))
        images.load(edge, "plain")
        edge.type("docker build -q -t marmot -f Containerfile image")
        edge.type("chown 999 token; chmod 600 token")
        compose = "docker compose -f compose-follower.yaml -f application.yaml"
        edge.type(f"{compose} up -d")

        def count():
            sqlite = "sqlite3 -cmd '.timeout 9000' /data/shop.db"
            return edge.type(f"{compose} exec -T application {sqlite} {COUNT} </dev/null")

        self.assertEqual(int(count()), 1)
        self.assertFollows(source, count)
        edge.type(f"{compose} restart follower")
        self.assertFollows(source, count)
