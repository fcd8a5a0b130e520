"""A connected service returns by itself after its driver has lost track of a transaction."""

import json

import hosts
from application_route import PATIENCE, fetch
from hosts import do, eventually
from project_route import Projects, service

UNIT = "[Service]\nUser=shop\nRestart=no\nExecStart={}\n"
DATABASE = "/srv/shop/shop.db"
PROGRAM = f"/usr/local/bin/orders {DATABASE} 8000"


class DriverRestarts(Projects):
    def install_application(self, host):
        super().install_application(host)
        for name, linking in ("orders", "-Wl,--exclude-libs,ALL"), ("orders-static", "-static"):
            program, source = host.path(f"/usr/local/bin/{name}"), hosts.ROOT / "tests/hosts/orders.c"
            do("gcc", linking, "-o", program, source, "-l:libsqlite3.a", "-lm")

    def ask(self, host, path):
        return (fetch(host.address, 8000, path) or b"").decode()

    def connect_unit(self, command):
        (host,) = self.quick_cluster(1)
        host.write("/etc/systemd/system/shop.service", UNIT.format(command))
        host.type("chown shop /srv/shop && systemctl daemon-reload && systemctl start shop")
        self.assertServes(host)
        printed = host.type(f"marmot connect -check 8000 shop.service {DATABASE}")
        self.assertServes(host)
        return host, printed

    def assertReturns(self, host, reason):
        self.assertTrue(eventually(lambda: self.ask(host, "/add") == "ok", PATIENCE, 0.5))
        self.assertIn(reason, host.type("marmot status; :"))
        self.assertIn("program_restarted", host.type("journalctl -u marmot"))

    def check_exit(self, host, database=DATABASE):
        """The transaction fails when the node is back, so the companion comes too late."""
        self.assertEqual(self.ask(host, "/begin"), "ok")
        host.kill_node("marmot")
        host.type("sleep 6")
        self.assertEqual(self.ask(host, "/commit"), "disk I/O error")
        self.assertEqual(self.ask(host, "/add"), "")
        self.assertReturns(host, "exits with status 75")
        self.assertEqual(host.type(f"sqlite3 -readonly {database} 'SELECT count(*) FROM orders'").strip(), "1")

    def test_a_unit_with_the_library(self):
        host, printed = self.connect_unit(PROGRAM)
        self.assertIn("shop.service uses sqlx", printed)
        self.check_exit(host)

        self.assertEqual(self.ask(host, "/begin"), "ok")
        host.type("systemctl stop marmot")
        self.assertEqual(self.ask(host, "/commit"), "disk I/O error")
        failed = "grep ^failed /run/marmot-companion-shop/state; :"
        self.assertTrue(eventually(lambda: host.type(failed), PATIENCE, 0.5))
        host.type("systemctl start marmot")
        self.assertTrue(eventually(lambda: fetch(host.address, 6011, "/health"), PATIENCE, 0.01))
        self.assertEqual(self.ask(host, "/add"), "ok")
        self.assertReturns(host, "shop.service was restarted")

    def test_a_static_program_behind_a_wrapper(self):
        command = PROGRAM.replace("orders", "orders-static")
        self.check_exit(self.connect_unit(f"sh -c '{command}; true'")[0])

    def test_a_compose_service(self):
        (host,) = self.quick_cluster(1)
        command = "chown shop /data; exec gosu shop /usr/local/bin/orders /data/shop.db 8080"
        shop = service(command, "./data:/data", ports=["8000:8080"], restart="no")
        self.deploy([host], json.dumps({"services": {"shop": shop}}))
        host.type("marmot connect -compose /srv/shop shop /data/shop.db")
        self.assertServes(host)
        self.check_exit(host, "/srv/shop/data/shop.db")
