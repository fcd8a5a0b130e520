"""Compose projects with several services, and the files that describe them."""

import json
import os
import shutil

import images
import route
from application_route import BALANCER, PATIENCE, fetch
from hosts import eventually
from hosts_case import say
from project_route import CONNECT, SHOP, Projects, server, service, sidecar

LIBRARIES = "/usr/lib/x86_64-linux-gnu"
WHOLE = f"""\
services:
  proxy:
    image: localhost/plain
    command: nginx -c /etc/nginx.conf
    restart: always
    ports: ["8000:80"]
    volumes: [{images.USR}]
    depends_on: {{shop: {{condition: service_healthy}}}}
  shop:
    image: localhost/s6
    restart: unless-stopped
    environment:
      REDIS: redis
      SERVICE: exec s6-setuidgid shop {SHOP} serve
    healthcheck: {{test: curl -sf localhost:8080, interval: 2s, start_period: 60s}}
    volumes: [{images.USR}, "data:/data"]
    depends_on: {{migrate: {{condition: service_completed_successfully}}}}
  migrate:
    image: localhost/s6
    command: sh -c 'install -d -o shop /data /data/uploads && exec gosu shop {SHOP} migrate'
    volumes: [{images.USR}, "data:/data"]
  cron:
    image: localhost/plain
    command: busybox crond -f -c /etc/crontabs
    init: true
    restart: unless-stopped
    volumes: [{images.USR}, "data:/data"]
  redis:
    image: localhost/plain
    command: redis-server --dir /cache --protected-mode no
    restart: unless-stopped
    volumes: [{images.USR}, "cache:/cache"]
volumes:
  data:
  cache:
"""


class WholeProject(Projects):
    """A proxy, Redis, a migration, cron and an application under s6-overlay."""

    def upload(self):
        name, content = f"file{len(self.uploads)}", os.urandom(30000)
        self.assertTrue(fetch(BALANCER, 8080, f"/files/{name}", content))
        self.uploads[name] = content

    def holder(self, among):
        """Returns the one host that runs the project."""
        active = self.active(among, "marmot-compose-shop")
        for host in among:
            self.assertRuns(host, *["proxy", "shop", "cron", "redis"] * (host is active))
        self.assertServes(active)
        return active

    def assertHasAll(self, host, client):
        expected = {name for name, _ in client.acknowledged} | {"old"}
        self.assertEqual(expected - set(self.notes(host)), set())
        for name, content in self.uploads.items():
            self.assertTrue(fetch(host.address, 8000, f"/files/{name}") == content, name)
        say(f"{host.name} serves {len(expected)} rows and {len(self.uploads)} uploads")

    def test_it_passes_the_drill_and_survives_an_update_and_a_lost_host(self):
        say(f"s6-overlay is {images.S6_OVERLAY or 'the stand-in'}")
        self.balance(("http", 8080, 8000, 6011))
        three, self.uploads = self.deploy([self.boot(n) for n in (1, 2, 3)], WHOLE), {}
        self.create_cluster(three, "-user shop")
        connect = f"{CONNECT} -files /data/uploads -local /cache -check http://localhost:8000/"
        self.check_plan(three[0].type(f"{connect} -dry-run"))
        for host in three:
            self.check_plan(host.type(connect))
            self.assertEqual(host.path("/srv/shop/compose.yaml").read_text("utf-8"), WHOLE)
        self.assertHealthy(three)
        self.assertIn("Nothing to change", three[0].type(connect))
        self.assertEqual(self.notes(self.holder(three)).count("migrate"), 2)
        client = self.run_client(lambda name: fetch(BALANCER, 8080, "/notes", name))
        self.assertProgress({"shop": client}, "the start")
        self.upload()

        self.drill(three)
        self.assertProgress({"shop": client}, "the drill")
        first = self.holder(three)
        self.assertEqual(self.notes(first).count("migrate"), 5)
        self.check_update(three, first)
        self.assertProgress({"shop": client}, "a new image")
        self.assertNotIn("warning", first.type(f"marmot exec shop -- {SHOP} tool </dev/null"))
        self.check_cron(first)
        self.upload()

        listing = "ls /var/lib/marmot.volumes/shop/data/uploads"
        self.assertTrue(eventually(lambda: len({h.type(listing) for h in three}) == 1, PATIENCE))
        self.lose(first)
        self.assertProgress({"shop": client}, "a lost host")
        second = self.holder([host for host in three if host is not first])
        self.assertEqual(fetch(second.address, 8000, "/variable/VERSION"), b"2")
        self.assertEqual(self.notes(second).count("migrate"), 7)
        self.bring_back(first)
        self.assertHealthy(three)
        self.assertIs(self.holder(three), second)
        client.stop()
        self.assertHasAll(second, client)

    def drill(self, three):
        three[0].type("marmot drill shop </dev/null")

    def check_plan(self, said):
        for line in (
            "shop runs with Marmot, which restarts it",
            "migrate runs with Marmot, once for each start",
            "cron runs with Marmot, because it can write",
            "proxy runs unchanged.",
            "redis runs unchanged.",
            "its own content: /cache of redis.",
        ):
            self.assertIn(line, said)

    def check_update(self, three, active):
        """The standbys also lose their containers and networks to a nightly prune."""
        redis = self.started_at(active, "redis")
        for host in three:
            images.load(host, "s6", "ENV VERSION=2", has_s6=True)
            self.compose(host, "up -d")
            host.type("docker system prune -f")
        self.assertIs(self.holder(three), active)
        self.assertEqual(fetch(active.address, 8000, "/variable/VERSION"), b"2")
        self.assertEqual(self.notes(active).count("migrate"), 6)
        self.assertEqual(self.started_at(active, "redis"), redis)

    def check_cron(self, active):
        before = self.notes(active).count("cron")
        self.assertTrue(eventually(lambda: self.notes(active).count("cron") > before, PATIENCE, 1))
        self.assertTrue(eventually(lambda: "cron has run" in self.compose(active, "logs cron")))


class Lifecycle(Projects):
    def test_a_start_does_not_depend_on_leftovers(self):
        (host,) = self.deploy_services(1, shop=server(), cache=sidecar("/anonymous"))
        host.type(CONNECT)
        self.compose(host, "exec -T cache touch /anonymous/kept")
        twin = "docker create --name 0123456789ab_shop-shop-1 $(docker inspect -f '{0}' shop-shop-1)"
        labels = '{{range $k, $v := .Config.Labels}} --label={{$k}}={{$v}}{{end}}'
        for leftover in (
            "docker network prune -f",
            "docker network rm shop_default && (cd /srv/shop && docker compose run --rm cache true)",
            f"{twin.format(labels)} localhost/plain true",
        ):
            host.type(f"marmot stop shop && {leftover} </dev/null && marmot resume shop")
            self.await_role(host)
            self.assertRuns(host, "shop", "cache")
        self.compose(host, "exec -T cache ls /anonymous/kept")
        for command in "stop", "down":
            self.compose(host, command)
            self.assertRuns(host, "shop", "cache")
        self.await_role(host)
        invocation = "systemctl show -p InvocationID marmot-compose-shop"
        before = host.type(invocation)
        self.compose(host, "down && sleep 4 && docker compose up -d")
        self.assertServes(host)
        self.assertEqual(host.type(invocation), before)

    def test_a_cache_does_not_return_with_the_role(self):
        first, _ = both = self.deploy_services(2, shop=server(), cache=sidecar("/cache"))
        for host in both:
            host.type(CONNECT)
        self.compose(first, "exec -T cache touch /cache/old")
        first.type("marmot drill shop </dev/null")
        self.assertEqual(self.compose(first, "exec -T cache ls /cache"), "")
        self.assertEqual(first.type("find /var/lib/docker/volumes -name old").count("old"), 1)

    def test_a_cache_does_not_return_after_a_takeover_that_its_host_has_missed(self):
        first, second = both = self.deploy_services(2, shop=server(), cache=sidecar("/cache"))
        for host in both:
            host.type(CONNECT)
        self.compose(first, "exec -T cache touch /cache/old")
        first.type("systemctl stop marmot-companion-shop")
        self.await_role(second)
        second.type("systemctl stop marmot-companion-shop")
        first.type("systemctl start marmot-companion-shop")
        self.await_role(first)
        self.assertEqual(self.compose(first, "exec -T cache ls /cache"), "")

        self.compose(first, "exec -T cache touch /cache/new")
        first.type("systemctl restart marmot marmot-companion-shop")
        self.await_role(first)
        self.assertEqual(self.compose(first, "exec -T cache ls /cache").split(), ["new"])

    def test_no_service_stays_on_a_host_without_the_role(self):
        first, second = self.deploy_services(2, shop=server(), tunnel=sidecar())
        for host in first, second:
            host.type(CONNECT)
        self.compose(second, "up -d")
        second.type("systemctl restart docker")
        self.assertRuns(second)
        first.type("systemctl kill -s STOP marmot")
        self.assertRuns(first)
        first.type("systemctl kill -s CONT marmot")
        active = self.active([first, second], "marmot-compose-shop")
        active.type("systemctl restart docker")
        self.assertRuns(active, "shop", "tunnel")
        active.type("marmot switchover shop")
        active.type("systemctl restart docker")
        self.assertRuns(active)

    def test_a_crash_restarts_one_container_and_repeated_crashes_are_reported(self):
        crashing = service("exit 3")
        (host,) = self.deploy_services(1, shop=server(), cache=sidecar(), broken=crashing)
        host.type(CONNECT)
        cache, shop = self.started_at(host, "cache"), self.started_at(host, "shop")
        host.type("pkill -KILL -u shop -f 'shop.py serve$'")
        self.assertTrue(eventually(lambda: self.started_at(host, "shop") != shop, PATIENCE))
        self.assertServes(host)
        self.assertEqual(self.started_at(host, "cache"), cache)

        host.type("sed -i 's/chown shop/echo no licence; exit 7;/' /srv/shop/compose.yaml")
        self.compose(host, "up -d")
        status = "marmot status | grep -E 'compose-shop.service (keeps crashing|has failed)'; :"
        self.assertTrue(eventually(lambda: host.type(status), PATIENCE, 1))
        self.assertIn("no licence", host.type("journalctl -u marmot-compose-shop"))

    def test_the_application_waits_for_a_slow_migration_and_not_for_a_failed_one(self):
        needs = {"migrate": {"condition": "service_completed_successfully"}}
        job = f"chown shop /data; exec gosu shop {SHOP} migrate"
        migrate = service(job, "./data:/data", restart="no")
        (host,) = self.deploy_services(1, shop=server(depends_on=needs), migrate=migrate)
        host.type(CONNECT.replace("shop /", "shop migrate /"))
        invocation = "systemctl show -p InvocationID marmot-compose-shop"
        before = host.type(invocation)
        images.load(host, "plain", "ENV JOB_SECONDS=40")
        self.compose(host, "up -d")
        self.assertServes(host)
        self.assertEqual((self.notes(host).count("migrate"), host.type(invocation)), (3, before))

        images.load(host, "plain", "ENV JOB_SECONDS=never")
        host.type("! systemctl restart marmot-compose-shop")
        self.assertIn("ValueError", host.type("journalctl -u marmot-compose-shop"))
        self.assertIsNone(fetch(host.address, 8000, "/"))

    def test_only_one_runs_a_service_on_one_host_and_the_others_on_all(self):
        cron = sidecar("./data:/data", depends_on=["shop"])
        mailer = sidecar(depends_on=["cron"])
        both = self.deploy_services(2, shop=server(), cache=sidecar(), cron=cron, mailer=mailer)
        connect = "marmot connect -compose /srv/shop shop /data/shop.db -only-one cron"
        self.assertIn("Add -only-one mailer", both[0].type(f"! {connect}"))
        for host in both:
            host.type(f"{connect} -only-one mailer")
        for active, standby in both, reversed(both):
            self.compose(standby, "up -d")
            self.assertRuns(active, "shop", "cache", "cron", "mailer")
            self.assertRuns(standby, "shop", "cache")
            active.type("marmot switchover shop")

    def test_a_takeover_follows_the_edited_project(self):
        first, second = self.deploy_services(2, shop=server(), old=sidecar(), cron=sidecar("./data:/d"))
        for host in first, second:
            host.type(CONNECT)
        for host in first, second:
            text = json.dumps({"services": {"shop": server(), "new": sidecar()}})
            host.write("/srv/shop/compose.yaml", text)
        status = "marmot status | grep 'has the new service new'; :"
        self.assertTrue(eventually(lambda: second.type(status), PATIENCE, 1))
        first.type("marmot switchover shop")
        self.assertRuns(first)
        self.assertRuns(second, "shop", "new")
        first.type(CONNECT)
        self.compose(first, "up -d")
        self.assertRuns(first)

    def test_a_failed_connect_restores_every_service(self):
        (host,) = self.deploy_services(1, shop=server(), cache=sidecar(), unused=sidecar())
        self.compose(host, "stop unused")
        self.assertIn("is as before", host.type(f"! {CONNECT} -check 8001 -timeout 5"))
        self.assertRuns(host, "shop", "cache")
        self.assertServes(host)
        self.assertEqual(host.type("find /etc/systemd -name 'marmot-c*'"), "")


class Files(Projects):
    def test_compose_reads_the_list_of_files(self):
        (host,) = self.deploy_services(1, shop=server())
        host.write("/srv/shop/more.yaml", "services: {shop: {environment: [MORE=yes]}}\n")
        for text in (
            "export COMPOSE_FILE=compose.yaml:more.yaml\n",
            "COMPOSE_FILE=compose.yaml:more.yaml # production\n",
            'STAGE=more\nCOMPOSE_PATH_SEPARATOR=,\nCOMPOSE_FILE="compose.yaml,${STAGE}.yaml"',
        ):
            host.write("/srv/shop/.env", text)
            host.type(CONNECT)
            self.assertIn("Nothing to change", host.type(CONNECT))
            self.assertEqual(fetch(host.address, 8000, "/variable/MORE"), b"yes")
            self.assertRegex(self.compose(host, "config"), r"(?s)MARMOT_PATHS.*MORE")
        host.write("/srv/shop/.env", 'COMPOSE_FILE="compose.yaml\n')
        self.assertIn("cannot read the project", host.type(f"! {CONNECT}"))

    def test_a_file_can_be_mounted_inside_a_volume(self):
        shop = server("./data:/data", "./compose.yaml:/data/etc/settings:ro")
        first, second = self.deploy_services(2, shop=shop)
        for host in first, second:
            host.type(f"{CONNECT} -files /data")
        first.type("marmot switchover shop")
        self.assertServes(second)
        self.assertEqual(self.notes(second), ["old"])
        self.assertNotIn("saved", second.type("marmot status; :"))

    def test_a_standby_gets_a_named_volume_that_the_image_gives_to_root(self):
        text = json.dumps({"services": {"shop": server("data:/data")}, "volumes": {"data": {}}})
        for host in self.deploy(self.quick_cluster(2), text):
            host.type(CONNECT)
        self.assertEqual(host.type("stat -c %U /var/lib/docker/volumes/shop_data/_data"), "shop\n")

    def test_ld_preload_follows_the_image(self):
        (host,) = self.deploy_services(1, shop=server())
        images.load(host, "plain", f"ENV LD_PRELOAD={LIBRARIES}/libz.so.1")
        host.type(CONNECT)

        def others():
            value = fetch(host.address, 8000, "/variable/LD_PRELOAD") or b""
            return value.decode().partition("libmarmot-preload.so")[1:]

        self.assertEqual(others(), ("libmarmot-preload.so", f":{LIBRARIES}/libz.so.1"))
        for library in f":{LIBRARIES}/libm.so.6", "":
            images.load(host, "plain", *[f"ENV LD_PRELOAD={library[1:]}"] * bool(library))
            self.compose(host, "up -d")
            expected = "libmarmot-preload.so", library
            self.assertTrue(eventually(lambda e=expected: others() == e, PATIENCE, 0.5), others())

    def test_two_services_can_have_different_volumes_at_one_path(self):
        blog = server("./blog:/data", port=8001, environment={"DATABASE": "/data/blog.db"})
        first, second = self.deploy_services(2, shop=server(), blog=blog)
        self.assertServes(first, 8001)
        self.assertTrue(fetch(first.address, 8001, "/notes", "post"))
        connect = CONNECT.replace("shop /", "shop blog /")
        said = first.type(f"! {connect} /data/blog.db")
        self.assertIn("Write /srv/shop/blog/blog.db instead", said)
        for host in first, second:
            host.type(f"{connect} /srv/shop/blog/blog.db")
        first.type("marmot switchover shop")
        for port, rows in (8000, ["old"]), (8001, ["post"]):
            self.assertServes(second, port)
            self.assertTrue(fetch(second.address, port, "/notes", "new"))
            self.assertEqual(self.notes(second, port), [*rows, "new"])

    def test_each_way_to_share_a_volume_decides_about_marmot(self):
        (host,) = self.deploy_services(
            1,
            shop=server(),
            borrower=sidecar(volumes_from=["shop"]),
            parent=sidecar(".:/project"),
            reader=sidecar("./data:/data:ro"),
            monitor=sidecar("./data:/data", pid="service:reader"),
        )
        said = host.type(CONNECT)
        self.assertIn("reader runs unchanged.\n", said)
        self.assertIn("monitor runs unchanged. Warning", said)
        for name, path in ("borrower", "/data/shop.db"), ("parent", "/project/data/shop.db"):
            self.compose(host, f"exec -T -u shop -e DATABASE={path} {name} {SHOP} {name}")
            self.assertIn(path, self.compose(host, f"exec -T {name} printenv MARMOT_PATHS"))
        self.assertEqual(self.notes(host), ["old", "borrower", "parent"])


class Privileges(Projects):
    def test_connect_names_the_programs_that_lose_privileges(self):
        strict = sidecar("./data:/data", security_opt=["no-new-privileges"])
        (host,) = self.deploy_services(1, shop=server(), strict=strict)
        self.assertNotIn("privileges", host.type(f"{CONNECT} -dry-run"))
        tools = "cp /usr/bin/id /ping; setcap cap_net_raw+ep /ping; install -m 4755 /usr/bin/id /su"
        for name in "shop", "strict":
            self.compose(host, f"exec -T {name} sh -ec '{tools}'")
        said = host.type(CONNECT)
        self.assertIn("no privileges in shop. That affects /ping, /su.", said)
        self.assertNotIn("in strict", said)
        self.assertEqual(host.type("docker inspect -f '{{.HostConfig.CapAdd}}' shop-shop-1"), "[]\n")

    def test_s6_overlay_as_an_ordinary_user_needs_its_own_run_directory(self):
        (host,) = self.deploy_services(1, shop=server())
        user = host.type("id -u shop").strip()
        shop = server(image="localhost/s6", init=False, user=user)
        host.write("/srv/shop/compose.yaml", json.dumps({"services": {"shop": shop}}))
        remedy = f"/run:exec,mode=755,uid={user}"
        self.assertIn(remedy, host.type(f"! {CONNECT} -timeout 20"))
        shop |= {"tmpfs": remedy, "command": f"{SHOP} serve"}
        host.write("/srv/shop/compose.yaml", json.dumps({"services": {"shop": shop}}))
        host.type(f"{CONNECT} -check http://localhost:8000/")
        self.assertNotIn("warning", self.compose(host, "logs"))
        self.assertTrue(fetch(host.address, 8000, "/notes", "new"))


class ProjectOf110(Projects):
    release = "5b649a85"

    @classmethod
    def prepare(cls):
        super().prepare()
        route.released_tarball(cls.release)
        route.released_tarball(route.VERSION_1_2)
        route.released_tarball(route.VERSION_1_3)

    def install_application(self, host):
        super().install_application(host)
        host.path("/root/next").mkdir()
        shutil.move(host.path(f"/root/{route.tarball().name}"), host.path("/root/next"))
        shutil.copy(route.released_tarball(self.release), host.path("/root"))

    def test_the_files_and_the_command_of_the_release_keep_working(self):
        proxy = sidecar(depends_on=["shop"])
        first, second = both = self.deploy_services(2, shop=server(), proxy=proxy, cache=sidecar())
        connect = CONNECT.replace("shop /", "shop proxy /")
        for host in both:
            host.type(connect)
        route.upgrade_to_130(both)
        for host in both:
            host.type("cd /root/next && tar xf marmot-*.tar.gz && marmot-*/bin/marmot upgrade")
        for _ in range(2):
            active = self.active(both, "marmot-compose-shop")
            active.type("marmot switchover shop")
            standby, active = active, second if active is first else first
            self.await_role(active)
            self.assertTrue(fetch(active.address, 8000, "/notes", "new"))
            standby.type(f"marmot exec marmot-compose-shop-proxy -- true </dev/null && {connect}")
            self.assertRuns(standby)
        self.assertRuns(active, "shop", "proxy", "cache")
        self.assertEqual(self.notes(active), ["old", "new", "new"])
        active.type("systemctl stop marmot-compose-shop-proxy")
        self.assertRuns(active)


class ProjectOf111(ProjectOf110):
    release = "26fe18b1"
