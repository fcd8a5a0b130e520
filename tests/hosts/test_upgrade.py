"""A singleton with mirrored files and an archive is upgraded from a release under load."""

import json
import re
import shutil

import bucket
import manual
import project_route
import route
from application_route import BALANCER, fetch
from gallery_route import GalleryRoute
from hosts import eventually
from hosts_case import say
from shop_route import NAMES, SHOP


class FromRelease:
    """A subclass has an application in which each upload contains its own name, and has a row."""

    release = route.VERSION_1_2
    application = unit = connect = restart = database = query = uploads = ""

    @classmethod
    def prepare(cls):
        super().prepare()
        route.released_tarball(cls.release)
        bucket.prepare()

    def set_up_released(self):
        self.balance(("http", 8080, 8000, 6011))
        bucket.start(self.balancer)
        three = [self.boot(number) for number in (1, 2, 3)]
        for host in three:
            host.type("mkdir new && mv marmot-*.tar.gz new")
            shutil.copy(route.released_tarball(self.release), host.path("/root"))
        self.start_on_plain_host(three)
        self.create_cluster(three, "-user shop")
        bucket.turn_on_the_archive(three)
        for host in three:
            host.type(self.connect)
        self.assertHealthy(three)
        return three

    def assertUploads(self, three, names):
        intact = rf"grep -r '' {self.uploads} | sed -n 's,.*/\(.*\):\1$,\1,p'"
        for host in three:

            def missing(host=host):
                return names - set(host.type(intact).split())

            self.assertTrue(eventually(lambda: not missing()), (host.name, missing()))
        say(f"all {len(names)} uploads are on every host")

    def assertArchived(self, host, time, names):
        """The archive restores these rows, and the newest of their uploads."""
        names_now = host.type("marmot list").split()
        (rows,) = (name for name in names_now if re.fullmatch(r"[\w-]*shop\.db", name))
        (files,) = (name for name in names_now if re.fullmatch(r"[\w.-]*\.files", name))
        host.type(f"rm -f old.*; marmot restore -o old.db s3://backups/prod/{rows} -at '{time}'")
        self.assertLessEqual(names, set(host.type(f"sqlite3 old.db '{self.query}'").split()))
        host.type(f"marmot restore -o old.files s3://backups/prod/{files} -at '{time}'")
        self.assertEqual(host.type(f"marmot files get old.files uploads/{max(names)}"), max(names))

    def archive(self, three, client):
        """Returns a time, and the names that the archive has for it."""
        names = {name for name, _ in client.acknowledged}
        # A release stores an upload shortly after its row.
        self.assertUploads(three, names)
        self.assertIn(".files", three[0].type("marmot verify -archive"))
        return three[0].type("date '+%F %T.%N'").strip(), names

    def test_nothing_is_lost(self):
        three = self.set_up_released()
        client = self.run_client(self.upload)

        def assertSurvives(event):
            self.assertHealthy(three)
            pauses = self.assertProgress({self.application: client}, event)
            self.assertLess(pauses[self.application], route.PAUSE_SECONDS_MAX)

        assertSurvives(f"release {self.release}")
        before = self.archive(three, client)
        (upgrade,) = manual.steps("OPERATING.md#upgrade")
        for host in three:
            host.type("cd /root/new")
            upgrade.on(host)
            assertSurvives(f"the upgrade of {host.name}")
        for name, step in ("a restart", self.restart), ("connect", self.connect):
            for host in three:
                host.type(step)
                assertSurvives(f"{name} on {host.name}")
        active = self.active(three, self.unit)
        target = next(host for host in three if host is not active)
        target.type(f"marmot switchover {self.application} {target.name}")
        assertSurvives("a switchover")

        self.assertRows(three, client, self.database, self.query)
        self.assertUploads(three, {name for name, _ in client.acknowledged} | {"old"})
        self.assertArchived(target, *before)
        self.assertArchived(target, *self.archive(three, client))


class Units(FromRelease, GalleryRoute):
    application = unit = "web"
    connect = (
        "marmot connect -singleton -files /srv/shop/uploads web.service worker.service "
        "nightly.timer /srv/shop/ -check http://localhost:8000/"
    )
    restart = "systemctl restart marmot-companion-web"
    database, query, uploads = SHOP, NAMES, "/srv/shop/uploads"

    def start_on_plain_host(self, three):
        for host in three:
            host.type("systemctl -q enable web")
        three[0].type("systemctl start web")
        self.upload_to_plain_host(three[0])


class Compose(FromRelease, project_route.Projects):
    application, unit = "shop", "marmot-compose-shop"
    connect = f"{project_route.CONNECT} -files /data/uploads -check http://localhost:8000/"
    restart = "systemctl restart marmot-companion-shop"
    database, query = "/srv/shop/data/shop.db", "SELECT name FROM notes"
    uploads = "/srv/shop/data/uploads"

    def upload(self, name, server=(BALANCER, 8080)):
        return fetch(*server, f"/files/{name}", name) and fetch(*server, "/notes", name)

    def start_on_plain_host(self, three):
        self.deploy(three, json.dumps({"services": {"shop": project_route.server()}}))
        self.assertTrue(self.upload("old", (three[0].address, 8000)))
