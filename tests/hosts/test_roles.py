"""Hosts get their ids in the order of marmot init, and their roles from marmot join."""

import shutil

import route
from hosts import eventually
from shop_route import NAMES, SHOP, ShopRoute

MARMOT = "tar xf marmot-*.tar.gz && marmot-*/bin/marmot"
CONNECT = f"marmot connect shop {SHOP}"
REPORTS = """\
[Service]
User=shop
WorkingDirectory=/srv/shop
ExecStart=/usr/bin/gunicorn --bind 0.0.0.0:8000 shop
"""


class Members(ShopRoute):
    def join_with(self, host, flags):
        host.write("/root/token", self.token)
        return host.type(f"{MARMOT} join {flags} token")

    def assertMembers(self, host, expected):
        def members():
            return {
                peer["id"]: f"{peer['host'].split('.')[0]} {'witness' if peer['witness'] else peer['role']}"
                for peer in self.status(host)["peers"]
            }

        eventually(lambda: members() == expected)
        self.assertEqual(members(), expected)

    def assertHealthy(self, *hosts):
        for host in hosts:
            eventually(lambda host=host: host.type("marmot status; :").startswith("healthy"))
            self.assertRegex(host.type("marmot status; :"), "^healthy")


class Roles(Members):
    def test_two_hosts_a_witness_and_a_replica(self):
        db1, db2, db3, db4 = map(self.boot, (1, 2, 3, 4))
        self.balancer = db4
        self.token = route.TOKEN.search(db1.type(f"{MARMOT} init -user shop db2 db3 db1"))[0]
        db2.write("/root/token", self.token)
        said = db2.type("tar xf marmot-*.tar.gz && ! marmot-*/bin/marmot join -role replica -timeout 3 token")
        self.assertIn("repeat marmot join without -role", said)
        self.join_with(db2, "")
        db3.type("userdel shop")
        self.assertIn("This host is a witness. The cluster has 3 voters", self.join_with(db3, "-role witness"))
        self.assertMembers(db1, {1: "db2 voter", 2: "db3 witness", 3: "db1 voter"})
        self.run_alone(db1, "old")
        for host in db1, db2:
            self.assertIn("reached 2 hosts", host.type(CONNECT))
        self.assertHealthy(db1, db2, db3)

        # The vacant vote would go to a host that joins without -role.
        self.discard(db3)
        self.assertIn("node 2 (db3) is no longer a member", db1.type("marmot remove db3"))
        self.assertIn("This host is a replica", self.join_with(db4, "-role replica -write-through"))
        db4.type(CONNECT)
        db3 = self.boot(3)
        self.assertIn("This host is a witness", self.join_with(db3, "-role witness"))
        self.assertMembers(db1, {1: "db2 voter", 3: "db1 voter", 4: "db4 replica", 5: "db3 witness"})
        self.assertIn("Nothing to change", self.join_with(db3, "-role witness"))
        self.assertIn("This host is a witness", db3.type("marmot-*/bin/marmot upgrade"))
        self.assertHealthy(db1, db2, db3, db4)

        self.discard(db1)
        self.assertTrue(eventually(lambda: self.add("new", "db4:8000")))
        self.assertEqual(sorted(db2.type(f"sqlite3 {SHOP} '{NAMES}'").split()), ["new", "old"])
        db3.type("test -z \"$(find /var/lib/marmot -name '*shop*')\" && marmot uninstall")


class ReadReplica(Members):
    def test_a_service_that_only_reads_is_connected_on_a_replica(self):
        db1, db2 = self.boot(1), self.boot(2)
        self.balancer = db1
        self.token = route.TOKEN.search(db1.type(f"{MARMOT} init -user shop db1"))[0]
        self.run_alone(db1, "old")
        db1.type(CONNECT)
        self.assertIn("can read the databases, but not write", self.join_with(db2, "-role replica"))
        said = db2.type("! marmot join -role replica -write-through token")
        self.assertIn("already joined without -write-through", said)

        # It has another name than the service that writes.
        db2.write("/etc/systemd/system/reports.service", REPORTS)
        said = db2.type(f"marmot connect -check 8000 reports {SHOP}")
        self.assertIn(f"reports.service can read {SHOP}. Its writes fail here", said)
        self.assertTrue(self.add("new", "db1:8000"))
        self.assertTrue(eventually(lambda: "new" in db1.type("curl -s db2:8000/groups; :")))
        db1.type("curl -sf db2:6011/health")
        self.assertHealthy(db1, db2)
        self.assertFalse(self.status(db1)["databases"][0]["copies"][1]["in_step"])


class ReleasedHosts(Members):
    @classmethod
    def prepare(cls):
        route.released_tarball(route.VERSION_1_3)

    def test_the_token_of_1_3_0_joins_and_an_upgrade_keeps_the_ids(self):
        """Only db1 runs the release, which prints the token."""
        three = db1, db2, db3 = [self.boot(number) for number in (1, 2, 3)]
        db1.path("/root/old").mkdir()
        shutil.copy(route.released_tarball(route.VERSION_1_3), db1.path("/root/old"))
        self.token = route.TOKEN.search(db1.type(f"(cd old && {MARMOT} init -user shop db1 db2 db3)"))[0]
        self.join_with(db2, "")
        self.assertIn("The cluster has 3 voters", self.join_with(db3, ""))
        self.assertHealthy(*three)
        members = {self.status(host)["node"]["id"]: f"{host.name} voter" for host in three}
        self.assertEqual(len(members), 3)
        db1.type(f"{MARMOT} upgrade")
        for host in three:
            self.assertMembers(host, members)
