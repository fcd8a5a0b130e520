"""Three hosts and no other machine: the guide's HAProxy, keepalived and nginx run on each."""

import re

import manual
import route
from application_route import PATIENCE, ApplicationRoute, fetch
from hosts import do, eventually
from shop_route import NAMES, SHOP, ShopRoute

FLOATING = "10.0.0.100"
CLIENT = "10.0.0.200"
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
PAUSE_SECONDS_MAX = 15


class FloatingAddress(ShopRoute, ApplicationRoute):
    layer = route.Layer("keepalived", "apt-get install -q keepalived nginx openssl")

    def setUp(self):
        super().setUp()
        do("ip", "addr", "add", f"{CLIENT}/24", "dev", "lan")

    def install_application(self, host):
        super().install_application(host)
        host.options = ["--capability=CAP_NET_ADMIN"]

    def add(self, name, server=f"{FLOATING}:8080"):
        """The timeout is short, so that a request to a lost host adds little to a pause."""
        address, port = server.split(":")
        return fetch(address, int(port), "/groups", f"name={name}", headers=FORM, timeout=1)

    def add_load_balancer(self, host):
        install, restart = manual.steps("GETTING-STARTED.md#add-a-load-balancer")
        (haproxy,) = manual.blocks("haproxy")["GETTING-STARTED.md#add-a-load-balancer"]
        (keepalived,) = manual.blocks("keepalived")["GETTING-STARTED.md#add-a-load-balancer"]
        install.on(host)
        host.write("/etc/haproxy/haproxy.cfg", haproxy)
        host.write("/etc/keepalived/keepalived.conf", keepalived)
        restart.on(host)

    def add_https(self, host):
        install, restart = manual.steps("GETTING-STARTED.md#add-https-with-nginx")
        (site,) = manual.blocks("nginx")["GETTING-STARTED.md#add-https-with-nginx"]
        install.on(host)
        host.write("/etc/nginx/conf.d/shop.conf", site)
        path = "/etc/keepalived/keepalived.conf"
        text = host.path(path).read_text("utf-8")
        (script,) = re.findall(r"(?ms)^vrrp_script.*?^}\n", text)
        text = text.replace(script, script + script.replace("haproxy", "nginx"))
        host.write(path, text.replace("track_script {", "track_script {\n        nginx"))
        restart.on(host)

    def holder(self, hosts):
        """Returns the one host that has the floating address."""

        def holders():
            return [h for h in hosts if h.type(f"ip -o address show to {FLOATING}")]

        def only_holder():
            found = holders()
            return found[0] if len(found) == 1 else None

        host = eventually(only_holder, PATIENCE)
        self.assertTrue(host, [h.name for h in holders()])
        return host

    def assertShortPause(self, event):
        self.assertLess(self.assertWrites(event), PAUSE_SECONDS_MAX)

    def start_singleton(self):
        three = [self.boot(number) for number in (1, 2, 3)]
        self.create_cluster(three, "-user shop")
        three[0].type("systemctl enable --now shop")
        self.assertTrue(eventually(lambda: self.add("old", f"{three[0].address}:8000")))
        *_, step = manual.steps("GETTING-STARTED.md#three-hosts")
        step.commands = [c.replace("connect", "connect -singleton") for c in step.commands]
        for host in three:
            for command in step.commands:
                host.type(command)
            self.add_load_balancer(host)
        self.assertHealthy(three)
        return three

    def test_https_outlives_nginx(self):
        three = first, *others = self.start_singleton()
        key, certificate = "/etc/ssl/private/shop.key", "/etc/ssl/shop.crt"
        first.type(
            "openssl req -x509 -newkey ed25519 -noenc -subj /CN=shop.example.com "
            f"-keyout {key} -out {certificate}"
        )
        for host in others:
            for path in key, certificate:
                host.write(path, first.path(path).read_text("ascii"))
        for host in three:
            self.add_https(host)

        def serves_the_rows():
            site = f"--resolve shop.example.com:443:{FLOATING} https://shop.example.com/groups"
            curl = f"curl -fsm 2 --noproxy '*' --cacert {first.path(certificate)} {site}; :"
            return "old" in do("sh", "-c", curl).stdout

        self.assertTrue(eventually(serves_the_rows, PATIENCE))
        holder = self.holder(three)
        holder.type("systemctl stop nginx")
        self.assertTrue(eventually(serves_the_rows, PATIENCE))
        self.assertIsNot(self.holder(three), holder)

    def test_clients_outlive_the_active_host_and_haproxy(self):
        three = self.start_singleton()
        lost = self.holder(three)
        if self.active(three, "shop") is not lost:
            lost.type(f"marmot switchover shop {lost.name}")
        self.start_client(self.add)
        self.assertEqual([self.holder(three), self.active(three, "shop")], [lost, lost])
        self.lose(lost)
        self.assertShortPause("the host with the address and the application is lost")

        holder = self.holder([host for host in three if host is not lost])
        lost.run("ip", "address", "flush", "to", FLOATING)  # The namespace outlasts a boot.
        self.bring_back(lost)
        self.assertHealthy(three)
        self.assertShortPause("that host returns")
        self.assertIs(self.holder(three), holder)

        holder.type("systemctl kill -s KILL haproxy")
        self.assertShortPause("HAProxy is killed, and systemd restarts it")

        holder = self.holder(three)
        holder.type("echo invalid >> /etc/haproxy/haproxy.cfg; systemctl kill -s KILL haproxy")
        self.assertShortPause("HAProxy is killed, and cannot start again")
        self.assertIsNot(self.holder(three), holder)
        self.assertRows(three, self.client, SHOP, NAMES)
