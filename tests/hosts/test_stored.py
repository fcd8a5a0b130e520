"""Status names the directories in which a running singleton stores files."""

import re

from application_route import PATIENCE, ApplicationRoute
from hosts import eventually

DATABASE = "/srv/shop/shop.db"
PROGRAM = """#!/bin/sh
while sleep 0.2; do
    [ ! -e /srv/orders/next ] || { sh /srv/orders/next; rm /srv/orders/next; }
done
"""
HARMLESS = "cache/page", "logs/today", "shop.log", "shop.pid", "scratch/gone"


class Stored(ApplicationRoute):
    def install_application(self, host):
        host.path("/srv/shop/program").mkdir(parents=True)
        host.write("/srv/shop/program/run", PROGRAM)
        host.write("/etc/systemd/system/keeper.service", "[Service]\nUser=shop\nExecStart=/srv/shop/program/run\n")

    def store(self, *paths, then=":"):
        """Lets the service write the files, which are relative to /srv/shop."""
        script = "".join(f'mkdir -p "$(dirname "{path}")"; date >"{path}"\n' for path in paths)
        self.host.write("/srv/orders/draft", f"cd /srv/shop\n{script}{then}\n")
        self.host.type("chown shop /srv/orders/draft && mv /srv/orders/draft /srv/orders/next")
        self.assertTrue(eventually(lambda: not self.host.path("/srv/orders/next").exists()))

    def assertReport(self, pattern):
        """A reload of systemd causes an inspection."""

        def found():
            return re.search(pattern, self.host.type("systemctl daemon-reload; marmot status -all; :"))

        self.assertTrue(eventually(found, PATIENCE, 2), self.host.type("marmot status -all; :"))
        self.assertEqual(self.verdict(self.host), "degraded")
        return found()[0]

    def mirrored(self):
        return re.findall(r"^files (.*)", self.host.type("cat /etc/marmot/marmot.applications/keeper"), re.MULTILINE)

    def test_exactly_the_directories_of_data_are_advised(self):
        (self.host,) = one = self.quick_cluster(1)
        self.host.type(f"""sqlite3 {DATABASE} VACUUM; chmod +x /srv/shop/program/run
            chown -R shop: /srv/shop; install -d -o shop /mnt/videos /srv/orders""")
        self.assertNotIn("-files", self.host.type(f"marmot connect -singleton keeper {DATABASE}"))

        self.store(*HARMLESS, "media/2027/01/script.py", "media/images/a.png", then="rm scratch/gone")
        self.assertReport(f"marmot connect -add -files /srv/shop/media keeper.service [^ ]*{DATABASE}")
        self.host.type("systemctl restart marmot marmot-companion-keeper")
        self.host.type(self.assertReport(f"marmot connect -add -files /srv/shop/media keeper.service [^ ]*{DATABASE}"))

        self.host.type("runuser -u shop -- ln -s /mnt/videos /srv/shop/media/videos")
        self.assertIn("link /srv/shop/media/videos. To mirror them, add -files /mnt/videos.", self.host.type(f"marmot connect -add -dry-run keeper {DATABASE}"))
        self.store("media/videos/a.mp4", "program/state")
        self.host.type(self.assertReport(f"marmot connect -add -files /mnt/videos keeper.service [^ ]*{DATABASE}"))
        self.assertEqual(self.mirrored(), ["/srv/shop/media", "/mnt/videos"])

        self.assertReport("/srv/shop/program/state. Its directory has code")
        self.host.type(f"marmot connect -add -local /srv/shop/program/state keeper {DATABASE}")
        self.assertNotIn("do not get", self.host.type("marmot drill keeper; marmot status -all"))
        self.assertHealthy(one)
