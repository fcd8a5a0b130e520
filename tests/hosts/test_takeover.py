"""One takeover on three hosts, with the guide's settings and its load balancer."""

from application_route import ApplicationRoute, fetch
from shop_route import NAMES, SHOP, ShopRoute


class Takeover(ShopRoute, ApplicationRoute):
    def passing(self, three, path):
        return [host for host in three if fetch(host.address, 6011, path) is not None]

    def test_a_standby_continues_with_every_acknowledged_row(self):
        three = self.three_hosts()
        self.start_balancer()
        self.run_alone(three[0], "old")
        for host in three:
            host.type(f"marmot connect -singleton -check 8000 shop {SHOP}")
        self.assertHealthy(three)
        client = self.run_client(self.add)
        self.assertProgress({"shop": client}, "the start")
        lost = self.active(three, "shop")
        self.assertEqual(self.passing(three, "/health"), [lost])
        self.assertEqual(self.passing(three, "/health?check=node"), three)
        self.lose(lost)
        self.assertProgress({"shop": client}, "a lost host")
        self.bring_back(lost)
        self.assertHealthy(three)
        self.assertIsNot(self.active(three, "shop"), lost)
        self.assertRows(three, client, SHOP, NAMES)
