"""marmot connect and disconnect after marmot rename of a singleton's database."""

import json

from hosts import eventually
from one_host import OneHost, states, write_service

PATH = "/srv/shop/shop.db"
CONNECT = "marmot connect -singleton -files /srv/uploads shop {}" + PATH


def databases(host):
    return sorted(d["name"] for d in json.loads(host.type("marmot status -json; :"))["databases"])


class Renamed(OneHost):
    def assertStandby(self, host, expected):
        self.assertEqual(databases(host), expected)
        self.assertEqual(states(host, "shop"), ["inactive"])
        self.assertNoted(host, PATH, "shop", 1)

    def test_either_name_makes_a_standby_of_the_same_database(self):
        db1, db2, db3 = three = self.three_hosts()
        for host in three:
            host.type("install -d -o shop /srv/shop /srv/uploads")
            write_service(host, "shop", PATH)
        db1.type(f"(cd / && runuser -u shop sqlite3 {PATH} VACUUM)")
        db1.type(CONNECT.format(""))
        self.assertNoted(db1, PATH, "shop", 1)
        db1.type("marmot rename srv-shop-shop.db orders")
        expected = databases(db1)
        for host, name in (db2, ""), (db3, "orders="):
            self.assertTrue(eventually(lambda host=host: databases(host) == expected))
            host.type(CONNECT.format(name))
            self.assertStandby(host, expected)
        # The node's own copy now gets the new name, as on a host that joins later.
        db2.type("marmot disconnect shop")
        self.assertEqual(databases(db2), expected)
        db2.type(CONNECT.format("") + " -keep cluster")
        self.assertStandby(db2, expected)
