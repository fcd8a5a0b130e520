"""Status names the directories in which a running application stores files."""

import re

import images
from application_route import PATIENCE, ApplicationRoute, fetch
from hosts import do, eventually
from project_route import CONNECT, SHOP, Projects, server

DATABASE = "/srv/shop/shop.db"
PROGRAM = """#!/bin/sh
while sleep 0.2; do
    [ ! -e /srv/orders/next ] || { sh /srv/orders/next; rm /srv/orders/next; }
done
"""
HARMLESS = "cache/page.cache", "logs/today.log", "shop.log", "shop.pid", "scratch/gone"
QUADLET = f"""[Container]
Image=localhost/plain
Exec=sh -c "chown shop /data; exec gosu shop {SHOP} serve"
PublishPort=8000:8080
StopTimeout=1
Volume={images.USR}
Volume=data:/data
"""


class Reports:
    def assertReport(self, pattern, verdict="degraded"):
        """A reload of systemd causes an inspection."""

        def found():
            return re.search(pattern, self.host.type("systemctl daemon-reload; marmot status -all; :"))

        self.assertTrue(eventually(found, PATIENCE, 2), self.host.type("marmot status -all; :"))
        self.assertEqual(self.verdict(self.host), verdict)
        return found()[0]


class Stored(Reports, ApplicationRoute):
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

    def mirrored(self):
        return re.findall(r"^files (.*)", self.host.type("cat /etc/marmot/marmot.applications/keeper"), re.MULTILINE)

    def connect(self, flags):
        (self.host,) = self.quick_cluster(1)
        self.host.type(f"""sqlite3 {DATABASE} VACUUM; chmod +x /srv/shop/program/run
            chown -R shop: /srv/shop; install -d -o shop /mnt/videos /srv/orders""")
        self.assertNotIn("-files", self.host.type(f"marmot connect {flags} keeper {DATABASE}"))

    def test_an_application_on_all_hosts_gets_a_warning(self):
        self.connect("")
        self.host.type("systemctl start keeper")
        self.store(*HARMLESS, "media/a.png", then="rm scratch/gone")
        self.assertReport(r"(?i)warning.*other hosts do not get /srv/shop/media\. Use shared storage", "healthy")
        self.host.type(f"marmot connect -add -local /srv/shop/media keeper {DATABASE}")
        self.assertTrue(eventually(lambda: "do not get" not in self.host.type("marmot status -all"), PATIENCE, 1))

    def test_a_unit_with_only_one_counts_as_a_singleton(self):
        (self.host,) = self.quick_cluster(1)
        self.host.write("/etc/systemd/system/web.service", "[Service]\nUser=shop\nExecStart=sh -c 'date >/srv/shop/web/a; exec sleep 999'\n")
        self.host.type(f"""sqlite3 {DATABASE} VACUUM; chmod +x /srv/shop/program/run
            install -d -o shop /srv/orders /srv/shop/web; chown -R shop: /srv/shop
            marmot connect -only-one keeper web keeper {DATABASE}""")
        self.assertReport(r"other hosts do not get /srv/shop/web\.", "healthy")
        self.store("backup/invoice.pdf")
        self.assertReport(r"other hosts do not get /srv/shop/backup\.")

    def test_no_name_or_link_hides_uploads(self):
        self.connect("-singleton")
        self.host.type("runuser -u shop -- sh -c 'date >/mnt/videos/old; ln -s /mnt/videos /srv/shop/cache'")
        self.assertIn("link /srv/shop/cache. To mirror", self.host.type(f"marmot connect -add -dry-run keeper {DATABASE}"))
        self.store("sessions/2027/slides.pdf", "cache/new")
        self.assertReport("(?=.*-files /srv/shop/sessions).*-files /mnt/videos")

    def test_exactly_the_directories_of_data_are_advised(self):
        self.connect("-singleton")
        self.store(*HARMLESS, "media/2027/01/script.py", "media/images/a.png", then="rm scratch/gone")
        self.assertReport(f"marmot connect -add -files /srv/shop/media keeper.service [^ ]*{DATABASE}")
        self.host.type("systemctl restart marmot marmot-companion-keeper")
        self.assertTrue(eventually(lambda: fetch(self.host.address, 6011, "/health"), PATIENCE))
        self.host.type(self.assertReport(f"marmot connect -add -files /srv/shop/media keeper.service [^ ]*{DATABASE}"))

        self.host.type("runuser -u shop -- ln -s /mnt/videos /srv/shop/media/videos")
        self.assertIn("link /srv/shop/media/videos. To mirror them, add -files /mnt/videos.", self.host.type(f"marmot connect -add -dry-run keeper {DATABASE}"))
        self.store("media/videos/a.mp4", "program/state")
        self.host.type(self.assertReport(f"marmot connect -add -files /mnt/videos keeper.service [^ ]*{DATABASE}"))
        self.assertEqual(self.mirrored(), ["/srv/shop/media", "/mnt/videos"])

        self.assertReport("/srv/shop/program/state. Its directory has code")
        self.host.type(f"marmot connect -add -local /srv/shop/program/state keeper {DATABASE}")
        self.assertNotIn("do not get", self.host.type("marmot drill keeper; marmot status -all"))
        self.assertHealthy([self.host])


class ContainerReports(Reports):
    def follow_advice(self, cluster, connect):
        self.host = cluster[0]
        for host in cluster:
            self.assertNotIn("-files", host.type(connect))
        self.await_role(self.host)
        self.assertTrue(fetch(self.host.address, 8000, "/files/photo", "A photo"))
        command = self.assertReport(r"marmot connect -add .*-files /data/uploads .*/data/shop\.db")
        self.assertIn("add -files /data/uploads.", self.host.type(f"{connect} -dry-run"))
        for host in cluster:
            host.type(command)
        self.assertTrue(eventually(lambda: "do not get" not in self.host.type("marmot status -all; :"), PATIENCE, 1))


class Compose(ContainerReports, Projects):
    def test_the_printed_command_works(self):
        _, standby = two = self.deploy_services(2, shop=server())
        self.follow_advice(two, CONNECT)
        copy = standby.path("/srv/shop/data/uploads/photo")
        self.assertTrue(eventually(lambda: copy.exists() and copy.read_text() == "A photo", PATIENCE))


class Quadlet(ContainerReports, Projects):
    def install_application(self, host):
        """Docker's firewall rules would block the ports of Podman."""
        super().install_application(host)
        do("chroot", host.root, "systemctl", "disable", "docker.service", "containerd.service")

    def test_the_printed_command_works(self):
        (host,) = one = self.quick_cluster(1)
        images.load(host, "plain", engine="podman")
        host.path("/etc/containers/systemd").mkdir(exist_ok=True)
        host.write("/etc/containers/systemd/shop.container", QUADLET)
        host.type("systemctl daemon-reload && systemctl start shop")
        self.assertServes(host)
        self.follow_advice(one, "marmot connect -singleton shop /data/shop.db")
        self.assertHealthy(one)
