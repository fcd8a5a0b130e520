"""Clusters of a release are upgraded under load, and one host goes back and forward again."""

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
from shop_route import NAMES, SHOP, ShopRoute

GO_BACK = "/root/marmot-*/bin/marmot upgrade"
LAST_HOST = "no host can go back"


class FromRelease:
    """Each host has the release's tarball in /root, and the new one in /root/new."""

    @classmethod
    def prepare(cls):
        super().prepare()
        route.released_tarball(route.VERSION_1_3)

    def boot_released(self):
        three = [self.boot(number) for number in (1, 2, 3)]
        for host in three:
            host.type("mkdir new && mv marmot-*.tar.gz new")
            shutil.copy(route.released_tarball(route.VERSION_1_3), host.path("/root"))
        return three

    def go_forward(self, host):
        (upgrade,) = manual.steps("UPGRADE.md#upgrade-the-hosts")
        host.type("cd /root/new")
        return upgrade.on(host)

    def version(self, host):
        return self.status(host)["node"]["version"]

    def assertGoingBack(self, host, answer):
        says = eventually(lambda: f"going back: {answer}" in host.type("marmot status -all; :"))
        self.assertTrue(says, host.type("marmot status -all; :"))


class AllHosts(FromRelease, ShopRoute):
    def assertWritesOn(self, host, name):
        self.assertTrue(eventually(lambda: self.add(name, f"{host.name}:8000")), name)

    def test_a_service_with_the_new_library_writes_after_its_host_has_gone_back(self):
        self.start_balancer()
        db1, db2, db3 = three = self.boot_released()
        self.run_alone(db1, "old")
        self.init(db1)
        for host in db2, db3:
            self.join(host)
        for host in three:
            host.type(f"systemctl -q enable shop && marmot connect shop.service {SHOP}")
        self.start_client(self.add)

        self.go_forward(db1)
        db1.type("systemctl restart shop")
        self.assertWritesOn(db1, "new-new")
        self.assertIn("systemctl try-restart shop.service", db1.type(f"{GO_BACK} -yes"))
        self.assertWritesOn(db1, "new-old")
        db1.type("systemctl try-restart shop.service")
        self.assertWritesOn(db1, "old-old")

        for host in three:
            self.go_forward(host)
        self.assertGoingBack(db3, "not possible")
        self.assertWrites("the upgrade")
        # A stopped node cannot tell that it is too late, so the mistake must do no harm.
        db3.fails_to_start = True
        said = db3.type(f"systemctl stop marmot && ! {GO_BACK} -yes -timeout 10")
        self.assertIn("Warning: the node cannot tell", said)
        self.assertIn("upgrade this node", db3.type("marmot status; journalctl -u marmot"))
        self.go_forward(db3)
        self.assertWritesOn(db3, "late")
        self.assertHasEveryRow(three, SHOP, NAMES, ["old", "new-new", "new-old", "old-old", "late"])


class Singleton(FromRelease):
    """A subclass has an application in which each upload contains its own name, and has a row."""

    application = unit = connect = database = query = uploads = ""

    @classmethod
    def prepare(cls):
        super().prepare()
        bucket.prepare()

    def set_up_released(self):
        self.balance(("http", 8080, 8000, 6011))
        bucket.start(self.balancer)
        three = self.boot_released()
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

        def activate(host):
            host.type(f"marmot switchover {self.application} {host.name}")
            assertSurvives(f"a switchover to {host.name} with {self.version(host)}")

        def assertReplaced(host, event):
            assertSurvives(event)
            self.assertIsNot(self.active(three, self.unit), host)
            self.assertEqual(host.type("grep -ls '/opt/marmot/.*deleted' /proc/[0-9]*/maps; :"), "")

        assertSurvives("the release")
        before = self.archive(three, client)
        first = self.active(three, self.unit)
        release = self.version(first)
        said = self.go_forward(first)
        self.assertRegex(said, r"(?s)Moving.*Copied")
        self.assertNotIn(LAST_HOST, said)
        assertReplaced(first, "the first upgrade")
        self.assertGoingBack(first, "possible")

        # The new version writes the application's units, the mirror and the archive.
        first.type(self.connect)
        assertSurvives("connect with the new version")
        activate(first)
        between = self.archive(three, client)
        self.assertIn("pass -yes", first.type(f"! {GO_BACK}"))
        first.type(f"{GO_BACK} -yes")
        self.assertEqual(self.version(first), release)
        assertReplaced(first, "going back")
        self.reboot([first])
        assertSurvives("a reboot with the release")
        activate(first)

        for host in three:
            if host is not first:
                self.assertNotIn(LAST_HOST, self.go_forward(host))
                assertReplaced(host, f"the upgrade of {host.name}")
                self.assertGoingBack(host, "possible")
        self.assertIn(LAST_HOST, self.go_forward(first))
        assertReplaced(first, "going forward again")
        self.assertGoingBack(first, "not possible")
        self.assertIn("cannot go back", first.type(f"! {GO_BACK} -yes"))
        for host in three:
            host.type(self.connect)
            assertSurvives(f"connect on {host.name}")
        activate(first)

        self.assertRows(three, client, self.database, self.query)
        self.assertUploads(three, {name for name, _ in client.acknowledged} | {"old"})
        for time, names in before, between, self.archive(three, client):
            self.assertArchived(first, time, names)


class Units(Singleton, GalleryRoute):
    application = unit = "web"
    connect = (
        "marmot connect -singleton -files /srv/shop/uploads web.service worker.service "
        "nightly.timer /srv/shop/ -check http://localhost:8000/"
    )
    database, query, uploads = SHOP, NAMES, "/srv/shop/uploads"

    def start_on_plain_host(self, three):
        for host in three:
            host.type("systemctl -q enable web")
        three[0].type("systemctl start web")
        self.upload_to_plain_host(three[0])


class Compose(Singleton, project_route.Projects):
    application, unit = "shop", "marmot-compose-shop"
    connect = f"{project_route.CONNECT} -files /data/uploads -check http://localhost:8000/"
    database, query = "/srv/shop/data/shop.db", "SELECT name FROM notes"
    uploads = "/srv/shop/data/uploads"

    def upload(self, name, server=(BALANCER, 8080)):
        return fetch(*server, f"/files/{name}", name) and fetch(*server, "/notes", name)

    def start_on_plain_host(self, three):
        services = {"shop": project_route.server(), "cache": project_route.sidecar()}
        self.deploy(three, json.dumps({"services": services}))
        self.assertTrue(self.upload("old", (three[0].address, 8000)))
