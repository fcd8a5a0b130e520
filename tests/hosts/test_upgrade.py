"""A singleton with mirrored files and an archive is upgraded from 1.0.0 under load."""

import shutil

import bucket
import manual
import route
from gallery_route import GalleryRoute
from hosts import eventually
from hosts_case import say
from shop_route import NAMES, SHOP

CONNECT = "marmot connect -singleton -files /srv/shop/uploads web.service /srv/shop/"
# Each upload contains its own name.
INTACT_UPLOADS = r"grep -r '' /srv/shop/uploads | sed -n 's,.*/\(.*\):\1$,\1,p'"


class Upgrade(GalleryRoute):
    @classmethod
    def prepare(cls):
        super().prepare()
        route.released_tarball()
        bucket.prepare()

    def set_up_released(self):
        self.balance(("http", 8080, 8000, 6011))
        bucket.start(self.balancer)
        three = [self.boot(number) for number in (1, 2, 3)]
        for host in three:
            host.type("mkdir new && mv marmot-*.tar.gz new")
            shutil.copy(route.released_tarball(), host.path("/root"))
        three[0].type("systemctl start web")
        self.upload_to_plain_host(three[0])
        self.create_cluster(three, "-user shop")
        bucket.turn_on_the_archive(three)
        for host in three:
            host.type(f"systemctl -q enable web && {CONNECT}")
        self.assertHealthy(three)
        return three

    def assertUploads(self, three, names):
        for host in three:

            def missing(host=host):
                return names - set(host.type(INTACT_UPLOADS).split())

            self.assertTrue(eventually(lambda: not missing()), (host.name, missing()))
        say(f"all {len(names)} uploads are on every host")

    def assertArchived(self, host, time, names):
        host.type(f"marmot restore -o before.db s3://backups/prod/shop.db -at '{time}'")
        self.assertLessEqual(names, set(host.type(f"sqlite3 before.db '{NAMES}'").split()))

    def test_nothing_is_lost(self):
        three = self.set_up_released()
        client = self.run_client(self.upload)

        def assertSurvives(event):
            self.assertHealthy(three)
            self.assertLess(self.assertProgress({"web": client}, event)["web"], route.PAUSE_SECONDS_MAX)

        assertSurvives("version 1.0.0")
        early = {name for name, _ in client.acknowledged}
        three[0].type("marmot verify -archive")
        before = three[0].type("date '+%F %T.%N'").strip()
        (upgrade,) = manual.steps("OPERATING.md#upgrade")
        for host in three:
            host.type("cd /root/new")
            upgrade.on(host)
            assertSurvives(f"the upgrade of {host.name}")
        for step in "systemctl restart web", f"{CONNECT} -check http://localhost:8000/":
            for host in three:
                host.type(step)
                assertSurvives(f"{' '.join(step.split()[:2])} on {host.name}")
        standby = next(host for host in three if host is not self.active(three, "web"))
        standby.type(f"marmot switchover web {standby.name}")
        assertSurvives("a switchover")

        self.assertRows(three, client, SHOP, NAMES)
        self.assertUploads(three, {name for name, _ in client.acknowledged} | {"old"})
        self.assertEqual(standby.type("marmot verify -archive").count("restores to the live checksum"), 3)
        self.assertArchived(standby, before, early)
