"""Three hosts with ntfy's image, for Docker Compose or Quadlet.

The image's entrypoint starts as root, runs chown, and changes to user 101."""

import os
import pathlib

import hosts
import images
import route
from application_route import BALANCER, ApplicationRoute
from hosts import do, eventually

INPUTS = pathlib.Path(os.environ.get("XDG_CACHE_HOME", pathlib.Path.home() / ".cache"), "marmot/test")
IMAGE = "localhost/ntfy"
DATA = "/var/lib/ntfy"
COMPOSE = f"""\
services:
  ntfy:
    image: {IMAGE}
    restart: always
    ports: ["8000:8080"]
    volumes: ["data:{DATA}"]
volumes:
  data:
"""
QUADLET = f"""\
[Container]
Image={IMAGE}
PublishPort=8000:8080
Volume=ntfy.volume:{DATA}
Environment="NTFY_WEB_ROOT=${{WEB_ROOT}}"

[Service]
Environment=WEB_ROOT=disable
Restart=always

[Install]
WantedBy=multi-user.target
"""
COMPOSE_FILES = {"/srv/ntfy/compose.yaml": COMPOSE}
COMPOSE_START = "(cd /srv/ntfy && docker compose up -d)"
QUADLET_FILES = {
    "/etc/containers/systemd/ntfy.container": QUADLET,
    "/etc/containers/systemd/ntfy.volume": "[Volume]\n",
}
QUADLET_START = "systemctl start ntfy"
NEXT_IMAGE = """
{0} create --name next {1} && {0} commit -c 'ENTRYPOINT ["/bin/sh", "/entrypoint"]' \
    -c 'CMD ["ntfy", "serve", "--behind-proxy"]' next {1} && {0} rm next"""


class Containers(ApplicationRoute):
    layer = route.Layer("containers", images.ENGINES)
    engine = "docker"

    @classmethod
    def prepare(cls):
        super().prepare()
        do(hosts.ROOT / "tests/dist/prepare", INPUTS, "zig", "ntfy", "pocketbase")

    def install_application(self, host):
        """Each host has another name for the image's user, or none."""
        host.allow_containers()
        if host.number == 1:
            do("chroot", host.root, "useradd", "-o", "-u", "101", "other")
        if self.engine == "docker" and host.address != BALANCER:
            do("chroot", host.root, "systemctl", "enable", "docker.service", "containerd.service")

    def load_image(self, *engine):
        do(hosts.ROOT / "tests/dist/ntfy/load-image", INPUTS / "ntfy", IMAGE, *engine)

    def boot_three(self, files):
        three = [self.boot(number) for number in (1, 2, 3)]
        for host in three:
            for path, text in files.items():
                host.path(path).parent.mkdir(parents=True, exist_ok=True)
                host.write(path, text)
            host.type("systemctl daemon-reload")
            inside = "nsenter", "-t", host.init(), "-a", "env", "-i", "PATH=/usr/sbin:/usr/bin"
            self.load_image(*inside, self.engine)
        return three

    def delete_volumes(self, host, project):
        """The node recreates its files, which can make the engine fail."""
        host.type(f"(cd {project} && until docker compose down -v; do :; done)")

    def repair(self, host, connect):
        def advises():
            return "volume was deleted" in host.type("marmot status; :")

        self.assertTrue(eventually(advises, 60, 1), host.type("marmot status; :"))
        return host.type(connect)

    def assertFiles(self, three, files):
        for host in three:
            for path, text in files.items():
                self.assertEqual(host.path(path).read_text("utf-8"), text)

    def assertLeavesNothing(self, host):
        units = "/etc/systemd/system/{marmot-c*,*.d/marmot-c*,*.mount,*.d/zz-marmot.conf}"
        others = "/etc/containers/systemd/*.d /var/lib/marmot.volumes"
        self.assertEqual(host.type(f"ls -d {units} {others} 2>/dev/null; :"), "")
