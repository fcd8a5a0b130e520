"""Hosts with a Compose project in /srv/shop.

The images are those of images.py, and the application is project_shop.py.
"""

import json

import hosts
import images
from application_route import BALANCER, PATIENCE, ApplicationRoute, fetch
from hosts import eventually

SHOP = "/usr/bin/python3 -SI /shop.py"
FILES = {
    "shop.py": (hosts.ROOT / "tests/hosts/project_shop.py").read_text("utf-8"),
    "etc/nginx.conf": """daemon off; pid /tmp/pid; events {}
        http { access_log off; server { listen 80; location / { proxy_pass http://shop:8080; } } }""",
    "etc/crontabs/root": f"* * * * * gosu shop {SHOP} cron >/proc/1/fd/1\n",
    "var/lib/nginx/README": "nginx keeps temporary files here.\n",
}
CONNECT = "marmot connect -compose /srv/shop -singleton shop /data/shop.db"


def service(command, *volumes, **settings):
    common = {"image": "localhost/plain", "init": True, "restart": "always"}
    return common | {"command": ["sh", "-c", command], "volumes": [images.USR, *volumes]} | settings


def server(*volumes, port=8000, **settings):
    """Its entrypoint gives the volume to the application's user, as many images do."""
    command = f"chown shop /data; exec gosu shop {SHOP} serve"
    return service(command, *volumes or ["./data:/data"], ports=[f"{port}:8080"], **settings)


def sidecar(*volumes, **settings):
    return service("exec sleep infinity", *volumes, **settings)


class Projects(ApplicationRoute):
    layer = images.LAYER

    def install_application(self, host):
        if host.address != BALANCER:
            images.install(host, FILES)
            host.path("/srv/shop").mkdir()

    def compose(self, host, words):
        return host.type(f"(cd /srv/shop && docker compose --ansi never {words} </dev/null)")

    def deploy(self, cluster, text):
        """Puts the project on all hosts, and starts it on the first."""
        for host in cluster:
            images.load(host, "plain")
            images.load(host, "s6", has_s6=True)
            host.write("/srv/shop/compose.yaml", text)
        self.compose(cluster[0], "up -d")
        self.assertServes(cluster[0])
        self.assertTrue(fetch(cluster[0].address, 8000, "/notes", "old"))
        return cluster

    def deploy_services(self, count, **services):
        return self.deploy(self.quick_cluster(count), json.dumps({"services": services}))

    def running(self, host):
        label = '{{.Label "com.docker.compose.service"}}'
        return set(host.type(f"docker ps --format '{label}'").split())

    def started_at(self, host, name):
        return host.type(f"docker inspect -f '{{{{.State.StartedAt}}}}' shop-{name}-1")

    def notes(self, host, port=8000):
        return fetch(host.address, port, "/notes").decode().split()

    def assertRuns(self, host, *services):
        is_same = eventually(lambda: self.running(host) == set(services), PATIENCE, 0.5)
        self.assertTrue(is_same, (host.name, self.running(host)))

    def assertServes(self, host, port=8000):
        answers = eventually(lambda: fetch(host.address, port, "/"), PATIENCE, 0.5)
        self.assertTrue(answers, host.type("journalctl -n 60 -u 'marmot-c*'; :"))

    def await_role(self, host):
        state = "grep ^running /run/marmot-companion-shop/state; :"
        self.assertTrue(eventually(lambda: host.type(state), PATIENCE, 0.5))
        self.assertServes(host)
