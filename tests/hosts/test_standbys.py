"""A standby could take over, and leaves no trace of its own until it does."""

import json

from application_route import PATIENCE, fetch
from drill_route import Drills
from hosts import eventually
from notes_route import CONNECT as CONNECT_NOTES
from notes_route import DATABASE, FILES, SETTINGS
from project_route import CONNECT, SHOP, Projects, server, service, sidecar


class Units(Drills):
    def connect_two(self, flags):
        both = self.quick_cluster(2)
        both[0].type(f"runuser -u shop sqlite3 {DATABASE} 'CREATE TABLE notes(name)'")
        for host in both:
            host.type(f"{CONNECT_NOTES} -singleton {flags}")
        self.assertHealthy(both)
        return both

    def test_a_local_database_fails_the_drill_and_an_unseen_one_is_no_answer(self):
        first, second = self.connect_two(FILES)
        second.type(f"sed -i.good '/^hangs/a database = /srv/shop/default.db' {SETTINGS}")
        self.assertTrue(fetch(first.address, 8000, "/", "row"))
        rows = self.assertDrill(first, "works failed")
        self.assertIn("uses the local database /srv/shop/default.db", rows["db2"]["why"])
        self.assertTrue(rows["db1"]["uses_database"])

        self.assertCondition(first, "application-fault", "uses the local database")
        self.assertIn("uses the local database", second.type("! marmot switchover notes"))
        self.assertTrue(fetch(first.address, 6011, "/health"))

        second.type(f"mv {SETTINGS}.good {SETTINGS}")
        self.assertDrill(first, "works works")
        self.assertTrue(eventually(lambda: "application-fault" not in self.conditions(first), PATIENCE, 1))
        first.type(f"sed -i s/200/204/ {SETTINGS}")  # It then opens no database.
        rows = self.assertDrill(first, "works works")
        self.assertIn("could not tell", rows["db1"]["why"])
        self.assertIsNone(rows["db1"]["uses_database"])

    def test_another_check_on_a_standby_is_reported(self):
        first, second = both = self.connect_two("")
        second.type(f"{CONNECT_NOTES.replace('8000', '8001')} -singleton")
        self.assertCondition(first, "application-differs", "db2")
        second.type(f"{CONNECT_NOTES.replace('localhost', second.address)} -singleton")
        self.assertHealthy(both)

    def test_a_command_on_a_standby_changes_rows_but_no_mirrored_file(self):
        first, second = self.connect_two("-files /srv/shop -files-exclude scratch")
        first.type("marmot exec notes -- touch /srv/shop/files/old")
        self.assertTrue(eventually(second.path("/srv/shop/files/old").exists, PATIENCE))
        insert = f"sqlite3 -cmd '.timeout 30000' {DATABASE} 'INSERT INTO notes VALUES(1)'"
        run = 'marmot exec notes -- sh -ec "cd /srv/shop/files; {}; ' + insert + '"'
        for change in "echo >new", "echo >>old", "mktemp -p .", "rm old", "mv old /tmp", "sed -i 1d old":
            self.assertIn("Run the command on the active host", second.type(f"! {run.format(change)}"))
        second.type(run.format("cat old >scratch; echo >>tool.log; echo >/tmp/other"))
        self.assertEqual(first.type(f"sqlite3 {DATABASE} 'SELECT count(*) FROM notes'"), "1\n")


class Compose(Projects):
    def assertReported(self, host, saying):
        def is_reported():
            host.type("systemctl daemon-reload")
            return saying in host.type("marmot status -all; :")

        self.assertTrue(eventually(is_reported, PATIENCE, 2), host.type("marmot status; :"))

    def connect(self, hosts):
        for host in hosts:
            host.type(CONNECT)
        self.assertHealthy(hosts)

    def test_a_container_without_a_unit_must_stay_up(self):
        proxy = service("cat /etc/site/key && exec sleep infinity", "./site:/etc/site:ro")
        others = {"proxy": proxy, "job": service("true", restart="no"), "loop": service("sleep 2")}
        first, second = both = self.quick_cluster(2)
        first.type("mkdir /srv/shop/site; touch /srv/shop/site/key")
        self.connect(self.deploy(both, json.dumps({"services": {"shop": server(), **others}})))
        said = first.type("! marmot drill shop </dev/null")
        self.assertRegex(said, r"db2\) +failed .* its service proxy keeps crashing")
        self.assertIn("/etc/site/key: No such file", said)
        second.type("touch /srv/shop/site/key")
        first.type("marmot drill shop </dev/null")
        self.compose(first, "stop proxy")
        self.assertReported(first, "its service proxy is not running")

    def test_a_standby_has_what_a_start_needs_and_pulls_nothing(self):
        long_mount = {"type": "bind", "source": "./static", "target": "/static", "read_only": True}
        mounts = "./data:/data", "media:/media:ro", "./site.conf:/site.conf:ro", long_mount
        project = {
            "services": {"shop": server(*mounts, networks=["edge"], secrets=["key"])},
            "networks": {"edge": {"external": True}},
            "volumes": {"media": {"external": True}},
            "secrets": {"key": {"file": "./key"}},
        }
        needs = [
            ("docker network create edge", "docker system prune -f", "the external network edge"),
            ("docker volume create media", "docker volume rm media", "the external volume media"),
            ("touch /srv/shop/key", "rm /srv/shop/key", "the file of the secret key"),
            ("touch /srv/shop/site.conf", "rm /srv/shop/site.conf", "a file that shop mounts"),
            ("mkdir /srv/shop/static", "rmdir /srv/shop/static", "a file that shop mounts"),
        ]
        first, second = both = self.quick_cluster(2)
        for host in both:
            host.type(" && ".join(creation for creation, _, _ in needs))
        self.connect(self.deploy(both, json.dumps(project)))
        for creation, removal, name in needs:
            second.type(removal)
            self.assertReported(second, f"{name} is missing")
            second.type(creation)
            self.assertHealthy(both)

        project["services"]["shop"]["pull_policy"] = "always"  # No registry has the image.
        second.write("/srv/shop/compose.yaml", json.dumps(project))
        second.type(f"marmot exec shop -- {SHOP} tool </dev/null")
        first.type("marmot switchover shop")
        self.await_role(second)
        self.assertEqual(self.notes(second), ["old", "tool"])

    def test_a_volume_that_would_be_outdated_needs_a_decision(self):
        services = {"shop": server(), "redis": sidecar("cache:/data"), "web": sidecar("./logs:/logs", "/own")}
        text = json.dumps({"services": services, "volumes": {"cache": {}}})
        (host,) = self.deploy(self.quick_cluster(1), text)
        refusal = host.type(f"! {CONNECT}").splitlines()[-1]
        self.assertIn("old content of /data of redis, /logs of web,", refusal)
        self.assertRuns(host, "shop", "redis", "web")
        host.type(f"{CONNECT} {refusal.split('add: ')[1]}")

    def test_a_lost_host_starts_no_container_at_its_boot(self):
        three = self.deploy([self.boot(n) for n in (1, 2, 3)], json.dumps({"services": {"shop": server(), "jobs": sidecar()}}))
        self.create_cluster(three, "-user shop")
        self.connect(three)
        first = three[0]
        started = self.started_at(first, "jobs")
        first.type("sync")
        self.lose(first)
        self.await_role(self.active(three[1:], "marmot-compose-shop"))
        self.bring_back(first)
        self.assertHealthy(three)
        self.assertEqual(self.started_at(first, "jobs"), started)
        first.type("marmot switchover shop db1")
        self.assertRuns(first, "shop", "jobs")

    def test_a_tool_on_a_standby_changes_no_mirrored_file(self):
        both = self.deploy_services(2, shop=server())
        for host in both:
            host.type(f"{CONNECT} -files /data")
        upload = "marmot exec shop -- touch /data/upload </dev/null"
        self.assertIn("Run the command on the active host", both[1].type(f"! {upload}"))
        both[1].type(f"marmot exec shop -- {SHOP} tool </dev/null")
        both[0].type(upload)
        self.assertEqual(self.notes(both[0]), ["old", "tool"])

    def test_a_connected_env_file_may_get_crlf(self):
        (host,) = self.deploy_services(1, shop=server())
        host.write("/srv/shop/.env", "COMPOSE_FILE=compose.yaml\n")
        for command in CONNECT, CONNECT:
            host.type(f"{command} && sed -i 's/\\r*$/\\r/' /srv/shop/.env")
        host.type("marmot disconnect shop")
        self.assertEqual(host.path("/srv/shop/.env").read_bytes(), b"COMPOSE_FILE=compose.yaml\r\n")
        self.compose(host, "up -d")
